// Describes for users which remedies each command may print or write, from the table that decides it.

import { type Doubt, type OptionKind, type Place, PLACES } from '@runtime-enforcer/api/advice/places';

const PLACE_TITLES: Readonly<Record<Place, string>> = {
  explain: '`explain`',
  violations: '`violations`',
  'policy show': '`policy show`',
  'policy ack': '`policy ack`',
  page: 'browser page',
  '--from-violations': '`--from-violations`',
  '--from-violations --id': '`--from-violations --id`',
  '--from-violations -A': '`--from-violations -A`',
  preview: 'preview',
  'preview of --restrict': 'preview of `--restrict`',
};

const KIND_TITLES: Readonly<Record<OptionKind, string>> = {
  record: 'a recording of the arguments',
  program: 'a program of the image',
  suspectProgram: 'a program that a violation has started',
  writtenFile: 'a file that the container may have written',
  flagged: 'a changed program or host files, with its flag',
  directory: 'the directory of a written library',
  unchecked: 'a setting that turns a check off',
  text: 'a shell command',
  textBesideInjection: 'a shell command beside an injection',
  wideText: 'an entry that can run other code',
  injection: 'an injection',
  shellPath: 'the path of a shell, for any command',
  lastResort: '`shellCallers`, as the last resort',
  learnedShell: '`shellCallers`, for a learned shell',
};

const DOUBT_TITLES: Readonly<Record<Doubt, string>> = {
  intrusion: 'A shell command of a workload that has a dropped program or an injection',
  denied: 'A shell command or a written file that protect mode has denied',
  intendedDenial: 'A program that protect mode has denied as changed, for its caller, or by `denied`',
  suspectFile: 'A suspicious file, except a library or a plugin that learning has seen',
};

function describeUse(place: Place, kind: string): string {
  const { prints, applies } = PLACES[place];
  if (applies.some((each) => each === kind)) return 'writes';
  return prints.some((each) => each === kind) ? 'prints' : '';
}

function isWithheld(place: Place, doubt: string): boolean {
  const row = PLACES[place];
  return 'withholds' in row && row.withholds.some((each) => each === doubt);
}

/** Leaves out the remedies that none of these places uses. */
function toTable(places: readonly Place[]): string {
  const titles = ['remedy', ...places.map((place) => PLACE_TITLES[place])];
  const rows = [titles, titles.map(() => '-')];
  for (const [kind, title] of Object.entries(KIND_TITLES)) {
    const uses = places.map((place) => describeUse(place, kind));
    if (uses.some((use) => use !== '')) rows.push([title, ...uses]);
  }
  return rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

/** The generated section of docs/reference/remedies.md. */
export function placeReference(): string {
  const places = Object.keys(PLACES) as Place[];
  const doubts = Object.entries(DOUBT_TITLES).map(([doubt, title]) => {
    const names = places.filter((place) => isWithheld(place, doubt)).map((place) => PLACE_TITLES[place]);
    return `- ${title}: ${names.join(', ')}.`;
  });
  return [
    'These only print:',
    toTable(places.filter((place) => PLACES[place].applies.length === 0)),
    'These can also change the policy:',
    toTable(places.filter((place) => PLACES[place].applies.length > 0)),
    'Whatever the tables say, the following get no remedy from the commands that are named:',
    doubts.join('\n'),
  ].join('\n\n');
}
