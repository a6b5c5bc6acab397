// Finds credentials by their position in a command. This file handles the cases in which a neighbouring word reveals
// the credential, as in `--api-key VALUE`. word-forms.ts handles those within one word, as in `PASSWORD=VALUE`. Shell
// quoting has already been removed from the words.
import { fileNameOf } from '../paths/executable-path.ts';
import {
  CREDENTIAL_HINT,
  type CredentialKind,
  credentialKindOf,
  isCredentialName,
} from '../shell/credential-names.ts';
import { type CredentialForm, isTokenAsUser, secretPartOf, type Span } from './credential-values.ts';
import { type Client, CLIENT_NAMES, findClients } from './password-clients.ts';
import type { PipedText } from './piped-text.ts';
import { skipScheme, WORD_FORMS } from './word-forms.ts';

/** One word of a command, with the context that is needed to decide whether it is a credential. */
interface WordInCommand {
  readonly word: string;
  /** The preceding word. It is empty for the first word, and if the preceding word is itself a credential. */
  readonly previous: string;
  readonly words: readonly string[];
  readonly index: number;
  readonly clients: readonly Client[];
  /**
   * Whether the word is piped to a program that reads a credential, as in `echo WORD | docker login --password-stdin`.
   */
  readonly isReadAsCredential: boolean;
}

interface CommandPlace extends CredentialForm {
  readonly find: (at: WordInCommand) => Span | undefined;
}

const OTHER_HINT = new RegExp(String.raw`:\/\/|@|IDENTIFIED|[iI]dentified|\b(?:${CLIENT_NAMES})\b`);
/**
 * Matches the clients for which `--password` without `=` asks for a prompt, so that the next word is not a password.
 */
const PROMPTING_CLIENT = /^(?:psql|pg_\w+|mysql\w*|mariadb[\w-]*)$/;

const OPTION = /^(?:-[a-zA-Z]|--[a-z][a-z-]*(?:=.*)?)$/s;
const NAMED_OPTION = /^--?[a-zA-Z][\w.-]+$/;
const HEADER_OPTION = /^(?:-[fiLksSv]*H|--header(?:=|$))/;
const HEADER_NAME = /^([\w-]+): */;
const LABEL = /(?<![\w-])[\w-]+(?=:$)/;
const SETTING_SUBCOMMAND = /^(?:config|set|SET)$/;
const INPUT_OPTION = /^--(?:([\w-]+)-(?:stdin|fd(?:=0)?)|with-(token))$/;

const COMMAND_PLACES: readonly CommandPlace[] = [
  {
    name: 'the word after an option',
    example: 'notify --api-key VALUE',
    find: ({ word, previous, words: [program = ''] }) => {
      if (!NAMED_OPTION.test(previous) || OPTION.test(word)) return undefined;
      return PROMPTING_CLIENT.test(fileNameOf(program))
        ? undefined
        : toSpan(word, 0, credentialKindOf(previous));
    },
  },
  {
    name: 'the word after a label',
    example: 'echo password: VALUE',
    find: ({ word, previous, words, index }) => {
      const followsScheme = previous !== '' && skipScheme(previous, 0) === previous.length;
      const label = followsScheme ? (words[index - 2] ?? '') : previous;
      if (!label.endsWith(':')) return undefined;
      return toSpan(word, skipScheme(word, 0), credentialKindOf(LABEL.exec(label)?.[0] ?? ''));
    },
  },
  {
    name: 'a header after `-H`',
    example: 'curl -H apikey:VALUE host',
    find: (at) => {
      const start = findOptionValue(at, { option: HEADER_OPTION });
      if (start === undefined) return undefined;
      const [label = '', name = ''] = HEADER_NAME.exec(at.word.slice(start)) ?? [];
      return toSpan(at.word, skipScheme(at.word, start + label.length), credentialKindOf(name));
    },
  },
  {
    name: 'a setting after `set` or `config`',
    example: 'aws configure set aws_secret_access_key VALUE',
    find: ({ word, previous, words, index }) => {
      if (previous.startsWith('-') || previous.includes('=') || OPTION.test(word)) return undefined;
      let at = index - 2;
      while (words[at]?.startsWith('-')) at--;
      return SETTING_SUBCOMMAND.test(words[at] ?? '')
        ? toSpan(word, 0, credentialKindOf(previous))
        : undefined;
    },
  },
  {
    name: 'the password option of a client',
    example: 'mysqldump -pVALUE shop',
    find: (at) => {
      const login = findLogin(at);
      return login && toSpan(at.word, login.passwordAt, 'secret');
    },
  },
  {
    name: 'a token as the user of a client',
    example: 'curl -u VALUE: host',
    find: (at) => {
      const login = findLogin(at);
      if (login === undefined) return undefined;
      const { user, passwordAt } = login;
      const hasEmptyPassword = passwordAt === at.word.length && user.end < passwordAt;
      if (!hasEmptyPassword && !isTokenAsUser(at.word.slice(user.start, user.end))) return undefined;
      return toSpan(at.word.slice(0, user.end), user.start, 'secret');
    },
  },
  {
    name: 'the input of a login',
    example: 'echo VALUE | docker login --password-stdin host',
    find: ({ word, isReadAsCredential }) => (isReadAsCredential ? toSpan(word, 0, 'secret') : undefined),
  },
];

