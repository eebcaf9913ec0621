/**
 * The directory that `flotilla init` creates and `flotilla cert` extends. Its top level stays with the operator. Each
 * subdirectory goes to one node, and holds neither the CA's key nor the admin token.
 */
import { X509Certificate } from 'node:crypto';
import { lstatSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { trusts, type CertificateTrust } from '../sockets/certificate-trust.ts';
import { decodeText, EncodingError } from '../../base/text-encoding.ts';
import { newToken, tokenHash } from '../../api/tokens.ts';
import { readConfigFile } from '../../config/file.ts';
import { directoryTrust, issuedTrust, parseAuthority, type Authority } from './authority.ts';
import { createCa, dayMs, issueNodeCertificate } from './certificates.ts';
import { writeFiles, type File } from './files.ts';
import {
  certificateHosts,
  checkInventory,
  formatInventory,
  formatPrometheusTargets,
  parseInventory,
  type Inventory,
} from './inventory.ts';
import { nodeConfig, nodeFiles, type MembershipConfig } from './node-config.ts';
import { parseNodes, type NodeAddress } from './node-list.ts';
import { SetupError } from './setup-error.ts';
import { checkZones, withZoneOfHost } from './zone-checks.ts';

export const clusterFiles = {
  ca: 'ca.pem',
  caKey: 'ca.key',
  adminToken: 'admin.token',
  joinToken: 'join.token',
  inventory: 'inventory.json',
  prometheusTargets: 'prometheus-targets.json',
} as const;

/** Far more than the inventory of the largest cluster, or a bundle of CAs. */
const fileBytesMax = 4 * 1024 * 1024;

export interface CertificateOutput {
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
  readonly ca: Authority;
  readonly expires: Date;
}

/** Creates the CA, the tokens and the directories of the initial members. */
export async function createCluster(
  target: CertificateOutput,
  inventory: Inventory,
  shape: { readonly partitions: number | 'auto'; readonly replicationFactor: number | 'auto' },
): Promise<Issued> {
  const { directory } = target;
  const { nodes } = checkInventory(inventory);
  checkZones(nodes, nodes);
  for (const name of Object.values(clusterFiles)) refuseExisting(join(directory, name));
  const signer = await createCa();
  const issuer = issuerOf(target, inventory, { signer, bundle: signer.cert });
  const [adminToken, joinToken] = [newToken(), newToken()];
  const hashes = { adminTokenHash: tokenHash(adminToken), joinTokenHash: tokenHash(joinToken) };
  const create = [
    { path: join(directory, clusterFiles.caKey), text: signer.key },
    { path: join(directory, clusterFiles.ca), text: signer.cert, isPublic: true },
    { path: join(directory, clusterFiles.adminToken), text: `${adminToken}\n` },
    { path: join(directory, clusterFiles.joinToken), text: `${joinToken}\n` },
    ...inventoryFiles(directory, inventory),
    ...(await nodeDirectories(issuer, nodes, { type: 'bootstrap', nodes, ...shape, ...hashes }, joinToken)),
  ];
  writeFiles({ create });
  return { nodes, inventory, expires: issuer.expires };
}

/** Creates the directories of nodes that join the cluster. `entries` are as for `parseNodes`. */
export async function addNodes(target: CertificateOutput, entries: readonly string[]): Promise<Issued> {
  const before = readInventory(target.directory);
  const nodes = parseNodes(entries, before.nodes).map((node) => withZoneOfHost(node, before.nodes));
  const inventory = checkInventory({ ...before, nodes: [...before.nodes, ...nodes] });
  const issuer = issuerOf(target, inventory, readCa(target.directory));
  requireCaFits(issuer, 'Run "flotilla cert renew" first, and copy its files to the nodes');
  checkZones(inventory.nodes, nodes);
  const joinToken = read(target.directory, clusterFiles.joinToken).trim();
  const create = await nodeDirectories(issuer, nodes, { type: 'join', nodes: before.nodes }, joinToken);
  whileUnchanged(target.directory, before, () =>
    writeFiles({ create, replace: inventoryFiles(target.directory, inventory) }),
  );
  return { nodes, inventory, expires: issuer.expires };
}

/** Replaces the certificates, keys and CA files of these nodes, or of all if none is named. */
export async function renewNodes(
  target: CertificateOutput & { readonly replacesCa?: boolean | undefined },
  nodeIds: readonly string[],
): Promise<Issued> {
  const inventory = readInventory(target.directory);
  requireKnown(inventory, nodeIds);
  const nodes = inventory.nodes.filter(({ nodeId }) => nodeIds.length === 0 || nodeIds.includes(nodeId));
  const issuer = issuerOf(target, inventory, readCa(target.directory));
  if (target.replacesCa !== true)
    requireCaFits(issuer, 'To accept an outage until all have the new files, pass --replace-ca');
  writeFiles({ replace: (await Promise.all(nodes.map((node) => certificateFiles(issuer, node)))).flat() });
  return { nodes, inventory, expires: issuer.expires };
}

/** Refuses to issue files with which a node could not connect to one that has the files of its directory here. */
function requireCaFits({ directory, ca }: Issuer, remedy: string): void {
  const next = issuedTrust(ca);
  // No node runs with a directory whose own files do not fit each other, and a renewal repairs it.
  const usable = [...nodeDirectoryTrust(directory)].filter(([, old]) => trusts(old, old));
  const unfit = usable.filter(([, old]) => !trusts(old, next) || !trusts(next, old)).map(([path]) => path);
  if (unfit.length === 0) return;
  throw new SetupError(
    `the CA has changed, and nodes with new files could not connect to those with the files in ${unfit.join(', ')}. ` +
      `${remedy}. To replace the CA without an outage, see docs/operations/security.md#rotate-the-ca.`,
  );
}

/** The CAs in each node directory that is still here, by path. Empty if `directory` has no readable inventory. */
export function nodeDirectoryTrust(directory: string): Map<string, CertificateTrust> {
  const found = new Map<string, CertificateTrust>();
  try {
    for (const { nodeId } of readInventory(directory).nodes) {
      const trust = directoryTrust(join(directory, nodeId));
      if (trust !== undefined) found.set(join(directory, nodeId), trust);
    }
  } catch (error) {
    if (!(error instanceof SetupError || (error instanceof Error && 'syscall' in error))) throw error;
  }
  return found;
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

function issuerOf({ directory, days }: CertificateOutput, inventory: Inventory, ca: Authority): Issuer {
  const expires = new Date(
    Math.min(Date.now() + days * dayMs, Date.parse(new X509Certificate(ca.signer.cert).validTo)),
  );
  return { directory, inventory, ca, expires };
}

async function nodeDirectories(
  issuer: Issuer,
  nodes: readonly NodeAddress[],
  membership: MembershipConfig,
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
      { path: join(directory, nodeFiles.joinToken), text: `${joinToken}\n` },
      ...(await certificateFiles(issuer, node)),
    );
  }
  return files;
}

