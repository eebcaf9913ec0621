/**
 * The timers as they were when this module was loaded. An application's tests may replace the global ones with fakes.
 * The client talks to real servers, so it must keep real time: on a stopped clock it would never flush a batch, renew a
 * lease or retry, and a jump would time out healthy requests.
 */
import timers from 'node:timers';
import promises from 'node:timers/promises';

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate } = timers;
export const { setTimeout: sleep } = promises;
