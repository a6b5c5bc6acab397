import type { NriPluginOptions } from '../nri/plugin.ts';
import type { RunContext } from './run-context.ts';

/**
 * The agent's name as an NRI plugin. Pods name it to require the agent, and both agents of a handover register under
 * it.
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
