/** The project's own lint rules. `.oxlintrc.json` says where each applies, and `test/lint.long.test.ts` tests them. */
import { importsOnlyTypes, importsRule, sourcePath } from './import-rules.js';
import { typeNamesRule } from './type-names.js';

/** Replicas agree and simulations replay only if the core is deterministic. */
const purityRule = {
  create(context) {
    const refuse = (message) => (node) => context.report({ node, message });
    const impure = refuse('The core takes time, randomness and I/O as arguments, and never waits.');
    return {
      ...onGlobals(context, impureGlobals, impure),
      ':function[async=true]': impure,
      'AwaitExpression, ForOfStatement[await=true], ImportExpression': impure,
      'MemberExpression[object.name="Math"][property.name="random"]': impure,
      'VariableDeclarator[init.name="Math"] Property[key.name="random"]': impure,
      'MemberExpression[property.name=/^(localeCompare|toLocaleString)$/]': refuse('It differs between machines.'),
    };
  },
};

const impureGlobals = [
  ...['Date', 'performance', 'Intl', 'process', 'crypto', 'fetch', 'console', 'Promise', 'queueMicrotask'],
  ...['setTimeout', 'setInterval', 'setImmediate', 'clearTimeout', 'clearInterval', 'clearImmediate'],
  'structuredClone',
];

/** `network/sockets/` itself, and code that does not run in a node. `cli/cluster/join.ts` does run in one. */
const mayOpenSockets = /^(network\/sockets\/|client\/|libraries\/|console\/|testing\/|cli\/(?!cluster\/join$))/;
const opensSockets = /^node:(net|tls|https?|http2|dgram)$|\/client\/connect\.ts$/;
const harmlessImports = ['STATUS_CODES', 'isIP'];

/** All sockets of a node are created in one module, which applies TLS and the limits. */
const socketsRule = {
  create(context) {
    if (mayOpenSockets.test(sourcePath(context.filename))) return {};
    const refuse = (node) =>
      context.report({ node, message: 'A node listens and dials only through network/sockets/.' });
    const isHarmless = ({ importKind, imported }) => importKind === 'type' || harmlessImports.includes(imported?.name);
    const check = (node) => {
      if (!opensSockets.test(node.source?.value) || importsOnlyTypes(node)) return;
      if (!(node.specifiers?.length > 0 && node.specifiers.every(isHarmless))) refuse(node);
    };
    return {
      ...onGlobals(context, ['fetch', 'WebSocket'], refuse),
      'ImportDeclaration, ExportNamedDeclaration, ExportAllDeclaration, ImportExpression': check,
    };
  },
};

const noSkippedTestsRule = {
  create(context) {
    const runner = '/^(describe|it|test|suite)$/';
    const marked = 'MemberExpression[property.name=/^(only|skip|todo)$/]';
    return {
      [`${marked}[object.name=${runner}], ${marked}[object.object.name=${runner}]`]: (node) =>
        context.report({ node, message: 'Every test runs, every time.' }),
    };
  },
};

/** Visits each use of one of these global variables as a value. */
function onGlobals(context, names, visit) {
  return {
    Program() {
      const { globalScope } = context.sourceCode.scopeManager;
      const references = [...globalScope.through, ...globalScope.variables.flatMap((variable) => variable.references)];
      for (const { identifier, isValueReference } of new Set(references)) {
        if (isValueReference !== false && names.includes(identifier.name)) visit(identifier);
      }
    },
  };
}

export default {
  meta: { name: 'flotilla' },
  rules: {
    imports: importsRule,
    purity: purityRule,
    sockets: socketsRule,
    'type-names': typeNamesRule,
    'no-skipped-tests': noSkippedTestsRule,
  },
};
