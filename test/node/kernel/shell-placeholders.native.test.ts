// Runs generated entries of allowedShellCommands with generated values in real shells, whose programs are stubs. A text
// that fits must start what its entry starts, with as many arguments and the same options. SEED chooses other cases.
import { execFileSync, spawnSync } from 'node:child_process';
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { PLACEHOLDER, WIDE_PLACEHOLDER } from '@runtime-enforcer/api/shell/placeholders';
import { reviewEntry } from '@runtime-enforcer/api/shell/shell-entry';
import { fitsShellTable } from '@runtime-enforcer/api/shell/shell-table';
import { compileShellCommands } from '@runtime-enforcer/api/shell/table-compiler';
import { BUSYBOX } from '../../harness/images/busybox.ts';
import { drawFrom, pick, type Draw } from './draw.ts';
import {
  ANY_PLACEHOLDER,
  drawEntry,
  drawQuotedValue,
  drawValue,
  WIDE_WORDS,
  WORDS,
} from './random-shell-entries.ts';

const SEED = process.env['SEED'] ?? 'placeholders';
const ENTRIES = 80;
const FITTING_TEXTS_PER_ENTRY = 3;

const [DASH, BASH] = ['/usr/bin/dash', '/usr/bin/bash'];
/** The longest character of each encoding in which an ASCII byte can belong to another character. */
const ENCODINGS = { GBK: 2, SHIFT_JIS: 2, GB18030: 4, 'EUC-TW': 4 };
/** Of these shells, only bash reads a text by its locale. */
const SHELLS = [
  [DASH, 'C.UTF-8'],
  [`${BUSYBOX} sh`, 'C.UTF-8'],
  [`${BASH} --posix`, 'C.UTF-8'],
  ...Object.keys(ENCODINGS).map((encoding) => [BASH, `test.${encoding}`] as const),
] as const;

/** The guarantee of a wide placeholder is for these locales. */
const SHELLS_OF_WIDE_PLACEHOLDERS = [
  [DASH, 'C.UTF-8'],
  [`${BUSYBOX} sh`, 'C.UTF-8'],
  [`${BASH} --posix`, 'C.UTF-8'],
  [BASH, 'C.UTF-8'],
  [BASH, 'C'],
] as const;

/** Each reads a JSON list of values, and prints the list of their quoted forms. */
const QUOTING_FUNCTIONS = {
  'shlex.quote': [
    'python3',
    '-c',
    'import json, shlex, sys; print(json.dumps([shlex.quote(v) for v in json.load(sys.stdin)]))',
  ],
  'Shellwords.escape': [
    'ruby',
    '-rjson',
    '-rshellwords',
    '-e',
    'puts JSON.parse(STDIN.read).map { |v| Shellwords.escape(v) }.to_json',
  ],
  escapeshellarg: [
    'php',
    '-r',
    'echo json_encode(array_map("escapeshellarg", json_decode(file_get_contents("php://stdin"))));',
  ],
} as const;

const root = mkdtempSync(join(tmpdir(), 'shell-placeholders-'));
const log = join(root, 'log');

beforeAll(() => {
  for (const directory of ['bin', 'locales', 'work']) mkdirSync(join(root, directory));
  const stub = `#!${DASH}
    line=\${0##*/}
    for argument; do case $argument in [-+@]*) line="$line option";; *) line="$line operand";; esac; done
    echo "$line" >> ${log}\n`;
  for (const file of ['bin/alpha', 'bin/beta', 'bin/mark', 'work/script'])
    writeFileSync(join(root, file), stub, { mode: 0o755 });
  for (const name of ['dash', 'env', 'nice', 'xargs'])
    symlinkSync(`/usr/bin/${name}`, join(root, 'bin', name));
  for (const [encoding, longest] of Object.entries(ENCODINGS)) createLocale(encoding, longest);
});
afterAll(() => rmSync(root, { recursive: true }));

