// The URL's hash holds the page and all its state, so the console works under any path prefix.
import { createStore, useStore } from './store';

export interface Route {
  path: string[];
  params: URLSearchParams;
}

/** Changes to parameters. `undefined` removes a parameter. */
export type Params = Record<string, string | number | string[] | undefined>;

/** These parameters carry over from page to page. */
const SHARED_PARAMS = ['from', 'to', 'env', 'tenant'];

export const route = createStore(parseHash(''));

/** The time that `now` stands for. It moves only on request, so all views show the same range. */
export const now = createStore(Date.now());

export function parseHash(hash: string): Route {
  const [path = '', ...query] = hash.replace(/^#/, '').split('?');
  return {
    path: path.split('/').filter(Boolean).map(decode),
    params: new URLSearchParams(query.join('?')),
  };
}

export function followLocation() {
  readLocation();
  window.addEventListener('hashchange', readLocation);
}

export function useParams(): URLSearchParams {
  return useStore(route).params;
}

/** Returns the link to a page, with the current time range, environment and tenant. */
export function pageLink(path: string[], params: Params = {}): string {
  const shared = [...route.get().params].filter(([name]) => SHARED_PARAMS.includes(name));
  return printHash(path, new URLSearchParams(shared), params);
}

/** Returns the link to the current page, with some parameters changed. */
export function changedLink(changes: Params): string {
  return printHash(route.get().path, new URLSearchParams(route.get().params), changes);
}

export function navigate(link: string) {
  location.hash = link;
  readLocation();
}

export function setParams(changes: Params) {
  navigate(changedLink(changes));
}

/** Like `setParams`, but adds no step to the browser's history. */
export function replaceParams(changes: Params) {
  history.replaceState(null, '', changedLink(changes));
  readLocation();
}

export function refresh() {
  now.set(Date.now());
}

function readLocation() {
  const next = parseHash(location.hash);
  const isOtherPage = next.path.join('/') !== route.get().path.join('/');
  if (isOtherPage) refresh();
  if (isOtherPage || String(next.params) !== String(route.get().params)) route.set(next);
}

function printHash(path: string[], params: URLSearchParams, changes: Params): string {
  for (const [name, value] of Object.entries(changes)) {
    params.delete(name);
    for (const each of [value ?? []].flat()) params.append(name, String(each));
  }
  const query = params.toString();
  return `#/${path.map(encodeURIComponent).join('/')}${query && `?${query}`}`;
}

function decode(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}
