import type { ComponentChildren, Ref } from 'preact';
import { useId } from 'preact/hooks';
import { ApiError } from '../api/http.ts';

export type Tone = 'good' | 'warn' | 'bad' | 'neutral';

interface Parent {
  readonly children?: ComponentChildren;
}

export function Logo() {
  return <img src="assets/console.svg" alt="" width={22} height={22} />;
}

/** A view's title, which takes the focus after navigation, and its actions. */
export function PageHead({ title, children }: Parent & { readonly title: ComponentChildren }) {
  return (
    <div class="page-head">
      <h1 tabIndex={-1}>{title}</h1>
      <div class="row">{children}</div>
    </div>
  );
}

interface PanelProps extends Parent {
  readonly title: string;
  readonly summary?: ComponentChildren;
  readonly actions?: ComponentChildren;
  readonly class?: string;
}

export function Panel({ title, summary, actions, children, class: name = '' }: PanelProps) {
  const id = useId();
  return (
    <section class={`panel ${name}`} aria-labelledby={id}>
      <div class="panel-head">
        <h2 id={id}>{title}</h2>
        <span class="muted grow">{summary}</span>
        {actions}
      </div>
      {children}
    </section>
  );
}

export function Status({ tone, children }: Parent & { readonly tone: Tone }) {
  return <span class={`status ${tone}`}>{children}</span>;
}

export function Note({ tone, children }: Parent & { readonly tone: Tone }) {
  return (
    <div class={`note ${tone}`} role={tone === 'bad' ? 'alert' : 'status'}>
      {children}
    </div>
  );
}

/** With `isWrite`, it also warns if the request may have taken effect. */
export function ErrorNote({ error, isWrite }: { readonly error: Error | undefined; readonly isWrite?: boolean }) {
  if (error === undefined) return null;
  const problem = error instanceof ApiError ? error.problem : undefined;
  const isUnknown = isWrite === true && error instanceof ApiError && error.mayApply;
  return (
    <Note tone="bad">
      {problem !== undefined && <strong>{problem.title}. </strong>}
      {error.message}
      {isUnknown && ' The change may or may not have been applied.'}
    </Note>
  );
}

export function Empty({ children }: Parent) {
  return <p class="empty">{children}</p>;
}

interface ButtonProps extends Parent {
  readonly type?: 'submit';
  readonly kind?: 'primary' | 'danger' | 'small' | 'link';
  /** Unlike a disabled button, a busy one keeps the focus. */
  readonly busy?: boolean;
  /** The accessible name, where the text alone does not say which row the button belongs to. */
  readonly label?: string;
  readonly onClick?: () => void;
}

export function Button({ type, kind, busy = false, label, onClick, children }: ButtonProps) {
  return (
    <button
      type={type ?? 'button'}
      class={kind}
      aria-disabled={busy}
      aria-label={label}
      onClick={() => busy || onClick?.()}
    >
      {children}
    </button>
  );
}

export function Form(props: Parent & { readonly class?: string; readonly onSubmit: () => void }) {
  const submit = (event: Event): void => {
    event.preventDefault();
    event.stopPropagation();
    props.onSubmit();
  };
  return (
    <form class={`stack ${props.class ?? ''}`} autocomplete="off" onSubmit={submit}>
      {props.children}
    </form>
  );
}

interface FieldProps {
  readonly label: string;
  readonly value: string;
  readonly onText: (text: string) => void;
  /** Makes it a textarea. */
  readonly rows?: number;
  readonly type?: 'password';
  readonly placeholder?: string;
  readonly required?: boolean;
  readonly readOnly?: boolean;
  readonly input?: Ref<HTMLInputElement>;
}

export function Field({ label, onText, rows, type, input = null, ...rest }: FieldProps) {
  const id = useId();
  const onInput = (event: { readonly currentTarget: { readonly value: string } }) => onText(event.currentTarget.value);
  const shared = { ...rest, id, onInput, spellcheck: false, autocapitalize: 'off' } as const;
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {rows !== undefined ? (
        <textarea rows={rows} {...shared} />
      ) : type === 'password' ? (
        <input type="password" autocomplete="off" ref={input} {...shared} />
      ) : (
        <input type="text" ref={input} {...shared} />
      )}
    </div>
  );
}

interface SelectProps<T extends string> {
  readonly label: string;
  readonly value: T;
  readonly options: readonly (readonly [value: T, text: string])[];
  readonly onSelect: (value: T) => void;
}

export function Select<T extends string>({ label, value, options, onSelect }: SelectProps<T>) {
  const id = useId();
  return (
    <div class="field">
      <label for={id}>{label}</label>
      <select id={id} value={value} onChange={(event) => onSelect(event.currentTarget.value as T)}>
        {options.map(([option, text]) => (
          <option key={option} value={option}>
            {text}
          </option>
        ))}
      </select>
    </div>
  );
}

export function Check(props: Parent & { readonly checked: boolean; readonly onToggle: (checked: boolean) => void }) {
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={props.checked}
        onChange={(event) => props.onToggle(event.currentTarget.checked)}
      />
      {props.children}
    </label>
  );
}

/** A box that can be scrolled by keyboard. */
export function Scroll({ label, children, class: name = '' }: Parent & { label: string; class?: string }) {
  return (
    <div class={`scroll ${name}`} role="group" aria-label={label} tabIndex={0}>
      {children}
    </div>
  );
}

/** A column's title, optionally with the class that its cells have. The title `Actions` is for screen readers only. */
type Column = string | readonly [title: string, className: string];

export function Table({ label, columns, children }: Parent & { label: string; columns: readonly (Column | false)[] }) {
  const headers = columns.filter((column) => column !== false).map((one) => (typeof one === 'string' ? [one] : one));
  return (
    <Scroll label={label}>
      <table>
        <thead>
          <tr>
            {headers.map(([title, name]) => (
              <th key={title} scope="col" class={name}>
                {title === 'Actions' ? <span class="visually-hidden">{title}</span> : title}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </Scroll>
  );
}

/** Names and values. A row without a value is omitted. */
export function Facts({ rows }: { readonly rows: Readonly<Record<string, ComponentChildren>> }) {
  return (
    <dl class="facts">
      {Object.entries(rows)
        .filter(([, value]) => value !== undefined)
        .map(([name, value]) => (
          <div key={name}>
            <dt>{name}</dt>
            <dd>{value}</dd>
          </div>
        ))}
    </dl>
  );
}
