// Reads YAML that a user or a tenant wrote: within limits of size and depth, and with a position for every error.
import { isDeepStrictEqual } from 'node:util';
import {
  Composer,
  isAlias,
  isMap,
  isNode,
  isScalar,
  isSeq,
  Lexer,
  LineCounter,
  Parser,
  type Alias,
  type CST,
  type Pair,
  type Tags,
  type YAMLMap,
} from 'yaml';
import { type InputProblem, type PathSegment, quote } from './field-error.ts';
import { escapeUnprintable } from './printable-text.ts';
import { decodeText, type Position } from './text-file.ts';

export const MAX_YAML_BYTES = 8 * 1024 * 1024;
/**
 * The most separators, such as `,` and `- `, that a file may have. Their number estimates the number of YAML values,
 * and each value costs the parser several hundred bytes of memory.
 */
const MAX_SEPARATORS = 600_000;
const SEPARATOR = /[,[{]|[-?:](?=\s)|\n[ \t]*(?=[#\n])/g;
/**
 * The most YAML tokens in a file. This also bounds files that have many tokens but few separators such as `,`. For
 * comparison, one item of a list takes six tokens.
 */
const MAX_TOKENS = 1_500_000;
const MAX_DOCUMENTS = 1000;
/** The deepest nesting of a document. For comparison, a path in a policy's allow-list is at level seven. */
const MAX_DEPTH = 32;
/** The nesting at which parsing stops. The parser is recursive, and would overflow the stack in a much deeper file. */
const MAX_PARSER_DEPTH = 256;
const TOO_DEEP: Problem = { message: 'the nesting is too deep', expected: `at most ${MAX_DEPTH} levels` };
/**
 * YAML aliases (`*name`) may expand a file by this many times its own size, up to `MAX_YAML_BYTES`. The factor lets all
 * 64 containers of a policy share one allow-list through an alias.
 */
const MAX_ALIAS_FACTOR = 100;
/**
 * Matches a line's indentation, list markers and key. Text that was copied from a web page can have no-break spaces
 * there.
 */
const LINE_START = /^[- \u00a0]*(?:[\w"'][\w./"'-]*[ \u00a0]*:[ \u00a0]*)?/gm;
/** Common causes of syntax errors that the parser's message does not explain, each with the remedy to show. */
const FOREIGN_LINES = [
  [/^```/m, 'remove the lines with ```, which belong to Markdown'],
  [/^ *\/[/*] /m, 'JSON has no comments, and those of YAML start with #'],
  [/\[[^[\]'"\n]*[^\s[\],:'"] ?\{\}/, 'inside [...], put an entry with {} in quotation marks'],
] as const;
/** Matches a single `-` as a value in brackets. kubectl reads it as text, but in YAML 1.2 it starts a list. */
const SINGLE_DASH = /(?:^|[[,:])\s*-[,\]}]/;

export type YamlError = Position & InputProblem;

/** One YAML document as plain data. */
export interface YamlDocument {
  readonly data: unknown;
  /** The position of a field, or of its nearest ancestor if it is missing. */
  readonly locate: (segments: readonly PathSegment[]) => Position;
}

export type YamlResult =
  | { readonly ok: true; readonly documents: readonly YamlDocument[] }
  | { readonly ok: false; readonly errors: readonly YamlError[] };

export const TOO_MANY_VALUES: YamlError = {
  line: 1,
  column: 1,
  message: 'the document has too many values',
  expected: `at most ${MAX_SEPARATORS}, in at most ${MAX_TOKENS} tokens`,
  remedy: 'split the document into several smaller ones',
};

type Problem = Omit<YamlError, 'line' | 'column'>;

/**
 * Parses YAML documents of plain data: unique text keys and no tags. Expands aliases and merge keys. Skips empty
 * documents. Reports only the first syntax error of a document, because the others often follow from it.
 */
export function readYaml(content: Uint8Array): YamlResult {
  if (content.length > MAX_YAML_BYTES) {
    const message = `the file has ${content.length} bytes`;
    const remedy = 'split it into several files';
    return { ok: false, errors: [{ line: 1, column: 1, message, expected: 'at most 8 MiB', remedy }] };
  }
  const decoded = decodeText(content);
  if (decoded.error) return { ok: false, errors: [{ ...decoded.error, expected: 'a YAML file in UTF-8' }] };
  if (hasTooManyValues(decoded.text) || hasTooManyTokens(decoded.text))
    return { ok: false, errors: [TOO_MANY_VALUES] };
  const text = withOrdinarySpaces(decoded.text);
  const aliasBudget = { characters: Math.min(MAX_YAML_BYTES, MAX_ALIAS_FACTOR * text.length) };
  const lines = new LineCounter();
  lines.addNewLine(0);
  const position = (offset: number): Position => {
    const { line, col } = lines.linePos(offset);
    return { line: Math.max(line, 1), column: Math.max(col, 1) };
  };
  const documents: YamlDocument[] = [];
  const errors: YamlError[] = [];
  const composer = new Composer({
    customTags: withOctalNumbers,
    uniqueKeys: false,
    prettyErrors: false,
    logLevel: 'silent',
  });
  const parser = new Parser(lines.addNewLine);
  for (const document of composer.compose(parseWithinDepth(parser, text), false, text.length)) {
    const [error] = document.errors;
    if (error !== undefined) {
      const at = position(error.pos[0]);
      const line = text.slice(lines.lineStarts[at.line - 1], lines.lineStarts[at.line]);
      errors.push({ ...at, ...syntaxProblem(error.message, line, text) });
      continue;
    }
    if (isEmpty(document.contents)) continue;
    if (documents.length === MAX_DOCUMENTS) {
      errors.push({
        ...position(document.range[0]),
        message: `the file holds more than ${MAX_DOCUMENTS} documents`,
        expected: `at most ${MAX_DOCUMENTS}`,
      });
      break;
    }
    const reader = new DataReader(aliasBudget);
    const data = reader.read(document.contents, 1);
    for (const { offset, problem } of reader.problems) errors.push({ ...position(offset), ...problem });
    const root: unknown = document.contents;
    documents.push({ data, locate: (segments) => position(offsetOf(root, segments)) });
  }
  if (parser.stack.length > MAX_PARSER_DEPTH) errors.push({ ...position(parser.offset), ...TOO_DEEP });
  return errors.length === 0 ? { ok: true, documents } : { ok: false, errors };
}

/** Works like `Parser.parse`, but stops at `MAX_PARSER_DEPTH`, and then leaves the open nodes on the parser's stack. */
function* parseWithinDepth(parser: Parser, text: string): Generator<CST.Token> {
  for (const lexeme of new Lexer().lex(text)) {
    yield* parser.next(lexeme);
    if (parser.stack.length > MAX_PARSER_DEPTH) return;
  }
  yield* parser.end();
}

/** Replaces the no-break spaces in the indentation and around the keys of a YAML text. Values keep theirs. */
export function withOrdinarySpaces(text: string): string {
  if (!text.includes('\u00a0')) return text;
  return text.replaceAll(LINE_START, (start) => start.replaceAll('\u00a0', ' '));
}

/** Adds a YAML tag that reads `0444` as an octal number, as kubectl and YAML 1.1 do. */
function withOctalNumbers(tags: Tags): Tags {
  const resolve = (digits: string): number => Number.parseInt(digits, 8);
  return [{ tag: 'tag:yaml.org,2002:int', default: true, test: /^0[0-7]+$/, resolve }, ...tags];
}

/** Whether a text is too complex to parse. The number of its values, comments and empty lines is only estimated. */
export function hasTooManyValues(text: string): boolean {
  return text.length > MAX_SEPARATORS && text.matchAll(SEPARATOR).drop(MAX_SEPARATORS).next().done !== true;
}

function hasTooManyTokens(text: string): boolean {
  return text.length > MAX_SEPARATORS && new Lexer().lex(text).drop(MAX_TOKENS).next().done !== true;
}

/** Whether a document has nothing but comments. A document with an explicit `null` is not empty. */
function isEmpty(contents: unknown): boolean {
  return contents === null || (isScalar(contents) && contents.value === null && !contents.source);
}

function syntaxProblem(message: string, line: string, text: string): Problem {
  const remedy = findRemedy(message, line, text);
  const problem = { message: escapeUnprintable(message.replace(/\s+/g, ' ')), expected: 'valid YAML' };
  return remedy === undefined ? problem : { ...problem, remedy };
}

/** Returns what to change about a syntax error, from the parser's message, the line of the error and the whole text. */
function findRemedy(message: string, line: string, text: string): string | undefined {
  if (/\btabs?\b/i.test(message)) return 'indent with spaces';
  if (SINGLE_DASH.test(line)) return 'inside [...] or {...}, write a single - as "-"';
  const foreign = FOREIGN_LINES.find(([pattern]) => pattern.test(text));
  if (foreign !== undefined) return foreign[1];
  if (!message.includes('must be sufficiently indented')) return undefined;
  return 'indent the lines inside [...] or {...} further than their key, or add the missing closing bracket';
}

/** Converts the nodes of one document to plain data, and expands its aliases and merge keys. */
class DataReader {
  readonly problems: { readonly offset: number; readonly problem: Problem }[] = [];
  readonly #anchors = new Map<string, unknown>();
  /** An anchor can be redefined, so each alias keeps the target that it had when it was first read. */
  readonly #targets = new Map<Alias, unknown>();
  /** How many characters the expansion of aliases may still add. All documents of a file share this budget. */
  readonly #aliasBudget: { characters: number };

  constructor(aliasBudget: { characters: number }) {
    this.#aliasBudget = aliasBudget;
  }

  /** Converts a YAML node to plain data. An invalid node is recorded in `problems`, and becomes null. */
  read(node: unknown, depth: number): unknown {
    if (!isNode(node)) return null;
    if (depth > MAX_DEPTH) return this.#report(node, TOO_DEEP);
    if (isAlias(node)) return this.#hasFailed() ? null : this.#readAlias(node, depth);
    if (node.tag !== undefined) {
      return this.#report(node, {
        message: `the tag ${quote(node.tag)} is not valid here`,
        expected: 'plain YAML without tags',
        remedy: 'write the value out',
      });
    }
    // Expanding an alias reads earlier nodes again. Their anchors must not replace later anchors of the same name.
    if (node.anchor !== undefined && startOf(node) >= startOf(this.#anchors.get(node.anchor)))
      this.#anchors.set(node.anchor, node);
    if (isScalar(node)) return node.value;
    if (isSeq(node)) return node.items.map((item) => this.read(item, depth + 1));
    return this.#readMap(node, depth);
  }

  #readAlias(alias: Alias, depth: number): unknown {
    const target = this.#targets.get(alias) ?? this.#anchors.get(alias.source);
    if (!isNode(target)) {
      const message = `the alias ${quote(`*${alias.source}`)} is not defined`;
      return this.#report(alias, { message, expected: 'an anchor earlier in the same document' });
    }
    this.#targets.set(alias, target);
    this.#aliasBudget.characters -= (target.range?.[1] ?? 0) - startOf(target);
    if (this.#aliasBudget.characters >= 0) return this.read(target, depth);
    const expected = `at most ${MAX_ALIAS_FACTOR} times the size of the file, and 8 MiB`;
    return this.#report(alias, { message: 'the aliases expand too much', expected });
  }

  #readMap(node: YAMLMap, depth: number): unknown {
    const entries = new Map<string, unknown>();
    for (const pair of node.items) {
      const key = keyOf(pair);
      if (key === undefined) {
        this.#report(pair.key ?? node, { message: 'the key is not text', expected: 'the name of a field' });
      } else if (entries.has(key)) {
        this.#report(pair.key, {
          message: `the key ${quote(key)} is repeated`,
          expected: 'every key once',
          remedy: 'remove one of the two keys, or merge their values',
        });
      } else {
        entries.set(key, this.read(pair.value, depth + 1));
      }
    }
    if (entries.has('<<')) this.#expandMergeKey(node, entries);
    return Object.fromEntries(entries);
  }

  /**
   * Replaces the merge key `<<` with the entries of the maps that it names. A key of the map itself keeps its value.
   * But if that key stands before `<<`, kubectl takes the merged value instead, so a difference is an error there.
   */
  #expandMergeKey(node: YAMLMap, entries: Map<string, unknown>): void {
    const merged = new Map<string, unknown>();
    for (const map of [entries.get('<<')].flat()) {
      if (typeof map === 'object' && map !== null && !Array.isArray(map)) {
        for (const [key, value] of Object.entries(map)) merged.getOrInsert(key, value);
      } else if (!this.#hasFailed()) {
        this.#report(node, { message: 'the value of "<<" is invalid', expected: 'a map or a list of maps' });
      }
    }
    for (const [key, value] of entries) {
      if (key === '<<') break;
      if (!merged.has(key) || isDeepStrictEqual(merged.get(key), value)) continue;
      this.#report(node.items.find((pair) => keyOf(pair) === '<<')?.key, {
        message: `kubectl would replace the value of ${quote(key)} with the one that "<<" merges`,
        expected: '"<<" before the keys that override it',
        remedy: 'move "<<" to the start of the map',
      });
      break;
    }
    entries.delete('<<');
    for (const [key, value] of merged) entries.getOrInsert(key, value);
  }

  #hasFailed(): boolean {
    return this.problems.length > 0;
  }

  #report(node: unknown, problem: Problem): null {
    this.problems.push({ offset: startOf(node), problem });
    return null;
  }
}

/** Returns a map key as it was written, so that the container name `010` is not read as a number. */
function keyOf(pair: Pair): string | undefined {
  const { key } = pair;
  if (!isScalar(key) || key.anchor !== undefined || key.tag !== undefined || key.value === null)
    return undefined;
  return typeof key.value === 'string' ? key.value : key.source;
}

function startOf(node: unknown): number {
  const range = typeof node === 'object' && node !== null && 'range' in node ? node.range : undefined;
  return Array.isArray(range) && typeof range[0] === 'number' ? range[0] : 0;
}

function offsetOf(root: unknown, segments: readonly PathSegment[]): number {
  let offset = startOf(root);
  let node = root;
  for (const segment of segments) {
    if (isSeq(node) && typeof segment === 'number') {
      node = node.items[segment];
      if (node === undefined) return offset;
      offset = startOf(node);
    } else if (isMap(node)) {
      const pair = node.items.find((each) => keyOf(each) === segment);
      if (pair === undefined) return offset;
      node = pair.value;
      offset = isScalar(node) && node.source !== '' ? startOf(node) : startOf(pair.key);
    } else {
      return offset;
    }
  }
  return offset;
}
