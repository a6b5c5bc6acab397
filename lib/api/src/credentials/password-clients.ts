// The clients that take a password by a short option, which means something else to other programs.
import { fileNameOf } from '../paths/executable-path.ts';
import { findProgramWords, isWrapper } from '../shell/known-programs.ts';

/** How a client takes its password. */
export interface Client {
  readonly name: RegExp;
  /** Matches the option at the start of a word, also after switches as in `-rP`. The value follows in that word, or is the next word. */
  readonly option: RegExp;
  /** Without an attached value, the client asks for the password. */
  readonly isAttachedOnly?: true;
  /** The value begins with a user's name and this character. */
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
/** The alternatives of a regular expression. */
export const CLIENT_NAMES = CLIENTS.map(({ name }) => name.source.slice(1, -1)).join('|');
const ANY_CLIENT = new RegExp(`^(?:${CLIENT_NAMES})$`);
/** Their `-p` is a port or a switch, also below sshpass, and their first operand is a host of any name. */
const REMOTE_SHELL = /^(?:autossh|rsync|scp|sftp|ssh|ssh-copy-id)$/;
const HOST_OR_USER_OPTION = /^(?:-[dhHuU]|--host)$/;

/** For each word of a command, the clients whose option it may be. A client can follow any wrapper. */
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

/** In `redis-cli -h mongo`, the name of a client is that of a host. In `sudo -H mysql`, it is not. */
function isHostOrUser(words: readonly string[], index: number): boolean {
  const previous = words[index - 1] ?? '';
  if (!HOST_OR_USER_OPTION.test(previous)) return REMOTE_SHELL.test(previous);
  const wrapperAt = words.slice(0, index).findLastIndex(isWrapper);
  return wrapperAt < 0 || !findProgramWords(words.slice(wrapperAt)).includes(index - wrapperAt);
}
