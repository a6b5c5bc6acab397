import type { ExecutablePath } from '@runtime-enforcer/api/paths/executable-path';
import type { PathPattern } from '@runtime-enforcer/api/paths/path-pattern';
import { FIRST_PROGRAM, RUNTIME } from '@runtime-enforcer/api/resources/exec-origin';
import type { Settings } from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { selectAmong, type SelectedContainer } from '@runtime-enforcer/api/policy/applied-policies';
import { decidePath } from '@runtime-enforcer/api/policy/matcher';
import { withSettings, type EffectiveRules } from '@runtime-enforcer/api/policy/effective-rules';

/**
 * The name to give a `kubectl debug` container. For a container of this name, the user adds {@link DEBUG_SETTINGS} to
 * the pod's policies. The pattern in those settings matches every path.
 */
export const DEBUG_CONTAINER = 'debug';
export const DEBUG_SETTINGS: Settings = { allowedPatterns: ['/**' as PathPattern] };
/** An example of the container names that `kubectl debug` generates. */
const GENERATED_NAME = 'debugger-x7k2p';
/** The busybox image installs each tool as a hard link, so the kernel sees these paths and not `/bin/busybox`. */
const [SHELL, TOOL, SLEEP, CAT] = ['/bin/sh', '/bin/ps', '/bin/sleep', '/bin/cat'] as ExecutablePath[];
/**
 * The name of the debug container that is used to copy a file out of a pod. The container runs `sleep`, while
 * `kubectl exec` reads the file with `cat`.
 */
export const EVIDENCE_CONTAINER = 'evidence';

export type DebugAccess =
  | { readonly kind: 'open' }
  /**
   * `kubectl debug` works after two preparations. Each of `policies` must get the rules {@link DEBUG_SETTINGS} for the
   * container name {@link DEBUG_CONTAINER}, and the debug container must have that name.
   */
  | { readonly kind: 'named'; readonly policies: readonly WorkloadPolicy[] }
  /** `kubectl debug` cannot work. This policy would deny the shell or its tools even if every path were allowed. */
  | { readonly kind: 'closed'; readonly policy: string };

/** Finds what must change in a pod's policies so that `kubectl debug --image=busybox` gets a working shell. */
export function findDebugAccess(
  pod: Omit<SelectedContainer, 'container'>,
  policies: readonly WorkloadPolicy[],
): DebugAccess {
  const denying = (container: string) =>
    selectAmong({ ...pod, container }, policies).applied.filter(
      ({ rules }) => rules.mode === 'protect' && !runsShell(rules),
    );
  if (denying(GENERATED_NAME).length === 0) return { kind: 'open' };
  const needed = denying(DEBUG_CONTAINER);
  const closed = needed.find(({ rules }) => !runsShell(withSettings(rules, DEBUG_SETTINGS)));
  if (closed !== undefined) return { kind: 'closed', policy: closed.policy.metadata.name };
  return { kind: 'named', policies: needed.map(({ policy }) => policy) };
}

/**
 * Whether the rules let a `kubectl debug` container start a shell, and let that shell start a tool. The shell is
 * checked as the container's first program, because `kubectl debug` attaches to that program instead of making an exec.
 * So `unlistedCommands` does not apply to the shell.
 */
function runsShell(rules: EffectiveRules): boolean {
  return [
    decidePath(rules, SHELL, { caller: FIRST_PROGRAM }),
    decidePath(rules, TOOL, { caller: SHELL }),
  ].every(({ outcome }) => outcome !== 'violation');
}

/** Returns the first policy of a pod that would deny `sleep` or `cat` in the {@link EVIDENCE_CONTAINER}. */
export function findCopyObstacle(
  pod: Omit<SelectedContainer, 'container'>,
  policies: readonly WorkloadPolicy[],
): WorkloadPolicy | undefined {
  const denies = (rules: EffectiveRules) =>
    [decidePath(rules, SLEEP, { caller: FIRST_PROGRAM }), decidePath(rules, CAT, { caller: RUNTIME })].some(
      (decision) => decision.outcome === 'violation' && decision.action === 'protect',
    );
  const { applied } = selectAmong({ ...pod, container: EVIDENCE_CONTAINER, image: 'busybox' }, policies);
  return applied.find(({ rules }) => denies(rules))?.policy;
}
