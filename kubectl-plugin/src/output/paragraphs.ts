// This file formats advice as sentences, each followed by its commands. The browser page loads this file too.
import { distinct, toKey } from '../base/prose.ts';
import { groupsOf } from '../base/groups.ts';
import { indentLine, type Line, type Message, type Printer } from '../base/line.ts';

export interface Branch<Advice = Message> {
  readonly title: string;
  readonly advice: readonly Advice[];
}

/** A message as JSON and the browser page have it. */
export interface PrintedMessage {
  readonly text: string;
  readonly commands?: readonly string[];
}

export function toPrintedMessage({ text, commands }: Message, printer: Printer): PrintedMessage {
  if (commands === undefined) return { text: printer.format(text) };
  return { text: printer.format(text), commands: commands.map((each) => printer.format(each)) };
}

export const ATTACK_TITLE = 'If this is an attack';
export const NEED_TITLE = 'If the workload needs it';

/** Merges paragraphs that have the same sentence into one paragraph with all their commands. */
export function joinEqualParagraphs(paragraphs: readonly Message[]): Message[] {
  return groupsOf(paragraphs, ({ text }) => toKey(text)).map((equal) => ({
    text: equal[0].text,
    commands: distinct(equal.flatMap(({ commands = [] }) => commands)),
  }));
}

/**
 * Formats alternatives such as "If this is an attack", each as an empty line, a title and the indented advice. The
 * caller must escape unprintable characters before printing.
 */
export function formatBranches(branches: readonly Branch[]): Line[] {
  return branches.flatMap(({ title, advice }) => ['', `${title}:`, ...advice.map(indentLine)]);
}
