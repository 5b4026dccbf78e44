// Loads data for a view, and caches it by tenant.
import {
  hashKey,
  QueryClient,
  useMutation,
  useQuery,
  type UseQueryResult,
} from '@tanstack/react-query';
import { MINUTE, useRange, type Range } from '~/state/range';
import { now } from '~/state/route';
import { useStore } from '~/state/store';
import { currentTenant, type Call } from './client';

export type Answer<T> = UseQueryResult<{ value: T; notes: string[] }>;

interface Options {
  enabled?: boolean;
  refetchInterval?: number;
  /** Inputs whose change keeps the old answer on screen until the new one arrives. */
  filters?: unknown;
}

// `networkMode` lets a server on localhost work while the browser is offline.
export const queryClient = new QueryClient({
  defaultOptions: {
    queries: {
      retry: false,
      staleTime: Infinity,
      gcTime: MINUTE,
      structuralSharing: false,
      networkMode: 'always',
    },
    mutations: { networkMode: 'always' },
  },
});

/** Loads a value again after each refresh. The key must name all inputs of `load`. */
export function useAnswer<T>(
  key: unknown[],
  load: (call: Call) => Promise<T>,
  options?: Options,
): Answer<T> {
  return useAnswerAt(key, useStore(now), load, options);
}

/** Loads a value for the shared time range. */
export function useRangeAnswer<T>(
  key: unknown[],
  load: (call: Call, range: Range) => Promise<T>,
  options?: Options,
): Answer<T> {
  const range = useRange();
  return useAnswerAt(key, [range, useStore(now)], (call) => load(call, range), options);
}

/** Runs a change, and then reloads the answers whose key starts with one of these names. */
export function useChange<Input = void, Output = unknown>(
  change: (input: Input) => Promise<Output>,
  reloads: string[],
) {
  return useMutation({
    mutationFn: change,
    onSuccess: () =>
      queryClient.invalidateQueries({
        predicate: (query) => reloads.includes(String(query.queryKey[0])),
      }),
  });
}

function useAnswerAt<T>(
  key: unknown[],
  time: unknown,
  load: (call: Call) => Promise<T>,
  { filters, ...options }: Options = {},
): Answer<T> {
  const subject = [...key, currentTenant()];
  return useQuery({
    queryKey: [...subject, [time, filters]],
    queryFn: async ({ signal }) => {
      const notes: string[] = [];
      const value = await load({ signal, notes });
      return { value, notes: [...new Set(notes)] };
    },
    // The old answer stays on screen while only the time changes.
    placeholderData: (previous, query) =>
      query && hashKey(query.queryKey.slice(0, -1)) === hashKey(subject) ? previous : undefined,
    ...options,
  });
}
