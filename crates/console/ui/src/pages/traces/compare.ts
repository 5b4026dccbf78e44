// Finds the attribute values that are far more common in one set of requests than in another.
import { cellText } from '~/query/rowSeries';

export type Sample = Record<string, unknown>;

export interface Difference {
  name: string;
  value: string;
  selected: number;
  others: number;
}

const MIN_GAP = 0.15;
const MIN_COUNT = 2;

export function compareSamples(selected: Sample[], others: Sample[]): Difference[] {
  const otherCounts = countValues(others);
  const differences: Difference[] = [];
  for (const [key, count] of countValues(selected)) {
    const [name, value] = JSON.parse(key) as [string, string];
    const shares = {
      selected: count / selected.length,
      others: (otherCounts.get(key) ?? 0) / others.length,
    };
    if (count >= MIN_COUNT && shares.selected - shares.others >= MIN_GAP)
      differences.push({ name, value, ...shares });
  }
  return differences.sort((a, b) => b.selected - b.others - (a.selected - a.others));
}

function countValues(samples: Sample[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const [name, value] of samples.flatMap((sample) => Object.entries(sample))) {
    const key = JSON.stringify([name, cellText(value)]);
    counts.set(key, (counts.get(key) ?? 0) + 1);
  }
  return counts;
}
