/**
 * A reader who searches for a type's name should find one type. So the name of a class, interface or type alias is unique
 * within the node, and within the client with its libraries, whether or not it is exported.
 */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { sourcePath } from './import-rules.js';

const scopes = [
  ['base', 'core', 'topology', 'api', 'config', 'storage', 'network', 'cluster', 'server'],
  ['client', 'libraries'],
];
/** Two entry points of the package each export a type of this name. */
const released = ['ListOptions', 'UpdateOptions'];
const declaration = /^(?:export )?(?:abstract )?(?:class|interface|type) (\w+)/gm;

/** For each folder of sources and scope, the files that declare each name. */
const declared = new Map();

export const typeNamesRule = {
  create(context) {
    const path = sourcePath(context.filename);
    const scope = scopes.find((folders) => folders.includes(path?.split('/')[0]));
    if (scope === undefined) return {};
    const sources = context.filename.slice(0, -`${path}.ts`.length);
    const check = ({ id }) => {
      if (released.includes(id?.name)) return;
      const other = declarations(sources, scope)
        .get(id?.name)
        ?.find((file) => file !== path);
      if (other !== undefined) context.report({ node: id, message: `"${other}" also declares "${id.name}".` });
    };
    return { 'ClassDeclaration, TSInterfaceDeclaration, TSTypeAliasDeclaration': check };
  },
};

function declarations(sources, scope) {
  const key = `${sources} ${scope.join()}`;
  if (declared.has(key)) return declared.get(key);
  const files = new Map();
  for (const file of globSync(`{${scope.join(',')}}/**/*.ts`, { cwd: sources })) {
    const path = join(sources, file);
    for (const [, name] of readFileSync(path, 'utf8').matchAll(declaration)) {
      files.set(name, [...(files.get(name) ?? []), sourcePath(path)]);
    }
  }
  declared.set(key, files);
  return files;
}
