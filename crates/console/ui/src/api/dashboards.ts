// The server's storage of dashboards.
import { request, requestJson, type Call } from './client';

export type StoredSource = 'stored' | 'file';

export interface DashboardList {
  dashboards: {
    uid: string;
    title: string;
    tags: string[];
    source: StoredSource;
    updated_unix_ms?: number;
  }[];
  problems: { file: string; message: string }[];
}

export const MAX_DASHBOARD_BYTES = 4 * 1024 * 1024;

export function listDashboards(call: Call): Promise<DashboardList> {
  return requestJson(call, 'api/v1/dashboards');
}

export function loadDashboard(call: Call, uid: string) {
  return requestJson<{ dashboard: unknown; source: StoredSource; version: number }>(
    call,
    path(uid),
  );
}

/** `version` is the version that was read, or 0 for a new dashboard. A conflict gives 409. */
export function saveDashboard(uid: string, dashboard: object, version: number) {
  return request({}, path(uid), { method: 'PUT', params: { version }, json: dashboard });
}

export function deleteDashboard(uid: string) {
  return request({}, path(uid), { method: 'DELETE' });
}

function path(uid: string): string {
  return `api/v1/dashboards/${encodeURIComponent(uid)}`;
}
