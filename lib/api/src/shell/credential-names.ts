// Which names of variables, options, headers, query parameters and JSON keys stand for a credential. The end of a name
// decides, so `PASSWORD_FILE`, `--password-command` and `TOKEN_URL` are none.

/** Every name of a credential has one of these. Most names have none, and need no further look. */
export const CREDENTIAL_HINT = /pass|pw|secret|token|key|auth|cookie|cred|sig|bearer|jwt/i;
/** A longer name is judged by its end. */
const MAX_NAME_CHARACTERS = 64;

/** As in `PGPASSWORD` and `--requirepass`. */
const ENDING =
  /(?:pass(?:word|wd|phrase)?|pwd|secret|token|(?:api|access|secret|private|auth)key|masterauth)$/;
/** They count only as a word of their own. */
const LAST_WORD =
  /(?:^|_)(?:auth|authorization|bearer|cookie|credentials?|creds|jwt|passin|passout|pw|sig|signature)$|._key$/;
/** They distinguish credentials of one kind, as in `DB_PASSWORD_PROD`, `TOKEN2` and `SECRET_KEY_BASE`. */
const QUALIFIERS =
  /(?:_(?:b64|base|base64|dev|hash|new|old|prod|production|ro|rw|staging|string|value))?_?\d*$/;
/** Switches, as `--no-password`, and names that only end like that of a credential. */
const OTHER_NAMES = [
  /^(?:ask|disable|enable|no|prompt|reset|show|skip|use|with|without)_/,
  /(?:ask|band|by|com|high|low|multi|proxy_|two_?)pass$/,
  /(?:^|_)(?:cache|foreign|gpg|idempotency|object|partition|pub|public|routing|sort)_key$/,
  /(?:^|_)(?:continuation|next|page|starting)_token$/,
];
const WORKING_DIRECTORIES = new Set(['PWD', 'OLDPWD']);

/** @param name with the dashes of an option, or without */
export function isCredentialName(name: string): boolean {
  const end = name.slice(-MAX_NAME_CHARACTERS);
  if (!CREDENTIAL_HINT.test(end) || WORKING_DIRECTORIES.has(name)) return false;
  const words = end
    .replace(/^-+/, '')
    .replaceAll(/[-.]|(?<=[a-z])(?=[A-Z])/g, '_')
    .toLowerCase()
    .replace(QUALIFIERS, '');
  return (ENDING.test(words) || LAST_WORD.test(words)) && !OTHER_NAMES.some((other) => other.test(words));
}
