/** Matches strings that need no quotes in YAML 1.1 and 1.2, unless they also match {@link OTHER_MEANING}. */
const PLAIN = /^[A-Za-z/_](?: ?[A-Za-z0-9/_.\\+@%=~-])*$/;
const OTHER_MEANING = /^(?:null|true|false|yes|no|on|off|y|n)$/i;
/**
 * Matches the characters that `JSON.stringify` leaves unescaped but that are invalid in YAML, and some invisible ones.
 * Other invisible characters, such as U+200B and U+202E, do not match.
 */
const UNPRINTABLE =
  /[\u007f-\u00a0\u2028\u2029\ufeff\ufffe\uffff]|(?=[\u{10000}-\u{10ffff}])[\p{Cf}\p{Co}]/gu;
const INDENT = '  ';

/**
 * Writes JSON data as block-style YAML, one string per line, without undefined fields. Much faster than a YAML library,
 * which builds a tree first. Throws a TypeError for other values, such as functions or non-finite numbers.
 */
export function yamlText(data: Readonly<Record<string, unknown>>): string {
  if (isEmpty(data)) return '{}\n';
  const lines: string[] = [];
  writeRecord(data, '', '', lines);
  return `${lines.join('\n')}\n`;
}

/** Appends an object's fields to `lines`. The first line begins with `first`, and all others begin with `indent`. */
function writeRecord(record: object, first: string, indent: string, lines: string[]): void {
  let lead = first;
  for (const [key, value] of Object.entries(record)) {
    if (value === undefined) continue;
    writeValue(value, `${lead}${scalar(key)}:`, indent, lines);
    lead = indent;
  }
}

function writeValue(value: unknown, lead: string, indent: string, lines: string[]): void {
  if (typeof value !== 'object' || value === null) {
    lines.push(`${lead} ${scalar(value)}`);
  } else if (Array.isArray(value)) {
    if (value.length === 0) lines.push(`${lead} []`);
    else {
      lines.push(lead);
      for (const item of value as readonly unknown[]) writeItem(item, `${indent}${INDENT}`, lines);
    }
  } else if (isEmpty(value)) {
    lines.push(`${lead} {}`);
  } else {
    lines.push(lead);
    writeRecord(value, `${indent}${INDENT}`, `${indent}${INDENT}`, lines);
  }
}

function writeItem(item: unknown, indent: string, lines: string[]): void {
  const isRecord = typeof item === 'object' && item !== null && !Array.isArray(item) && !isEmpty(item);
  if (isRecord) writeRecord(item, `${indent}- `, `${indent}${INDENT}`, lines);
  else writeValue(item, `${indent}-`, indent, lines);
}

function isEmpty(record: object): boolean {
  return Object.values(record).every((value) => value === undefined);
}

function scalar(value: unknown): string {
  if (typeof value === 'string')
    return PLAIN.test(value) && !OTHER_MEANING.test(value) ? value : quoted(value);
  if (typeof value === 'boolean' || value === null || Number.isFinite(value)) return String(value);
  throw new TypeError(`${typeof value} cannot be written as YAML`);
}

/** Quotes a string for YAML. A JSON string is also a valid double-quoted YAML string. */
function quoted(text: string): string {
  return escapeInYamlQuotes(JSON.stringify(text));
}

/**
 * Escapes the characters that YAML forbids but other serializers leave as they are. In the given YAML, such characters
 * may occur only inside double-quoted strings and comments.
 */
export function escapeInYamlQuotes(yaml: string): string {
  return yaml.replace(UNPRINTABLE, (character) => {
    const digits = (character.codePointAt(0) ?? 0).toString(16);
    return digits.length > 4 ? `\\U${digits.padStart(8, '0')}` : `\\u${digits.padStart(4, '0')}`;
  });
}
