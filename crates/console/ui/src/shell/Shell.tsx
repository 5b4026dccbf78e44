// The frame around every page.
import { useQuery } from '@tanstack/react-query';
import { Suspense, useEffect, useRef, useState } from 'react';
import { caller, loadCaller } from '~/api/caller';
import { connection, hasStatus } from '~/api/client';
import { Boundary } from '~/components/Boundary';
import { Failure, Loading } from '~/components/Loaded';
import { t } from '~/state/language';
import { route } from '~/state/route';
import { useStore } from '~/state/store';
import { ConnectionBanner } from './ConnectionBanner';
import { Page } from './Page';
import { Palette } from './Palette';
import { Rail } from './Rail';
import { ShortcutHelp, useShortcuts } from './shortcuts';
import { SignInDialog, SignInPage } from './SignIn';
import { TopBar } from './TopBar';

export function Shell() {
  const { path } = useStore(route);
  const [dialog, setDialog] = useState<'palette' | 'help'>();
  const main = useRef<HTMLElement>(null);
  const callerQuery = useQuery({ queryKey: ['caller'], queryFn: loadCaller });
  const isKnown = useStore(caller) !== undefined;
  const isSignedOut = useStore(connection) === 'signed-out';
  useShortcuts(setDialog);

  // A new page starts at its top, also for the keyboard and for screen readers.
  const pageKey = path.join('/');
  useEffect(() => {
    window.scrollTo(0, 0);
    main.current?.focus({ preventScroll: true });
  }, [pageKey]);

  if (!isKnown && isSignedOut) return <SignInPage />;
  if (!isKnown && hasStatus(callerQuery.error, 403))
    return (
      <main className="sign-in">
        <Failure error={callerQuery.error} />
      </main>
    );

  const isSettled = isKnown || callerQuery.isFetched;
  return (
    <div className="shell">
      <button className="skip-link plain" onClick={() => main.current?.focus()}>
        {t('Skip to the content', '본문으로 건너뛰기')}
      </button>
      <div className="rail desktop-only">
        <Rail />
      </div>
      <div>
        {isSettled && <TopBar onSearch={() => setDialog('palette')} />}
        <ConnectionBanner />
        <main ref={main} className="page" tabIndex={-1}>
          <Boundary key={pageKey}>
            <Suspense fallback={<Loading />}>
              {isSettled ? <Page path={path} /> : <Loading />}
            </Suspense>
          </Boundary>
        </main>
      </div>
      {isSignedOut && <SignInDialog />}
      {dialog === 'palette' && <Palette onClose={() => setDialog(undefined)} />}
      {dialog === 'help' && <ShortcutHelp onClose={() => setDialog(undefined)} />}
    </div>
  );
}
