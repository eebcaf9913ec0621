/**
 * Gives the files that root creates in another user's data directory to that user, who could not open it otherwise.
 * The node gives each file away as it creates it, so a kill leaves none behind. LevelDB's files follow later, but the
 * owner needs only to read them, which the usual umask allows.
 *
 * Safety: an entry goes only to the owner of the folder that holds it. The folder is addressed by its descriptor and no
 * link in it is followed, so the owner cannot lead root to files elsewhere.
 */
import fs from 'node:fs';
import path from 'node:path';

const { O_DIRECTORY, O_NOFOLLOW, O_RDONLY } = fs.constants;

/** Never throws. */
export function giveToOwner(entry: string): void {
  inFolder(path.dirname(entry), 0, (folder, owner) => give(path.join(folder, path.basename(entry)), owner));
}

/** Gives away the entries whose names pass the test, with their contents. Never throws. */
export function giveAllToOwner(directory: string, isWanted: (name: string) => boolean = () => true): void {
  inFolder(directory, 0, (folder, owner) => giveEntries(folder, owner, isWanted));
}

function giveEntries(folder: string, owner: fs.Stats, isWanted: (name: string) => boolean = () => true): void {
  for (const name of fs.readdirSync(folder).filter(isWanted)) {
    const entry = path.join(folder, name);
    give(entry, owner);
    inFolder(entry, O_NOFOLLOW, giveEntries);
  }
}

function give(entry: string, { uid, gid }: fs.Stats): void {
  try {
    if (fs.lstatSync(entry).uid === 0) fs.lchownSync(entry, uid, gid);
  } catch {
    // The entry is gone, or root may not change owners here, as on a network file system.
  }
}

/** Does nothing unless this process is root's, and `directory` is a folder of another user. */
function inFolder(directory: string, flags: number, work: (folder: string, owner: fs.Stats) => void): void {
  if (process.geteuid?.() !== 0) return;
  let descriptor: number | undefined;
  try {
    descriptor = fs.openSync(directory, O_RDONLY | O_DIRECTORY | flags);
    const folder = fs.existsSync('/proc/self/fd') ? `/proc/self/fd/${descriptor}` : directory;
    // A volume often belongs to root. Its anchor (`anchor.ts`) then shows whose store it holds.
    const anchor = fs.lstatSync(path.join(folder, 'anchor'), { throwIfNoEntry: false });
    const owner = anchor !== undefined && anchor.uid !== 0 ? anchor : fs.fstatSync(descriptor);
    if (owner.uid !== 0) work(folder, owner);
  } catch {
    // It is no folder, or is gone.
  } finally {
    if (descriptor !== undefined) fs.closeSync(descriptor);
  }
}
