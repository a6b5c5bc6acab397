// The manual shows real output, with real times and pod names. A test gets other times and names, so this file turns
// each line of an example into a pattern in which only such values may differ.

/** A line of an example, and the pattern that the real line must match. */
export interface LinePattern {
  readonly line: string;
  readonly pattern: RegExp;
}

/** Kubernetes uses only these characters in the parts of a name that it generates. */
const GENERATED = '[bcdfghjklmnpqrstvwxz2456789]';
const AGE = String.raw`(?:\d+[smhd])+`;

/** Each of these values matches any other value of its kind. */
const VARYING_VALUES: readonly string[] = [
  String.raw`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z`,
  String.raw`\d{4}-\d\d-\d\d`,
  String.raw`(?<=\bover )${AGE}|${AGE}(?= ago\b)`,
  // A review adds "seen once" to a program only after other programs have run repeatedly.
  String.raw`\bdangerous(?:, seen once)?`,
  // The ID of a container or of an exec.
  String.raw`\b[\da-f]{12,}\b`,
  // The end of a pod's name. The pod of a Deployment also has the hash of its template.
  String.raw`-(?:${GENERATED}{6,10}-)?${GENERATED}{5}\b`,
];
const VARYING_COLUMNS = new Set(['AGE', 'COUNT', 'FIRST SEEN', 'ID', 'LAST SEEN', 'NODE']);
const TOKEN = new RegExp([...VARYING_VALUES.map((value) => `(${value})`), '[^]'].join('|'), 'g');
const COLUMN_GAP = / {2,}/;

/**
 * Returns a pattern for each line of an example. Times, generated names and the cells of columns such as AGE may
 * differ in the real output. Any whitespace matches any other whitespace, and `…` matches any text.
 */
export function toLinePatterns(lines: readonly string[]): LinePattern[] {
  const patterns: LinePattern[] = [];
  let titles: readonly string[] = [];
  for (const line of lines) {
    const cells = line.trim().split(COLUMN_GAP);
    const isTitles = cells.length > 1 && !/[a-z\d]/.test(line);
    if (isTitles) titles = cells;
    const isRow = !isTitles && cells.length === titles.length;
    const sources = cells.map((cell, index) =>
      isRow && VARYING_COLUMNS.has(titles[index] ?? '') && cell !== '…' ? String.raw`\S+` : toSource(cell),
    );
    patterns.push({ line, pattern: new RegExp(String.raw`^\s*${sources.join(String.raw`\s+`)}\s*$`) });
  }
  return patterns;
}

/**
 * Removes the column LIKELY USER from the lines of an example. It is for tests in which no `kubectl exec` reaches the
 * controller's webhook, so that the plugin does not print that column.
 */
export function withoutLikelyUser(lines: readonly string[]): string[] {
  let column = -1;
  return lines.map((line) => {
    const cells = line.split(COLUMN_GAP);
    if (column < 0) column = cells.indexOf('LIKELY USER');
    return column < 0 ? line : cells.toSpliced(column, 1).join('   ');
  });
}

function toSource(text: string): string {
  let source = '';
  for (const [token, ...kinds] of text.matchAll(TOKEN)) {
    const varying = VARYING_VALUES[kinds.indexOf(token)];
    if (varying !== undefined) source += `(?:${varying})`;
    else if (token === '…') source += '.*';
    else if (/\s/.test(token)) source += String.raw`\s+`;
    else source += token.replace(/[$()*+.?[\\\]^{|}]/, String.raw`\$&`);
  }
  return source;
}
