/** Stand-ins for `kubectl exec` and `kubectl port-forward`, which need a kubelet. */
import { once } from 'node:events';
import { connect, createServer, type AddressInfo } from 'node:net';
import { expect, onTestFinished } from 'vitest';
import { program } from '../../../cli/program.ts';
import type { Pod } from './objects.ts';
import { PodProcess } from './pod-process.ts';
import type { Site } from './site.ts';

/**
 * Runs a pod that is no node, once it has a machine, because `Machines` runs only nodes. Returns a function that
 * rewrites a script's `kubectl exec` for that pod into a command in the pod's directory.
 */
export async function runIdlePod({ plane }: Site, name: string): Promise<(script: string) => string> {
  const path = `/namespaces/default/pods/${name}`;
  const read = () => plane.api<Pod>('GET', path);
  await expect.poll(async () => (await read())?.spec.nodeName, { timeout: 60_000 }).toBeDefined();
  const idle = (await read())!;
  // The API omits what is empty.
  idle.metadata.labels = {};
  Object.assign(idle.spec.containers[0], { args: [], env: [] });
  const pod = new PodProcess(plane, idle, { ip: '127.0.0.1', program });
  onTestFinished(() => pod.kill());
  await pod.sync();
  // Without a probe, a pod is ready once it runs.
  await plane.api('PATCH', `${path}/status`, { status: { conditions: [{ type: 'Ready', status: 'True' }] } });
  return (script) =>
    script
      .replaceAll(`kubectl -n $ns exec ${name} -- `, `env -i PATH="${pod.root}:$PATH" `)
      .replaceAll('/var/lib/flotilla', `${pod.root}/var/lib/flotilla`);
}

/** Returns the URL of a tunnel to one pod, ready or not. */
export async function openTunnel({ ip }: PodProcess): Promise<string> {
  const server = createServer((socket) => {
    const upstream = connect({ host: ip, port: 7001 });
    socket.on('error', () => upstream.destroy());
    upstream.on('error', () => socket.destroy());
    socket.pipe(upstream).pipe(socket);
  }).listen({ host: '127.0.0.1', port: 0 });
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `https://localhost:${(server.address() as AddressInfo).port}`;
}
