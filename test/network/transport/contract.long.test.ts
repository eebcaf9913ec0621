import { createCa } from '../../../src/network/pki/certificates.ts';
import type { NodeId } from '../../../src/core/ports/ids.ts';
import type { Transport } from '../../../src/core/ports/transport.ts';
import type { PeerTls } from '../../../src/network/transport/peer-tls.ts';
import type { TcpTransport } from '../../../src/network/transport/tcp-transport.ts';
import { issue, openCertificates, writePem } from '../sockets/pki.ts';
import { transportContract, type ContractNetwork } from './contract.ts';
import { addressOf, quickConfig, startNode } from './world.ts';

transportContract('TCP', () => tcpNetwork(() => Promise.resolve(undefined)));
transportContract('TLS', () => tcpNetwork(requiredTls));

/** A busy machine must not look like a lost peer. */
const config = { ...quickConfig, silenceTimeoutMs: 30_000, handshakeTimeoutMs: 30_000 };
const ca = await createCa();

async function requiredTls(nodeId: NodeId): Promise<PeerTls> {
  return { mode: 'required', certificates: await openCertificates(nodeId, writePem(await issue(ca, nodeId))) };
}

function tcpNetwork(tlsOf: (nodeId: NodeId) => Promise<PeerTls | undefined>): ContractNetwork {
  const running = new Map<NodeId, TcpTransport>();
  const ports = new Map<NodeId, number>();
  const addresses = () => [...ports].map(([nodeId, port]) => addressOf(nodeId, { port }));
  return {
    async start(nodes): Promise<ReadonlyMap<NodeId, Transport>> {
      for (const [nodeId, witness] of nodes) {
        const transport = await startNode(nodeId, witness, { config, tls: await tlsOf(nodeId) });
        running.set(nodeId, transport);
        ports.set(nodeId, transport.port);
      }
      for (const transport of running.values()) transport.setPeers(addresses());
      return running;
    },
    async kill(nodeId) {
      await running.get(nodeId)?.close();
    },
    async restart(nodeId, witness) {
      const listen = { host: '127.0.0.1', port: ports.get(nodeId) ?? 0 };
      const transport = await startNode(nodeId, witness, {
        config,
        listen,
        tls: await tlsOf(nodeId),
        self: { startCount: 2 },
      });
      running.set(nodeId, transport);
      transport.setPeers(addresses());
      return transport;
    },
    async stop() {
      await Promise.all([...running.values()].map((transport) => transport.close()));
    },
  };
}
