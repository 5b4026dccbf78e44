// Who is signed in, and what they may do. The server enforces it; the console only hides actions.
import { createStore } from '~/state/store';
import { currentTenant, defaultTenant, requestJson } from './client';

export type Permission = 'read' | 'write' | 'alerts' | 'admin';

export interface Caller {
  authentication: boolean;
  caller: string | null;
  /** Whether a cookie admits the caller, so that signing out has an effect. */
  session: boolean;
  tenants: string[] | 'all';
  alerts_tenants: string[] | 'all';
  permissions: Permission[];
}

export const caller = createStore<Caller | undefined>(undefined);

export async function loadCaller(): Promise<Caller> {
  const found = await requestJson<Caller>({}, 'api/v1/whoami');
  defaultTenant.set(found.tenants === 'all' ? '' : (found.tenants[0] ?? ''));
  caller.set(found);
  return found;
}

export function may(permission: Permission): boolean {
  const known = caller.get();
  if (!known?.authentication) return true;
  if (permission === 'alerts' && known.alerts_tenants !== 'all')
    return known.alerts_tenants.includes(currentTenant() || 'default');
  return known.permissions.includes(permission);
}

/** `/ring` and `/metrics` name all tenants and nodes. */
export function maySeeCluster(): boolean {
  return may('admin') || (may('read') && caller.get()?.tenants === 'all');
}
