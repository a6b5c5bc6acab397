/** Escapes text from a schema or a help message, so that Markdown shows it as it is. */
export function escapeMarkdown(text: string): string {
  return text.replaceAll(/[\\*<[`]|\b_|_\b/g, '\\$&');
}

export function toCodeList(words: readonly unknown[]): string {
  return words.map((word) => `\`${String(word)}\``).join(', ');
}

/** Adds a capital and a full stop to a help text, and escapes it. */
export function toSentence(text: string): string {
  const capitalized = text.replace(
    /^(?!true|false)[a-z]+(?= )/,
    (word) => word.charAt(0).toUpperCase() + word.slice(1),
  );
  return escapeMarkdown(capitalized.replace(/(?<=[^.])$/, '.'));
}

const MAX_LINE_LENGTH = 400;

/** Breaks each long paragraph or list item into one line for each sentence. Markdown shows it unchanged. */
function breakLongLines(text: string): string {
  const lines = text.split('\n').map((line) => {
    if (line.length <= MAX_LINE_LENGTH) return line;
    const indent = line.startsWith('- ') ? '  ' : '';
    return line.replaceAll(/(?<=\.) (?=[A-Z])/g, `\n${indent}`);
  });
  return lines.join('\n');
}

/** A whole generated page. */
export function toPage(title: string, source: string, blocks: readonly string[]): string {
  const parts = [`<!-- npm run generate writes this page from ${source}. -->`, `# ${title}`, ...blocks];
  return `${breakLongLines(parts.join('\n\n'))}\n`;
}

/**
 * Replaces the generated section `name` of a page.
 *
 * @throws Error if the page lacks the comments around that section
 */
export function withSection(page: string, name: string, text: string): string {
  const [opening, closing] = [`<!-- ${name}: made by npm run generate -->`, `<!-- end of ${name} -->`];
  const start = page.indexOf(opening);
  const end = page.indexOf(closing);
  if (start < 0 || end < start) throw new Error(`the page has no lines ${opening} and ${closing}`);
  return `${page.slice(0, start)}${opening}\n\n${breakLongLines(text.trim())}\n\n${page.slice(end)}`;
}
