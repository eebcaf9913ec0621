/** A node that a busy machine delays does not show as unreachable. A killed one still does, at once. */
export const patientStatus = { limits: { statusTimeoutMs: 10_000 } };

/** For tests that assume fixed leaders: a busy machine causes no election, and no leader is moved for balance. */
export const steadySettings = {
  ...patientStatus,
  raft: { electionTicksMin: 100, electionTicksMax: 200 },
  transport: { silenceTimeoutMs: 30_000 },
  placement: { evenLeadersAfterMs: 0 },
};

/** Raft settings with an election timeout of 10 to 20 s, so that a busy machine deposes no leader. */
export const steadyLeaders = { electionTicksMin: 200, electionTicksMax: 400 };
