import type { ExecutablePath } from '../paths/executable-path.ts';
import type { PathPattern } from '../paths/path-pattern.ts';
import { FIRST_PROGRAM, RUNTIME } from '../resources/exec-origin.ts';
import type { Settings } from '../resources/rule-settings.ts';
import type { WorkloadPolicy } from '../resources/workload-policy.ts';
import { selectAmong, type SelectedContainer } from './applied-policies.ts';
import { decidePath } from './matcher.ts';
import { withSettings, type EffectiveRules } from './effective-rules.ts';

/** The name under which a policy lets a debug container run. */
export const DEBUG_CONTAINER = 'debug';
export const DEBUG_SETTINGS: Settings = { allowedPatterns: ['/**' as PathPattern] };
/** Like the names that `kubectl debug` generates. */
const GENERATED_NAME = 'debugger-x7k2p';
/** In the image busybox, each applet is a hard link. */
const [SHELL, TOOL, SLEEP, CAT] = ['/bin/sh', '/bin/ps', '/bin/sleep', '/bin/cat'] as ExecutablePath[];
/** The debug container that waits in `sleep`, while `kubectl exec` reads a file of its target with `cat`. */
export const EVIDENCE_CONTAINER = 'evidence';

export type DebugAccess =
  | { readonly kind: 'open' }
  /** It runs as {@link DEBUG_CONTAINER}, once `policies` have {@link DEBUG_SETTINGS} for that container. */
  | { readonly kind: 'named'; readonly policies: readonly WorkloadPolicy[] }
  /** The policy denies it under any name. */
  | { readonly kind: 'closed'; readonly policy: string };

/** What a pod's policies need so that `kubectl debug --image=busybox` gets a shell that starts tools. */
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

/** `kubectl debug` attaches to the first program, so `unlistedCommands` does not concern it. */
function runsShell(rules: EffectiveRules): boolean {
  return [
    decidePath(rules, SHELL, { caller: FIRST_PROGRAM }),
    decidePath(rules, TOOL, { caller: SHELL }),
  ].every(({ outcome }) => outcome !== 'violation');
}

/** The first policy of a pod that denies a program of {@link EVIDENCE_CONTAINER}. */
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
