// Error groups.
import { request, requestJson, type Call } from './client';

export type ErrorState = 'open' | 'resolved' | 'ignored';

export interface ErrorGroup {
  id: string;
  service: string;
  environment: string;
  cluster: string;
  service_namespace: string;
  state: ErrorState;
  firing: boolean;
  count: number;
  first_seen: string;
  last_seen: string;
  versions: string[];
  sample: {
    time: string;
    line: string;
    exception_type: string;
    exception_message: string;
    frame: string;
    trace_id: string;
  };
}

export async function errorGroups(call: Call): Promise<ErrorGroup[]> {
  return (await requestJson<{ errors: ErrorGroup[] }>(call, 'api/v1/errors')).errors;
}

export function setErrorState(id: string, state: ErrorState) {
  return request({}, `api/v1/errors/${encodeURIComponent(id)}`, { json: { state } });
}
