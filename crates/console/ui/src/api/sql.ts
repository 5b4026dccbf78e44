import { requestJson, type Call } from './client';

export type SqlRow = Record<string, unknown>;

export function sql<Row = SqlRow>(call: Call, query: string): Promise<Row[]> {
  return requestJson<Row[]>(call, 'api/v1/sql', { json: { query } });
}
