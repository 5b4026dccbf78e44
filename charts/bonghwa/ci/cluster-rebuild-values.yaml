# A cluster that takes over the blocks of a single node.
preset: cluster
objectStore:
  url: s3://telemetry/prod
  existingSecret: bonghwa-s3
meta:
  restore: true
