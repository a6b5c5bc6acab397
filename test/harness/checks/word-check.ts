import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { REPOSITORY } from '../../../tools/host/repository.ts';
import { sourceFiles } from './source-files.ts';

/** A word that code, messages and documents do not use, and its replacement. */
interface AvoidedWord {
  readonly pattern: RegExp;
  readonly instead: string;
}

/** Names that users rely on, and names of other projects. */
const PUBLIC_NAMES = new RegExp(
  [
    // The flag, its directory, and the value of a metric label.
    /journal-dir|journalDir|(['"`])journal\1|runtime-enforcer\/journal|journal: (?='journal_)/,
    // Metrics, outcomes and benchmark figures.
    /journal_(bytes|entries|lines|records|recover|write)|(learning|violation)_ring|_RING_FULL|unstored_entr|_settle_(s|ratio)/,
    // A log field.
    /gone: removed/,
    /journald|journalctl|has_journal|ringbuf|410:? '?Gone|isGone/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'g',
);

const AVOIDED_WORDS: readonly AvoidedWord[] = [
  { pattern: /\b(tell|tells|told|telling)\b/i, instead: 'report, return, send, log, print' },
  { pattern: /\btroubles?\b/i, instead: 'error, failure' },
  { pattern: /\b(un)?believ(e|es|ed|ing)\b/i, instead: 'accept, validate' },
  { pattern: /\bpatien(t|ce)\b/i, instead: 'timeout, backoff, time limit' },
  { pattern: /\bunstored\b/i, instead: 'pending' },
  { pattern: /\bjournals?\b/i, instead: 'violation log, log file' },
  { pattern: /\brings?\b(?![ -]buffer)/i, instead: 'ring buffer (BPF), test suite' },
  { pattern: /\b(nobody|whoever)\b/i, instead: 'name the component' },
  { pattern: /\blast words\b/i, instead: 'output' },
  { pattern: /\breckons?\b/i, instead: 'expect, assume' },
  { pattern: /\bgone\b/i, instead: 'missing, ended, deleted, unavailable' },
  { pattern: /\b(is|are|was|were) away\b/i, instead: 'unavailable, not running' },
  {
    pattern: /\b(agent|controller|program|one) before\b(?! (it|its|the|that|they|a)\b)/i,
    instead: 'previous',
  },
  { pattern: /\b(goes|go|went|going) on\b/i, instead: 'continue' },
  { pattern: /\b(says?|said) so\b/i, instead: 'report it, log it' },
  { pattern: /\bsettles?\b/i, instead: 'reconcile, acknowledge' },
];

const CHECKED_FILES = '{**,.github/**}/*.{ts,tsx,c,h,cc,md,yaml,tpl,sh,proto,txt}';
const OTHER_FILES = /\/(gen|foreign)\/|^LICENSES\/|^test\/harness\/(released\/stored\/|checks\/word-check)/;

/** The avoided words of a text, each as `LINE: WORD (instead: …)`. */
export function avoidedWords(text: string): string[] {
  return text.split('\n').flatMap((line, index, lines) => {
    // Words within names count: `journalOf` and `ring_size` are read as words too.
    const words = line
      .replaceAll(PUBLIC_NAMES, '')
      .replaceAll(/([a-z])([A-Z])/g, '$1 $2')
      .replaceAll('_', ' ');
    // The formatter can break a line inside an accepted phrase, such as "ring buffer".
    const continued = `${words} ${lines[index + 1]?.trim() ?? ''}`;
    return AVOIDED_WORDS.flatMap(({ pattern, instead }) => {
      const found = pattern.exec(words);
      if (found === null || !pattern.test(continued)) return [];
      return [`${index + 1}: "${found[0]}" (instead: ${instead})`];
    });
  });
}

/** @param paths only files below these */
async function checkWords(paths: readonly string[]): Promise<string[]> {
  return (await sourceFiles(CHECKED_FILES))
    .filter(
      (file) =>
        !OTHER_FILES.test(file) && (paths.length === 0 || paths.some((path) => file.startsWith(path))),
    )
    .flatMap((file) =>
      avoidedWords(readFileSync(join(REPOSITORY, file), 'utf8')).map((word) => `${file}:${word}`),
    );
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const found = await checkWords(process.argv.slice(2));
  for (const line of found) console.error(line);
  if (found.length > 0) {
    console.error(`${found.length} avoided words`);
    process.exitCode = 1;
  }
}
