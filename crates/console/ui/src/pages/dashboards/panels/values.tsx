// The panels that reduce each series to one value.
import { Note } from '~/components/Loaded';
import { Dot } from '~/components/marks';
import { paletteColor, seriesColor } from '~/format/colors';
import { reduce } from '~/format/reduce';
import { formatShare } from '~/format/units';
import { t } from '~/state/language';
import { display, fixedColor, shareOfLimits } from '../data/display';
import { readRegex } from '../model/interpolate';
import type { PanelProps } from './props';

const MAX_VALUES = 100;

export function Stat(props: PanelProps) {
  const { textMode = 'auto', colorMode = 'value', graphMode = 'area' } = props.panel.options ?? {};
  const { values, note } = reducedValues(props);
  const showsName = textMode === 'value_and_name' || (textMode === 'auto' && values.length > 1);
  return (
    <>
      {note}
      <div className="stat-grid">
        {values.map(({ name, text, color, history }, at) => (
          <div key={at} className="stat">
            {showsName && <div className="muted clip">{name}</div>}
            <div
              className="stat-value clip"
              style={{ color: colorMode === 'none' ? undefined : readable(color) }}
            >
              {textMode === 'name' ? name : text}
            </div>
            {graphMode !== 'none' && history.length > 1 && (
              <Sparkline values={history} color={color ?? paletteColor(0)} />
            )}
          </div>
        ))}
      </div>
    </>
  );
}

export function Gauge(props: PanelProps) {
  const { values, note } = reducedValues(props);
  const arc = { d: 'M10 50a40 40 0 0 1 80 0', fill: 'none', strokeWidth: 9, pathLength: 1 };
  return (
    <>
      {note}
      <div className="stat-grid">
        {values.map(({ name, text, color, share }, at) => (
          <div key={at} className="stat">
            <svg viewBox="0 0 100 54" className="gauge" role="img" aria-label={`${name}: ${text}`}>
              <path {...arc} stroke="var(--line)" />
              <path {...arc} stroke={color ?? paletteColor(0)} strokeDasharray={`${share} 1`} />
              <text
                x={50}
                y={49}
                textAnchor="middle"
                fontSize={text.length > 6 ? 10 : 15}
                fontWeight={600}
                fill="currentColor"
              >
                {text}
              </text>
            </svg>
            {values.length > 1 && <div className="muted clip">{name}</div>}
          </div>
        ))}
      </div>
    </>
  );
}

export function BarGauge(props: PanelProps) {
  const { values, note } = reducedValues(props);
  return (
    <>
      {note}
      <div className="bar-gauge">
        {values.map(({ name, text, color, share }, at) => (
          <div key={at}>
            <span className="clip" title={name}>
              {name}
            </span>
            <span className="meter">
              <span style={{ width: `${share * 100}%`, background: color ?? paletteColor(0) }} />
            </span>
            <b>{text}</b>
          </div>
        ))}
      </div>
    </>
  );
}

export function Pie(props: PanelProps) {
  const { values, note } = reducedValues(props);
  const sum = (some: typeof values) =>
    some.reduce((total, { value }) => total + Math.max(0, value || 0), 0);
  const total = sum(values) || 1;
  const slices = values.map((each, at) => ({
    ...each,
    share: sum([each]) / total,
    start: sum(values.slice(0, at)) / total,
  }));
  return (
    <>
      {note}
      <div className="pie">
        <svg viewBox="0 0 100 100" aria-hidden>
          {slices.map(({ seriesColor: color, share, start }, at) => (
            <circle
              key={at}
              cx={50}
              cy={50}
              r={36}
              fill="none"
              stroke={color}
              strokeWidth={22}
              pathLength={1}
              strokeDasharray={`${share} 1`}
              strokeDashoffset={-start}
              transform="rotate(-90 50 50)"
            />
          ))}
        </svg>
        <div className="grow">
          {slices.map(({ name, text, seriesColor: color, share }, at) => (
            <div key={at} className="line">
              <Dot color={color} />
              <span className="grow clip">{name}</span>
              <b>{text}</b>
              <span className="muted">{formatShare(share)}</span>
            </div>
          ))}
        </div>
      </div>
    </>
  );
}

function Sparkline({ values, color }: { values: number[]; color: string }) {
  const low = Math.min(...values);
  const span = Math.max(...values) - low || 1;
  const points = values.map((value, at) => `${at},${19 - (18 * (value - low)) / span}`).join(' ');
  return (
    <svg
      className="stat-sparkline"
      viewBox={`0 0 ${values.length - 1} 20`}
      preserveAspectRatio="none"
      aria-hidden
    >
      <polyline
        points={points}
        fill="none"
        stroke={color}
        strokeWidth={1.5}
        vectorEffect="non-scaling-stroke"
      />
    </svg>
  );
}

/** A dashboard's colours were chosen for one theme. Mixed with the text colour, they suit both. */
export function readable(color: string | undefined): string | undefined {
  return color && `color-mix(in srgb, ${color} 60%, var(--text))`;
}

function reducedValues({ panel, data }: PanelProps) {
  const { calcs = [], values: showsEachRow, fields: pattern } = panel.options?.reduceOptions ?? {};
  const all = data.frames.flatMap(({ fields }) => {
    const labelFields = fields.filter(({ type }) => type === 'string');
    const chosen = fields.filter(({ name, type }) =>
      pattern ? type !== 'time' && readRegex(pattern).test(name) : type === 'number',
    );
    return chosen.flatMap((field) => {
      if (!showsEachRow)
        return [
          {
            field,
            name: field.name,
            raw: reduce(field.values, calcs[0] ?? 'lastNotNull') ?? field.values.at(-1),
          },
        ];
      return field.values.map((raw, at) => ({
        field,
        name: labelFields.map(({ values }) => values[at]).join(' ') || field.name,
        raw,
      }));
    });
  });

  const highest =
    reduce(
      all.map(({ raw }) => raw),
      'max',
    ) ?? 1;
  const values = all
    .slice(0, MAX_VALUES)
    .map(({ field, name, raw }, at) => ({
      name,
      value: Number(raw),
      ...display(raw, field),
      share: shareOfLimits(Number(raw), field.config, highest),
      seriesColor: fixedColor(field.config) ?? seriesColor(field.labels ?? {}, at),
      history: showsEachRow
        ? []
        : field.values.filter((value): value is number => Number.isFinite(value)),
    }));
  const note = all.length > MAX_VALUES && (
    <Note>
      {t(
        `Only ${MAX_VALUES} of ${all.length} values are shown.`,
        `값 ${all.length}개 중 ${MAX_VALUES}개만 표시합니다.`,
      )}
    </Note>
  );
  return { values, note };
}
