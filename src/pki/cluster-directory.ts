/**
 * The directory that `flotilla init` creates and `flotilla cert` extends. Its top level stays with the operator. Each
 * subdirectory goes to one node, and holds neither the CA's key nor the admin token.
 */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { lstatSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { decodeText } from '../base/text-encoding.ts';
import { newToken, tokenHash } from '../base/tokens.ts';
import { readConfigFile } from '../config/file.ts';
import { createCa, dayMs, issueNodeCertificate, type Credentials } from './certificates.ts';
import { writeFiles, type File } from './files.ts';
import {
  certificateHosts,
  checkInventory,
  formatInventory,
  formatPrometheusTargets,
  parseInventory,
  type Inventory,
} from './inventory.ts';
import { nodeConfig, nodeFiles, type Membership } from './node-config.ts';
import { parseNodes, type NodeAddress } from './node-list.ts';
import { SetupError } from './setup-error.ts';

export const clusterFiles = {
  ca: 'ca.pem',
  caKey: 'ca.key',
  adminToken: 'admin.token',
  joinToken: 'join.token',
  inventory: 'inventory.json',
  prometheusTargets: 'prometheus-targets.json',
} as const;

export interface Target {
  readonly directory: string;
  /** How long node certificates are valid, unless the CA expires first. */
  readonly days: number;
}

export interface Issued {
  readonly nodes: readonly NodeAddress[];
  /** With all nodes of the cluster. */
  readonly inventory: Inventory;
  readonly expires: Date;
}

/** Everything that is needed to issue a node's certificate. */
interface Issuer {
  readonly directory: string;
  readonly inventory: Inventory;
  readonly ca: Credentials;
  readonly expires: Date;
}

/** Creates the CA, the tokens and the directories of the initial members. */
export async function createCluster(
  target: Target,
  inventory: Inventory,
  shape: { readonly partitions: number; readonly replicationFactor: number },
): Promise<Issued> {
  const { directory } = target;
  const { nodes } = checkInventory(inventory);
  for (const name of Object.values(clusterFiles)) refuseExisting(join(directory, name));
  const issuer = issuerOf(target, inventory, await createCa());
  const [adminToken, joinToken] = [newToken(), newToken()];
  const hashes = { adminTokenHash: tokenHash(adminToken), joinTokenHash: tokenHash(joinToken) };
  const create = [
    { path: join(directory, clusterFiles.caKey), text: issuer.ca.key },
    { path: join(directory, clusterFiles.ca), text: issuer.ca.cert, isPublic: true },
    { path: join(directory, clusterFiles.adminToken), text: `${adminToken}\n` },
    { path: join(directory, clusterFiles.joinToken), text: `${joinToken}\n` },
    ...inventoryFiles(directory, inventory),
    ...(await nodeDirectories(issuer, nodes, { type: 'bootstrap', nodes, ...shape, ...hashes }, joinToken)),
  ];
  writeFiles({ create });
  return { nodes, inventory, expires: issuer.expires };
}

/** Creates the directories of nodes that join the cluster. `entries` are as for `parseNodes`. */
export async function addNodes(target: Target, entries: readonly string[]): Promise<Issued> {
  const before = readInventory(target.directory);
  const nodes = parseNodes(entries, before.nodes);
  const inventory = checkInventory({ ...before, nodes: [...before.nodes, ...nodes] });
  const issuer = issuerOf(target, inventory, readCa(target.directory));
  const joinToken = read(target.directory, clusterFiles.joinToken).trim();
  const create = await nodeDirectories(issuer, nodes, { type: 'join', nodes: before.nodes }, joinToken);
  whileUnchanged(target.directory, before, () =>
    writeFiles({ create, replace: inventoryFiles(target.directory, inventory) }),
  );
  return { nodes, inventory, expires: issuer.expires };
}

/** Replaces the certificates and keys of these nodes, or of all if none is named. Their other files are not touched. */
export async function renewNodes(target: Target, nodeIds: readonly string[]): Promise<Issued> {
  const inventory = readInventory(target.directory);
  requireKnown(inventory, nodeIds);
  const nodes = inventory.nodes.filter(({ nodeId }) => nodeIds.length === 0 || nodeIds.includes(nodeId));
  const issuer = issuerOf(target, inventory, readCa(target.directory));
  writeFiles({ replace: (await Promise.all(nodes.map((node) => certificateFiles(issuer, node)))).flat() });
  return { nodes, inventory, expires: issuer.expires };
}

/** Drops nodes from the inventory. Their directories stay, because a node that ran in place has its data there. */
export function forgetNodes(directory: string, nodeIds: readonly string[]): void {
  const before = readInventory(directory);
  requireKnown(before, nodeIds);
  const nodes = before.nodes.filter(({ nodeId }) => !nodeIds.includes(nodeId));
  if (nodes.length === 0) throw new SetupError('at least one node must remain, through which new nodes can join.');
  whileUnchanged(directory, before, () => writeFiles({ replace: inventoryFiles(directory, { ...before, nodes }) }));
}

function requireKnown({ nodes }: Inventory, nodeIds: readonly string[]): void {
  const known = nodes.map(({ nodeId }) => nodeId);
  const unknown = nodeIds.find((nodeId) => !known.includes(nodeId));
  if (unknown === undefined) return;
  throw new SetupError(`unknown node ${JSON.stringify(unknown)}. Choose from ${known.join(', ')}.`);
}

/** Two commands at once must not drop each other's node from the inventory: its certificate would not be renewed. */
function whileUnchanged(directory: string, inventory: Inventory, write: () => void): void {
  const lock = join(directory, `${clusterFiles.inventory}.lock`);
  const busy = `another command is changing ${directory}. Try again`;
  try {
    writeFileSync(lock, '', { flag: 'wx' });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    throw new SetupError(`${busy}, or delete ${lock} if none is running.`);
  }
  try {
    if (formatInventory(readInventory(directory)) !== formatInventory(inventory)) throw new SetupError(`${busy}.`);
    write();
  } finally {
    rmSync(lock);
  }
}

function issuerOf({ directory, days }: Target, inventory: Inventory, ca: Credentials): Issuer {
  const expires = new Date(Math.min(Date.now() + days * dayMs, Date.parse(new X509Certificate(ca.cert).validTo)));
  return { directory, inventory, ca, expires };
}

async function nodeDirectories(
  issuer: Issuer,
  nodes: readonly NodeAddress[],
  membership: Membership,
  joinToken: string,
): Promise<File[]> {
  const files: File[] = [];
  for (const node of nodes) {
    if (Object.values<string>(clusterFiles).includes(node.nodeId.toLowerCase())) {
      throw new SetupError(`the node id ${node.nodeId} is the name of one of the cluster's files. Choose another.`);
    }
    const directory = join(issuer.directory, node.nodeId);
    refuseExisting(directory);
    files.push(
      { path: join(directory, nodeFiles.config), text: nodeConfig(issuer.inventory, node, membership) },
      { path: join(directory, nodeFiles.ca), text: issuer.ca.cert, isPublic: true },
      { path: join(directory, nodeFiles.joinToken), text: `${joinToken}\n` },
      ...(await certificateFiles(issuer, node)),
    );
  }
  return files;
}

async function certificateFiles({ directory, inventory, ca, expires }: Issuer, node: NodeAddress): Promise<File[]> {
  const { nodeId } = node;
  const hosts = certificateHosts(inventory, node);
  const { cert, key } = await issueNodeCertificate(ca, { nodeId, hosts, notAfter: expires });
  return [
    { path: join(directory, nodeId, nodeFiles.key), text: key },
    { path: join(directory, nodeId, nodeFiles.cert), text: cert, isPublic: true },
  ];
}

function inventoryFiles(directory: string, inventory: Inventory): File[] {
  return [
    { path: join(directory, clusterFiles.inventory), text: formatInventory(inventory) },
    { path: join(directory, clusterFiles.prometheusTargets), text: formatPrometheusTargets(inventory), isPublic: true },
  ];
}

function refuseExisting(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false }) === undefined) return;
  throw new SetupError(`${path} already exists, and is never overwritten. Move it away or choose another directory.`);
}

