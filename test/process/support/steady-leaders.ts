/** Raft settings with an election timeout of 10 to 20 s, so that a busy machine deposes no leader. */
export const steadyLeaders = { electionTicksMin: 200, electionTicksMax: 400 };
