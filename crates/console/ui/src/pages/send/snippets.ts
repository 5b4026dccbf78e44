// What to run to send data to this server.

export interface Snippet {
  id: string;
  title: string;
  text: string;
}

/** `address` is the server's base URL without a final slash. */
export function snippets(address: string, headers: Record<string, string>): Snippet[] {
  const pairs = Object.entries(headers);
  const exports = Object.entries({
    OTEL_SERVICE_NAME: 'my-service',
    OTEL_RESOURCE_ATTRIBUTES: 'service.version=1.0.0,deployment.environment.name=prod',
    OTEL_EXPORTER_OTLP_ENDPOINT: address,
    OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf',
    OTEL_EXPORTER_OTLP_HEADERS: pairs
      .map(([name, value]) => `${name}=${encodeURIComponent(value)}`)
      .join(','),
    OTEL_METRIC_EXPORT_INTERVAL: '10000',
  })
    .filter(([, value]) => value)
    .map(([name, value]) => `export ${name}=${shellWord(value)}`);
  const yamlHeaders = (indent: string) =>
    pairs.length > 0 ? [`${indent}headers: ${JSON.stringify(headers)}`] : [];
  const record = {
    resourceLogs: [
      {
        resource: { attributes: [{ key: 'service.name', value: { stringValue: 'hello' } }] },
        scopeLogs: [{ logRecords: [{ body: { stringValue: 'Hello, Bonghwa' } }] }],
      },
    ],
  };

  const all = [
    {
      id: 'java',
      title: 'Java',
      lines: [
        'curl -LO https://github.com/open-telemetry/opentelemetry-java-instrumentation/releases/latest/download/opentelemetry-javaagent.jar',
        ...exports,
        'java -javaagent:opentelemetry-javaagent.jar -jar app.jar',
      ],
    },
    {
      id: 'python',
      title: 'Python',
      lines: [
        'pip install opentelemetry-distro opentelemetry-exporter-otlp',
        'opentelemetry-bootstrap -a install',
        ...exports,
        'export OTEL_PYTHON_LOGGING_AUTO_INSTRUMENTATION_ENABLED=true',
        'opentelemetry-instrument python app.py',
      ],
    },
    {
      id: 'node',
      title: 'Node.js',
      lines: [
        'npm install @opentelemetry/api @opentelemetry/auto-instrumentations-node',
        ...exports,
        'node --require @opentelemetry/auto-instrumentations-node/register app.js',
      ],
    },
    {
      id: 'collector',
      title: 'Collector',
      lines: [
        '# Add this exporter to the pipelines of logs, metrics and traces.',
        'exporters:',
        '  otlphttp/bonghwa:',
        `    endpoint: ${address}`,
        ...yamlHeaders('    '),
      ],
    },
    {
      id: 'prometheus',
      title: 'Prometheus',
      lines: [
        'remote_write:',
        `  - url: ${address}/api/v1/write`,
        ...('X-Scope-OrgID' in headers
          ? [`    headers: { X-Scope-OrgID: ${JSON.stringify(headers['X-Scope-OrgID'])} }`]
          : []),
        ...('Authorization' in headers ? ['    authorization: { credentials: YOUR_TOKEN }'] : []),
      ],
    },
    {
      id: 'curl',
      title: 'curl',
      lines: [
        `curl ${shellWord(`${address}/v1/logs`)} -H 'content-type: application/json' \\`,
        ...pairs.map(([name, value]) => `  -H ${shellWord(`${name}: ${value}`)} \\`),
        `  -d ${shellWord(JSON.stringify(record))}`,
      ],
    },
  ];
  return all.map(({ id, title, lines }) => ({ id, title, text: lines.join('\n') }));
}

/** The tenant comes from the URL, so it must not become a command. */
function shellWord(text: string): string {
  return /^[\w./:=,%-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
