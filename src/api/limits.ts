/** Request limits that are part of the API and cannot be configured. */

/** The most operations in a batch or in one branch of a transaction, and the most comparisons in a transaction. */
export const operationsMax = 1000;
