// Single requests. Each row leads to its trace.
import { useRangeAnswer } from '~/api/answer';
import { sql } from '~/api/sql';
import { formatMoment } from '~/format/time';
import { formatSeconds } from '~/format/units';
import { IS_FAILED, requestsSql, type RequestFilter } from '~/query/spans';
import { t } from '~/state/language';
import { pageLink } from '~/state/route';
import { DataTable, numberColumn } from './DataTable';
import { Loaded } from './Loaded';
import { Meter, ServiceName, Tag } from './marks';

interface Request {
  trace_id: string;
  service_name: string;
  name: string;
  start_time: string;
  seconds: number;
  failed: boolean;
  status_message: string | null;
}

const ORDERS = {
  slowest: 'duration_ns DESC',
  newest: 'start_time DESC',
  failed: 'failed DESC, start_time DESC',
};

export type RequestOrder = keyof typeof ORDERS;

export function readOrder(text: string | null, fallback: RequestOrder): RequestOrder {
  return text !== null && Object.hasOwn(ORDERS, text) ? (text as RequestOrder) : fallback;
}

export function orderChoices() {
  return [
    { value: 'failed', label: t('Failed first', '실패 우선') },
    { value: 'slowest', label: t('Slowest', '느린 순') },
    { value: 'newest', label: t('Newest', '최신 순') },
  ];
}

interface Props {
  filter: RequestFilter;
  order: RequestOrder;
  conditions?: string[];
  limit?: number;
}

export function RequestTable({ filter, order, conditions = [], limit = 100 }: Props) {
  const answer = useRangeAnswer(['requests', filter, order, conditions, limit], (call, range) =>
    sql<Request>(
      call,
      `SELECT trace_id, service_name, name, start_time, duration_ns / 1e9 AS seconds,
        ${IS_FAILED} AS failed, status_message
      ${requestsSql(filter, range, ...conditions)} ORDER BY ${ORDERS[order]} LIMIT ${limit}`,
    ),
  );
  return (
    <Loaded
      answer={answer}
      empty={t('No request matches in this time range.', '이 기간에 해당하는 요청이 없습니다.')}
    >
      {(requests) => {
        const longest = Math.max(...requests.map(({ seconds }) => seconds));
        return (
          <DataTable<Request>
            rows={requests}
            pageSize={25}
            link={(request) => pageLink(['traces', request.trace_id])}
            columns={[
              {
                title: t('Time', '시각'),
                cell: (request) => formatMoment(Date.parse(request.start_time)),
              },
              {
                title: t('Service', '서비스'),
                desktopOnly: true,
                cell: (request) => <ServiceName name={request.service_name} />,
              },
              {
                title: t('Request', '요청'),
                kind: 'main',
                cell: (request) => <RequestName request={request} />,
              },
              numberColumn(
                t('Duration', '소요 시간'),
                (request) => request.seconds,
                (seconds) => (
                  <>
                    {formatSeconds(seconds)}
                    <Meter share={seconds / (longest || 1)} />
                  </>
                ),
              ),
            ]}
          />
        );
      }}
    </Loaded>
  );
}

function RequestName({ request }: { request: Request }) {
  return (
    <span className="line">
      {request.failed && <Tag tone="bad">{t('Failed', '실패')}</Tag>}
      <span className="clip">
        {request.name} <span className="muted">{request.status_message}</span>
      </span>
    </span>
  );
}
