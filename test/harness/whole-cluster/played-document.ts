import { toLinePatterns } from './example-lines.ts';

/** A documented command and its expected output. */
export interface PlayedCommand {
  readonly command: string;
  /** The lines that the page shows, in order. See {@link toLinePatterns} for what may differ in the real output. */
  readonly expected: readonly string[];
}

export interface PlayedSection {
  readonly title: string;
  /** Prose and commands in document order. */
  readonly parts: readonly (string | PlayedCommand)[];
}

const PROMPT = '$ ';
const HERE_DOCUMENT = /<<'(\w+)'$/;

/**
 * Parses the sections that contain `console` blocks. In a block, a command follows `$ ` and may have a here-document,
 * or lines that end with a backslash. Its expected output comes next.
 *
 * @throws Error for a block that does not begin with a command, or a here-document without an end
 */
export function parseSections(markdown: string): readonly PlayedSection[] {
  const [, ...sections] = markdown.split(/^## /m);
  return sections
    .map((text) => {
      const [title = '', ...lines] = text.split('\n');
      return { title, parts: partsOf(lines) };
    })
    .filter(({ parts }) => parts.some((part) => typeof part !== 'string'));
}

function partsOf(lines: readonly string[]): (string | PlayedCommand)[] {
  const parts: (string | PlayedCommand)[] = [];
  let paragraph: string[] = [];
  const endParagraph = (): void => {
    if (paragraph.length > 0) parts.push(paragraph.join(' '));
    paragraph = [];
  };
  for (let at = 0; at < lines.length; at++) {
    const line = lines[at] ?? '';
    if (!line.startsWith('```')) {
      if (line === '') endParagraph();
      else paragraph.push(line);
      continue;
    }
    endParagraph();
    const end = lines.indexOf('```', at + 1);
    if (line === '```console') parts.push(...commandsOf(lines.slice(at + 1, end)));
    at = end;
  }
  endParagraph();
  return parts;
}

function commandsOf(lines: readonly string[]): PlayedCommand[] {
  const commands: PlayedCommand[] = [];
  for (let at = 0; at < lines.length;) {
    const first = lines[at] ?? '';
    if (!first.startsWith(PROMPT)) throw new Error(`expected a command after "${PROMPT}": ${first}`);
    const [, mark] = HERE_DOCUMENT.exec(first) ?? [];
    const end = mark === undefined ? lastContinuedLine(lines, at) : lines.indexOf(mark, at);
    if (end < 0) throw new Error(`expected a line ${mark ?? ''} below: ${first}`);
    const next = lines.findIndex((line, index) => index > end && line.startsWith(PROMPT));
    const until = next < 0 ? lines.length : next;
    commands.push({
      command: lines
        .slice(at, end + 1)
        .join('\n')
        .slice(PROMPT.length),
      expected: lines.slice(end + 1, until).filter((line) => line.trim() !== ''),
    });
    at = until;
  }
  return commands;
}

function lastContinuedLine(lines: readonly string[], first: number): number {
  let last = first;
  while (lines[last]?.endsWith('\\') === true) last++;
  return last;
}

/**
 * Returns the first expected line that is missing or out of order, or undefined if all match. With several streams, only
 * the order within each is known.
 */
export function missingLine(expected: readonly string[], ...streams: readonly string[]): string | undefined {
  const unread = streams.map((text) => text.split('\n'));
  for (const { line, pattern } of toLinePatterns(expected)) {
    const isMatch = (each: string): boolean => pattern.test(each);
    const lines = unread.find((stream) => stream.some(isMatch));
    if (lines === undefined) return line;
    lines.splice(0, lines.findIndex(isMatch) + 1);
  }
  return undefined;
}
