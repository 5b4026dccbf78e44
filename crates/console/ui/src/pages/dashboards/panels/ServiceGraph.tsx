// Which service calls which. Callers stand left of the services that they call.
import { useRangeAnswer } from '~/api/answer';
import { serviceDependencies, type Dependency } from '~/api/tempo';
import { Loaded } from '~/components/Loaded';
import { serviceColor } from '~/format/colors';
import { formatCount } from '~/format/units';
import { serviceLink } from '~/query/service';
import { t } from '~/state/language';
import { MINUTE } from '~/state/range';

const COLUMN_WIDTH = 190;
const ROW_HEIGHT = 56;
const MAX_EDGES = 100;

/** The server loads every trace of the period for this graph. */
const PERIOD = 15 * MINUTE;

export function ServiceGraph() {
  const answer = useRangeAnswer(['dependencies'], async (call, { from, to }) => {
    const edges = await serviceDependencies(call, { from: Math.max(from, to - PERIOD), to });
    return edges.sort((a, b) => b.callCount - a.callCount).slice(0, MAX_EDGES);
  });
  return (
    <Loaded answer={answer} empty={t('No data', '데이터 없음')}>
      {(edges) => <Graph edges={edges} />}
    </Loaded>
  );
}

function Graph({ edges }: { edges: Dependency[] }) {
  const columns = layers(edges);
  const height = ROW_HEIGHT * Math.max(...columns.map((names) => names.length));
  const places = new Map(
    columns.flatMap((names, column) =>
      names.map((name, row) => [
        name,
        { x: (column + 0.5) * COLUMN_WIDTH, y: ((row + 0.35) * height) / names.length },
      ]),
    ),
  );
  return (
    <>
      <svg
        className="service-graph"
        viewBox={`0 0 ${columns.length * COLUMN_WIDTH} ${height}`}
        style={{ maxHeight: height * 1.2 }}
      >
        {edges.map(({ parent, child, callCount }, at) => {
          const from = places.get(parent)!;
          const to = places.get(child)!;
          const middle = (from.x + to.x) / 2;
          return (
            <path
              key={at}
              d={`M${from.x} ${from.y}C${middle} ${from.y} ${middle} ${to.y} ${to.x} ${to.y}`}
              fill="none"
              stroke="var(--muted)"
              opacity={0.4}
              strokeWidth={1 + Math.log10(callCount) / 2}
            >
              <title>{`${parent} → ${child}: ${formatCount(callCount)}`}</title>
            </path>
          );
        })}
        {[...places].map(([service, { x, y }]) => (
          <a key={service} href={serviceLink({ service })}>
            <circle cx={x} cy={y} r={8} fill={serviceColor(service)} />
            <text x={x} y={y + 23} textAnchor="middle" fontSize={12} fill="currentColor">
              {service}
            </text>
          </a>
        ))}
      </svg>
      <p className="list-status">
        {t(
          'The busiest calls of all services, in the last 15 minutes of the range',
          '기간의 마지막 15분 동안 가장 많았던 서비스 간 호출',
        )}
      </p>
    </>
  );
}

/** A service joins the first column after all its callers. A cycle is cut at its first service. */
function layers(edges: Dependency[]): string[][] {
  const waiting = new Set(edges.flatMap(({ parent, child }) => [parent, child]));
  const columns = [];
  while (waiting.size > 0) {
    const ready = [...waiting].filter(
      (name) =>
        !edges.some(
          ({ parent, child }) => child === name && parent !== name && waiting.has(parent),
        ),
    );
    const column = ready.length > 0 ? ready : [...waiting].slice(0, 1);
    for (const name of column) waiting.delete(name);
    columns.push(column);
  }
  return columns;
}
