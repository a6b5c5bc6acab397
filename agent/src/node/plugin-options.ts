import type { NriPluginOptions } from '../nri/plugin.ts';
import type { RunContext } from './run-context.ts';

/**
 * The agent's name as an NRI plugin. A pod can require the plugin by this name, so that the runtime does not start the
 * pod without the agent. During a handover, the old and the new agent both register under this name.
 */
const PLUGIN_NAME = 'runtime-enforcer-agent';

export function toPluginOptions({
  options,
  log,
  metrics,
}: Pick<RunContext, 'options' | 'log' | 'metrics'>): Omit<NriPluginOptions, 'handlers'> {
  return {
    socketPath: options.nriSocketPath,
    pluginName: PLUGIN_NAME,
    pluginIndex: options.nriPluginIndex,
    failOpen: options.failOpen,
    log,
    counters: metrics.nri,
  };
}
