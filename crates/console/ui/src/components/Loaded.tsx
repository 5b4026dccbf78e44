// The states of every view: loading, failed, partial, empty and ready.
import { Button, Skeleton } from '@mantine/core';
import type { ReactNode } from 'react';
import type { Answer } from '~/api/answer';
import { t } from '~/state/language';

interface Props<T> {
  answer: Answer<T>;
  /** Shown in place of an empty list. */
  empty?: ReactNode;
  /** The height of the placeholder, so that the page does not jump. */
  height?: number;
  children: (value: T) => ReactNode;
}

export function Loaded<T>({ answer, empty, height, children }: Props<T>) {
  const failure = answer.error && (
    <Failure error={answer.error} onRetry={() => void answer.refetch()} />
  );
  if (!answer.data) return failure ?? <Loading height={height} />;

  const { value, notes } = answer.data;
  const isEmpty = empty !== undefined && Array.isArray(value) && value.length === 0;
  return (
    <>
      {failure}
      {notes.map((note) => (
        <Note key={note}>{note}</Note>
      ))}
      {isEmpty ? <Empty>{empty}</Empty> : children(value)}
    </>
  );
}

export function Loading({ height = 90 }: { height?: number }) {
  return (
    <div className="padded" role="status" aria-busy aria-label={t('Loading', '불러오는 중')}>
      <Skeleton height={height} mt={6} opacity={0.5} />
    </div>
  );
}

export function Empty({ children }: { children: ReactNode }) {
  return <div className="state">{children}</div>;
}

export function Note({ children }: { children: ReactNode }) {
  return (
    <div className="note" role="status">
      {children}
    </div>
  );
}

export function Failure({ error, onRetry }: { error: Error | null; onRetry?: () => void }) {
  if (!error) return null;
  return (
    <div className="failure row" role="alert">
      <span className="grow">{error.message}</span>
      {onRetry && <Button onClick={onRetry}>{t('Try again', '다시 시도')}</Button>}
    </div>
  );
}
