// Firing alerts and silences, from Alertmanager's API.
import { request, requestJson, type Call } from './client';
import type { Labels } from './series';

export interface Alert {
  id?: string;
  fingerprint: string;
  labels: Labels;
  annotations: Labels;
  startsAt: string;
  generatorURL: string;
  receivers: { name: string }[];
  status: { state: 'active' | 'suppressed'; silencedBy: string[]; inhibitedBy: string[] };
}

export interface Matcher {
  name: string;
  value: string;
  isRegex: boolean;
  isEqual?: boolean;
}

export interface NewSilence {
  matchers: Matcher[];
  startsAt: string;
  endsAt: string;
  createdBy: string;
  comment: string;
}

export interface Silence extends NewSilence {
  id: string;
  status: { state: 'active' | 'pending' | 'expired' };
}

/** Returns the id in the link of the alert's messages, if the server tells it. */
export function linkId(alert: Alert): string | undefined {
  return alert.id ?? /\/alerts\/([\w-]+)$/.exec(alert.generatorURL)?.[1];
}

export function beganAt(alert: Alert): number {
  return Date.parse(alert.annotations.began_at ?? alert.startsAt);
}

/** Returns the firing alerts: unsilenced first, then the newest. */
export async function firingAlerts(call: Call): Promise<Alert[]> {
  const alerts = await requestJson<Alert[]>(call, 'api/v2/alerts');
  return alerts.sort(
    (a, b) => a.status.state.localeCompare(b.status.state) || beganAt(b) - beganAt(a),
  );
}

export function listSilences(call: Call): Promise<Silence[]> {
  return requestJson(call, 'api/v2/silences');
}

export function createSilence(silence: NewSilence) {
  return request({}, 'api/v2/silences', { json: silence });
}

export function endSilence(id: string) {
  return request({}, `api/v2/silence/${encodeURIComponent(id)}`, { method: 'DELETE' });
}
