// This file provides the beginning of each command that the plugin suggests: the program, followed by the user's
// options that select the cluster, such as `--context`. A pasted command then acts on the same cluster, whatever the
// current context is. The browser page loads this file too.
//
// The plugin calls `setClusterOptions` just before the command runs, and the page calls it whenever new data arrives.
// So ask for a prefix when you build a message, not at import time, and keep prefixes out of stored objects and
// exported files. The options are not inserted by searching the output for commands, because a tenant's text can look
// like a command.

import type { ClusterOptions } from './command.ts';

const PLUGIN_NAME = 'kubectl runtime-enforcer';

let options: ClusterOptions = { kubectl: [], config: [], helm: [] };

export function setClusterOptions(chosen: ClusterOptions): void {
  options = chosen;
}

export const currentClusterOptions = (): ClusterOptions => options;
/** Returns `kubectl runtime-enforcer` and the cluster options. kubectl accepts no option before a plugin's name. */
export const pluginPrefix = (): string => [PLUGIN_NAME, ...options.kubectl].join(' ');
export const kubectlPrefix = (): string => ['kubectl', ...options.kubectl].join(' ');
export const kubectlConfigPrefix = (): string => ['kubectl', ...options.config, 'config'].join(' ');
export const helmPrefix = (): string => ['helm', ...options.helm].join(' ');

/** Removes a leading `kubectl runtime-enforcer` from a command line. Any other command is returned unchanged. */
export function withoutPluginName(command: string): string {
  return command.startsWith(`${PLUGIN_NAME} `) ? command.slice(PLUGIN_NAME.length + 1) : command;
}
