// How each printed command begins: with its program, and the options with which the user chose the cluster. Pasted, the
// command then acts on that cluster, whatever the current context is. The browser loads this file too.
//
// A process runs one command line, and `setClusterOptions` sets these names before the command starts. So read them when
// a message is made, not at import, and keep them out of objects and exported files. No output is searched for commands:
// a tenant's text can look like one.

/** Words of a shell, already quoted. */
export interface ClusterOptions {
  /** Also for the plugin. */
  readonly kubectl: readonly string[];
  /** For the commands that list or repair the entries of a kubeconfig. */
  readonly config: readonly string[];
  readonly helm: readonly string[];
}

export let CLUSTER_OPTIONS: ClusterOptions = { kubectl: [], config: [], helm: [] };
export let PLUGIN = 'kubectl runtime-enforcer';
export let KUBECTL = 'kubectl';
export let KUBECTL_CONFIG = 'kubectl config';
export let HELM = 'helm';

export function setClusterOptions(options: ClusterOptions): void {
  CLUSTER_OPTIONS = options;
  // kubectl accepts no option before the name of a plugin.
  PLUGIN = ['kubectl runtime-enforcer', ...options.kubectl].join(' ');
  KUBECTL = ['kubectl', ...options.kubectl].join(' ');
  KUBECTL_CONFIG = ['kubectl', ...options.config, 'config'].join(' ');
  HELM = ['helm', ...options.helm].join(' ');
}
