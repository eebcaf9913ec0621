/** The application process of `everyday`, `fleet` and `distance`. */
import { serveJobs } from './application.js';
import * as everyday from './everyday-calls.js';
import * as fleet from './fleet-calls.js';
import * as mirror from './mirror-loads.js';

serveJobs({
  operations: { ...everyday.operations, ...fleet.operations, ...mirror.operations },
  setups: { ...everyday.setups, ...fleet.setups },
});
