/** Input to `flotilla init` or `flotilla cert` that the operator must correct. Nothing has been changed. */
export class SetupError extends Error {}
