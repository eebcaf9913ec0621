/** The application process of `everyday`, `fleet` and `distance`. */
import { serveJobs } from './application.js';
import * as everyday from './everyday-calls.js';
import * as fleet from './fleet-calls.js';

serveJobs({
  operations: { ...everyday.operations, ...fleet.operations },
  setups: { ...everyday.setups, ...fleet.setups },
});
