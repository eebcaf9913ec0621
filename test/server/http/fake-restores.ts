import { blocked, type RestoreBackend } from '../../../src/server/service/restore/backend.ts';

const refuse = () => Promise.resolve(blocked('a fake node restores nothing', true));

export const noRestores: RestoreBackend = {
  step: refuse,
  leftovers: refuse,
  raiseGeneration: refuse,
  recordGeneration: refuse,
};