/** The C library converts by the name of the encoding, so the locale itself needs only ASCII. */
function createLocale(encoding: string, longest: number): void {
  const [charmap, source] = [join(root, 'charmap'), join(root, 'source')];
  const head = `<code_set_name> ${encoding}\n<mb_cur_min> 1\n<mb_cur_max> ${longest}\n<escape_char> /`;
  writeFileSync(charmap, `${head}\nCHARMAP\n<U0000>..<U007F> /x00\nEND CHARMAP\n`);
  writeFileSync(source, 'LC_CTYPE\nEND LC_CTYPE\n');
  const locale = join(root, 'locales', `test.${encoding}`);
  // It warns of the other categories, and then exits with 1.
  const { stderr } = spawnSync('localedef', ['-c', '-f', charmap, '-i', source, locale], {
    encoding: 'utf8',
  });
  expect(existsSync(join(locale, 'LC_CTYPE')), stderr).toBe(true);
}

/** For each text, the stubs that it started, each with the kinds of its arguments. */
function run(shell: string, locale: string, texts: readonly string[]): string[] {
  const variables = `PATH=${root}/bin DIR=d LOCPATH=${root}/locales LC_CTYPE=${locale}`;
  // The substitution also waits for commands in the background, which inherit descriptor 3.
  const lines = texts.map(
    (text) =>
      `: $(${variables} ${shell} -c '${text.replaceAll("'", String.raw`'\''`)}' 3>&1); echo == >> ${log}\n`,
  );
  writeFileSync(log, '');
  writeFileSync(join(root, 'driver'), lines.join(''), 'latin1');
  execFileSync(DASH, [join(root, 'driver')], { cwd: join(root, 'work'), env: {}, stdio: 'ignore' });
  const results = readFileSync(log, 'latin1').split('==\n').slice(0, -1);
  expect(results).toHaveLength(texts.length);
  return results.map((result) => result.trim().split('\n').sort().join(', '));
}

/** In all texts, a character stands for one byte. */
function fits(entry: string, text: string): boolean {
  const table = compileShellCommands([entry]);
  return table !== undefined && fitsShellTable(table, Buffer.from(text, 'latin1'));
}

/** Gives one placeholder after the other the first drawn value with which the text still fits. */
function drawFittingText(draw: Draw, entry: string): string {
  const placeholders = entry.match(ANY_PLACEHOLDER) ?? [];
  const values = placeholders.map(() => 'a');
  const toText = () => {
    const rest = values.values();
    return entry.replaceAll(ANY_PLACEHOLDER, () => rest.next().value ?? '');
  };
  for (const [at, placeholder] of placeholders.entries()) {
    do values[at] = placeholder === PLACEHOLDER ? drawValue(draw) : drawQuotedValue(draw);
    while (!fits(entry, toText()) || isNumber(values[at]));
  }
  return toText();
}

