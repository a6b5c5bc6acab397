// Recognises the names of variables, options, headers, query parameters and JSON keys that hold a credential. The end
// of a name usually decides, so `PASSWORD_FILE`, `--password-command` and `TOKEN_URL` do not count.
import { toSet } from './operand-use.ts';

/** A quick filter: a name is examined further only if it contains one of these words. */
export const CREDENTIAL_HINT = /pass|pw|secret|token|key|auth|cookie|cred|sig|bearer|jwt|hook|pat(?![a-z])/i;
/** Only this many characters at the end of a name are examined. */
const MAX_NAME_CHARACTERS = 64;

/** Matches endings that mean a credential even without a separator, as in `PGPASSWORD` and `--requirepass`. */
const ENDING =
  /(?:pass(?:word|wd|phrase)?|pwd|secret|token|(?:api|access|secret|private|auth)key|masterauth)$/;
/** Matches endings that mean a credential only as a separate word, as in `BASIC_AUTH` but not `OAUTH`. */
const LAST_WORD =
  /(?:^|_)(?:auth|authorization|bearer|cookie|credentials?|creds|jwt|passin|passout|pw|sig|signature)$|._(?:key|pat)$/;
/**
 * Matches suffixes that are ignored because they only distinguish credentials, as in `DB_PASSWORD_PROD` and `TOKEN2`.
 */
const QUALIFIERS =
  /(?:_(?:b64|base|base64|dev|hash|new|old|prod|production|ro|rw|staging|string|value))?_?\d*$/;
/** Matches the names of webhook URLs, such as `SLACK_WEBHOOK_URL`, `WEBHOOK_SLACK_URL` and `--webhook`. */
const WEBHOOK = /(?:web_?hook(?:(?:_[a-z\d]+){1,2}_url)?|hook_(?:url|uri|endpoint))$/;
/** Matches the name of a credential variable with one or two further words at the end, as in `PGPASSWORD_STANDBY`. */
const WITH_OWNER =
  /^([A-Z\d_]*(?:PASSWORD|PASSWD|PASSPHRASE|_PASS|_PAT|_PWD|SECRET|TOKEN|(?:ACCESS|API|PRIVATE|SECRET)_?KEY|WEBHOOK(?:_URL)?))_([A-Z\d]+)(?:_([A-Z\d]+))?$/;
/** Words that name a property of a credential, so that a variable such as `TOKEN_TTL` is not itself a credential. */
const PROPERTIES = toSet(
  `ADDR ADDRESS AGE ALG ALGO ALGORITHM ARGS ARN AUDIENCE BACKEND BIN BUCKET CACHE CHANNEL CLASS CMD COMMAND CONFIG COUNT
   DIR DIRECTORY DISABLED DOMAIN DURATION ENABLED ENCODER ENCODING ENCRYPTION ENDPOINT ENGINE ENV EVAL EXEC EXPIRATION
   EXPIRE EXPIRES EXPIRY FD FIELD FILE FILENAME FILEPATH FILES FLAGS FORMAT HANDLER HASHER HASHERS HEADER HELPER HOOK HOST ID
   INTERVAL ISSUER LABEL LENGTH LIFETIME LIMIT LOCATION MANAGER MAX METHOD MIN MODE MODULE MOUNT NAME NAMESPACE OPTIONS
   OPTS PATH PATTERN PLUGIN POLICY PORT PREFIX PROGRAM PROJECT PROMPT PROVIDER REF REGEX REGION REQUIRED RESET SCHEME SCOPE
   SCOPES SCRIPT SCTP SECONDS SERVER SERVICE SHELL SIZE SOURCE STORAGE STORE TABLE
   TCP TIMEOUT TTL TYPE UDP URI URL USERNAME VAR VERSION`,
);
/**
 * Matches names that end like the name of a credential but hold none, such as `--no-password`, `bypass` and `sort_key`.
 */
const OTHER_NAMES = [
  /^(?:ask|disable|enable|no|prompt|reset|show|skip|use|with|without)_/,
  /(?:ask|band|by|com|high|low|multi|proxy_|two_?)pass$/,
  /(?:^|_)(?:cache|foreign|gpg|idempotency|object|partition|pub|public|routing|sort)_key$/,
  /(?:^|_)(?:continuation|next|page|starting)_token$/,
];
const WORKING_DIRECTORIES = new Set(['PWD', 'OLDPWD']);

/** The kind of a credential. The value of a `webhook` is a URL, whose host is not secret. */
export type CredentialKind = 'secret' | 'webhook';

/** Whether a variable, option or key with this name holds a credential. An option may include its leading dashes. */
export function isCredentialName(name: string): boolean {
  return credentialKindOf(name) !== undefined;
}

/** Returns the kind of credential that a name stands for, or undefined if it does not name a credential. */
export function credentialKindOf(name: string): CredentialKind | undefined {
  const end = name.slice(-MAX_NAME_CHARACTERS);
  if (!CREDENTIAL_HINT.test(end) || WORKING_DIRECTORIES.has(name)) return undefined;
  const kind = judgeEnd(end);
  if (kind !== undefined) return kind;
  const [, start, ...owner] = WITH_OWNER.exec(end) ?? [];
  return start === undefined || owner.some((word) => PROPERTIES.has(word)) ? undefined : judgeEnd(start);
}

function judgeEnd(name: string): CredentialKind | undefined {
  const words = name
    .replace(/^-+/, '')
    .replaceAll(/[-.]|(?<=[a-z])(?=[A-Z])/g, '_')
    .toLowerCase()
    .replace(QUALIFIERS, '');
  const isSecret = ENDING.test(words) || LAST_WORD.test(words);
  if ((!isSecret && !WEBHOOK.test(words)) || OTHER_NAMES.some((other) => other.test(words))) return undefined;
  return isSecret ? 'secret' : 'webhook';
}
