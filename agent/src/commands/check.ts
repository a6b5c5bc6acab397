import { describeError } from '@runtime-enforcer/api/base/errors';
import type { CheckedProperty, NodeCheckReport } from '@runtime-enforcer/api/platform/node-check';
import { builtFiles } from '../base/built-files.ts';
import { inspectRuntime } from '../runtime-check/inspect-runtime.ts';
import { describeUnreportedContainers } from '../runtime-check/unreported-containers.ts';
import { loadNative } from '../kernel/addon.ts';
import { probeNode } from '../kernel/load/probe.ts';

const MARKS = {
  ok: 'ok     ',
  limited: 'limited',
  missing: 'MISSING',
  unknown: 'unknown',
} as const satisfies Record<CheckedProperty['state'], string>;

/**
 * Implements `agent check`: checks whether this node can run the agent, and returns the report. It loads test programs
 * into the kernel for a moment, but makes no lasting change.
 */
export async function checkNode(
  nriSocketPath: string,
  format: 'text' | 'json',
): Promise<{ text: string; usable: boolean }> {
  const lines: CheckedProperty[] = [...kernelLines(), ...(await inspectRuntime(nriSocketPath))];
  const unreported = await describeUnreportedContainers();
  if (unreported !== undefined) lines.push({ name: 'coverage', state: 'limited', sentence: unreported });
  const usable = lines.every(({ state }) => state !== 'missing');
  if (format === 'json') {
    const report: NodeCheckReport = { checks: lines };
    return { text: `${JSON.stringify(report)}\n`, usable };
  }
  const width = Math.max(...lines.map(({ name }) => name.length));
  const text = lines
    .map(({ state, name, sentence }) => `${MARKS[state]}  ${name.padEnd(width)}  ${sentence}\n`)
    .join('');
  const verdict = usable ? 'This node can run the agent.\n' : 'This node cannot run the agent as it is.\n';
  return { text: text + verdict, usable };
}

function kernelLines(): readonly CheckedProperty[] {
  const { addon, probeObject } = builtFiles();
  try {
    return probeNode(loadNative(addon), { objectPath: probeObject }).findings;
  } catch (error) {
    const sentence = describeError(error);
    return [{ name: 'addon', state: 'missing', sentence: `Cannot probe the kernel: ${sentence}.` }];
  }
}
