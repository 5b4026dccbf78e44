// The fields of the loaded lines. Their values are counted over the whole time range.
import { IconChevronDown, IconChevronRight } from '@tabler/icons-react';
import { useMemo, useState } from 'react';
import { useRangeAnswer } from '~/api/answer';
import { logInstant, type LogLine } from '~/api/loki';
import { Card } from '~/components/Card';
import { Loaded } from '~/components/Loaded';
import { FilterButtons, type FieldFilter } from '~/components/logs/LogDrawer';
import { formatValue } from '~/format/units';
import { labelName } from '~/query/quote';
import { t } from '~/state/language';

const FIRST_FIELDS = ['detected_level', 'service_name'];

/** These fields differ in nearly every line, or repeat another field. */
const HIDDEN_FIELDS =
  /^(trace_id|span_id|observed_timestamp|flags|severity_(number|text)|exception_stacktrace)$/;
const MAX_FIELDS = 200;

export function FieldRail({
  query,
  lines,
  onFilter,
}: {
  query: string;
  lines: LogLine[];
  onFilter: FieldFilter;
}) {
  const names = useMemo(() => {
    const found = new Set(
      lines.flatMap((line) => [...Object.keys(line.stream), ...Object.keys(line.metadata)]),
    );
    return [...new Set([...FIRST_FIELDS, ...[...found].sort()])]
      .filter((name) => !HIDDEN_FIELDS.test(name))
      .slice(0, MAX_FIELDS);
  }, [lines]);
  return (
    <Card title={t('Fields', '필드')}>
      <div className="field-rail">
        {names.map((name) => (
          <Field key={name} name={name} query={query} onFilter={onFilter} />
        ))}
      </div>
    </Card>
  );
}

function Field({ name, query, onFilter }: { name: string; query: string; onFilter: FieldFilter }) {
  const [isOpen, setOpen] = useState(FIRST_FIELDS.includes(name));
  const answer = useRangeAnswer(
    ['field', name, query],
    async (call, range) => {
      const label = labelName(name);
      const seconds = Math.ceil((range.to - range.from) / 1000);
      const text = `topk(10, sum by (${label}) (count_over_time(${query} | ${label}!="" | drop __error__, __error_details__ [${seconds}s])))`;
      const series = await logInstant(call, text, range.to);
      return series
        .map(({ labels, points }) => ({ value: labels[label] ?? '', count: points[0]?.[1] ?? 0 }))
        .sort((a, b) => b.count - a.count);
    },
    { enabled: isOpen },
  );

  const Chevron = isOpen ? IconChevronDown : IconChevronRight;
  return (
    <div>
      <button
        className="plain line"
        aria-expanded={isOpen}
        title={name}
        onClick={() => setOpen(!isOpen)}
      >
        <Chevron size={12} style={{ flex: 'none' }} />
        <span className="clip">{name}</span>
      </button>
      {isOpen && (
        <div className="field-values">
          <Loaded answer={answer} height={40}>
            {(values) =>
              values.map(({ value, count }) => (
                <div key={value} className="line">
                  <span className="grow clip" title={value}>
                    {value}
                  </span>
                  <span className="muted">{formatValue(count)}</span>
                  <FilterButtons
                    subject={`${name} = ${value}`}
                    onChoose={(include) => onFilter(name, value, include)}
                  />
                </div>
              ))
            }
          </Loaded>
        </div>
      )}
    </div>
  );
}
