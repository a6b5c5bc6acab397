import type { ExecFacts } from '@runtime-enforcer/api/resources/violation';

const PLAIN = /^[\w@%+=:,./-]+$/;

/** Whether the text is one literal shell word without quoting. */
export function isPlainWord(text: string): boolean {
  return PLAIN.test(text);
}

/** The recorded arguments of a violation as one line of shell words. An ellipsis marks what was cut. */
export function formatArguments(record: Pick<ExecFacts, 'arguments' | 'argumentsTruncated'>): string {
  return `${(record.arguments ?? []).map(shellWord).join(' ')}${record.argumentsTruncated === true ? '…' : ''}`;
}

/** Quotes an argument of a suggested command if the shell requires it. */
export function shellWord(text: string): string {
  return isPlainWord(text) ? text : `'${text.replaceAll("'", String.raw`'\''`)}'`;
}
