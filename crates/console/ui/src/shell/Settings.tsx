import {
  ActionIcon,
  Button,
  NativeSelect,
  Popover,
  TextInput,
  useMantineColorScheme,
  type MantineColorScheme,
} from '@mantine/core';
import { IconSettings } from '@tabler/icons-react';
import { caller } from '~/api/caller';
import { currentTenant } from '~/api/client';
import { signOut } from '~/api/session';
import { Tag } from '~/components/marks';
import { chooseLanguage, language, t, type Language } from '~/state/language';
import { setParams } from '~/state/route';
import { useStore } from '~/state/store';

export function Settings() {
  const { colorScheme, setColorScheme } = useMantineColorScheme();
  const who = useStore(caller);
  const tenant = currentTenant();
  const chooseTenant = (name: string) =>
    setParams({ tenant: name.trim() || undefined, env: undefined });

  return (
    <>
      {tenant && (
        <span className="desktop-only" title={t('Tenant', '테넌트')}>
          <Tag>{tenant}</Tag>
        </span>
      )}
      <Popover position="bottom-end" shadow="md" width={240} trapFocus returnFocus>
        <Popover.Target>
          <ActionIcon aria-label={t('Settings', '설정')} title={t('Settings', '설정')}>
            <IconSettings size={17} />
          </ActionIcon>
        </Popover.Target>
        <Popover.Dropdown className="stack">
          {who?.caller && (
            <p className="wrap">
              {t(`Signed in as ${who.caller}`, `${who.caller}(으)로 로그인함`)}
            </p>
          )}
          <NativeSelect
            size="xs"
            label="Language · 언어"
            value={language.get()}
            data={[
              { value: 'en', label: 'English' },
              { value: 'ko', label: '한국어' },
            ]}
            onChange={(event) => chooseLanguage(event.currentTarget.value as Language)}
          />
          <NativeSelect
            size="xs"
            label={t('Theme', '테마')}
            value={colorScheme}
            data={[
              { value: 'auto', label: t('As the system', '시스템 설정') },
              { value: 'light', label: t('Light', '밝게') },
              { value: 'dark', label: t('Dark', '어둡게') },
            ]}
            onChange={(event) => setColorScheme(event.currentTarget.value as MantineColorScheme)}
          />
          {Array.isArray(who?.tenants) ? (
            <NativeSelect
              size="xs"
              label={t('Tenant', '테넌트')}
              value={tenant}
              data={who.tenants}
              onChange={(event) => chooseTenant(event.currentTarget.value)}
            />
          ) : (
            <TextInput
              size="xs"
              label={t('Tenant', '테넌트')}
              description={t('Press Enter to switch.', 'Enter를 누르면 전환합니다.')}
              placeholder="default"
              defaultValue={tenant}
              onKeyDown={(event) =>
                event.key === 'Enter' &&
                !event.nativeEvent.isComposing &&
                chooseTenant(event.currentTarget.value)
              }
            />
          )}
          {who?.session && (
            <Button onClick={() => void signOut().catch(() => {})}>
              {t('Sign out', '로그아웃')}
            </Button>
          )}
        </Popover.Dropdown>
      </Popover>
    </>
  );
}
