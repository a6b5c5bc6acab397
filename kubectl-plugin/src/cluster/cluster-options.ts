// Decides which of the user's options the printed commands repeat.
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { ClusterOptions } from '../base/programs.ts';
import { shellWord } from '../output/shell-word.ts';
import type { KubeFlags } from './kube-flags.ts';

/**
 * The options that chose the cluster, and those without which a command would not connect to it. Empty if the current
 * context chose the cluster. The result has no token and no password.
 */
export function toClusterOptions(flags: KubeFlags): ClusterOptions {
  const { kubeconfig, context, cluster } = flags;
  const server = withoutCredentials(flags.server);
  const proxyUrl = withoutCredentials(flags.proxyUrl);
  if ((kubeconfig ?? context ?? cluster ?? server ?? proxyUrl) === undefined)
    return { kubectl: [], config: [], helm: [] };

  // Without a token, the command would send the credentials of the context to a cluster for which they are not meant.
  const token = flags.token !== undefined && (server ?? cluster) !== undefined ? 'TOKEN' : undefined;
  // Helm lacks these options. Until the user names a context, its command fails rather than change another cluster.
  const needsOwnContext = (cluster ?? proxyUrl) !== undefined;
  return {
    kubectl: toWords({
      kubeconfig,
      context,
      cluster,
      server,
      'proxy-url': proxyUrl,
      user: flags.user,
      token,
      'certificate-authority': flags.certificateAuthority,
      'client-certificate': flags.clientCertificate,
      'client-key': flags.clientKey,
      'tls-server-name': flags.tlsServerName,
      'insecure-skip-tls-verify': flags.insecureSkipTlsVerify,
    }),
    config: toWords({ kubeconfig }),
    helm: toWords({
      kubeconfig,
      'kube-context': needsOwnContext ? 'CONTEXT' : context,
      'kube-apiserver': server,
      'kube-token': token,
      'kube-ca-file': flags.certificateAuthority,
      'kube-tls-server-name': flags.tlsServerName,
      'kube-insecure-skip-tls-verify': flags.insecureSkipTlsVerify,
    }),
  };
}

function toWords(options: Readonly<Record<string, string | boolean | undefined>>): string[] {
  const words: string[] = [];
  for (const [name, value] of Object.entries(options)) {
    if (typeof value === 'string') words.push(`--${name}`, escapeUnprintable(shellWord(value)));
    else if (value === true) words.push(`--${name}`);
  }
  return words;
}

/** Removes the user, the password and the query, also from a text that is no valid URL. */
function withoutCredentials(url: string | undefined): string | undefined {
  return url?.replace(/^(\w+:\/\/)?[^/]*@/, '$1').replace(/[?#].*/s, '');
}
