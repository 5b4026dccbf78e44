// Asks for a sign-in: on a page of its own at first, and above the open page if a session ends.
import { Button, Divider, Modal, TextInput } from '@mantine/core';
import { useMutation, useQuery } from '@tanstack/react-query';
import { useState } from 'react';
import { hasStatus } from '~/api/client';
import { leaveForProvider, providerFailure, signIn, signInMethods } from '~/api/session';
import { Failure } from '~/components/Loaded';
import { t } from '~/state/language';
import flame from './flame.svg';

export function SignInPage() {
  return (
    <main className="sign-in stack">
      <h1 className="brand">
        <img src={flame} alt="" width={28} height={28} />
        {t('Sign in to Bonghwa', '봉화에 로그인')}
      </h1>
      <Failure error={providerFailure ? new Error(failureText(providerFailure)) : null} />
      <SignInForm />
    </main>
  );
}

export function SignInDialog() {
  return (
    <Modal.Root opened onClose={() => {}} size={380}>
      <Modal.Overlay backgroundOpacity={0.35} blur={6} />
      <Modal.Content>
        <Modal.Header role="presentation">
          <Modal.Title fw={600}>
            {t('Your sign-in has ended', '로그인이 만료되었습니다')}
          </Modal.Title>
        </Modal.Header>
        <Modal.Body className="stack">
          <p className="muted">
            {t('This page keeps what you typed.', '입력한 내용은 그대로 유지됩니다.')}
          </p>
          <SignInForm />
        </Modal.Body>
      </Modal.Content>
    </Modal.Root>
  );
}

function SignInForm() {
  const [username, setUsername] = useState('');
  const [secret, setSecret] = useState('');
  const methods = useQuery({ queryKey: ['sign-in-methods'], queryFn: signInMethods, gcTime: 0 });
  const attempt = useMutation({ mutationFn: () => signIn(username.trim(), secret), gcTime: 0 });
  const hasProvider = methods.data?.oidc;
  const wrong = new Error(
    t(
      'These credentials are not valid. For a token, leave the user name empty.',
      '로그인 정보가 올바르지 않습니다. 토큰을 쓸 때는 사용자 이름을 비워 두세요.',
    ),
  );

  // Bonghwa answers this request to anybody. So it is a proxy that wants a sign-in.
  if (hasStatus(methods.error, 401))
    return (
      <Button variant="filled" size="sm" onClick={() => location.reload()}>
        {t('Reload to sign in', '새로 고쳐 로그인')}
      </Button>
    );
  return (
    <form
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        attempt.mutate();
      }}
    >
      {hasProvider && (
        <>
          <Button variant="filled" size="sm" onClick={leaveForProvider}>
            {t('Use single sign-on', 'SSO로 로그인')}
          </Button>
          <Divider label={t('or', '또는')} />
        </>
      )}
      <TextInput
        label={t('User name', '사용자 이름')}
        placeholder={t('Empty for a token', '토큰이면 비워 두세요')}
        autoComplete="username"
        autoCapitalize="none"
        value={username}
        onChange={(event) => setUsername(event.currentTarget.value)}
      />
      <TextInput
        type="password"
        label={t('Password or token', '비밀번호 또는 토큰')}
        autoComplete="current-password"
        required
        withAsterisk={false}
        value={secret}
        onChange={(event) => setSecret(event.currentTarget.value)}
      />
      <Failure error={hasStatus(attempt.error, 401) ? wrong : attempt.error} />
      <Button
        type="submit"
        variant={hasProvider ? 'default' : 'filled'}
        size="sm"
        loading={attempt.isPending}
      >
        {t('Sign in', '로그인')}
      </Button>
    </form>
  );
}

/** The server sends only a code, so that a link cannot put its own words on this page. */
function failureText(code: string): string {
  switch (code) {
    case 'unlisted':
      return t(
        'Your account has no access to Bonghwa. Ask its operator to add your user or group.',
        '이 계정은 봉화에 접근할 수 없습니다. 운영자에게 사용자나 그룹 추가를 요청하세요.',
      );
    case 'refused':
      return t('The provider did not sign you in.', '인증 제공자가 로그인을 허용하지 않았습니다.');
    case 'expired':
      return t(
        'The sign-in took too long, or began at another address. Try again.',
        '로그인이 너무 오래 걸렸거나 다른 주소에서 시작되었습니다. 다시 시도하세요.',
      );
    default:
      return t(
        "Single sign-on failed. The server's log has the reason.",
        'SSO 로그인에 실패했습니다. 원인은 서버 로그에 있습니다.',
      );
  }
}
