/**
 * Describes the public surface of a build as a list of facts, one per line. A compatible change only adds facts.
 * Descriptions and messages are not part of the surface.
 */
import { readFileSync } from 'node:fs';
import { join, sep } from 'node:path';
import ts from 'typescript';
import { load, newestRelease, recordedFile } from './builds.js';

/** @type {Record<string, (build: string) => Promise<string[]>>} */
export const surfaces = { openapi, errors, exports: packageExports, commands, settings, defaults, metrics };

/**
 * The facts of the newest release.
 * @type {(name: string) => string[]}
 */
export const recordedFacts = (name) =>
  readFileSync(recordedFile(newestRelease, `${name}.txt`), 'utf8')
    .trimEnd()
    .split('\n');

async function openapi(build) {
  const document = (await load(build, 'api/openapi/document.js')).openApiDocument();
  const facts = [];
  const visited = new Set();
  const resolve = (node) =>
    node.$ref?.split('/').reduce((at, name) => (name === '#' ? at : at[name]), document) ?? node;

  // Programs rely on request fields staying optional, and on response fields staying required.
  const schema = (at, node, direction) => {
    if (node?.$ref !== undefined) {
      const name = `${direction} ${node.$ref.split('/').at(-1)}`;
      facts.push(`${at}: ${name}`);
      if (visited.has(name)) return;
      visited.add(name);
      return schema(name, resolve(node), direction);
    }
    if (typeof node !== 'object') return;
    for (const type of [node.type ?? []].flat()) facts.push(`${at}: ${type}`);
    for (const value of node.enum ?? ('const' in node ? [node.const] : [])) facts.push(`${at} = ${value}`);
    for (const part of [node.oneOf, node.anyOf, node.allOf].flat()) schema(at, part, direction);
    schema(`${at}[]`, node.items, direction);
    for (const [name, field] of Object.entries(node.properties ?? {})) {
      const required = node.required?.includes(name) ?? false;
      if (required === (direction === 'response')) facts.push(`${at}.${name} ${required ? 'required' : 'optional'}`);
      schema(`${at}.${name}`, field, direction);
    }
  };
  const body = (at, { content = {} }, direction) => {
    for (const [type, media] of Object.entries(content)) {
      if (media.schema === undefined) facts.push(`${at} ${type}`);
      schema(`${at} ${type}`, media.schema, direction);
    }
  };

  for (const [path, { parameters: shared = [], ...methods }] of Object.entries(document.paths)) {
    for (const [method, operation] of Object.entries(methods)) {
      const route = `${method.toUpperCase()} ${path}`;
      facts.push(`${route} id ${operation.operationId}`);
      for (const parameter of [...shared, ...(operation.parameters ?? [])].map(resolve)) {
        const at = `${route} ${parameter.in} ${parameter.name}`;
        facts.push(parameter.required ? at : `${at} optional`, at);
        const branches = parameter.schema?.anyOf ?? [parameter.schema];
        for (const value of branches.flatMap((branch) => branch?.enum ?? [])) facts.push(`${at} = ${value}`);
      }
      body(route, resolve(operation.requestBody ?? {}), 'request');
      for (const [status, reference] of Object.entries(operation.responses)) {
        const response = resolve(reference);
        facts.push(`${route} ${status}`);
        for (const name of Object.keys(response.headers ?? {})) facts.push(`${route} ${status} header ${name}`);
        body(`${route} ${status}`, response, 'response');
      }
    }
  }
  return facts;
}

async function errors(build) {
  const { errorTable } = await load(build, 'api/errors.js');
  return Object.entries(errorTable).map(([code, { status }]) => `${code} ${status}`);
}

