import { Button, Popover, TextInput } from '@mantine/core';
import { IconClock } from '@tabler/icons-react';
import { useState } from 'react';
import { formatDateTime, formatMinute, formatMoment } from '~/format/time';
import { t } from '~/state/language';
import { DEFAULT_FROM, useRange, zoomTo } from '~/state/range';
import { refresh, setParams, useParams } from '~/state/route';

const PRESETS = ['5m', '15m', '1h', '3h', '6h', '24h', '7d', '30d'].map(
  (length) => `now-${length}`,
);

export function RangePicker() {
  const params = useParams();
  const range = useRange();
  const [isOpen, setOpen] = useState(false);
  const from = params.get('from') ?? DEFAULT_FROM;
  const endsNow = (params.get('to') ?? 'now') === 'now';
  const title =
    (endsNow && relativeTitle(from)) ||
    `${formatMoment(range.from, formatMinute)} – ${endsNow ? t('now', '지금') : formatMoment(range.to, formatMinute)}`;

  function choose(preset: string) {
    refresh();
    setParams({ from: preset, to: undefined });
    setOpen(false);
  }
  return (
    <Popover
      opened={isOpen}
      onChange={setOpen}
      position="bottom-end"
      shadow="md"
      width={280}
      trapFocus
      returnFocus
    >
      <Popover.Target>
        <Button
          leftSection={<IconClock size={14} />}
          title={t('Time range', '기간')}
          onClick={() => setOpen(!isOpen)}
        >
          {title}
        </Button>
      </Popover.Target>
      <Popover.Dropdown className="stack">
        <div style={{ display: 'grid', gridTemplateColumns: '1fr 1fr', gap: 6 }}>
          {PRESETS.map((preset) => (
            <Button
              key={preset}
              variant={endsNow && preset === from ? 'filled' : 'default'}
              onClick={() => choose(preset)}
            >
              {relativeTitle(preset)}
            </Button>
          ))}
        </div>
        <ExactRange onDone={() => setOpen(false)} />
      </Popover.Dropdown>
    </Popover>
  );
}

function ExactRange({ onDone }: { onDone: () => void }) {
  const range = useRange();
  const [from, setFrom] = useState(formatDateTime(range.from).replace(' ', 'T'));
  const [to, setTo] = useState(formatDateTime(range.to).replace(' ', 'T'));
  const isValid = Date.parse(from) < Date.parse(to);

  function apply() {
    zoomTo({ from: Date.parse(from), to: Date.parse(to) });
    onDone();
  }
  return (
    <>
      <TextInput
        size="xs"
        type="datetime-local"
        step={1}
        label={t('From', '시작')}
        value={from}
        onChange={(event) => setFrom(event.currentTarget.value)}
      />
      <TextInput
        size="xs"
        type="datetime-local"
        step={1}
        label={t('To', '끝')}
        value={to}
        onChange={(event) => setTo(event.currentTarget.value)}
        error={!isValid && t('The end must be after the start.', '끝은 시작보다 뒤여야 합니다.')}
      />
      <div className="row">
        <span className="muted grow clip">{Intl.DateTimeFormat().resolvedOptions().timeZone}</span>
        <Button disabled={!isValid} onClick={apply}>
          {t('Apply', '적용')}
        </Button>
      </div>
    </>
  );
}

function relativeTitle(from: string): string | undefined {
  const [, count, unit] = /^now-(\d+)([mhd])$/.exec(from) ?? [];
  if (unit === 'm') return t(`Last ${count} min`, `최근 ${count}분`);
  if (unit === 'h')
    return t(count === '1' ? 'Last hour' : `Last ${count} hours`, `최근 ${count}시간`);
  if (unit === 'd') return t(count === '1' ? 'Last day' : `Last ${count} days`, `최근 ${count}일`);
  return undefined;
}
