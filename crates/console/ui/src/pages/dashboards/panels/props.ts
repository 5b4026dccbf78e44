import type { PanelData } from '../data/load';
import type { Bindings } from '../model/interpolate';
import type { Panel } from '../model/types';

export interface PanelProps {
  panel: Panel;
  data: PanelData;
  bindings: Bindings;
}
