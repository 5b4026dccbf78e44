// Reduces a series to one number, under Grafana's names for the calculations.

export function reduce(values: unknown[], calculation: string): number | undefined {
  const numbers = values.filter(
    (value): value is number => typeof value === 'number' && !Number.isNaN(value),
  );
  if (calculation === 'count') return values.length;
  if (numbers.length === 0) return undefined;

  const sum = () => numbers.reduce((a, b) => a + b);
  const min = () => numbers.reduce((a, b) => Math.min(a, b));
  const max = () => numbers.reduce((a, b) => Math.max(a, b));
  switch (calculation) {
    case 'min':
      return min();
    case 'max':
      return max();
    case 'range':
      return max() - min();
    case 'sum':
    case 'total':
      return sum();
    case 'mean':
    case 'avg':
      return sum() / numbers.length;
    case 'median':
      return numbers.sort((a, b) => a - b)[Math.floor(numbers.length / 2)];
    case 'first':
    case 'firstNotNull':
      return numbers[0];
    case 'diff':
      return numbers.at(-1)! - numbers[0]!;
    // A counter that falls has started again from zero.
    case 'delta':
      return numbers
        .slice(1)
        .reduce(
          (total, value, at) => total + (value >= numbers[at]! ? value - numbers[at]! : value),
          0,
        );
    default:
      return numbers.at(-1);
  }
}
