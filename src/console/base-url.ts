/** The URL of an API path such as `/v1/cluster`. A proxy may serve the console and the API under a path prefix. */
export const urlOf = (path: string): string => `${location.origin}${pathPrefix()}${path}`;

/** Without a trailing slash. */
export const pathPrefix = (): string => location.pathname.replace(/\/[^/]*$/, '');