/** Run-time exports, and the members, parameters and results of exported types. Each member of a union is one fact. */
async function packageExports(build) {
  const manifest = JSON.parse(readFileSync(join(build, 'package.json'), 'utf8'));
  const entries = Object.entries(manifest.exports).filter(([, entry]) => entry.types !== undefined);
  const options = { strict: true, module: ts.ModuleKind.NodeNext, lib: ['lib.es2023.d.ts'], types: [] };
  // The releases were recorded without Node's types, which those of `express-session` would bring in.
  const resolveTypeReferenceDirectiveReferences = (references) => references.map(() => ({}));
  const program = ts.createProgram(
    entries.map(([, { types }]) => join(build, types)),
    options,
    { ...ts.createCompilerHost(options), resolveTypeReferenceDirectiveReferences },
  );
  const checker = program.getTypeChecker();
  const facts = Object.keys(manifest.bin).map((name) => `bin ${name}`);

  // The compiler's file names have forward slashes on every system.
  const dist = join(build, 'dist').replaceAll(sep, '/');
  const describe = (at, type, expand = false) => {
    if (type.isUnionOrIntersection()) return type.types.forEach((part) => describe(at, part, expand));
    const isOurs = type.symbol?.declarations?.[0]?.getSourceFile().fileName.startsWith(dist);
    const isAnonymous = type.objectFlags & (ts.ObjectFlags.Anonymous | ts.ObjectFlags.Mapped);
    if (!isOurs || !(expand || isAnonymous)) return facts.push(`${at}: ${checker.typeToString(type)}`);
    for (const signature of type.getCallSignatures()) {
      signature.parameters.forEach((parameter, index) =>
        describe(`${at}(${index})`, checker.getTypeOfSymbol(parameter)),
      );
      describe(`${at}()`, signature.getReturnType());
    }
    for (const member of type.getProperties()) {
      // The compiler numbers symbol keys, as in `__@iterator@407`, and the number depends on unrelated code.
      const name = member.name.replace(/@\d+$/, '');
      if (!name.startsWith('#')) describe(`${at}.${name}`, checker.getTypeOfSymbol(member));
    }
  };

  for (const [subpath, entry] of entries) {
    const specifier = manifest.name + subpath.slice(1);
    for (const name of Object.keys(await load(build, join('..', entry.default))))
      facts.push(`${specifier} value ${name}`);
    const module = checker.getSymbolAtLocation(program.getSourceFile(join(build, entry.types)));
    for (const exported of checker.getExportsOfModule(module)) {
      const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const isType = symbol.flags & ts.SymbolFlags.Type;
      const type = isType ? checker.getDeclaredTypeOfSymbol(symbol) : checker.getTypeOfSymbol(symbol);
      describe(`${specifier} ${exported.name}`, type, true);
    }
  }
  return facts;
}

async function commands(build) {
  const { buildProgram } = await load(build, 'cli/program.js');
  return commandFacts(buildProgram(), 'flotilla');
}

/** Read from the text of `--help`, recursively. */
function commandFacts(command, at) {
  const help = command.helpInformation();
  const positional = help.split('\n')[0].match(/[<[](?!options|command)[^ ]+/g) ?? [];
  const facts = positional.flatMap((name, index) => [
    `${at} argument ${index}`,
    ...(name.startsWith('[') ? [`${at} argument ${index} optional`] : []),
  ]);
  for (const [, flags, value] of help.matchAll(/^ {2}((?:-\w, )?--[\w-]+)( [<[])?/gm)) {
    for (const flag of flags.split(', ')) facts.push(`${at} ${flag}${value === undefined ? '' : ' VALUE'}`);
  }
  // Commands are listed under one heading, or under several by task.
  const sections = help.split('\n\n').filter((section) => /^(?!Options|Arguments|Examples)[\w ]+:\n/.test(section));
  const list = sections.join('\n');
  for (const [, names] of list.matchAll(/^ {2}(?!help)([\w|-]+)/gm)) {
    for (const name of names.split('|')) facts.push(`${at} ${name}`);
    const subcommand = command.commands.find((one) => one.name() === names.split('|')[0]);
    facts.push(...commandFacts(subcommand, `${at} ${subcommand.name()}`));
  }
  return facts;
}

async function settings(build) {
  const { configKeys, environmentName } = await load(build, 'config/schema.js');
  const acceptedBy = (check) => check.anyOf?.flatMap(acceptedBy) ?? check.enum ?? [check.const ?? check.type];
  return [...configKeys].flatMap(([path, { check }]) =>
    acceptedBy(check).map((accepted) => `${path} ${environmentName(path)} ${accepted}`),
  );
}

async function defaults(build) {
  const { configKeys } = await load(build, 'config/schema.js');
  return [...configKeys].map(([path, setting]) => `${path} = ${JSON.stringify(setting.default)}`);
}

/** Names, types and label names, scraped from every node of a running cluster. */
async function metrics(build) {
  const cluster = await (await load(build, 'testing/cluster.js')).startCluster({ partitions: 3, timeoutMs: 60_000 });
  try {
    await cluster.request('PUT', '/v1/kv/key?route=forward', { body: 'value' });
    const scrapes = await Promise.all(cluster.nodes.map((node) => cluster.request('GET', '/metrics', { node })));
    const text = scrapes.map((scrape) => scrape.text()).join('\n');
    const labels = [...text.matchAll(/^(flotilla_\w+)\{(.*)\}/gm)].flatMap(([, name, pairs]) =>
      [...pairs.matchAll(/(\w+)="/g)].map(([, label]) => `${name} label ${label}`),
    );
    return [...[...text.matchAll(/^# TYPE (.*)$/gm)].map(([, fact]) => fact), ...labels];
  } finally {
    await cluster.close();
  }
}
