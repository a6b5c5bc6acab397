// The plugin suggests kubectl and helm commands in its output. This file decides which of the user's connection
// options, such as `--context`, those commands repeat so that they reach the same cluster.
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { ClusterOptions } from '../base/programs.ts';
import { shellWord } from '../output/shell-word.ts';
import type { KubeFlags } from './kube-flags.ts';

/**
 * Returns the options that suggested commands need to reach the cluster that the user selected. The lists are empty if
 * the user relied on the current context. They never contain a real token or password.
 */
export function toClusterOptions(flags: KubeFlags): ClusterOptions {
  const { kubeconfig, context, cluster } = flags;
  const server = withoutCredentials(flags.server);
  const proxyUrl = withoutCredentials(flags.proxyUrl);
  if ((kubeconfig ?? context ?? cluster ?? server ?? proxyUrl) === undefined)
    return { kubectl: [], config: [], helm: [] };

  // If the user gave `--token` with `--server` or `--cluster`, suggested commands get `--token` too, with the word
  // `TOKEN` in place of the secret. Without that option, they would send the context's credentials to a cluster for
  // which those are not meant.
  const token = flags.token !== undefined && (server ?? cluster) !== undefined ? 'TOKEN' : undefined;
  // Helm has no equivalent of `--cluster` and `--proxy-url`. The suggested command therefore gets the stand-in
  // `CONTEXT`, so that it fails until the user fills in a context, instead of changing the wrong cluster.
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

/** Removes the user, the password and the query from a URL. It also works on a string that is not a valid URL. */
function withoutCredentials(url: string | undefined): string | undefined {
  return url?.replace(/^(\w+:\/\/)?[^/]*@/, '$1').replace(/[?#].*/s, '');
}
