/** Checks that all replicas hold the same values, by reading each locally without involving the leader. */
import { setTimeout as delay } from 'node:timers/promises';
import { HttpClient } from '../../../src/testing/http.ts';
import type { TestCluster, TestNode } from '../../../src/testing/cluster.ts';

/** Followers apply entries slightly later than their leader. */
const agreeWithinMs = 20_000;
const tryEveryMs = 100;

/** Describes each key on which the nodes still differ after the time limit. */
export async function differences({ nodes, ca, token }: TestCluster, keys: readonly string[]): Promise<string[]> {
  const client = new HttpClient({ ca, token });
  const differing: string[] = [];
  const giveUpAt = performance.now() + agreeWithinMs;
  const waiting = [...keys];
  const compareNext = async (): Promise<void> => {
    for (let key = waiting.pop(); key !== undefined; key = waiting.pop()) {
      const name = key;
      for (;;) {
        const held = await Promise.all(nodes.map((node) => heldBy(client, node, name)));
        if (new Set(held).size === 1) break;
        if (performance.now() > giveUpAt) {
          differing.push(`${key}: ${nodes.map(({ nodeId }, index) => `${nodeId} ${held[index]}`).join(', ')}`);
          break;
        }
        await delay(tryEveryMs);
      }
    }
  };
  await Promise.all(Array.from({ length: 16 }, compareNext));
  client.close();
  return differing;
}

/** A stale read from the node's own replica. Every node of a rig holds every partition. */
async function heldBy(client: HttpClient, node: TestNode, key: string): Promise<string> {
  const url = `${node.url}/v1/kv/${encodeURIComponent(key)}?consistency=stale`;
  try {
    const response = await client.request('GET', url);
    return response.status === 200 ? `${response.text()} (${response.headers.etag ?? ''})` : String(response.status);
  } catch (error) {
    return String(error);
  }
}
