// Lists the client programs that take a password with a short option, as in `mysql -pSECRET`. The same option means
// something else to other programs, so the option alone does not reveal a credential.
import { fileNameOf } from '../paths/executable-path.ts';
import { findProgramWords, isWrapper } from '../shell/known-programs.ts';

/** Describes the option with which a client program, such as `mysql` or `curl`, takes a password. */
export interface Client {
  readonly name: RegExp;
  /**
   * Matches the password option at the start of a word, also after other flags as in `-rP`. The value is the rest of
   * that word, or the next word.
   */
  readonly option: RegExp;
  /** Set if the password must be attached to the option, as in `-pSECRET`. The next word is then never the password. */
  readonly isAttachedOnly?: true;
  /** The character between the user and the password, if the option takes both, such as `:` in `-u USER:PASSWORD`. */
  readonly afterUser?: string;
}

const CLIENTS: readonly Client[] = [
  {
    name: /^(?:mysql\w*|maria(?:db[\w-]*|backup)|xtrabackup|7z[ar]?)$/,
    option: /^-[ABCfNqstv]*p/,
    isAttachedOnly: true,
  },
  // `login` is the subcommand of docker, podman, helm, oc and az.
  {
    name: /^(?:mongo[a-z]*|cqlsh|cypher-shell|mydumper|myloader|rabbitmqadmin|sshpass|login)$/,
    option: /^-p/,
  },
  { name: /^(?:(?:redis|valkey|keydb)-(?:cli|benchmark))$/, option: /^-a/ },
  { name: /^(?:sqlcmd|bcp|[it]sql|ipmitool|mosquitto_[ps]ub)$/, option: /^-P/ },
  { name: /^(?:(?:un)?zip)$/, option: /^-[\dDejlmopqruvXy]*P/ },
  { name: /^(?:ldap[a-z]+)$/, option: /^-[cLvxZ]*w/ },
  { name: /^(?:influx)$/, option: /^-t/ },
  { name: /^(?:openssl)$/, option: /^-k$/ },
  {
    name: /^(?:curl|etcdctl)$/,
    option: /^(?:-[fgGiIJkLNOqsSv]*[uU]|--(?:proxy-)?user(?:=|$))/,
    afterUser: ':',
  },
  { name: /^(?:https?|xh)$/, option: /^-a/, afterUser: ':' },
  { name: /^(?:lftp)$/, option: /^-u/, afterUser: ',' },
  { name: /^(?:smbclient)$/, option: /^-U/, afterUser: '%' },
  { name: /^(?:sqlplus|expdp|impdp)$/, option: /^\w+\/(?=.+@)/, isAttachedOnly: true },
];
/** The names of all these clients, as alternatives for use in a regular expression. */
export const CLIENT_NAMES = CLIENTS.map(({ name }) => name.source.slice(1, -1)).join('|');
const ANY_CLIENT = new RegExp(`^(?:${CLIENT_NAMES})$`);
/**
 * Matches ssh and related programs. Their option `-p` is never a password, even in `sshpass ssh -p 22`. The word after
 * the program can be a host, which must not be mistaken for a client program if it has a name such as `mysql`.
 */
const REMOTE_SHELL = /^(?:autossh|rsync|scp|sftp|ssh|ssh-copy-id)$/;
const HOST_OR_USER_OPTION = /^(?:-[dhHuU]|--host)$/;

/**
 * Returns, for each word of a command, the client programs such as `mysql` that are named before that word. The word
 * may be the password option of one of those clients. A client is recognized at any position in the command, because
 * any program can be a wrapper that starts it.
 */
export function findClients(words: readonly string[]): (readonly Client[])[] {
  const byWord: (readonly Client[])[] = [];
  let clients: readonly Client[] = [];
  for (const [index, word] of words.entries()) {
    byWord.push(clients);
    const name = fileNameOf(word);
    if (REMOTE_SHELL.test(name)) clients = [];
    else if (ANY_CLIENT.test(name) && !isHostOrUser(words, index))
      clients = [...new Set([...clients, ...CLIENTS.filter((client) => client.name.test(name))])];
  }
  return byWord;
}

/**
 * Whether a word that is named like a client is really a host or a user, as `mongo` is in `redis-cli -h mongo`. In
 * `sudo -H mysql`, by contrast, `mysql` is the program.
 */
function isHostOrUser(words: readonly string[], index: number): boolean {
  const previous = words[index - 1] ?? '';
  if (!HOST_OR_USER_OPTION.test(previous)) return REMOTE_SHELL.test(previous);
  const wrapperAt = words.slice(0, index).findLastIndex(isWrapper);
  return wrapperAt < 0 || !findProgramWords(words.slice(wrapperAt)).includes(index - wrapperAt);
}
