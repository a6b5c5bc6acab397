import { escapeArgument } from '../paths/executable-path.ts';
import { hasShellName } from '../policy/known-programs.ts';
import { findRemedy } from '../policy/remedy.ts';
import { FIRST_PROGRAM, RUNTIME } from '../resources/exec-origin.ts';
import { joinSettings, type Settings } from '../resources/rule-settings.ts';
import type { WorkloadPolicyProposal } from '../resources/workload-policy-proposal.ts';
import { handlersOf, isProgram, observationsOf, withoutPersonalCalls } from './call-graph.ts';
import type { EffectiveRules } from '../policy/effective-rules.ts';

/** A program that was seen to start shells, which `shells: Deny` would deny. */
export interface ShellStart {
  readonly container: string;
  readonly image: string | undefined;
  /** Undefined if it is not known. */
  readonly caller: string | undefined;
  readonly paths: readonly string[];
  /** The narrowest exception that works: its texts, or else the caller, or else every program. */
  readonly settings: Settings;
}

/**
 * What the applications of a proposal start that a policy keeps from them. A person's `kubectl exec` does not count.
 * @param rulesOf the rules of the policy for a container
 */
export function findShellStarts(
  proposal: WorkloadPolicyProposal,
  podSpec: unknown,
  rulesOf: (container: string, image: string | undefined) => EffectiveRules,
): ShellStart[] {
  return [...proposal.spec.rulesByContainer.keys()].flatMap((container) => {
    const observations = observationsOf(proposal, container);
    const image = observations.flatMap(({ images = [] }) => images).at(-1);
    const rules = rulesOf(container, image);
    const observed = observations.flatMap(({ executablePath: path, callers = [] }) =>
      callers.map((each) => ({ ...each, path })),
    );
    const calls = withoutPersonalCalls(observed, handlersOf(proposal, container, podSpec)).filter(
      ({ path, caller }) =>
        hasShellName(path, 'restricted') && caller !== FIRST_PROGRAM && caller !== RUNTIME,
    );
    return Array.from(Map.groupBy(calls, ({ caller }) => (isProgram(caller) ? caller : undefined))).flatMap(
      ([caller, own]) => {
        const needs = own.flatMap(({ path, commands = [undefined] }) =>
          commands.flatMap((command) => {
            const remedy = findRemedy(rules, {
              containerName: container,
              executablePath: path,
              fileState: 'Image',
              ...(caller !== undefined && { caller }),
              ...(command && { arguments: command.map(escapeArgument) }),
            });
            return remedy.kind === 'change' ? [{ path, settings: remedy.settings }] : [];
          }),
        );
        const all = needs.map(({ settings }) => settings);
        const widest = all.find(({ shells }) => shells) ?? all.find(({ shellCallers }) => shellCallers);
        const settings = widest ?? all.reduce((joined, each) => joinSettings(joined, each), {});
        const paths = [...new Set(needs.map(({ path }) => path))];
        return needs.length === 0 ? [] : [{ container, image, caller, paths, settings }];
      },
    );
  });
}
