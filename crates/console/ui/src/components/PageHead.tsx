import { useDocumentTitle } from '@mantine/hooks';
import type { ReactNode } from 'react';

interface Props {
  title: string;
  /** The page one level up. */
  parent?: { title: string; link: string };
  details?: ReactNode;
  children?: ReactNode;
}

export function PageHead({ title, parent, details, children }: Props) {
  useDocumentTitle(`${title} · Bonghwa`);
  return (
    <div className="row">
      <div className="row" style={{ flex: '1 1 auto', minWidth: 0 }}>
        {parent && (
          <a className="muted figure wrap" href={parent.link}>
            {parent.title} /
          </a>
        )}
        <h1>{title}</h1>
        {details}
      </div>
      {children && <div className="row">{children}</div>}
    </div>
  );
}
