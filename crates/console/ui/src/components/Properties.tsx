import { Fragment, type ReactNode } from 'react';

export function Properties({ entries }: { entries: [string, ReactNode][] }) {
  return (
    <dl className="properties">
      {entries.map(([name, value]) => (
        <Fragment key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </Fragment>
      ))}
    </dl>
  );
}
