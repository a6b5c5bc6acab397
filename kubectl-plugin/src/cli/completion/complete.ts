// This file implements shell completion. kubectl runs the script that the command `completion` prints, and that script
// runs the plugin with `__complete` and the typed words. kubectl expects the answer in the format of the cobra library.
import type { KubeFlags } from '../../cluster/kube-flags.ts';
import type { PlainContext } from '../../cluster/command-context.ts';
import { isPlainWord } from '../../base/shell-word.ts';
import type { CommandSpec } from '../command-spec.ts';
import { type Candidate, completable, type Completable } from './command-line.ts';

/** The last line of a cobra completion answer, which decides whether the shell may complete file names. */
const NO_FILES = ':4\n';
const FILES = ':0\n';

/** The timeout for API requests is short, because the user's shell blocks during completion. */
const REQUEST_TIMEOUT = '3s';
const MAX_CANDIDATES = 1_000;
/** Matches control and formatting characters, which a terminal would interpret. */
const SPECIAL = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/**
 * Implements cobra's completion protocol: one `candidate<TAB>description` per line, then a directive. If the cluster or
 * the kubeconfig cannot be read, the candidates from there are left out without an error message.
 */
export async function complete(
  words: readonly string[],
  root: CommandSpec,
  openContext: (flags: KubeFlags) => PlainContext,
): Promise<string> {
  const found = completable(words, root);
  if (found.source === 'files') return FILES;
  const asked = await candidatesOf(found, openContext);
  const candidates = [...found.candidates, ...asked]
    // The shell inserts a candidate into the command line without quotes, and a tenant can choose some candidates, such
    // as paths. Drop candidates with special characters, because they could inject a shell command.
    .filter(({ word }) => word.startsWith(found.prefix) && isPlainWord(word))
    .slice(0, MAX_CANDIDATES);
  return candidates.map(lineOf).join('') + NO_FILES;
}

async function candidatesOf(
  found: Completable,
  openContext: (flags: KubeFlags) => PlainContext,
): Promise<readonly Candidate[]> {
  const { source } = found;
  if (source === undefined || source === 'files') return [];
  const flags = flagsOf(found.values);
  try {
    if (source === 'contexts' || source === 'clusters' || source === 'users') {
      const { readKubeconfig } = await import('../../cluster/kubeconfig.ts');
      const { contexts, clusters, users } = readKubeconfig(flags.kubeconfig, process.env);
      return {
        contexts: contexts.map(({ name, cluster }) => ({ word: name, description: cluster })),
        clusters: clusters.map(({ name, server }) => ({ word: name, description: server })),
        users: users.map(({ user }) => ({ word: user.name })),
      }[source];
    }
    const { clusterCandidates } = await import('./cluster-candidates.ts');
    return await clusterCandidates(source, found, await openContext(flags).connect());
  } catch {
    return [];
  }
}

function lineOf({ word, description }: Candidate): string {
  const shown = description?.replaceAll(SPECIAL, ' ');
  return shown === undefined ? `${word}\n` : `${word}\t${shown}\n`;
}

/** Converts the options typed so far to kubectl's flags, so that completion uses the cluster that the user selected. */
function flagsOf(values: Completable['values']): KubeFlags {
  const flags: Record<string, unknown> = { requestTimeout: REQUEST_TIMEOUT };
  for (const [long, given] of values) {
    const name = long.replaceAll(/-(.)/g, (_, letter: string) => letter.toUpperCase());
    flags[name] = long === 'as-group' || long === 'as-user-extra' ? given : given.at(-1);
  }
  return flags;
}
