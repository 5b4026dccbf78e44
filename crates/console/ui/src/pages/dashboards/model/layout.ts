// A dashboard as sections: a row's header, and the panels below it.
import type { Dashboard, Panel } from './types';

export const COLUMNS = 24;

/** The height of one grid row, with its gap. */
export const ROW_PIXELS = 38;

export interface Section {
  row?: Panel;
  panels: Panel[];
}

export function sectionsOf(dashboard: Dashboard): Section[] {
  const sections: Section[] = [{ panels: [] }];
  for (const panel of inReadingOrder(dashboard.panels)) {
    if (panel.type === 'row')
      sections.push({ row: panel, panels: inReadingOrder(panel.panels ?? []) });
    else sections.at(-1)!.panels.push(panel);
  }
  return sections;
}

export function allPanels(dashboard: Dashboard): Panel[] {
  return sectionsOf(dashboard).flatMap(({ panels }) => panels);
}

/** Adds a panel to the first section, which is never collapsed. */
export function withNewPanel(dashboard: Dashboard, panel: Omit<Panel, 'id'>): Dashboard {
  const id =
    1 +
    [...dashboard.panels, ...allPanels(dashboard)].reduce(
      (most, each) => Math.max(most, each.id),
      0,
    );
  const [first, ...others] = sectionsOf(dashboard);
  return withSections(dashboard, [
    { panels: packed([...first!.panels, { ...panel, id }]) },
    ...others,
  ]);
}

/** Replaces a panel, or removes it. */
export function withPanel(dashboard: Dashboard, id: number, replacement?: Panel): Dashboard {
  return changeSection(dashboard, id, (panels, at) => {
    if (!replacement) return packed(panels.toSpliced(at, 1));
    const { w, h } = panels[at]!.gridPos;
    const isResized = replacement.gridPos.w !== w || replacement.gridPos.h !== h;
    return isResized ? packed(panels.with(at, replacement)) : panels.with(at, replacement);
  });
}

export function withMovedPanel(dashboard: Dashboard, id: number, offset: -1 | 1): Dashboard {
  return changeSection(dashboard, id, (panels, at) => {
    const other = panels[at + offset];
    return other ? packed(panels.with(at + offset, panels[at]!).with(at, other)) : panels;
  });
}

function changeSection(
  dashboard: Dashboard,
  id: number,
  change: (panels: Panel[], at: number) => Panel[],
): Dashboard {
  return withSections(
    dashboard,
    sectionsOf(dashboard).map(({ row, panels }) => {
      const at = panels.findIndex((panel) => panel.id === id);
      return { row, panels: at < 0 ? panels : change(panels, at) };
    }),
  );
}

/** Puts the sections below each other. */
function withSections(dashboard: Dashboard, sections: Section[]): Dashboard {
  let y = 0;
  const panels = sections.flatMap(({ row, panels: members }) => {
    const rowY = row ? y++ : y;
    const shift = y - Math.min(...members.map(({ gridPos }) => gridPos.y));
    const moved = members.map((panel) => ({
      ...panel,
      gridPos: { ...panel.gridPos, y: panel.gridPos.y + shift },
    }));
    y = Math.max(y, ...moved.map(({ gridPos }) => gridPos.y + gridPos.h));
    if (!row) return moved;
    const header = {
      ...row,
      gridPos: { ...row.gridPos, y: rowY },
      panels: row.collapsed ? moved : [],
    };
    return row.collapsed ? [header] : [header, ...moved];
  });
  return { ...dashboard, panels };
}

/** Places panels from left to right, line by line. */
function packed(panels: Panel[]): Panel[] {
  let x = 0;
  let y = 0;
  let bottom = 0;
  return panels.map((panel) => {
    const { w, h } = panel.gridPos;
    if (x + w > COLUMNS) [x, y] = [0, bottom];
    x += w;
    bottom = Math.max(bottom, y + h);
    return { ...panel, gridPos: { x: x - w, y, w, h } };
  });
}

function inReadingOrder(panels: Panel[]): Panel[] {
  return panels.toSorted((a, b) => a.gridPos.y - b.gridPos.y || a.gridPos.x - b.gridPos.x);
}