function readInventory(directory: string): Inventory {
  const path = join(directory, clusterFiles.inventory);
  requireFile(path);
  const file = readConfigFile(path);
  if (file.type === 'bad') throw new SetupError(`${file.problem.source}: expected ${file.problem.expected}.`);
  try {
    return parseInventory(file.content);
  } catch (error) {
    throw error instanceof SetupError ? new SetupError(`${path}: ${error.message}`) : error;
  }
}

function readCa(directory: string): Credentials {
  const ca = { cert: read(directory, clusterFiles.ca), key: read(directory, clusterFiles.caKey) };
  const problem = caProblem(ca);
  if (problem === undefined) return ca;
  throw new SetupError(`cannot issue certificates with ca.pem and ca.key in ${directory}: ${problem}.`);
}

function caProblem({ cert, key }: Credentials): string | undefined {
  try {
    const [certificate, privateKey] = [new X509Certificate(cert), createPrivateKey(key)];
    if (!certificate.ca) return 'the certificate is not that of a CA';
    if (!certificate.checkPrivateKey(privateKey)) return 'the key does not belong to the first certificate';
    if (privateKey.asymmetricKeyDetails?.namedCurve !== 'prime256v1') return 'only ECDSA P-256 keys are supported';
    if (Date.parse(certificate.validTo) <= Date.now()) return `the CA expired on ${certificate.validTo}`;
    return undefined;
  } catch {
    return 'expected a certificate and a key without a passphrase, both in PEM';
  }
}

function read(directory: string, name: string): string {
  const path = join(directory, name);
  requireFile(path);
  return decodeText(readFileSync(path));
}

function requireFile(path: string): void {
  if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) return;
  throw new SetupError(`${path} does not exist. Set --dir to the directory that "flotilla init" created.`);
}
