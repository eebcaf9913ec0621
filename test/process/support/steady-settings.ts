/** A node that a busy machine delays does not show as unreachable. A killed one still does, at once. */
export const patientStatus = { limits: { statusTimeoutMs: 10_000 } };

/** Raft settings with an election timeout of 10 to 20 s, so that a busy machine deposes no leader. */
export const steadyLeaders = { electionTicksMin: 200, electionTicksMax: 400 };
