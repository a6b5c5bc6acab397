// Chooses what to do about a violation. The command of an alert, `explain`, `violations` and the browser page only
// display this choice.
import { toMarked } from '../policy/condition-remedy.ts';
import { type EffectiveRules, withSettings } from '../policy/effective-rules.ts';
import { asViolation, decideRecorded } from '../policy/recorded-exec.ts';
import {
  allowsAnyText,
  describeRemedy,
  findRemedy,
  formatSettings,
  type WorkloadExec,
} from '../policy/remedy.ts';
import { isEnabled, joinSettings, type Settings } from '../resources/rule-settings.ts';
import { isConditionReason, type ViolationRecord } from '../resources/violation.ts';
import { isLauncher, isMultiCall, isShell, mayStartAsShell } from '../shell/known-programs.ts';
import { findSuspicion, hasInjectedText, type SuspectedExec, type Suspicion } from './suspicion.ts';

/** What to do if the workload needs the exec. */
export type Need =
  /** Nothing: the rules allow it now. */
  | { readonly kind: 'allowed' }
  /** Record the arguments for a limited time. Without them, only a change that also admits an injection would help. */
  | { readonly kind: 'record' }
  | { readonly kind: 'change'; readonly settings: Settings }
  /** No entry can list the text. The settings give the caller a shell for any text. */
  | { readonly kind: 'lastResort'; readonly settings: Settings }
  | { readonly kind: 'none' };

export interface NextStep {
  /** If it is set, the response to an attack comes before the need. */
  readonly suspicion: Suspicion | undefined;
  readonly need: Need;
  /** The cause, with the change and its cost, as a clause. Undefined if the exec needs only its path listed. */
  readonly cause: string | undefined;
}

export interface StepContext {
  /** What one policy has for the container of the exec. */
  readonly rules: EffectiveRules;
  /** The active violations of that policy. */
  readonly own: readonly ViolationRecord[];
  /** The violations of all policies in the namespace, also the acknowledged ones. */
  readonly all: readonly ViolationRecord[];
}

const BESIDE_INJECTION = {
  need: { kind: 'none' },
  cause: 'no entry can list its text, and another text of this caller looks like an injection',
} as const;

/** The next step for an exec under one policy. */
export function findNextStep(exec: SuspectedExec, { rules, own, all }: StepContext): NextStep {
  const decision = decideRecorded(rules, asViolation(exec));
  if (decision.outcome !== 'violation')
    return { suspicion: undefined, need: { kind: 'allowed' }, cause: undefined };
  const suspicion = findSuspicion(exec, all, rules.executables);
  if (suspicion?.kind === 'injection') {
    const cause = 'it looks like an injection, so only "policy allow --from-violations --id" allows it';
    return { suspicion, need: { kind: 'none' }, cause };
  }

  // Listing the path of a shell would allow every text, so the shell is restricted and gets an entry for its text.
  const isUnlistedShell =
    decision.reason === 'Unlisted' && suspicion?.kind === 'applicationShell' && isGivenText(exec);
  const restriction: Settings = isUnlistedShell ? { allowedInScripts: toMarked(exec.executablePath) } : {};
  const restricted = isUnlistedShell ? withSettings(rules, restriction) : rules;
  const remedy = findRemedy(restricted, exec, own);
  if (remedy.kind === 'allowed' && exec.arguments !== undefined)
    return { suspicion, ...findRestrictionStep(exec, restriction, { rules: restricted, all }) };
  const cause = describeRemedy(exec, restricted, own);

  if (remedy.kind !== 'change') {
    const needsText = (isUnlistedShell || isConditionReason(exec.reason)) && exec.arguments === undefined;
    const canRecord = needsText && !isEnabled(rules.executables, 'violationArguments');
    if (!canRecord) return { suspicion, need: { kind: 'none' }, cause };
    return {
      suspicion,
      need: { kind: 'record' },
      cause: 'only its arguments show whether it is a need or an attack',
    };
  }
  const settings = isUnlistedShell ? joinSettings(restriction, remedy.settings) : remedy.settings;
  if (!allowsAnyText(settings)) return { suspicion, need: { kind: 'change', settings }, cause };
  if (mayOfferLastResort(exec, all, rules.executables))
    return { suspicion, need: { kind: 'lastResort', settings }, cause };
  return { suspicion, ...BESIDE_INJECTION };
}

/**
 * For an unlisted shell that its restriction alone allows: either its text is listed, or its caller may pass any text.
 * @param rules with the restriction
 */
function findRestrictionStep(
  exec: SuspectedExec,
  settings: Settings,
  { rules, all }: Omit<StepContext, 'own'>,
): Omit<NextStep, 'suspicion'> {
  const { arguments: _text, ...withoutText } = exec;
  if (decideRecorded(rules, asViolation(withoutText)).outcome === 'violation')
    return { need: { kind: 'change', settings }, cause: 'its text is listed, but the shell is not' };
  if (!mayOfferLastResort(exec, all, rules.executables)) return BESIDE_INJECTION;
  const cost = `${exec.caller ?? 'its caller'} may start it with any text`;
  return {
    need: { kind: 'lastResort', settings },
    cause: `no entry can limit the texts of its caller; as the last resort, add ${formatSettings(settings)}, at the cost that ${cost}`,
  };
}

/** For a shell that no entry can list: only if its text is known, and no text of its caller looks like an injection. */
export function mayOfferLastResort(
  exec: WorkloadExec,
  all: readonly ViolationRecord[],
  rules: Settings | undefined,
): boolean {
  return exec.arguments !== undefined && !hasInjectedText(exec, all, rules);
}

/** Whether a violation shows that an application, and not a script, has started the file as a shell. */
function isGivenText({ executablePath, reason, caller, arguments: given }: WorkloadExec): boolean {
  if (reason === undefined || caller === undefined || isLauncher(caller) || !isShell(executablePath))
    return false;
  const [startedAs] = given ?? [];
  return startedAs === undefined || !isMultiCall(executablePath) || mayStartAsShell(startedAs);
}
