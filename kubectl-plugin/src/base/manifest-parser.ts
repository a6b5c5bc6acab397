// Parses a kubeconfig or one document of a manifest file without positions, which takes a fraction of the time and
// memory of `readYaml`. It accepts what kubectl accepts, such as repeated keys and unknown tags.
import { withOrdinarySpaces } from '@runtime-enforcer/api/schema/yaml-document';
// Version 5 of js-yaml refuses a `]` or `}` that is indented like its key, although people often write lists that way.
import { CORE_SCHEMA, loadAll, type Schema, Type } from 'js-yaml-4';

const JSON_ESCAPE = /\\["\\/bfnrtu]/g;
/** Matches a token of JSON whose escapes were removed. Matching them here would overflow the stack in a long string. */
const JSON_TOKEN =
  /[ \t\n{}[\]]+|"[ !#-[\]-\uffff]*"|[,:](?!\s*[,}\]])|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][-+]?\d+)?(?=[\s,}\]])|true|false|null/gy;
/** Matches the characters for which js-yaml would refuse a whole document, even if they are in a field that we ignore. */
const UNPRINTABLE = /[^\t\n -~\u0085\u00a0-\ufffd]/g;
/** These limits only protect the parser. The caller applies lower limits to the result. */
const YAML_LIMITS = { maxDepth: 500, maxTotalMergeKeys: 1_000_000 };

/** The booleans of YAML 1.1, which is the version that kubectl reads. */
const BOOLEAN = /^(?:[yYnN]|[Tt]rue|TRUE|[Ff]alse|FALSE|[Yy]es|YES|[Nn]o|NO|[Oo]n|ON|[Oo]ff|OFF)$/;
/** What may follow an explicit tag such as `!!int`. kubectl accepts the spellings of YAML 1.1 there. */
const TAGGED_SCALARS = [
  ['null', /^(?:null|~|)$/i, () => null],
  ['int', /^(?:[-+]?\d[\d_]*|0o[0-7]+|0x[\da-f]+)$/i, toInteger],
] as const;

/** It is created on first use, because the bundled plugin loads js-yaml only when it is needed. */
let schema: Schema | undefined;

/**
 * Parses a document as JSON if it consists of JSON's tokens, and otherwise as YAML. So an object in braces that has a
 * comment, a trailing comma or an empty value is YAML. Aliases are not copied, so the result can contain cycles.
 * @throws the parser's error if the syntax is invalid
 */
export function parseManifestText(text: string): readonly unknown[] {
  if (text.startsWith('{') && text.replace(JSON_ESCAPE, '').replace(JSON_TOKEN, '') === '')
    return [JSON.parse(text) as unknown];
  schema ??= createSchema();
  const yaml = withOrdinarySpaces(text).replace(UNPRINTABLE, '\ufffd');
  const values = loadAll(yaml, null, { schema, json: true, ...YAML_LIMITS });
  return values.filter((data) => data !== null);
}

/**
 * Adds merge keys, octal numbers such as `0444` and booleans such as `yes` to the core schema of YAML, and makes it
 * ignore unknown tags.
 */
function createSchema(): Schema {
  const merge = new Type('tag:yaml.org,2002:merge', { kind: 'scalar', resolve: (text) => text === '<<' });
  // These two types replace the schema's own, because they have the same tags.
  const integer = new Type('tag:yaml.org,2002:int', {
    kind: 'scalar',
    resolve: (text: string) => /^(?:[-+]?\d+|0o[0-7]+|0x[\da-fA-F]+)$/.test(text),
    construct: toInteger,
  });
  const boolean = new Type('tag:yaml.org,2002:bool', {
    kind: 'scalar',
    resolve: (text: string) => BOOLEAN.test(text),
    construct: (text: string) => /^(?:t|y|on)/i.test(text),
  });
  const kinds = ['scalar', 'sequence', 'mapping'] as const;
  const unknown = kinds.map((kind) => new Type('', { kind, multi: true }));
  const tagged = TAGGED_SCALARS.map(([name, pattern, construct]) => {
    const resolve = (text: string | null): boolean => pattern.test(text ?? '');
    return new Type(`tag:yaml.org,2002:${name}`, { kind: 'scalar', resolve, construct });
  });
  return CORE_SCHEMA.extend({ implicit: [merge, integer, boolean], explicit: [...unknown, ...tagged] });
}

function toInteger(text: string): number {
  return Number(text.replaceAll('_', '').replace(/^0(?=[0-7]+$)/, '0o'));
}
