/** Parses YAML. The failsafe schema leaves every scalar as text, so `NO` stays `NO` and `1.10` stays `1.10`. */
import { Composer, isAlias, isMap, isScalar, Lexer, LineCounter, Parser } from 'yaml';
import type { Alias, CST, Document, ParsedNode, Scalar, YAMLMap } from 'yaml';
import { InputError, quoted, type InputPosition } from '../../../libraries/import-export/input-error.ts';
import { addMember, nestedTooDeeply, type DocumentMap, type DocumentScalar, type DocumentValue } from './document.ts';
import { tooLarge, treeLimits } from './tree.ts';

/** What all aliases together may repeat. A value counts with its text and `valueCharacters`. */
const aliasedCharactersMax = 16 * 1024 * 1024;
const valueCharacters = 64;

/** A line such as `  a: 1` has eight. Each takes a few hundred bytes until the document is converted. */
const lexemesMax = 1_500_000;

const standardTag = 'tag:yaml.org,2002:';
const literalTags = ['int', 'float', 'bool', 'null'].map((name) => standardTag + name);
const knownTags = [
  '!',
  ...literalTags,
  ...['str', 'timestamp', 'map', 'seq', 'merge'].map((name) => standardTag + name),
];
/** As in `color: #fff`. */
const commentLikeValue = /[ \t]*#\S/y;
const jsonNumber = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?$/;

/** Throws an `InputError`. Line ends must be `\n`. */
export function parseYamlDocument(text: string): DocumentValue {
  const lineCounter = new LineCounter();
  // The library's check of repeated names takes quadratic time.
  const composer = new Composer({ schema: 'failsafe', uniqueKeys: false });
  const documents = Array.from(composer.compose(boundedTokens(text, lineCounter), true, text.length));
  const [error] = documents.flatMap(({ errors }) => errors);
  if (error !== undefined) {
    const { line, col: column } = lineCounter.linePos(error.pos[0]);
    // The messages about tags contain the offending text, which may be a secret, and a few others end with it.
    const finding =
      error.code === 'TAG_RESOLVE_FAILED'
        ? 'a tag is malformed. Put a value that starts with ! in quotes'
        : error.message.replace(/: .*/s, '');
    throw new InputError(`Invalid YAML: ${finding}.`, { line, column });
  }
  const [first, second] = documents.filter((document) => !isBlank(document));
  if (second !== undefined) {
    throw new InputError('A second YAML document begins here. Merge the two, or import each into its own prefix.', {
      line: lineCounter.linePos(second.range[0]).line,
    });
  }
  if (first === undefined) return { type: 'map', members: new Map() };
  return new YamlConversion(text, lineCounter).convert(first.contents, 0, undefined);
}

/** Safety: these are the steps of `parseAllDocuments`, which would take gigabytes for 4 MiB of `[1,1,…]` or `[[[…`. */
function* boundedTokens(text: string, lineCounter: LineCounter): Generator<CST.Token> {
  const parser = new Parser(lineCounter.addNewLine);
  lineCounter.addNewLine(0);
  let lexemes = 0;
  for (const lexeme of new Lexer().lex(text)) {
    yield* parser.next(lexeme);
    lexemes += 1;
    if (lexemes > lexemesMax) throw tooLarge('1.5 million YAML tokens');
    // The conversion checks the exact depth.
    if (parser.stack.length > 2 * treeLimits.depthMax) throw nestedTooDeeply({ line: lineCounter.lineStarts.length });
  }
  yield* parser.end();
}

/** A leading or final `---` leaves such a document. */
function isBlank({ contents }: Document.Parsed): boolean {
  return contents === null || (isScalar(contents) && contents.type === 'PLAIN' && contents.source === '');
}

interface Anchored {
  readonly value: DocumentValue;
  /** Its size and depth with all aliases expanded. */
  readonly characters: number;
  readonly levels: number;
}

/** Safety: an alias shares the value of its anchor, and is only counted, so a bomb is refused before it is expanded. */
class YamlConversion {
  readonly #text: string;
  readonly #lineCounter: LineCounter;
  /** Undefined while the anchor's own value is being converted. */
  readonly #anchors = new Map<string, Anchored | undefined>();
  #characters = 0;
  #aliasedCharacters = 0;
  /** The greatest depth within the value that is being converted. */
  #deepest = 0;

  constructor(text: string, lineCounter: LineCounter) {
    this.#text = text;
    this.#lineCounter = lineCounter;
  }

