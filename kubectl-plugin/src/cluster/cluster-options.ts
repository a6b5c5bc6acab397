// The plugin suggests kubectl and helm commands in its output. This file decides which of the user's connection
// options, such as `--context`, those commands repeat so that they reach the same cluster.
import { escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import type { ClusterOptions } from '../base/command.ts';
import { shellWord } from '../base/shell-word.ts';
import type { KubeFlags } from './kube-flags.ts';

/**
 * Returns the options, such as `--context`, to add to the kubectl and helm commands that the plugin suggests. They make
 * those commands reach the same cluster as the plugin. No options are needed if the user relied on the current context.
 * The options never contain a real token or password.
 */
export function toClusterOptions(flags: KubeFlags): ClusterOptions {
  const { kubeconfig, context, cluster } = flags;
  const server = withoutCredentials(flags.server);
  const proxyUrl = withoutCredentials(flags.proxyUrl);
  if ((kubeconfig ?? context ?? cluster ?? server ?? proxyUrl) === undefined)
    return { kubectl: [], config: [], helm: [] };

  // If the user combined `--token` with `--server` or `--cluster`, the commands that the plugin suggests need `--token`
  // too. Otherwise they would send the credentials of the current context to a different cluster. The word `TOKEN` is
  // printed instead of the secret.
  const token = flags.token !== undefined && (server ?? cluster) !== undefined ? 'TOKEN' : undefined;
  // Helm has no options like `--cluster` and `--proxy-url`, so a suggested helm command could change the wrong cluster.
  // To prevent that, the command gets the word `CONTEXT` as its context. It fails until the user replaces that word.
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
  if (url === undefined) return undefined;
  // In a valid URL, an `@` after a `/` belongs to the path. In an invalid URL, that `/` may be part of the password.
  const isValid = URL.canParse(url.includes('://') ? url : `https://${url}`);
  return url.replace(isValid ? /^(\w+:\/\/)?[^/]*@/ : /^(\w+:\/\/)?.*@/s, '$1').replace(/[?#].*/s, '');
}
