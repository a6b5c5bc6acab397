// How each printed command begins: with its program, and the options with which the user chose the cluster. Pasted, the
// command then acts on that cluster, whatever the current context is. The browser loads this file too.
//
// A process runs one command line, and calls `setClusterOptions` before the command starts. So ask for a prefix when
// a message is made, not at import, and keep it out of objects and exported files. No output is searched for commands:
// a tenant's text can look like one.

/** Words of a shell, already quoted. */
export interface ClusterOptions {
  /** Also for the plugin. */
  readonly kubectl: readonly string[];
  /** For the commands that list or repair the entries of a kubeconfig. */
  readonly config: readonly string[];
  readonly helm: readonly string[];
}

const PLUGIN_NAME = 'kubectl runtime-enforcer';

let options: ClusterOptions = { kubectl: [], config: [], helm: [] };

export function setClusterOptions(chosen: ClusterOptions): void {
  options = chosen;
}

export const currentClusterOptions = (): ClusterOptions => options;
/** kubectl accepts no option before the name of a plugin. */
export const pluginPrefix = (): string => [PLUGIN_NAME, ...options.kubectl].join(' ');
export const kubectlPrefix = (): string => ['kubectl', ...options.kubectl].join(' ');
export const kubectlConfigPrefix = (): string => ['kubectl', ...options.config, 'config'].join(' ');
export const helmPrefix = (): string => ['helm', ...options.helm].join(' ');

/** The arguments of a command of the plugin. Any other command stays whole. */
export function withoutPluginName(command: string): string {
  return command.startsWith(`${PLUGIN_NAME} `) ? command.slice(PLUGIN_NAME.length + 1) : command;
}
