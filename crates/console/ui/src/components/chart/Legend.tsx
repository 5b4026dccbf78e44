import { reduce } from '~/format/reduce';
import { formatValue } from '~/format/units';
import { t } from '~/state/language';
import { Dot } from '../marks';
import type { ChartSeries } from './align';

interface Props {
  series: ChartSeries[];
  calculations: string[];
  isolated?: string;
  onIsolate: (name?: string) => void;
}

/** A click on a name shows only that series. With calculations, the legend is a table. */
export function Legend({ series, calculations, isolated, onIsolate }: Props) {
  const listed = series.filter((each) => !each.hideInLegend);
  const nameButton = ({ name, color }: ChartSeries, at: number) => (
    <button
      key={at}
      className="plain line"
      title={name}
      aria-pressed={name === isolated}
      onClick={() => onIsolate(name === isolated ? undefined : name)}
    >
      <Dot color={color} />
      <span className="clip">{name}</span>
    </button>
  );
  if (calculations.length === 0)
    return <div className="chart-legend list">{listed.map(nameButton)}</div>;

  return (
    <div className="chart-legend">
      <table>
        <thead>
          <tr>
            <th>{t('Series', '시계열')}</th>
            {calculations.map((calculation) => (
              <th key={calculation}>{calculationTitle(calculation)}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {listed.map((each, at) => (
            <tr key={at}>
              <td>{nameButton(each, at)}</td>
              {calculations.map((calculation) => (
                <td key={calculation}>
                  {formatValue(
                    reduce(
                      each.points.map(([, value]) => value),
                      calculation,
                    ),
                    each.unit,
                    each.decimals,
                  )}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function calculationTitle(calculation: string): string {
  const last = t('Last', '마지막');
  const titles = {
    min: t('Min', '최소'),
    max: t('Max', '최대'),
    mean: t('Mean', '평균'),
    sum: t('Sum', '합계'),
    last,
    lastNotNull: last,
  };
  return new Map(Object.entries(titles)).get(calculation) ?? calculation;
}
