// Small marks that stand in a line of text.
import type { ReactNode } from 'react';
import { ACCENT_COLOR, serviceColor } from '~/format/colors';
import { formatShare } from '~/format/units';

export function Tag({ tone, children }: { tone?: 'bad' | 'warn' | 'good'; children: ReactNode }) {
  return <span className={`tag ${tone ?? ''}`}>{children}</span>;
}

export function Dot({ color }: { color: string }) {
  return <span className="dot" style={{ background: color }} />;
}

export function ServiceName({ name }: { name: string }) {
  return (
    <span className="line">
      <Dot color={serviceColor(name)} />
      <span className="clip">{name}</span>
    </span>
  );
}

export function Meter({ share, color = ACCENT_COLOR }: { share: number; color?: string }) {
  return (
    <span className="meter desktop-only">
      <span style={{ width: `${share * 100}%`, background: color }} />
    </span>
  );
}

export function FailureShare({ share }: { share: number }) {
  return <span className={share > 0 ? 'bad strong' : 'muted'}>{formatShare(share)}</span>;
}

/** Bars over time. `failed` is the part of each bar that is drawn in red. */
export function SparkBars({ values, failed = [] }: { values: number[]; failed?: number[] }) {
  const highest = Math.max(1, ...values);
  const bars = (heights: number[]) =>
    heights
      .map((value, at) =>
        value > 0 ? `M${at + 0.5} 20v${-Math.max(1.5, (20 * value) / highest)}` : '',
      )
      .join('');
  return (
    <svg
      width={150}
      height={20}
      viewBox={`0 0 ${values.length} 20`}
      preserveAspectRatio="none"
      display="block"
      aria-hidden
    >
      <path d={bars(values)} stroke="var(--muted)" strokeOpacity={0.4} strokeWidth={0.75} />
      <path d={bars(failed)} stroke="var(--bad)" strokeWidth={0.75} />
    </svg>
  );
}
