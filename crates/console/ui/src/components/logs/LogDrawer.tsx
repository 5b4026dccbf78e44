import { ActionIcon, Button } from '@mantine/core';
import { IconZoomIn, IconZoomOut } from '@tabler/icons-react';
import { useState } from 'react';
import { useAnswer } from '~/api/answer';
import { lineLabel, searchLines, type LogLine } from '~/api/loki';
import { formatDateTime, formatPreciseClock } from '~/format/time';
import { labelName, quoted } from '~/query/quote';
import { serviceLink } from '~/query/service';
import { t } from '~/state/language';
import { HOUR } from '~/state/range';
import { pageLink } from '~/state/route';
import { CodeBlock } from '../CodeBlock';
import { Loaded } from '../Loaded';
import { DetailDrawer } from '../overlays';
import { Properties } from '../Properties';
import { parseJsonObject, rowText } from './message';

export type FieldFilter = (name: string, value: string, include: boolean) => void;

const SURROUNDING_LINES = 15;

export function LogDrawer({
  line,
  onFilter,
  onClose,
}: {
  line: LogLine;
  onFilter?: FieldFilter;
  onClose: () => void;
}) {
  const [showsSurroundings, setShowsSurroundings] = useState(false);
  const service = lineLabel(line, 'service_name');
  const traceId = lineLabel(line, 'trace_id');
  const { exception_stacktrace: stack, ...fields } = { ...line.stream, ...line.metadata };
  const object = parseJsonObject(line.body);
  // Printing parsed JSON again would round ids of 16 digits or more.
  const body = object && !/\d{16}/.test(line.body) ? JSON.stringify(object, null, 2) : line.body;

  const fieldValue = (name: string, value: string) => (
    <span className="line">
      <span className="grow">{value}</span>
      {onFilter && (
        <FilterButtons
          subject={`${name} = ${value}`}
          onChoose={(include) => onFilter(name, value, include)}
        />
      )}
    </span>
  );
  return (
    <DetailDrawer title={`${service} · ${formatDateTime(line.time)}`} onClose={onClose}>
      <CodeBlock text={body} />
      {stack && <CodeBlock text={stack} />}
      <div className="row">
        {traceId && (
          <Button
            component="a"
            variant="filled"
            onClick={onClose}
            href={pageLink(['traces', traceId], { span: lineLabel(line, 'span_id') || undefined })}
          >
            {t('Open the trace', '트레이스 열기')}
          </Button>
        )}
        <Button component="a" href={serviceLink({ service })}>
          {t('Open the service', '서비스 열기')}
        </Button>
        <Button
          aria-expanded={showsSurroundings}
          onClick={() => setShowsSurroundings(!showsSurroundings)}
        >
          {t('Surrounding lines', '앞뒤 로그')}
        </Button>
      </div>
      {showsSurroundings && <SurroundingLines line={line} />}
      <Properties
        entries={Object.entries(fields)
          .sort()
          .map(([name, value]) => [name, fieldValue(name, value)])}
      />
    </DetailDrawer>
  );
}

export function FilterButtons({
  subject,
  onChoose,
}: {
  subject: string;
  onChoose: (include: boolean) => void;
}) {
  const include = t(`Only ${subject}`, `${subject}만 보기`);
  const exclude = t(`Exclude ${subject}`, `${subject} 제외`);
  return (
    <span className="line" style={{ flex: 'none', gap: 0 }}>
      <ActionIcon size={24} aria-label={include} title={include} onClick={() => onChoose(true)}>
        <IconZoomIn size={15} />
      </ActionIcon>
      <ActionIcon size={24} aria-label={exclude} title={exclude} onClick={() => onChoose(false)}>
        <IconZoomOut size={15} />
      </ActionIcon>
    </span>
  );
}

/** The lines of the same stream before and after a line, without the search's filters. */
function SurroundingLines({ line }: { line: LogLine }) {
  const answer = useAnswer(['surrounding', line.key], async (call) => {
    // Lines of a live tail have their metadata among the stream's labels.
    const isStreamKnown = Object.keys(line.metadata).length > 0;
    const labels = Object.entries(line.stream).filter(
      ([name]) => isStreamKnown || name === 'service_name',
    );
    const selector = `{${labels.map(([name, value]) => `${labelName(name)}=${quoted(value)}`).join(', ')}}`;
    const time = Number(line.nanos.slice(0, -6));
    const [after, before] = await Promise.all([
      searchLines(
        call,
        selector,
        { from: time, to: time + HOUR },
        { limit: SURROUNDING_LINES + 1, direction: 'forward' },
      ),
      searchLines(call, selector, { from: time - HOUR, to: time }, { limit: SURROUNDING_LINES }),
    ]);
    return [...after.lines, ...before.lines].reverse();
  });
  return (
    <Loaded answer={answer}>
      {(lines) => (
        <div className="mono surrounding-lines">
          {lines.map((each) => (
            <div
              key={each.key}
              className="clip"
              aria-current={each.nanos === line.nanos && each.body === line.body}
            >
              <span className="muted">{formatPreciseClock(each.time)}</span>{' '}
              {rowText(each.body).message}
            </div>
          ))}
        </div>
      )}
    </Loaded>
  );
}
