// The identity of a service. Services of one name differ by environment, cluster and namespace.
// This file follows `crates/ruler/src/service.rs`.
import type { Labels } from '~/api/series';
import { pageLink, useParams, type Params } from '~/state/route';
import { labelName, quoted, sqlString } from './quote';

/** Selects services. A missing part matches all values, and '' matches services without it. */
export interface Scope {
  service?: string;
  env?: string;
  cluster?: string;
  namespace?: string;
}

export type Service = Required<Scope>;

/** The resource attributes of each part. The first attribute wins. */
const ATTRIBUTES = {
  env: ['deployment.environment.name', 'deployment.environment'],
  cluster: ['cluster', 'k8s.cluster.name'],
  namespace: ['service.namespace'],
};

type Part = keyof typeof ATTRIBUTES;

export const PARTS = Object.keys(ATTRIBUTES) as Part[];

export const SERVICE_COLUMNS = [
  'service_name AS service',
  ...PARTS.map((part) => `${partSql(part)} AS ${part}`),
].join(', ');

export function partSql(part: Part): string {
  return firstAttribute('resource', ATTRIBUTES[part]);
}

/** Returns SQL for the first of these attributes that a row has, as text. */
export function firstAttribute(column: 'resource' | 'attributes', keys: string[]): string {
  const values = keys.map((key) => `nullif(CAST(${column}[${sqlString(key)}] AS VARCHAR), '')`);
  return `coalesce(${values.join(', ')}, '')`;
}

export function scopeSql(scope: Scope): string[] {
  const conditions =
    scope.service === undefined ? [] : [`service_name = ${sqlString(scope.service)}`];
  for (const part of PARTS) {
    const value = scope[part];
    if (value !== undefined) conditions.push(`${partSql(part)} = ${sqlString(value)}`);
  }
  return conditions;
}

/** Returns LogQL stages for the parts of a scope. The selector names the service. */
export function scopeStages(scope: Scope): string[] {
  return PARTS.flatMap((part) => {
    const value = scope[part];
    if (value === undefined) return [];
    const tests = ATTRIBUTES[part].map((key) => `${labelName(key)}=${quoted(value)}`);
    return `| ${tests.join(value === '' ? ' and ' : ' or ')}`;
  });
}

export function useScope(service?: string): Scope {
  const params = useParams();
  const read = (name: string) => params.get(name) ?? undefined;
  return {
    service: service ?? read('service'),
    env: read('env'),
    cluster: read('cluster'),
    namespace: read('namespace'),
  };
}

/** Reads the labels of an alert or an error group. A job is `namespace/name`. */
export function scopeOfLabels(labels: Partial<Labels>): Scope {
  const job = labels.exported_job ?? labels.job;
  return {
    service:
      labels.service ||
      labels.service_name ||
      labels.resource_service_name ||
      job?.replace(/^[^/]*\//, ''),
    env: labels.environment || undefined,
    cluster: labels.cluster || undefined,
    namespace: labels.service_namespace || undefined,
  };
}

export function isInScope(member: Scope, scope: Scope): boolean {
  return (['service', ...PARTS] as const).every(
    (part) => scope[part] === undefined || scope[part] === (member[part] ?? ''),
  );
}

export function serviceKey(service: Service): string {
  return JSON.stringify([service.service, ...PARTS.map((part) => service[part])]);
}

/** Parts that the scope leaves open keep their current value. */
export function scopeParams(scope: Scope): Params {
  return Object.fromEntries(Object.entries(scope).filter(([, value]) => value !== undefined));
}

export function serviceLink({ service = '', ...parts }: Scope, params: Params = {}): string {
  return pageLink(['services', service], { ...scopeParams(parts), ...params });
}
