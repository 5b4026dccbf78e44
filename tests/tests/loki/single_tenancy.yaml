# With `tenancy: single`, every caller sees all lines. replay.rs describes the format.
push:
  a: [{ stream: { app: shop }, values: [["<1>", of a]] }]
  b: [{ stream: { app: shop }, values: [["<2>", of b]] }]

cases:
  - { ask: 'query_range?query={app="shop"}', lines: [of a, of b] }
  - { ask: 'query_range?query={app="shop"}', headers: { X-Scope-OrgID: c }, lines: [of a, of b] }
  - { ask: 'series?match[]={app="shop"}', headers: { X-Scope-OrgID: a|b }, /data: [{ app: shop, service_name: shop }] }
