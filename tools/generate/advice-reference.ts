// Generates the manual's tables of which remedies for a violation each command may print or apply. They come from
// `OUTLETS`, the same table that the plugin follows.

import { type Doubt, type OptionKind, type Outlet, OUTLETS } from '@runtime-enforcer/api/advice/outlets';

const PLACE_TITLES: Readonly<Record<Outlet, string>> = {
  explain: '`explain`',
  violations: '`violations`',
  'policy show': '`policy show`',
  'policy ack': '`policy ack`',
  page: 'browser page',
  '--from-violations': '`--from-violations`',
  '--from-violations --id': '`--from-violations --id`',
  '--from-violations -A': '`--from-violations -A`',
  'left out by -A': 'the list of what `--from-violations -A` left out',
  preview: 'preview of `protect`',
  'preview of --restrict': 'preview of `protect --restrict`',
};

const KIND_TITLES: Readonly<Record<OptionKind, string>> = {
  record: 'record the arguments of violations',
  program: 'allow a program of the image',
  suspectProgram: 'allow a program that another violation has started',
  writtenFile: 'allow a file that the container may have written',
  flagged: "allow a changed program (`--allow-drift`) or the node's programs (`--foreign-root`)",
  directory: 'allow the whole directory of a library that the container wrote',
  unchecked: 'turn off a check for all files',
  text: 'allow a shell command',
  textBesideInjection: 'allow a shell command whose caller also ran a suspected injection',
  wideText: 'allow a shell command that can run other code',
  injection: 'allow a suspected injection',
  shellPath: 'allow the shell itself, with any command',
  lastResort: 'let a program run any shell command (`shellCallers`), as the last resort',
  learnedShell:
    'let a program run any shell command (`shellCallers`), because it was learned starting a shell',
};

const DOUBT_TITLES: Readonly<Record<Doubt, string>> = {
  intrusion:
    'A shell command of a workload that also ran a program which is not from its image, or a suspected injection',
  denied: 'A shell command, or a file that the container wrote, that protect mode has denied',
  intendedDenial:
    'A program that protect mode has denied because its file was changed, because of its caller, or because `denied` lists it',
  suspectFile: 'A suspicious file, unless it is a library or a plugin that the agents saw during learning',
};

function describeUse(place: Outlet, kind: string): string {
  const { prints, applies } = OUTLETS[place];
  if (applies.some((each) => each === kind)) return 'writes';
  return prints.some((each) => each === kind) ? 'prints' : '';
}

function isWithheld(place: Outlet, doubt: string): boolean {
  const row = OUTLETS[place];
  return 'withholds' in row && row.withholds.some((each) => each === doubt);
}

/** Returns a Markdown table of the remedies that the given commands print or apply. Unused remedies get no row. */
function toTable(places: readonly Outlet[]): string {
  const titles = ['remedy', ...places.map((place) => PLACE_TITLES[place])];
  const rows = [titles, titles.map(() => '-')];
  for (const [kind, title] of Object.entries(KIND_TITLES)) {
    const uses = places.map((place) => describeUse(place, kind));
    if (uses.some((use) => use !== '')) rows.push([title, ...uses]);
  }
  return rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

/** Returns the generated section of docs/reference/remedies.md. */
export function adviceReference(): string {
  const places = Object.keys(OUTLETS) as Outlet[];
  const doubts = Object.entries(DOUBT_TITLES).map(([doubt, title]) => {
    const names = places.filter((place) => isWithheld(place, doubt)).map((place) => PLACE_TITLES[place]);
    return `- ${title}. No remedy comes from: ${names.join(', ')}.`;
  });
  return [
    'The following commands never apply a remedy themselves. "prints" means that they can print a command for you to run:',
    toTable(places.filter((place) => OUTLETS[place].applies.length === 0)),
    'The following can also apply a remedy. "writes" means that they can add it to the policy themselves:',
    toTable(places.filter((place) => OUTLETS[place].applies.length > 0)),
    'In some cases, a command neither prints nor applies a remedy, although the tables list one:',
    doubts.join('\n'),
  ].join('\n\n');
}
