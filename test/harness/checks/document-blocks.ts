/** A fenced code block in a Markdown document. */
export interface DocumentBlock {
  /** Only `sh` (commands) and `console` (commands after `$ `, followed by their output) contain commands. */
  readonly language: string;
  readonly text: string;
  /** The reason from a preceding "not run by a test" comment. */
  readonly notRun?: string;
}

/** A generated section of a page. */
const GENERATED = /^<!-- [^>]+: made by [^>]+ -->$.*?^<!-- end of [^>]+ -->$/gms;
const BLOCK = /(?:<!-- not run by a test: ([^>]+) -->\s+)?^ *```(\w*)\n(.*?)^ *```$/gms;
const PROMPT = '$ ';

/** Returns the code blocks outside generated sections. */
export function documentBlocks(markdown: string): readonly DocumentBlock[] {
  return Array.from(
    markdown.replaceAll(GENERATED, '').matchAll(BLOCK),
    ([, notRun, language = '', text = '']) => ({ language, text, ...(notRun !== undefined && { notRun }) }),
  );
}

/** Returns the commands of a block, without prompts, comments and line continuations. */
export function typedCommands({ language, text }: DocumentBlock): readonly string[] {
  const lines = text.replaceAll(/\\\n\s*/g, '').split('\n');
  const typed = {
    sh: lines.map((line) => line.replace(/(^|\s)#.*$/, '')),
    console: lines.filter((line) => line.startsWith(PROMPT)).map((line) => line.slice(PROMPT.length)),
  }[language];
  return (typed ?? []).map((line) => line.trim()).filter((line) => line !== '');
}
