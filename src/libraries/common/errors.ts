/** The errors that collections and queues raise themselves. */
import { FlotillaError, type FlotillaErrorDetails } from '../../client/flotilla-error.ts';

export type Issues = NonNullable<FlotillaError['issues']>;

const issuesShownMax = 5;

/** An error of a call that changed nothing, and that would fail again. */
export function refusal(
  code: FlotillaError['code'],
  detail: string,
  more?: Partial<FlotillaErrorDetails>,
): FlotillaError {
  return new FlotillaError({ code, detail, outcome: 'not_applied', retryable: false, ...more });
}

export function invalid(code: 'invalid_value' | 'invalid_record', key: string, issues: Issues): FlotillaError {
  const subject = `The value ${code === 'invalid_value' ? 'for' : 'stored at'} ${JSON.stringify(key)}`;
  const shown = issues.slice(0, issuesShownMax).map(describeIssue);
  return refusal(code, `${subject} is invalid. ${shown.join('; ')}`, { key, issues });
}

function describeIssue({ path, message }: Issues[number]): string {
  return path.length === 0 ? message : `Field ${path.join('.')}: ${message}`;
}
