/** The fields of a log call never replace the fields that the logger writes itself. */
import { afterEach, expect, test, vi } from 'vitest';
import { createLogger, type Logger } from '../../src/base/logger.ts';
import { standardOutput } from '../../src/base/output.ts';

afterEach(() => void vi.restoreAllMocks());

/** The readable line is parsed from the JSON line, so a duplicate field would show in its prefix. */
function lineOf(log: (logger: Logger) => void): string {
  const write = vi.spyOn(standardOutput('stderr'), 'write').mockReturnValue();
  log(createLogger({ nodeId: 'n1', level: 'info', pretty: true }));
  return String(write.mock.calls[0]?.[0]).replace(/^[\d:.]{12} /, '');
}

test.each(['nodeId', 'level', 'time', 'msg'])('a field named %s at run time is renamed', (name) => {
  const line = lineOf((logger) => logger.info({ [name]: 'other', stay: 1 }, 'hello'));
  expect(line).toBe(`n1 info hello  fields.${name}=other stay=1\n`);
});

test('a reserved field that is written out does not compile', () => {
  // @ts-expect-error -- nodeId names the node that writes the line.
  const line = lineOf((logger) => logger.info({ nodeId: 'n4' }, 'hello'));
  expect(line).toBe('n1 info hello  fields.nodeId=n4\n');
});

test('errors keep their message', () => {
  expect(lineOf((logger) => logger.error({ err: new Error('broken') }, 'hello'))).toContain('"message":"broken"');
});
