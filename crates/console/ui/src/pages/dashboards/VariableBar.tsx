import { MultiSelect, Select, TextInput } from '@mantine/core';
import { t } from '~/state/language';
import { setParams } from '~/state/route';
import { ALL, type ResolvedVariable } from './model/variables';

const HIDDEN = 2;
const CHOOSABLE = ['query', 'custom', 'interval', 'textbox'];

export function VariableBar({ variables }: { variables: ResolvedVariable[] }) {
  const shown = variables.filter(
    ({ variable }) => variable.hide !== HIDDEN && CHOOSABLE.includes(variable.type),
  );
  return (
    shown.length > 0 && (
      <div className="row ends">
        {shown.map((each) => (
          <VariableField key={each.variable.name} {...each} />
        ))}
      </div>
    )
  );
}

function VariableField({ variable, choices, selected }: ResolvedVariable) {
  const common = {
    size: 'xs',
    label: String(variable.label || variable.name),
    miw: 150,
    maw: '100%',
  };
  const choose = (values: string[]) => setParams({ [`var-${variable.name}`]: values });

  if (variable.type === 'textbox') {
    return (
      <TextInput
        {...common}
        key={selected[0]}
        defaultValue={selected[0]}
        onBlur={({ currentTarget: { value } }) => value !== selected[0] && choose([value])}
        onKeyDown={(event) =>
          event.key === 'Enter' && !event.nativeEvent.isComposing && event.currentTarget.blur()
        }
      />
    );
  }

  const all = variable.includeAll ? [{ value: ALL, label: t('All', '전체') }] : [];
  const offered = [...all, ...choices];
  const unlisted = selected
    .filter((value) => value && !offered.some((choice) => choice.value === value))
    .map((value) => ({ value, label: value }));
  const data = [
    ...new Map([...offered, ...unlisted].map((choice) => [choice.value, choice])).values(),
  ];
  if (!variable.multi)
    return (
      <Select
        {...common}
        searchable
        limit={200}
        allowDeselect={false}
        data={data}
        value={selected[0]}
        onChange={(value) => choose([value ?? ''])}
      />
    );

  // "All" and single values exclude each other.
  const chooseSome = (values: string[]) =>
    choose(values.at(-1) === ALL ? [ALL] : values.filter((value) => value !== ALL));
  return (
    <MultiSelect
      {...common}
      searchable
      limit={200}
      data={data}
      value={selected.filter(Boolean)}
      onChange={chooseSome}
    />
  );
}
