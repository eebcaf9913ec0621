/** An example of each request body. */
import type { RequestBodies } from '../schemas.ts';

export const requestExamples: RequestBodies = {
  batch: {
    ops: [
      { op: 'put', key: 'user/1', value: 'Ada', ttl: '60s' },
      { op: 'get', key: 'user/2' },
      { op: 'delete', key: 'user/3' },
    ],
  },
  batches: {
    batches: [{ ops: [{ op: 'put', key: 'user/1', value: 'Ada' }] }, { ops: [{ op: 'get', key: 'user/2' }] }],
  },
  transaction: {
    compare: [{ key: '{user/1}/name', exists: false }],
    then: [{ op: 'put', key: '{user/1}/name', value: 'Ada' }],
    else: [{ op: 'get', key: '{user/1}/name' }],
  },
  grantLease: { ttl: '10s' },
  keepLeasesAlive: { ids: ['3-42', '7-15'] },
  acquireLock: { ttl: '30s', wait: '5s' },
  moveLeader: { nodeId: 'n2' },
  addNode: { nodeId: 'n4', http: 'http://127.0.0.1:7004', peer: '127.0.0.1:7104' },
  revokeCertificate: { serial: '5F0C6B1E9A7D42C8B3E1F0A2D4C69817' },
  setReplicas: { factor: 3 },
  putRole: { read: ['config/', 'orders/'], write: ['orders/'] },
  createToken: { name: 'prometheus', roles: ['monitor'], ttl: '90d' },
  rotateToken: { overlap: '10m' },
  enableAuth: { insecure: false },
  simpleSet: { key: 'user/1', value: 'Ada', ttl: '60s' },
};
