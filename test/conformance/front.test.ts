/** The fast path and Express implement the same HTTP contract. */
import { startFront } from '../server/http/start-front.ts';
import { conformanceSuite } from './suite.ts';

conformanceSuite('the fast path', () => startFront({ limits: { fastPath: true } }));
conformanceSuite('Express alone', () => startFront({ limits: { fastPath: false } }));