async function certificateFiles({ directory, inventory, ca, expires }: Issuer, node: NodeAddress): Promise<File[]> {
  const { nodeId } = node;
  const hosts = certificateHosts(inventory, node);
  const { cert, key } = await issueNodeCertificate(ca.signer, { nodeId, hosts, notAfter: expires });
  return [
    { path: join(directory, nodeId, nodeFiles.key), text: key },
    { path: join(directory, nodeId, nodeFiles.cert), text: cert, isPublic: true },
    { path: join(directory, nodeId, nodeFiles.ca), text: ca.bundle, isPublic: true },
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

function readCa(directory: string): Authority {
  const authority = parseAuthority(read(directory, clusterFiles.ca), read(directory, clusterFiles.caKey));
  if (typeof authority !== 'string') return authority;
  throw new SetupError(`cannot issue certificates with ca.pem and ca.key in ${directory}: ${authority}.`);
}

function read(directory: string, name: string): string {
  const path = join(directory, name);
  requireFile(path);
  try {
    return decodeText(readFileSync(path));
  } catch (error) {
    throw error instanceof EncodingError ? new SetupError(`cannot read ${path}: ${error.message}.`) : error;
  }
}

function requireFile(path: string): void {
  const remedy = 'Set --dir to the directory that "flotilla init" created.';
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) throw new SetupError(`${path} does not exist. ${remedy}`);
  if (stats.size > fileBytesMax) throw new SetupError(`${path} is larger than ${fileBytesMax} bytes. ${remedy}`);
}
