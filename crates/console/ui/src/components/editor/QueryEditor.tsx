import { closeBrackets, autocompletion, acceptCompletion } from '@codemirror/autocomplete';
import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
import { bracketMatching, syntaxHighlighting } from '@codemirror/language';
import { setDiagnostics } from '@codemirror/lint';
import { EditorView, keymap, placeholder } from '@codemirror/view';
import { classHighlighter } from '@lezer/highlight';
import { useEffect, useEffectEvent, useRef } from 'react';
import { errorPosition } from '~/query/errorPosition';
import { LANGUAGE_NAMES, type Query } from '~/query/run';
import { t } from '~/state/language';
import { useRange } from '~/state/range';
import './editor.css';
import { languageSupport } from './languages';

interface Props {
  query: Query;
  /** The server's message about this text. Its position is underlined. */
  error?: string;
  onChange: (text: string) => void;
  onRun: () => void;
}

export function QueryEditor({ query: { language, text }, error, onChange, onRun }: Props) {
  const parent = useRef<HTMLDivElement>(null);
  const editor = useRef<EditorView>(null);
  const range = useRange();
  const current = useEffectEvent(() => ({ text, range, onChange, onRun }));
  const label = t(`${LANGUAGE_NAMES[language]} query`, `${LANGUAGE_NAMES[language]} 쿼리`);

  useEffect(() => {
    const run = () => {
      current().onRun();
      return true;
    };
    const view = new EditorView({
      parent: parent.current!,
      doc: current().text,
      extensions: [
        keymap.of([
          { key: 'Mod-Enter', run },
          { key: 'Tab', run: acceptCompletion },
          ...defaultKeymap,
          ...historyKeymap,
        ]),
        history(),
        closeBrackets(),
        bracketMatching(),
        autocompletion({ icons: false }),
        syntaxHighlighting(classHighlighter),
        languageSupport(language, () => current().range),
        placeholder(label),
        EditorView.lineWrapping,
        EditorView.contentAttributes.of({ 'aria-label': label, 'data-search': '', tabindex: '0' }),
        EditorView.updateListener.of(({ docChanged, state }) => {
          if (docChanged && state.doc.toString() !== current().text)
            current().onChange(state.doc.toString());
        }),
      ],
    });
    editor.current = view;
    return () => view.destroy();
  }, [language, label]);

  useEffect(() => {
    const view = editor.current!;
    if (view.state.doc.toString() !== text)
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } });

    const at = error === undefined ? undefined : errorPosition(text, error);
    const { length } = view.state.doc;
    const diagnostics = [];
    if (error !== undefined && at !== undefined) {
      const from = Math.max(0, Math.min(at, length - 1));
      diagnostics.push({
        from,
        to: view.state.wordAt(from)?.to ?? Math.min(from + 1, length),
        severity: 'error' as const,
        message: error,
      });
    }
    view.dispatch(setDiagnostics(view.state, diagnostics));
  }, [text, error, language, label]);

  return <div ref={parent} className="query-editor" />;
}
