import { redactTokens } from '../api/tokens.ts';
import type { SettingProblem } from './checks.ts';
import { isSection } from './declaration.ts';
import { configKeys, configSchema } from './schema.ts';
import { suggestion } from './nearest-key.ts';

/** A setting's final value and its source. */
export interface Setting {
  readonly path: string;
  readonly value: unknown;
  /** `default`, `derived`, `file <path>`, the name of the variable, or the flag. */
  readonly source: string;
}

/** A configuration being assembled. Only the schema's settings are stored, so `__proto__` is just an unknown one. */
export class ConfigDraft {
  readonly notices: string[] = [];
  /** The text of each size or duration that was given with a unit, so that an error can quote it. */
  readonly textsWithUnit = new Map<string, string>();
  readonly #problems: SettingProblem[] = [];
  readonly #values = new Map<string, { readonly value: unknown; readonly source: string }>();

  set(path: string, value: unknown, source: string): void {
    if (value !== undefined) this.#values.set(path, { value, source });
  }

  get(path: string): unknown {
    return this.#values.get(path)?.value;
  }

  has(path: string): boolean {
    return this.#values.has(path);
  }

  /** Keeps only a setting's first problem. Later ones, such as a missing value, usually follow from it. */
  add(problem: SettingProblem): void {
    if (!this.#problems.some(({ path }) => path === problem.path)) this.#problems.push(problem);
  }

  hasProblems(): boolean {
    return this.#problems.length > 0;
  }

  problemLines(): string[] {
    // A problem in a derived value is usually a consequence of another problem.
    const own = this.#problems.filter(({ path, source }) => (source ?? this.sourceOf(path)) !== 'derived');
    const shown = own.length > 0 ? own : this.#problems;
    return shown.map((problem) => describeProblem(problem, problem.source ?? this.sourceOf(problem.path)));
  }

  settings(): Setting[] {
    return [...configKeys.keys()].flatMap((path) => {
      const entry = this.#values.get(path);
      return entry === undefined ? [] : [{ path, value: entry.value, source: entry.source }];
    });
  }

  toObject(): Record<string, unknown> {
    const sections = Object.entries(configSchema.properties).filter(([, schema]) => isSection(schema));
    const result: Record<string, unknown> = Object.fromEntries(sections.map(([name]) => [name, {}]));
    for (const [path, { value }] of this.#values) {
      const [first = '', second] = path.split('.');
      if (second === undefined) result[first] = value;
      else result[first] = { ...(result[first] as Record<string, unknown>), [second]: value };
    }
    return result;
  }

  sourceOf(path: string): string | undefined {
    return this.#values.get(path.replace(/\[.*$/, ''))?.source; // `bootstrap.nodes[0].peer` is within `bootstrap.nodes`.
  }
}

export function describeProblem(
  { path, expected, found, source, cause, remedy }: SettingProblem,
  place = source,
): string {
  const subject = place === undefined ? path : `${path} (${place})`;
  if (remedy !== undefined) return `${subject}: unknown setting. ${remedy}`;
  if (expected === undefined) return `${subject}: unknown setting${suggestion(path)}`;
  const shown = found === undefined ? 'nothing' : shorten(redactTokens(JSON.stringify(found)));
  return `${subject}: expected ${expected}, found ${shown}${cause === undefined ? '' : `: ${cause}`}`;
}

function shorten(json: string): string {
  return json.length > 120 ? `${json.slice(0, 117)}...` : json;
}
