/**
 * The first release with splits is the hardest to return to. The rolling upgrades return to the later ones.
 * This file cannot run beside `splits.long.test.ts`, because the recording fixes the ports.
 */
import { describe } from 'vitest';
import { splitSuites } from './support/recorded-splits.ts';

describe('a rollback to 11f499e6', splitSuites('11f499e6').rollback);