  /** `owner` is the name whose value is or contains the node. */
  convert(node: ParsedNode | null, depth: number, owner: string | undefined): DocumentValue {
    if (node === null) return { type: 'scalar', text: '', literal: 'null' };
    if (isAlias(node)) return this.#resolve(node, depth);
    if (depth > treeLimits.depthMax) throw nestedTooDeeply(this.#placeOf(node));
    const problem = this.#problemOf(node);
    if (problem !== undefined) {
      const subject = owner === undefined ? 'A name or value' : `The value of ${quoted(owner)}`;
      throw new InputError(`${subject} ${problem}`, this.#placeOf(node));
    }
    const { anchor } = node;
    const before = { characters: this.#characters, deepest: this.#deepest };
    if (anchor !== undefined) this.#anchors.set(anchor, undefined);
    this.#deepest = depth;
    this.#characters += valueCharacters + (isScalar(node) ? node.source.length : 0);
    let value: DocumentValue;
    if (isScalar(node)) value = scalarOf(node);
    else if (isMap(node)) value = this.#mapOf(node, depth + 1);
    else value = { type: 'list', items: node.items.map((item) => this.convert(item, depth + 1, owner)) };
    // An anchor of the same name within the value comes later in the text, and so takes precedence.
    if (anchor !== undefined && this.#anchors.get(anchor) === undefined) {
      const characters = this.#characters - before.characters;
      this.#anchors.set(anchor, { value, characters, levels: this.#deepest - depth });
    }
    this.#deepest = Math.max(this.#deepest, before.deepest);
    return value;
  }

  /** Completes "The value of …". It never shows the text, which may be a password that lacks its quotes. */
  #problemOf(node: Exclude<ParsedNode, Alias.Parsed>): string | undefined {
    if (node.tag !== undefined && !knownTags.includes(node.tag)) {
      return 'has a tag, which import cannot evaluate. Replace it with its result, or put text that starts with ! in quotes.';
    }
    if (!isScalar(node) || node.type !== 'PLAIN' || node.source !== '') return undefined;
    if (node.anchor !== undefined) return 'is empty, because & starts an anchor. Put the value in quotes.';
    commentLikeValue.lastIndex = node.range[0];
    if (!commentLikeValue.test(this.#text)) return undefined;
    return 'is empty, because # starts a comment. Put the value in quotes, or a space after the #.';
  }

  #resolve(alias: Alias.Parsed, depth: number): DocumentValue {
    const anchored = this.#anchors.get(alias.source);
    const place = this.#placeOf(alias);
    if (anchored === undefined) {
      const message = this.#anchors.has(alias.source)
        ? 'This alias is inside its own anchor, so it never ends. Remove it.'
        : 'This alias has no anchor before it. Put a value that starts with * in quotes.';
      throw new InputError(message, place);
    }
    this.#characters += anchored.characters;
    this.#aliasedCharacters += anchored.characters;
    this.#deepest = Math.max(this.#deepest, depth + anchored.levels);
    if (this.#deepest > treeLimits.depthMax) throw nestedTooDeeply(place);
    if (this.#aliasedCharacters <= aliasedCharactersMax) return anchored.value;
    throw new InputError('Its aliases expand to too much data, as in an alias bomb. Use fewer of them.', place);
  }

  /** Merge keys follow https://yaml.org/type/merge.html: a map's own names win, and then the earlier source. */
  #mapOf({ items }: YAMLMap.Parsed, depth: number): DocumentMap {
    const map: DocumentMap = { type: 'map', members: new Map() };
    let sources: readonly DocumentMap[] | undefined;
    for (const { key, value: node } of items) {
      const place = this.#placeOf(key);
      const name = this.convert(key, depth, undefined);
      if (name.type !== 'scalar') {
        throw new InputError(
          'A name must be text. Put a value such as {{ name }} in quotes, or render it first.',
          place,
        );
      }
      const value = this.convert(node, depth, name.text);
      if (!(isScalar(key) && key.type === 'PLAIN' && name.text === '<<')) addMember(map, name.text, { value, place });
      else if (sources === undefined) sources = mergeSources(value, place);
      else throw new InputError('Parsers differ on which of two << wins. Write one, as in <<: [*a, *b].', place);
    }
    for (const { members } of sources ?? []) {
      for (const [name, member] of members) if (!map.members.has(name)) map.members.set(name, member);
    }
    return map;
  }

  #placeOf({ range: [start] }: ParsedNode): InputPosition {
    return { line: this.#lineCounter.linePos(start).line };
  }
}

function mergeSources(value: DocumentValue, place: InputPosition): readonly DocumentMap[] {
  const sources = value.type === 'list' ? value.items : [value];
  if (sources.every((source) => source.type === 'map')) return sources;
  throw new InputError('<< needs a map, or a list of maps. If it is a name, put it in quotes.', place);
}

function scalarOf({ source: text, type, tag }: Scalar.Parsed): DocumentScalar {
  const mayBeLiteral = tag === undefined ? type === 'PLAIN' : literalTags.includes(tag);
  return { type: 'scalar', text, literal: mayBeLiteral ? literalOf(text) : undefined };
}

/** A number that JSON cannot spell the same way, such as `0644` or `.inf`, becomes a string, so its text survives. */
function literalOf(text: string): string | undefined {
  if (/^(?:true|True|TRUE|false|False|FALSE)$/.test(text)) return text.toLowerCase();
  if (/^(?:null|Null|NULL|~|)$/.test(text)) return 'null';
  return jsonNumber.test(text) ? text : undefined;
}
