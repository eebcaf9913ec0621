/** The text of a coverage report: the gaps of each file, and then a summary of each folder. */
import { measuredFolders } from './coverage.ts';
import type { Gap, ModuleCoverage } from './module-coverage.ts';

const legend = [
  'Counted: variable declarations, expression and control statements, and arrow functions without braces.',
  'A statement is executed if its block began. Branches within an expression, such as those of ?: and &&, are not counted.',
];

export function coverageText(modules: readonly ModuleCoverage[]): string[] {
  const nearRules = modules.flatMap((module) => module.gaps()).filter((gap) => gap.isNearSafetyRule).length;
  return [
    'never executed:',
    ...modules.filter((module) => module.executed < module.statements).flatMap(moduleText),
    '',
    'statements executed:',
    ...summary(modules),
    ...legend,
    `Gaps marked [Safety], which are under or just before such a comment: ${nearRules}`,
  ];
}

function moduleText(module: ModuleCoverage): string[] {
  const { file, statements, executed, wasLoaded } = module;
  const gaps = module.gaps();
  const functions = gaps.filter((gap) => gap.functionName !== undefined);
  const lines = gaps.filter((gap) => gap.functionName === undefined);
  return [
    `src/${file}.ts: ${statements - executed} of ${statements} statements${wasLoaded ? '' : ', never loaded'}`,
    ...(functions.length === 0 ? [] : [`  functions: ${functions.map(gapText).join(', ')}`]),
    ...(lines.length === 0 ? [] : [`  lines: ${lines.map(gapText).join(', ')}`]),
  ];
}

function gapText({ functionName, first, last, isNearSafetyRule }: Gap): string {
  const name = functionName === undefined ? '' : `${functionName} `;
  return `${name}${first}${last === first ? '' : `-${last}`}${isNearSafetyRule ? ' [Safety]' : ''}`;
}

/** Each measured folder is followed by the folders directly in it, which its row includes. */
function summary(modules: readonly ModuleCoverage[]): string[] {
  const row = (label: string, prefix: string): string[] => {
    const within = modules.filter(({ file }) => file.startsWith(prefix));
    const statements = within.reduce((sum, module) => sum + module.statements, 0);
    const executed = within.reduce((sum, module) => sum + module.executed, 0);
    if (statements === 0) return [];
    // Rounded down, so that 100.0% means all.
    const percent = (Math.floor((1000 * executed) / statements) / 10).toFixed(1);
    return [`${label.padEnd(24)} ${percent.padStart(5)}%  ${executed} of ${statements}`];
  };
  const folderRows = (folder: string): string[] => {
    const prefix = `${folder}/`;
    const paths = modules.filter(({ file }) => file.startsWith(prefix)).map(({ file }) => file.slice(prefix.length));
    const subfolders = new Set(paths.flatMap((path) => /^[^/]+\//.exec(path) ?? []));
    return [...row(prefix, prefix), ...[...subfolders].flatMap((name) => row(`  ${name}`, prefix + name))];
  };
  return [...measuredFolders.flatMap(folderRows), ...row('total', '')];
}
