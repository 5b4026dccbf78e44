// Keeps typed text through a reload, a change of page or a lost sign-in.
import { useState } from 'react';

/** Like `useState`, but kept in the tab's storage. Setting `undefined` discards the draft. */
export function useDraft<T>(key: string): [T | undefined, (value: T | undefined) => void] {
  const storageKey = `bonghwa-draft:${key}`;
  const [state, setState] = useState(() => ({ key, value: read<T>(storageKey) }));
  if (state.key !== key) setState({ key, value: read<T>(storageKey) });

  function set(value: T | undefined) {
    setState({ key, value });
    try {
      if (value === undefined) sessionStorage.removeItem(storageKey);
      else sessionStorage.setItem(storageKey, JSON.stringify(value));
    } catch {
      // The storage is full. The draft still lives as long as its page.
    }
  }
  return [state.value, set];
}

function read<T>(storageKey: string): T | undefined {
  const text = sessionStorage.getItem(storageKey);
  return text === null ? undefined : (JSON.parse(text) as T);
}
