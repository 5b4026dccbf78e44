import { t } from '~/state/language';
import { hasStatus, request, requestJson, type Call } from './client';
import type { Labels } from './series';

export interface Rule {
  name: string;
  query: string;
  type: 'alerting' | 'recording';
  state?: 'firing' | 'pending' | 'inactive';
  health: string;
  lastError: string;
  annotations?: Labels;
}

export interface RuleGroup {
  name: string;
  file: string;
  interval: number;
  rules: Rule[];
}

/** The console keeps each of its rules as one group in this namespace. */
export const CONSOLE_NAMESPACE = 'console';

const NAMESPACE_PATH = `mimir/prometheus/config/v1/rules/${CONSOLE_NAMESPACE}`;

export async function ruleGroups(call: Call): Promise<RuleGroup[]> {
  const params = { exclude_alerts: 'true' };
  return (await requestJson<{ data: { groups: RuleGroup[] } }>(call, 'api/v1/rules', { params }))
    .data.groups;
}

/** The API replaces a group of the same name without a warning, so this function looks first. */
export async function createRuleGroup(name: string, yaml: string) {
  try {
    await request({}, groupPath(name));
  } catch (error) {
    if (hasStatus(error, 404)) return request({}, NAMESPACE_PATH, { yaml });
    throw error;
  }
  throw new Error(
    t(
      `A rule named ${name} exists. Choose another name.`,
      `${name} 규칙이 이미 있습니다. 다른 이름을 쓰세요.`,
    ),
  );
}

export async function ruleGroupYaml(call: Call, name: string): Promise<string> {
  return (await request(call, groupPath(name))).text();
}

export function replaceRuleGroup(yaml: string) {
  return request({}, NAMESPACE_PATH, { yaml });
}

export function deleteRuleGroup(name: string) {
  return request({}, groupPath(name), { method: 'DELETE' });
}

function groupPath(name: string): string {
  return `${NAMESPACE_PATH}/${encodeURIComponent(name)}`;
}
