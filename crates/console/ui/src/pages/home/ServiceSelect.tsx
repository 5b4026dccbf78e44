// The filters that Logs, Traces and Errors share.
import { Button, NativeSelect } from '@mantine/core';
import { IconX } from '@tabler/icons-react';
import { useScope } from '~/query/service';
import { t } from '~/state/language';
import { setParams } from '~/state/route';
import { useServices } from './services';

export function ServiceSelect() {
  const { service = '', env, cluster, namespace } = useScope();
  const known = useServices({ env }).data?.value.map((each) => each.service) ?? [];
  const names = [...new Set([...known, service])].filter(Boolean).sort();
  return (
    <>
      <NativeSelect
        size="xs"
        maw={200}
        aria-label={t('Service', '서비스')}
        value={service}
        data={[{ value: '', label: t('All services', '모든 서비스') }, ...names]}
        onChange={(event) =>
          setParams({
            service: event.currentTarget.value || undefined,
            cluster: undefined,
            namespace: undefined,
            endpoint: undefined,
          })
        }
      />
      {cluster !== undefined && (
        <FilterChip
          text={`cluster=${cluster}`}
          onRemove={() => setParams({ cluster: undefined })}
        />
      )}
      {namespace !== undefined && (
        <FilterChip
          text={`namespace=${namespace}`}
          onRemove={() => setParams({ namespace: undefined })}
        />
      )}
    </>
  );
}

export function FilterChip({ text, onRemove }: { text: string; onRemove: () => void }) {
  return (
    <Button
      radius="xl"
      maw={340}
      title={text}
      aria-label={t(`Remove the filter ${text}`, `${text} 필터 제거`)}
      rightSection={<IconX size={13} />}
      onClick={onRemove}
    >
      <span className="clip mono">{text}</span>
    </Button>
  );
}
