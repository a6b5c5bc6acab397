import type { NodeFacts } from './node-facts.ts';

/** How the kernel may interrupt a task inside the kernel. 'unknown': treated like one that preempts. */
export type Preemption = 'none' | 'voluntary' | 'full' | 'lazy' | 'unknown';

const MODELS: readonly string[] = ['none', 'voluntary', 'full', 'lazy'] satisfies Preemption[];
const BY_CONFIG: readonly (readonly [string, Preemption])[] = [
  ['CONFIG_PREEMPT_NONE=y', 'none'],
  ['CONFIG_PREEMPT_VOLUNTARY=y', 'voluntary'],
  ['CONFIG_PREEMPT_LAZY=y', 'lazy'],
  ['CONFIG_PREEMPT=y', 'full'],
];

/** The kernel cuts its version string at this length (__NEW_UTS_LEN). */
const VERSION_CHARACTERS_MAX = 64;

type PreemptionFacts = Pick<NodeFacts, 'version' | 'schedPreempt' | 'commandLine' | 'kernelConfig'>;

/**
 * Reads the active model from debugfs, else from the boot option, else from the kernel configuration. A version
 * string without PREEMPT means none or voluntary (scripts/mkcompile_h).
 */
export function preemptionOf(facts: PreemptionFacts): Preemption {
  const active = asModel(/\((\w+)\)/.exec(facts.schedPreempt ?? '')?.[1]);
  if (active !== undefined) return active;
  if (/\bPREEMPT_RT\b/.test(facts.version)) return 'full';
  if (obeysBootOption(facts))
    return lastBootOption(facts.commandLine) ?? configured(facts.kernelConfig) ?? 'unknown';
  if (/\bPREEMPT\b/.test(facts.version)) return configured(facts.kernelConfig) ?? 'full';
  return configured(facts.kernelConfig) ?? (hasFlags(facts.version) ? 'voluntary' : 'unknown');
}

/** preempt= and the debugfs file need PREEMPT_DYNAMIC, which the version string shows since 5.18. */
export function obeysBootOption({ version, schedPreempt, kernelConfig }: PreemptionFacts): boolean {
  return (
    schedPreempt !== undefined ||
    /\bPREEMPT_DYNAMIC\b/.test(version) ||
    linesOf(kernelConfig).has('CONFIG_PREEMPT_DYNAMIC=y')
  );
}

/** Whether another task may run while an agent program is interrupted on the same CPU. */
export function mayPreempt(preemption: Preemption): boolean {
  return preemption !== 'none' && preemption !== 'voluntary';
}

function asModel(word: string | undefined): Preemption | undefined {
  return word !== undefined && MODELS.includes(word) ? (word as Preemption) : undefined;
}

function lastBootOption(commandLine = ''): Preemption | undefined {
  return asModel(Array.from(commandLine.matchAll(/(?:^|\s)preempt=(\w+)(?=\s|$)/g)).at(-1)?.[1]);
}

/** '#1 SMP Debian 5.10.262-1': the flags follow the build's number, SMP first. */
function hasFlags(version: string): boolean {
  return /\bSMP\b/.test(version) || (/^#\d/.test(version) && version.length < VERSION_CHARACTERS_MAX);
}

function linesOf(config: string | undefined): ReadonlySet<string> {
  return new Set(config?.split('\n'));
}

function configured(config: string | undefined): Preemption | undefined {
  const lines = linesOf(config);
  return BY_CONFIG.find(([line]) => lines.has(line))?.[1];
}
