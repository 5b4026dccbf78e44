// The state of the cluster, and of the node that answers.
import { request, requestJson, type Call } from './client';
import type { Labels } from './series';

export interface Ring {
  blocks: number;
  nodes: { name: string; roles: string[]; state: string; zone: string }[];
  partitions: { leader: string | null; head_bytes?: number }[];
}

export interface Counter {
  name: string;
  labels: Labels;
  value: number;
}

export function loadRing(call: Call): Promise<Ring> {
  return requestJson(call, 'ring');
}

/** Returns the node's own metrics that have labels. Counters start at zero when the node starts. */
export async function nodeCounters(call: Call): Promise<Counter[]> {
  const text = await (await request(call, 'metrics', { headers: { accept: 'text/plain' } })).text();
  return [...text.matchAll(/^(\w+)\{(.*)\} (\S+)$/gm)].map(([, name = '', labels = '', value]) => {
    const pairs = [...labels.matchAll(/(\w+)="((?:[^"\\]|\\.)*)"/g)];
    return {
      name,
      labels: Object.fromEntries(pairs.map(([, key, text]) => [key, text])) as Labels,
      value: Number(value),
    };
  });
}