/** The stubs take a negative number for an option. */
function isNumber(value: string): boolean {
  return /^-[\d.]+$/.test(value.replaceAll(/['"\\]/g, ''));
}

function drawCases(words: readonly string[], placeholder: string): { entry: string; texts: string[] }[] {
  const draw = drawFrom(SEED);
  const cases = [];
  while (cases.length < ENTRIES) {
    const entry = drawEntry(draw, words);
    const review = reviewEntry(entry);
    // A pattern becomes as many arguments as there are files.
    if (!entry.includes(placeholder) || entry.includes('*') || !review.ok || review.risks.length > 0)
      continue;
    cases.push({
      entry,
      texts: Array.from({ length: FITTING_TEXTS_PER_ENTRY }, () => drawFittingText(draw, entry)),
    });
  }
  return cases;
}

describe.each([
  { placeholder: PLACEHOLDER, words: WORDS, shells: SHELLS },
  {
    placeholder: WIDE_PLACEHOLDER,
    words: [...WORDS, ...WIDE_WORDS, ...WIDE_WORDS],
    shells: SHELLS_OF_WIDE_PLACEHOLDERS,
  },
])(`with the seed ${SEED} and the placeholder $placeholder`, ({ placeholder, words, shells }) => {
  const cases = drawCases(words, placeholder);

  it.each<readonly [string, string]>(shells)(
    'in %s and the locale %s, a text that fits starts what its entry starts',
    (shell, locale) => {
      const plain = run(
        shell,
        locale,
        cases.map(({ entry }) => entry.replaceAll(ANY_PLACEHOLDER, 'a')),
      );
      const all = cases.flatMap(({ entry, texts }, at) =>
        texts.map((text) => ({ entry, text, expected: plain[at] })),
      );
      const results = run(
        shell,
        locale,
        all.map(({ text }) => text),
      );
      const compared = all.map((each, at) => ({ ...each, started: results[at] }));
      expect(compared.filter(({ expected, started }) => started !== expected)).toEqual([]);
      expect(plain.filter((started) => started !== '').length).toBeGreaterThan(ENTRIES / 2);
    },
  );
});

describe.each(Object.entries(QUOTING_FUNCTIONS))('what %s writes', (_, [program, ...args]) => {
  const entry = String.raw`printf '%s\0' /up/{}{}?.png -?{}{}? --name={}{}?`;
  const pieces = [...'ab1 \t\n\r\x1b;&|<>()[]{}*?~#!$`\\\'"-=+@%^,./é报'.split(''), '$(mark)', `'\\''`];
  const draw = drawFrom(SEED);
  const values = ['', '-90', '-33.86', "O'Brien", 'New York', 'Иван123', '报告2026', '😀', 'a (1).pdf'];
  while (values.length < 200)
    values.push(`v${Array.from({ length: draw(8) }, () => pick(draw, pieces)).join('')}`);
  const operands = values.map((value) => [`/up/${value}.png`, value, `--name=${value}`]);
  const env = { ...process.env, LC_ALL: 'C.UTF-8' };
  let texts: string[];

  beforeAll(() => {
    const input = JSON.stringify(operands.flat());
    const quoted = JSON.parse(execFileSync(program, args, { input, env, encoding: 'utf8' })) as string[];
    texts = values.map((__, at) =>
      [String.raw`printf '%s\0'`, ...quoted.slice(3 * at, 3 * at + 3)].join(' '),
    );
  });

  it('fits a wide placeholder', () => {
    expect(texts.filter((text) => !fits(entry, Buffer.from(text).toString('latin1')))).toEqual([]);
  });

  it.each(SHELLS_OF_WIDE_PLACEHOLDERS)('is one value in %s and the locale %s', (shell, locale) => {
    const [file = '', ...options] = shell.split(' ');
    const printed = execFileSync(file, options, {
      input: texts.join('\n'),
      env: { LC_ALL: locale },
      encoding: 'utf8',
    });
    expect(printed.split('\0').slice(0, -1)).toEqual(operands.flat());
  });
});

it('known gap: in GBK, a value in a wide placeholder can hide a backslash from bash', () => {
  const text = 'alpha \x81\\;mark';
  expect(fits('alpha {}{}', text)).toBe(true);
  expect(run(BASH, 'C.UTF-8', [text])).toEqual(['alpha operand']);
  expect(run(BASH, 'test.GBK', [text])).toEqual(['alpha operand, mark']);
});

it.each([
  ['alpha {}', 'alpha a;mark', DASH, 'C.UTF-8'],
  ['alpha {}', 'alpha a b', `${BUSYBOX} sh`, 'C.UTF-8'],
  ['alpha {}', 'alpha -a', BASH, 'C.UTF-8'],
  ['alpha {}{}', `alpha ''-a`, DASH, 'C.UTF-8'],
  ['alpha {}{}', 'alpha "$(mark)"', DASH, 'C.UTF-8'],
  ['alpha {}{}? b', 'alpha  b', DASH, 'C.UTF-8'],
  ['alpha "{}\\"" "{}"', 'alpha "\x81\\"" ";mark;#"', BASH, 'test.GBK'],
  ['test -v "{}"', `test -v 'a[$(mark)]'`, BASH, 'C.UTF-8'],
  ['alpha {}|beta', 'alpha \x81|beta', BASH, 'test.GBK'],
  [`alpha '{}' '{}'`, `alpha '\x811' ';mark;#'`, BASH, 'test.GB18030'],
  [`alpha '{}' '{}'`, `alpha '\x8e\xa2' ';mark;#'`, BASH, 'test.EUC-TW'],
])(
  'under %s, denies %j, which starts something else in %s and the locale %s',
  (entry, text, shell, locale) => {
    const [expected, started] = run(shell, locale, [entry.replaceAll(ANY_PLACEHOLDER, 'a'), text]);
    expect(started).not.toBe(expected);
    expect(fits(entry, text)).toBe(false);
  },
);
