/** Returns undefined where the browser blocks storage. A token then lasts until the user leaves or reloads the page. */
export function withStorage<T>(name: 'localStorage' | 'sessionStorage', use: (storage: Storage) => T): T | undefined {
  try {
    return use(globalThis[name]);
  } catch {
    return undefined;
  }
}
