/** Made-up machines and volumes, and the fields of a pod that the tests read. */

export const zoneLabel = 'topology.kubernetes.io/zone';

export interface Container {
  image: string;
  command?: string[];
  args: string[];
  env: { name: string; value?: string; valueFrom?: { fieldRef: { fieldPath: string } } }[];
  ports: { name: string; containerPort: number }[];
  volumeMounts: { name: string; mountPath: string }[];
  lifecycle?: { preStop: { exec: { command: string[] } } };
  readinessProbe: { httpGet: { path: string; port: string }; periodSeconds: number; failureThreshold: number };
}

export interface Pod {
  metadata: {
    name: string;
    namespace: string;
    uid: string;
    labels: Record<string, string>;
    /** The end of the grace period. */
    deletionTimestamp?: string;
  };
  spec: {
    nodeName?: string;
    subdomain?: string;
    containers: [Container];
    volumes: {
      name: string;
      secret?: { secretName: string; optional?: boolean };
      projected?: {
        sources: { secret: { name: string; optional?: boolean; items: { key: string; path: string }[] } }[];
      };
      persistentVolumeClaim?: { claimName: string };
    }[];
  };
  status: { conditions?: { reason?: string; message?: string }[] };
}

export function machine(name: string, zone?: string): object {
  const capacity = { cpu: '64', memory: '256Gi', pods: '110' };
  return {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { name, labels: { 'kubernetes.io/hostname': name, [zoneLabel]: zone } },
    status: { capacity, conditions: [{ type: 'Ready', status: 'True' }] },
  };
}

export const storageClass = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'disks', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
  provisioner: 'kubernetes.io/no-provisioner',
  volumeBindingMode: 'WaitForFirstConsumer',
};

/** Like network disks, they attach to any machine of their zone. None is used twice. */
export function volumes(count: number, zone?: string): object[] {
  const matchExpressions = [{ key: zoneLabel, operator: 'In', values: [zone] }];
  return Array.from({ length: count }, () => ({
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { generateName: 'disk-' },
    spec: {
      storageClassName: 'disks',
      accessModes: ['ReadWriteOnce'],
      capacity: { storage: '100Gi' },
      hostPath: { path: '/unused' },
      ...(zone !== undefined && { nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions }] } } }),
    },
  }));
}
