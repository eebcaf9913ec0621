/** Imitates a proxy library, which takes over every request of `node:http` and `node:https`, whatever its agent. */
import http from 'node:http';
import https from 'node:https';
import { syncBuiltinESMExports } from 'node:module';
import { onTestFinished, vi } from 'vitest';

/** Until the end of the test, such requests fail. */
export function replaceAgents(): void {
  const refuse = (): never => {
    throw new Error('the request went to the proxy library');
  };
  const spies = [
    vi.spyOn(http, 'request').mockImplementation(refuse),
    vi.spyOn(https, 'request').mockImplementation(refuse),
    vi.spyOn(http.Agent.prototype as unknown as { addRequest(): void }, 'addRequest').mockImplementation(refuse),
  ];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
}
