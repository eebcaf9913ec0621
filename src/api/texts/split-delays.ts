/** Reasons for which no split proceeds. Commands recognize them by their text, in order to give the right advice. */

/** The `notice` of an embedded store whose host is a command. Time does not end this delay. */
export const waitsForApplication = 'a split waits until an application has the store open';

/** How the cluster's `blockedBy` begins during the pause that follows such a split. */
export const abandonedForDisk = 'a split was abandoned for lack of disk space';
