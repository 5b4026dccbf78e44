import { ActionIcon } from '@mantine/core';
import { IconCode } from '@tabler/icons-react';
import { useId, type ReactNode } from 'react';
import { queryLink, type Query } from '~/query/run';
import { t } from '~/state/language';

interface Props {
  title: string;
  /** The query behind the card. A button opens it in Explore. */
  query?: Query;
  actions?: ReactNode;
  children: ReactNode;
}

export function Card({ title, query, actions, children }: Props) {
  const titleId = useId();
  const queryLabel = t(`Open the query: ${title}`, `쿼리 열기: ${title}`);
  return (
    <section className="card" aria-labelledby={titleId}>
      <div className="card-head">
        <h2 id={titleId} className="clip" title={title}>
          {title}
        </h2>
        {actions}
        {query && (
          <ActionIcon
            component="a"
            href={queryLink(['explore'], query)}
            aria-label={queryLabel}
            title={queryLabel}
          >
            <IconCode size={16} />
          </ActionIcon>
        )}
      </div>
      {children}
    </section>
  );
}
