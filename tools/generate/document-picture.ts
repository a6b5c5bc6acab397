// Draws the README's picture from the output of `npm run demo`, read from standard input.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { REPOSITORY } from '../host/repository.ts';

/** A demo step to show. Each pattern selects lines of its output, which are copied without their indentation. */
interface Excerpt {
  readonly step: number;
  readonly caption: string;
  readonly patterns: readonly RegExp[];
}

/** Matches the lines that the demo shows as input: a command after a shell prompt, or an HTTP request. */
const INPUT = /^(?:\w+\$|GET) /;
const DENIED = /^\/bin\/sh: .*Operation not permitted$/;
const EXCERPTS: readonly Excerpt[] = [
  { step: 2, caption: 'Learn', patterns: [/^✔ /] },
  { step: 3, caption: 'Promote', patterns: [INPUT] },
  { step: 5, caption: 'Allow-list', patterns: [INPUT, DENIED, / UTC /] },
  { step: 6, caption: 'Dropped file', patterns: [/^(?:imageFiles|drift): /, /\$ cp /, DENIED] },
  {
    step: 8,
    caption: 'Injection',
    patterns: [/^(?:shells|allowedShellCommands):/, /^- wc /, INPUT, /^\d+ \/reports\//, DENIED],
  },
  { step: 9, caption: 'Agent killed', patterns: [/\$ \/tmp\/miner$/, /miner: Operation not permitted$/] },
];

// The dimensions of the picture, in pixels.
const MARGIN = 20;
const OUTPUT_LEFT = 134;
const CHARACTER_WIDTH = 7.9;
const LINE_HEIGHT = 19;
const STEP_GAP = 12;

function selectLines(session: string, { step, patterns }: Excerpt): string[] {
  const output = session.split(/^ ?\d+ {3}.*$/m)[step] ?? '';
  const lines = output.split('\n').map((line) => line.trim());
  const missing = patterns.find((pattern) => !lines.some((line) => pattern.test(line)));
  if (missing !== undefined)
    throw new Error(
      `demo step ${step} has no line matching ${missing.source}; check the demo, or update EXCERPTS`,
    );
  return lines.filter((line) => patterns.some((pattern) => pattern.test(line)));
}

function toColor(line: string): string {
  if (INPUT.test(line)) return '#f0f6fc';
  if (line.startsWith('✔')) return '#56d364';
  return DENIED.test(line) ? '#ff7b72' : '#b1bac4';
}

function createPicture(session: string): string {
  const elements: string[] = [];
  let y = MARGIN + STEP_GAP;
  let width = 0;
  for (const excerpt of EXCERPTS) {
    elements.push(`<text x="${MARGIN}" y="${y}" fill="#79c0ff" font-weight="bold">${excerpt.caption}</text>`);
    for (const line of selectLines(session, excerpt)) {
      const escaped = line.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('>', '&gt;');
      elements.push(`<text x="${OUTPUT_LEFT}" y="${y}" fill="${toColor(line)}">${escaped}</text>`);
      width = Math.max(width, Math.ceil(OUTPUT_LEFT + line.length * CHARACTER_WIDTH + MARGIN));
      y += LINE_HEIGHT;
    }
    y += STEP_GAP;
  }
  const height = y - STEP_GAP;
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}">
<rect width="100%" height="100%" rx="8" fill="#161b22"/>
<g font-family="DejaVu Sans Mono, Menlo, Consolas, monospace" font-size="13">
${elements.join('\n')}
</g>
</svg>
`;
}

await writeFile(join(REPOSITORY, 'docs/demo.svg'), createPicture(await text(process.stdin)));
