// English and Korean. Both texts stand where they are used, so neither can be missing.
import { createStore } from './store';

export type Language = 'en' | 'ko';

const STORAGE_KEY = 'bonghwa-language';

export const language = createStore<Language>('en');

export function loadLanguage() {
  const wanted = localStorage.getItem(STORAGE_KEY) ?? navigator.language;
  apply(wanted.startsWith('ko') ? 'ko' : 'en');
}

export function chooseLanguage(chosen: Language) {
  localStorage.setItem(STORAGE_KEY, chosen);
  apply(chosen);
}

export function t(english: string, korean: string): string {
  return language.get() === 'ko' ? korean : english;
}

function apply(chosen: Language) {
  document.documentElement.lang = chosen;
  language.set(chosen);
}
