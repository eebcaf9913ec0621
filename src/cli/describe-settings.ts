/** `flotilla config --describe`, which also covers the advanced settings that the manual omits. */
import { posix } from 'node:path';
import type { Command } from 'commander';
import { isSection, type ConfigSchema, type Declaration, type Section } from '../config/declaration.ts';
import type { Setting } from '../config/draft.ts';
import { suggestion } from '../config/nearest-key.ts';
import { formatDefault, formatRange, formatValue } from '../config/reference-text.ts';
import { configSchema } from '../config/schema.ts';
import { escapeField } from './terminal/escape.ts';

type Entry = readonly [path: string, schema: ConfigSchema];

/** With its indentation, a description fits in 80 columns. */
const descriptionWidth = 78;

/** `name` is a setting or a section, or true for all of them. */
export function describeSettings(command: Command, name: string | true, settings: readonly Setting[]): void {
  // The names of labels are the operator's own.
  const wanted = name !== true && name.startsWith('labels.') ? 'labels' : name;
  const entries = entriesOf(configSchema, '').filter(
    ([path]) => wanted === true || `${path}.`.startsWith(`${wanted}.`),
  );
  if (name !== true && entries.length === 0) {
    command.error(
      `flotilla: unknown setting ${JSON.stringify(name)}${suggestion(name) || '. Omit the name to see all settings'}`,
    );
  }
  const help = command.createHelp();
  const blocks = entries.map(([path, schema]) => {
    const description = help.boxWrap(plainText(schema.description), descriptionWidth).split('\n');
    const current = settings.find((setting) => setting.path === path);
    return [path, ...description, ...(isSection(schema) ? [] : valueLines(schema, current))].join('\n  ');
  });
  process.stdout.write(`${blocks.join('\n\n')}\n`);
}

/** Each section precedes its settings. */
function entriesOf({ properties }: Section, prefix: string): Entry[] {
  return Object.entries(properties).flatMap(([key, schema]): Entry[] => [
    [`${prefix}${key}`, schema],
    ...(isSection(schema) ? entriesOf(schema, `${prefix}${key}.`) : []),
  ]);
}

function valueLines(declaration: Declaration, current: Setting | undefined): string[] {
  const value = current === undefined ? 'not set' : `${formatValue(declaration, current.value)} (${current.source})`;
  return [
    `Default: ${plainText(formatDefault(declaration))}`,
    `Range:   ${plainText(formatRange(declaration))}`,
    `Value:   ${escapeField(value)}`,
  ];
}

/** The links in a description are relative to configuration.md. */
function plainText(markdown: string): string {
  const withPath = (_: string, text: string, link: string): string => `${text} (${posix.join('docs/reference', link)})`;
  return markdown.replaceAll('`', '').replaceAll(/\[([^\]]+)\]\(([^)]+)\)/g, withPath);
}
