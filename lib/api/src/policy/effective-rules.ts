/**
 * From a policy as written to the rules for one container at one time. Everything that decides, compares, warns or
 * advises takes {@link EffectiveRules}, so that no caller can overlook an exception or a monitor window.
 */
import { finishSteps, type Steps } from '../base/steps.ts';
import { type ExecutableRules, type PolicyMode, extendRules } from '../resources/container-rules.ts';
import type { PolicyException } from '../resources/policy-exception.ts';
import type { WorkloadPolicySpec } from '../resources/workload-policy.ts';
import { isCanary, isRestricted, monitorWindowOf, rulesOf } from './binding.ts';
import {
  applyExceptions,
  exceptionsFor,
  type ExceptionSubject,
  subjectOf,
  type RecordedContainer,
} from './exceptions/exceptions.ts';
import type { Settings } from '../resources/rule-settings.ts';

/** The time at which every exception with an end, and every monitor window, has ended. */
export const AFTER_ALL_ENDS = Infinity;

/** The fields of a policy that its rules depend on. */
export type WrittenRules = Pick<
  WorkloadPolicySpec,
  'mode' | 'unlistedContainers' | 'rulesByContainer' | 'defaultRules' | 'exceptions' | 'allowPodMonitorUntil'
> &
  Partial<Pick<WorkloadPolicySpec, 'binding'>>;

/** A container. An unknown workload or image fits no exception that names one. */
export interface RuleSubject extends Omit<ExceptionSubject, 'nowMs'> {
  /** Of the pod. Without them, the pod is no canary. */
  readonly labels?: ReadonlyMap<string, string> | undefined;
}

/** What one policy demands of one container at one time. */
export interface EffectiveRules {
  readonly container: string;
  /** False if the policy has no rules for the container and allows such containers. */
  readonly isRestricted: boolean;
  /** Undefined without rules for the container: then nothing may start if it is restricted. */
  readonly executables: ExecutableRules | undefined;
  /** The action for a violation: after the container's own mode, the exceptions and the monitor window. */
  readonly mode: PolicyMode;
  /** The mode that the container's entry or an exception sets in place of the policy's. */
  readonly ownMode: PolicyMode | undefined;
  /** The exceptions that were applied, in order. */
  readonly exceptions: readonly PolicyException[];
}

/**
 * Applies `defaultRules`, `extendsDefault`, `unlistedContainers`, the container's mode, the exceptions and the monitor
 * window, in this order.
 * @param nowMs milliseconds since 1970, or {@link AFTER_ALL_ENDS}
 */
export function resolveRules(spec: WrittenRules, subject: RuleSubject, nowMs: number): EffectiveRules {
  return finishSteps(resolveInSteps(spec, subject, nowMs));
}

/** {@link resolveRules} for a program that must answer others meanwhile. */
export function* resolveInSteps(
  spec: WrittenRules,
  subject: RuleSubject,
  nowMs: number,
): Steps<EffectiveRules> {
  const { container, labels } = subject;
  const exceptions = exceptionsFor(spec, { ...subject, nowMs });
  const written = rulesOf(spec, container);
  const rules = exceptions.length === 0 ? written : yield* applyExceptions(written, exceptions);
  const isInWindow =
    labels !== undefined && isCanary(labels) && nowMs < Date.parse(monitorWindowOf(spec) ?? '');
  return {
    container,
    isRestricted: isRestricted(spec, container),
    executables: rules?.executables,
    mode: isInWindow ? 'monitor' : (rules?.mode ?? spec.mode),
    ownMode: rules?.mode,
    exceptions,
  };
}

/** {@link resolveRules} for the container of a violation, as far as its record describes it. */
export function rulesForRecord(spec: WrittenRules, record: RecordedContainer, nowMs: number): EffectiveRules {
  return resolveRules(spec, subjectOf(record, nowMs), nowMs);
}

/** The rules after a change that adds settings to them. */
export function withSettings(rules: EffectiveRules, added: Settings): EffectiveRules {
  const base = rules.executables && { executables: rules.executables };
  const { executables } = extendRules(base, { executables: added });
  return { ...rules, isRestricted: true, executables };
}

/** The rules of a policy in protect mode that has only these settings. */
export function toProtectingRules(executables: ExecutableRules): EffectiveRules {
  return {
    container: '',
    isRestricted: true,
    executables,
    mode: 'protect',
    ownMode: undefined,
    exceptions: [],
  };
}
