/**
 * The refusal of an unknown option lists the known ones. That is enough unless renaming the option would change its
 * meaning, as from `ttlMs` to `ttl`. Only such names are listed here, with advice that can be followed literally.
 */
import type { Hints, Lookalike } from './option-checker.ts';

function instead(names: string, advice: Lookalike['advice']): Lookalike {
  return { names: names.split(' '), advice };
}

const inMilliseconds = 'It is a duration in milliseconds.';
const ttlUsage = 'A number is in seconds; for another unit, pass text such as "500ms".';
const etagUsage = 'It takes the etag of an entry or result, not a revision.';

export const hints = {
  milliseconds: { usage: inMilliseconds },
  staleness: { usage: `${inMilliseconds} It needs consistency: "stale" or fallback: "stale".` },
  ttl: {
    usage: ttlUsage,
    lookalikes: [
      instead('ttlMs PX pttl', (value) => `Use ttl: "${typeof value === 'number' ? value : 500}ms". ${ttlUsage}`),
      instead('maxAge', `Use ttl. ${ttlUsage}`),
      instead(
        'EXAT PXAT expiresAt expires',
        'Use ttl: `${date - Date.now()}ms`, because ttl is a duration, not a point in time.',
      ),
    ],
  },
  ifMatch: { usage: etagUsage, lookalikes: [instead('XX', 'Use ifMatch: "*" to write only if the key exists.')] },
  ifNoneMatch: { lookalikes: [instead('NX', 'Use ifNoneMatch: "*" to write only if the key is absent.')] },
  etag: { usage: etagUsage },
  start: { lookalikes: [instead('gt', 'Use start: key + "\\0", because start is inclusive.')] },
  end: { lookalikes: [instead('lte', 'Use end: key + "\\0", because end is exclusive.')] },
} satisfies Record<string, Hints>;
