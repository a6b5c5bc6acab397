/** Escapes text from a schema or a help message, so that Markdown shows it as it is. */
export function escapeMarkdown(text: string): string {
  return text.replaceAll(/[\\*<[`]|\b_|_\b/g, '\\$&');
}

export function toCodeList(words: readonly unknown[]): string {
  return words.map((word) => `\`${String(word)}\``).join(', ');
}

/**
 * Turns a help text into a Markdown sentence: adds a full stop if it has none, and escapes the text. The first word is
 * capitalized if it consists of lower-case letters and a space follows, unless it is a value such as `true` or `false`.
 */
export function toSentence(text: string): string {
  const capitalized = text.replace(
    /^(?!true|false)[a-z]+(?= )/,
    (word) => word.charAt(0).toUpperCase() + word.slice(1),
  );
  return escapeMarkdown(capitalized.replace(/(?<=[^.])$/, '.'));
}

/** Returns a whole Markdown page, which starts with a note that it is generated from `source`. */
export function toPage(title: string, source: string, blocks: readonly string[]): string {
  const parts = [`<!-- npm run generate writes this page from ${source}. -->`, `# ${title}`, ...blocks];
  return `${parts.join('\n\n')}\n`;
}

/**
 * Returns the page with a new text for its generated section `name`, which two HTML comments enclose.
 *
 * @throws Error if the page lacks those comments
 */
export function withSection(page: string, name: string, text: string): string {
  const [opening, closing] = [`<!-- ${name}: made by npm run generate -->`, `<!-- end of ${name} -->`];
  const start = page.indexOf(opening);
  const end = page.indexOf(closing);
  if (start < 0 || end < start) throw new Error(`the page has no lines ${opening} and ${closing}`);
  return `${page.slice(0, start)}${opening}\n\n${text.trim()}\n\n${page.slice(end)}`;
}

/** A shorter description is easier to read again than to look up. */
const MIN_WORDS_OF_SHARED_DESCRIPTION = 12;

/** Keeps a generated page from repeating long descriptions, by referring to the place of their first occurrence. */
export class SharedDescriptions {
  readonly #places = new Map<string, string>();

  /**
   * Returns `description`, or a reference to the earlier place that has the same `key`.
   *
   * @param place the Markdown with which a later occurrence refers to this one
   */
  describe(key: string, description: string, place: string): string {
    if (description.split(' ').length < MIN_WORDS_OF_SHARED_DESCRIPTION) return description;
    const first = this.#places.getOrInsert(key, place);
    return first === place ? description : `Works like ${first}.`;
  }
}