export const CREDENTIAL_FORMS: readonly CredentialForm[] = [...WORD_FORMS, ...COMMAND_PLACES];

/**
 * A quick test whether a string may have a credential in a known position. Most commands fail it, and skip the search.
 */
export function mayHoldCredential(text: string): boolean {
  return CREDENTIAL_HINT.test(text) || OTHER_HINT.test(text);
}

/**
 * Finds the credentials that are recognized by a neighbouring word, such as the password after `--password`. Returns
 * one list for each word of the command, with the ranges of that word that hold a credential.
 */
export function findInCommand(words: readonly string[], piped: PipedText | undefined): Span[][] {
  const clients = findClients(words);
  const read = piped?.receivers.some(readsCredential) === true ? piped.indexes : [];
  const found: Span[][] = [];
  for (const [index, word] of words.entries()) {
    const at: WordInCommand = {
      word,
      // A credential may happen to look like an option. The word after it must not be taken for that option's value.
      previous: found.at(-1)?.length === 0 ? (words[index - 1] ?? '') : '',
      words,
      index,
      clients: clients[index] ?? [],
      isReadAsCredential: read.includes(index),
    };
    const spans: Span[] = [];
    for (const { find } of COMMAND_PLACES) {
      const span = find(at);
      if (span !== undefined) spans.push(span);
    }
    found.push(spans);
  }
  return found;
}

/** Returns the secret part of a value that runs from `start` to the end of the word, or undefined if it has none. */
function toSpan(word: string, start: number, kind: CredentialKind | undefined): Span | undefined {
  const secret = secretPartOf(word.slice(start), kind);
  return secret === '' ? undefined : { start: word.length - secret.length, end: word.length };
}

/**
 * Returns the index at which an option's value begins in this word: 0 for `-p VALUE`, and 2 in `-pVALUE`. Returns
 * undefined if the word holds no value of the option.
 */
function findOptionValue(
  { word, previous }: WordInCommand,
  { option, isAttachedOnly }: Pick<Client, 'option' | 'isAttachedOnly'>,
): number | undefined {
  if (isAttachedOnly !== true && option.exec(previous)?.[0] === previous && !OPTION.test(word)) return 0;
  return option.exec(word)?.[0].length;
}

/**
 * Locates the user and the password in the value of a known client's option, as in `curl -u USER:PASSWORD`. Either part
 * can be empty.
 */
function findLogin(at: WordInCommand): { readonly user: Span; readonly passwordAt: number } | undefined {
  for (const client of at.clients) {
    const start = findOptionValue(at, client);
    if (start === undefined) continue;
    const { afterUser = '' } = client;
    const end = at.word.indexOf(afterUser, start);
    if (end < 0) return { user: { start, end: at.word.length }, passwordAt: at.word.length };
    return { user: { start, end }, passwordAt: end + afterUser.length };
  }
  return undefined;
}

/**
 * Whether a command reads a credential from its input, as with `--password-stdin`, `--passphrase-fd 0`, `--with-token`
 * or `vault login -`.
 */
function readsCredential(words: readonly string[]): boolean {
  if (words.at(-1) === '-' && words.includes('login')) return true;
  return words.some((word) => {
    const match = INPUT_OPTION.exec(word);
    return match !== null && isCredentialName(match[1] ?? match[2] ?? '');
  });
}
