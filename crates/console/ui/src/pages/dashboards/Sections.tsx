// The grid of a dashboard, with its rows and repeats.
import { IconChevronDown, IconChevronRight } from '@tabler/icons-react';
import { useState, type CSSProperties, type ReactNode } from 'react';
import { interpolateText, type Bindings } from './model/interpolate';
import { COLUMNS, sectionsOf, type Section } from './model/layout';
import type { Dashboard, Panel } from './model/types';
import { PanelCard } from './panels/PanelCard';

interface Shared {
  bindings: Bindings;
  actions?: (panel: Panel) => ReactNode;
}

const MAX_REPEATS = 100;

export function Sections({ dashboard, bindings, actions }: Shared & { dashboard: Dashboard }) {
  return sectionsOf(dashboard).flatMap((section) =>
    repeats(section.row?.repeat, bindings).map((own, at) => (
      <SectionView
        key={`${section.row?.id} ${at}`}
        section={section}
        bindings={own}
        actions={actions}
      />
    )),
  );
}

function SectionView({
  section: { row, panels },
  bindings,
  actions,
}: Shared & { section: Section }) {
  const [isOpen, setOpen] = useState(!row?.collapsed);
  const Chevron = isOpen ? IconChevronDown : IconChevronRight;
  return (
    <>
      {row && (
        <h2>
          <button
            className="plain line section-head"
            aria-expanded={isOpen}
            onClick={() => setOpen(!isOpen)}
          >
            <Chevron size={16} />
            {interpolateText(row.title, bindings) || '–'}
            {!isOpen && <span className="tag">{panels.length}</span>}
          </button>
        </h2>
      )}
      {isOpen && panels.length > 0 && (
        <div className="panel-grid">
          {panels.flatMap((panel) =>
            repeats(panel.repeat, bindings).map((own, at, all) => (
              <div key={`${panel.id} ${at}`} style={placement(panel, at, all.length)}>
                <PanelCard panel={panel} bindings={own} actions={actions?.(panel)} />
              </div>
            )),
          )}
        </div>
      )}
    </>
  );
}

/** Returns the bindings of each copy. In a copy, the repeated variable has one value. */
function repeats(name: string | null | undefined, bindings: Bindings): Bindings[] {
  const binding = name ? bindings[name] : undefined;
  if (!name || !binding?.values?.length) return [bindings];
  return binding.values
    .slice(0, MAX_REPEATS)
    .map((value) => ({
      ...bindings,
      [name]: { ...binding, values: [value], allValue: undefined },
    }));
}

/** The browser finds each panel's line, so repeats push the later panels down. */
function placement(
  { gridPos, repeatDirection, maxPerRow }: Panel,
  copy: number,
  copies: number,
): CSSProperties {
  let { x, w } = gridPos;
  if (copies > 1 && repeatDirection !== 'v') {
    const perLine = Math.min(copies, maxPerRow || 4, COLUMNS);
    w = Math.floor(COLUMNS / perLine);
    x = (copy % perLine) * w;
  }
  return {
    '--column': `${x + 1} / span ${w}`,
    gridRow: `span ${Math.max(2, gridPos.h)}`,
  } as CSSProperties;
}
