// Decides whether a value that stands where a credential is expected really is one, and which part of it is secret.
import type { CredentialKind } from '../shell/credential-names.ts';

/** A range of characters in a string. `end` is exclusive. */
export interface Span {
  readonly start: number;
  readonly end: number;
}

/**
 * A way to pass a credential on a command line. The manual lists the name and the example, and a test runs the example.
 */
export interface CredentialForm {
  readonly name: string;
  /** A shell command, in which `VALUE` stands for the credential. */
  readonly example: string;
}

/**
 * Patterns for values that are not credentials, even after a name such as `password`: switches such as `true`,
 * authentication methods such as `md5`, references to variables or files, and paths.
 */
const NO_CREDENTIAL = [
  /^(?:-|\d|true|false|yes|no|on|off|none|null|stdin|trust|peer|md5|scram-sha-256)$/i,
  /^(?:\$[({]?[A-Z_]+[)}]?|env:[A-Z_]+|fd:\d)$/,
  /^(?:file:\/*|@)?(?:\.\.?|~|\0|\/[a-z]{3,})(?:\/[a-z\d_.-]+)+$/,
];
const MIN_TOKEN_CHARACTERS = 16;
/**
 * Matches something that reads like a word or a number, such as `backup`, `reportReader2`, `READONLY`, `k8s` or `2026`.
 */
const WORD = /^(?:[A-Z]?[a-z]{1,24}(?:[A-Z][a-z]{2,12})*|[A-Z]{1,12}|[a-z]{1,2}\d{1,2}[a-z]{1,10})?\d{0,4}$/;
const UNPRONOUNCEABLE = /[b-df-hj-np-tv-xz]{6}/i;
const SCHEME_AND_HOST = /^\w+:\/\/[^/?]*[/?]?/;

/**
 * Whether a value that stands where a credential is expected should be redacted. `true` or a path, for example, is not.
 */
export function isCredentialValue(value: string): boolean {
  return value !== '' && !NO_CREDENTIAL.some((pattern) => pattern.test(value));
}

/**
 * Returns the part of a value that must be redacted, or an empty string if there is none. For a password or a token,
 * that is the whole value. For the URL of a webhook, it is only the part after the host.
 */
export function secretPartOf(value: string, kind: CredentialKind | undefined): string {
  if (kind === undefined || !isCredentialValue(value)) return '';
  if (kind === 'secret') return value;
  const path = value.replace(SCHEME_AND_HOST, '');
  return isMadeOfWords(path) ? '' : path;
}

/**
 * Whether a user name looks like an access token, as in `https://TOKEN@host`. A token that reads like words is missed.
 */
export function isTokenAsUser(user: string): boolean {
  return user.length >= MIN_TOKEN_CHARACTERS && !isMadeOfWords(user);
}

function isMadeOfWords(text: string): boolean {
  return text.split(/%40|[\W_]/).every((part) => WORD.test(part) && !UNPRONOUNCEABLE.test(part));
}
