/** Loads a copy of the simulator whose execution V8 counts. */
import { importCopy } from '../mutants/load.ts';
import { moduleUrl } from '../mutants/patch.ts';
import type { simulate } from '../simulation.ts';
import { measuredFolders, type CoverageSample } from './coverage.ts';
import { startRecorder } from './recorder.ts';

export interface MeasuredSimulator {
  readonly simulate: typeof simulate;
  /** Call it between runs. */
  readonly takeSample: () => Promise<CoverageSample>;
}

const query = '?coverage';

/** The copy is needed because this thread may have loaded some of the modules already, without counters. */
export async function loadMeasuredSimulator(): Promise<MeasuredSimulator> {
  const recorder = await startRecorder();
  const copy = await importCopy({ query, sources: new Map() });
  const root = new URL('.', moduleUrl('main')).href;
  const isMeasured = (url: string): boolean =>
    url.endsWith(query) && measuredFolders.some((folder) => url.startsWith(`${root}${folder}/`));
  const fileOf = (url: string): string => url.slice(root.length, url.lastIndexOf('.'));
  return {
    simulate: copy.simulate,
    takeSample: async () =>
      new Map(Array.from(await recorder.take(isMeasured), ([url, ranges]) => [fileOf(url), ranges])),
  };
}
