/**
 * Sets up CodeMirror for a value. It builds its content from DOM nodes and renders only the visible part. The smaller
 * editors assign to `innerHTML`, which the page's content security policy forbids, and render the whole text.
 */
import { history, historyKeymap, standardKeymap } from '@codemirror/commands';
import { jsonLanguage } from '@codemirror/lang-json';
import { HighlightStyle, syntaxHighlighting } from '@codemirror/language';
import { Compartment, EditorState, type Extension } from '@codemirror/state';
import { Decoration, EditorView, highlightSpecialChars, keymap, lineNumbers } from '@codemirror/view';
import { tags } from '@lezer/highlight';
import { withLineFeeds } from './value.ts';

export interface CodeState {
  readonly text: string;
  readonly isJson: boolean;
  readonly readOnly: boolean;
  /** The position of a syntax error in `text`. */
  readonly errorOffset: number | undefined;
}

export interface CodeEditor {
  readonly show: (state: CodeState) => void;
  readonly moveCursorTo: (offset: number) => void;
  readonly focus: () => void;
  readonly destroy: () => void;
}

/** `onText` reports the user's edits, but not the text passed to `show`. Undo covers only those edits. */
export function createCodeEditor(host: HTMLElement, label: string, onText: (text: string) => void): CodeEditor {
  const options = new Compartment();
  const stateOf = (doc: string): EditorState =>
    EditorState.create({
      doc,
      extensions: [
        fixedExtensions,
        options.of([]),
        EditorView.contentAttributes.of({ 'aria-label': label, tabindex: '0' }),
        EditorView.updateListener.of(({ docChanged, state }) => docChanged && onText(state.doc.toString())),
      ],
    });
  // The policy forbids the <style> element that CodeMirror adds to a document. A shadow root adopts a style sheet.
  const view = new EditorView({ parent: host.attachShadow({ mode: 'open' }), state: stateOf('') });
  return {
    show: (state) => {
      // A new state has no history, so Undo cannot bring back the text that this one replaces.
      if (view.state.doc.toString() !== state.text) view.setState(stateOf(state.text));
      view.dispatch({ effects: options.reconfigure(extensionsFor(state)) });
    },
    moveCursorTo: (anchor) => view.dispatch({ selection: { anchor }, scrollIntoView: true }),
    focus: () => view.focus(),
    destroy: () => view.destroy(),
  };
}

function extensionsFor({ text, isJson, readOnly, errorOffset }: CodeState): Extension {
  // An error at the end of the text marks the last visible character.
  const marked = Math.min(errorOffset ?? -1, text.trimEnd().length - 1);
  return [
    isJson ? jsonLanguage : [],
    EditorState.readOnly.of(readOnly),
    EditorView.contentAttributes.of({ 'aria-invalid': String(errorOffset !== undefined) }),
    EditorView.decorations.of(Decoration.set(marked < 0 ? [] : errorMark.range(marked, characterEnd(text, marked)))),
  ];
}

const characterEnd = (text: string, offset: number): number =>
  offset + ((text.codePointAt(offset) ?? 0) > 0xffff ? 2 : 1);

const errorMark = Decoration.mark({ class: 'syntax-error' });

/** The page's style sheet does not reach into the shadow root, but its variables and its font do. */
const theme = EditorView.theme({
  '&': { height: '100%' },
  '&.cm-focused': { outline: 'none' },
  '.cm-scroller': { fontFamily: 'inherit', lineHeight: '20px' },
  '.cm-content': { caretColor: 'var(--text)' },
  '.cm-gutters': { border: 'none', backgroundColor: 'var(--sunken)', color: 'var(--muted)' },
  '.cm-lineNumbers .cm-gutterElement': { minWidth: '32px', padding: '0 8px' },
  '.cm-specialChar': { color: 'var(--warn)' },
  '.syntax-error': { backgroundColor: 'var(--bad-soft)', boxShadow: '0 2px var(--bad)' },
});

const colors = HighlightStyle.define([
  { tag: tags.propertyName, color: 'var(--accent)' },
  { tag: tags.string, color: 'var(--good)' },
  { tag: [tags.number, tags.bool, tags.null], color: 'var(--warn)' },
]);

const fixedExtensions: Extension = [
  // A carriage return in the value stays a character of its own. Those in pasted text come from the clipboard.
  EditorState.lineSeparator.of('\n'),
  EditorView.clipboardInputFilter.of(withLineFeeds),
  EditorState.tabSize.of(2),
  EditorView.lineWrapping,
  lineNumbers(),
  highlightSpecialChars(),
  history(),
  // Neither binds Tab, so it moves the focus as in any field.
  keymap.of([...standardKeymap, ...historyKeymap]),
  syntaxHighlighting(colors),
  theme,
];
