export type BackupProblem = 'not_a_backup' | 'unsupported_version' | 'truncated' | 'corrupt';

/** A file that must not be restored. The message is a sentence for the user that does not name the file. */
export class BackupError extends Error {
  override readonly name = 'BackupError';
  readonly problem: BackupProblem;

  constructor(problem: BackupProblem, message: string) {
    super(message);
    this.problem = problem;
  }
}

export function truncated(): BackupError {
  return new BackupError('truncated', 'The backup is incomplete: its end is missing. Copy or take it again.');
}

export function corrupt(finding: string): BackupError {
  return new BackupError('corrupt', `The backup is corrupt or was altered: ${finding}. Use another copy.`);
}

export function onlyAnIncrement(): BackupError {
  const advice = 'Name the archive that it belongs to, or a whole backup.';
  return new BackupError('not_a_backup', `This is an increment, which holds only some changes. ${advice}`);
}
