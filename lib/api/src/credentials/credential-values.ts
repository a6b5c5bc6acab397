// Which values in a credential's place are credentials, and which part of them.
import type { CredentialKind } from '../shell/credential-names.ts';

/** A part of a word. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/** A way to pass a credential. The manual lists the name and the example, and the tests play the example. */
export interface CredentialPlace {
  readonly name: string;
  /** A shell command, in which `VALUE` stands for the credential. */
  readonly example: string;
}

/** Switches, methods of authentication, references to variables and files, and paths. */
const NO_CREDENTIAL = [
  /^(?:-|\d|true|false|yes|no|on|off|none|null|stdin|trust|peer|md5|scram-sha-256)$/i,
  /^(?:\$[({]?[A-Z_]+[)}]?|env:[A-Z_]+|fd:\d)$/,
  /^(?:file:\/*|@)?(?:\.\.?|~|\0|\/[a-z]{3,})(?:\/[a-z\d_.-]+)+$/,
];
const MIN_TOKEN_CHARACTERS = 16;
/** As `backup`, `reportReader2`, `READONLY`, `k8s` and `2026`. */
const WORD = /^(?:[A-Z]?[a-z]{1,24}(?:[A-Z][a-z]{2,12})*|[A-Z]{1,12}|[a-z]{1,2}\d{1,2}[a-z]{1,10})?\d{0,4}$/;
const UNPRONOUNCEABLE = /[b-df-hj-np-tv-xz]{6}/i;
const SCHEME_AND_HOST = /^\w+:\/\/[^/?]*[/?]?/;

/** Whether a value in a credential's place is a credential. */
export function isCredentialValue(value: string): boolean {
  return value !== '' && !NO_CREDENTIAL.some((pattern) => pattern.test(value));
}

/** The secret end of a named value: all of it, or what follows the host of a webhook. Empty if nothing is secret. */
export function secretPartOf(value: string, kind: CredentialKind | undefined): string {
  if (kind === undefined || !isCredentialValue(value)) return '';
  if (kind === 'secret') return value;
  const path = value.replace(SCHEME_AND_HOST, '');
  return isMadeOfWords(path) ? '' : path;
}

/** Whether a token stands where a client expects the name of a user. A token that reads like words is missed. */
export function isTokenAsUser(user: string): boolean {
  return user.length >= MIN_TOKEN_CHARACTERS && !isMadeOfWords(user);
}

function isMadeOfWords(text: string): boolean {
  return text.split(/%40|[\W_]/).every((part) => WORD.test(part) && !UNPRONOUNCEABLE.test(part));
}
