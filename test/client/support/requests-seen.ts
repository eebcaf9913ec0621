/** Records the requests of this process's stores that got a response, except for streams. */
import { vi } from 'vitest';
import { HttpExchanger } from '../../../src/client/http/exchanger.ts';

export interface SeenRequest {
  readonly method: string;
  /** `http://127.0.0.1:7001` */
  readonly node: string;
  readonly path: string;
  readonly status: number;
}

export class RequestsSeen {
  readonly all: SeenRequest[] = [];
  readonly #spies = (['send', 'probe'] as const).map((name) => {
    const { all } = this;
    const original = HttpExchanger.prototype[name];
    return vi.spyOn(HttpExchanger.prototype, name).mockImplementation(async function (this: HttpExchanger, request) {
      const { method, node, path } = request;
      const response = await original.call(this, request);
      if (response.type === 'answer') all.push({ method, node, path, status: response.status });
      return response;
    });
  });

  /** Returns the requests under `/v1/kv`, and clears the record. */
  takeKeyRequests(): SeenRequest[] {
    return this.all.splice(0).filter(({ path }) => path.startsWith('/v1/kv'));
  }

  stop(): void {
    for (const spy of this.#spies) spy.mockRestore();
  }
}
