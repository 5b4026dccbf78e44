// The part of Grafana's JSON that the console reads. Objects keep their other keys when they are saved.

export interface Dashboard {
  uid: string;
  title: string;
  tags?: string[];
  schemaVersion?: number;
  time?: { from?: string; to?: string };
  refresh?: string | false;
  panels: Panel[];
  templating: { list: Variable[] };
}

export type Datasource = string | { type?: string; uid?: string } | null;

export interface GridPosition {
  x: number;
  y: number;
  w: number;
  h: number;
}

export interface Panel {
  id: number;
  type: string;
  title: string;
  description?: string;
  gridPos: GridPosition;
  datasource?: Datasource;
  targets?: Target[];
  fieldConfig?: { defaults?: FieldConfig; overrides?: Override[] };
  options?: PanelOptions;
  transformations?: Transformation[];
  interval?: string | null;
  maxDataPoints?: number;
  timeFrom?: string | null;
  repeat?: string | null;
  repeatDirection?: 'h' | 'v';
  maxPerRow?: number;
  /** Only a row has these two. It holds its panels while it is collapsed. */
  collapsed?: boolean;
  panels?: Panel[];
}

export interface PanelOptions {
  legend?: { showLegend?: boolean; displayMode?: string; calcs?: string[] };
  reduceOptions?: { calcs?: string[]; values?: boolean; fields?: string };
  colorMode?: string;
  graphMode?: string;
  textMode?: string;
  content?: string;
  mode?: string;
  yAxis?: { unit?: string };
  sortBy?: { displayName: string; desc?: boolean }[];
}

export interface Target {
  refId?: string;
  hide?: boolean;
  datasource?: Datasource;
  expr?: string;
  query?: string;
  rawSql?: string;
  queryType?: string;
  legendFormat?: string;
  instant?: boolean;
  range?: boolean;
  format?: string;
  interval?: string;
  /** Grafana's Infinity plugin sends SQL as the body of a request. */
  url_options?: { data?: string };
}

export interface MappingResult {
  text?: string;
  color?: string;
}

export type Mapping =
  | { type: 'value'; options: Record<string, MappingResult> }
  | {
      type: 'range' | 'regex' | 'special';
      options: {
        from?: number | null;
        to?: number | null;
        pattern?: string;
        match?: string;
        result?: MappingResult;
      };
    };

export interface FieldConfig {
  unit?: string;
  decimals?: number;
  min?: number;
  max?: number;
  displayName?: string;
  noValue?: string;
  color?: { mode?: string; fixedColor?: string };
  thresholds?: { mode?: string; steps?: { value?: number | null; color: string }[] };
  mappings?: Mapping[];
  links?: { title?: string; url?: string }[];
  custom?: {
    drawStyle?: string;
    fillOpacity?: number;
    lineWidth?: number;
    lineStyle?: { fill?: string };
    stacking?: { mode?: string; group?: string };
    transform?: string;
    axisPlacement?: string;
    hideFrom?: { viz?: boolean; legend?: boolean };
    hidden?: boolean;
    width?: number;
    align?: string;
    displayMode?: string;
    cellOptions?: { type?: string };
  };
}

export interface Override {
  matcher?: { id?: string; options?: string | { names?: string[]; mode?: string } };
  properties?: { id: string; value?: unknown }[];
}

export interface Transformation {
  id: string;
  disabled?: boolean;
  options?: object;
}

export interface Variable {
  name: string;
  type: string;
  label?: string | null;
  hide?: number;
  datasource?: Datasource;
  query?: string | { query?: string; label?: string; stream?: string };
  regex?: string;
  sort?: number;
  multi?: boolean;
  includeAll?: boolean;
  allValue?: string | null;
  current?: { value?: string | string[] };
}
