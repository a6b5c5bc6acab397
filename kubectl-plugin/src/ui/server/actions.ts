// The changes that the page asks the plugin for, and their results.
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { LIST_NAMES } from '@runtime-enforcer/api/resources/rule-settings';
import { POLICY_MODES } from '@runtime-enforcer/api/resources/container-rules';
import { MAX_PATH_TEXT_CHARACTERS } from '@runtime-enforcer/api/paths/executable-path';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import { dnsLabel, objectName } from '@runtime-enforcer/api/schema/kubernetes-name';
import { MAX_VIOLATION_RECORDS } from '@runtime-enforcer/api/resources/limits';
import {
  type Check,
  flag,
  list,
  object,
  oneOf,
  parseWith,
  text,
  type ValueOf,
  wholeNumber,
} from '@runtime-enforcer/api/schema/validators';
import { UsageError } from '../../base/plugin-error.ts';
import { recordOf } from '../../base/kube-types.ts';

/** The pods of a workload can have different policies of their own. */
const MAX_POLICIES = 100;
const MAX_SELECTED_ROWS = 1_000;

/** The plans validate these texts. */
const argument = text({ max: MAX_PATH_TEXT_CHARACTERS });
const mode = oneOf(POLICY_MODES);
const place = { namespace: dnsLabel, name: objectName() };
const entry = { ...place, container: dnsLabel, executable: argument };
const rulesName: Check<string> = (input, at, findings) =>
  input === OTHER_CONTAINERS ? OTHER_CONTAINERS : dnsLabel(input, at, findings);
const workloadKind = text({ max: 63, pattern: /^[A-Za-z]\w*$/, expected: 'the kind of a workload' });
const ids = list(wholeNumber({ min: 0 }), { max: MAX_VIOLATION_RECORDS });

const allowingPolicy = object(
  {
    name: objectName(),
    /** Other violations of the path can have other callers or commands. */
    ids,
    addContainer: flag,
    /** The change is an exception in its cluster policy. */
    isManaged: flag,
  },
  {},
);
const allowing = list(allowingPolicy, { max: MAX_POLICIES });
const workloads = list(object({ ...place, kind: workloadKind }, {}), { max: MAX_SELECTED_ROWS });
const violations = list(object({ ...place, ids }, {}), { max: MAX_SELECTED_ROWS });

/** The fields of each kind of action. `name` is that of the proposal or policy. */
const CHECKS = {
  editProposal: object({ ...entry, verb: oneOf(['allow', 'deny']), isPattern: flag }, {}),
  allow: object({ namespace: dnsLabel, container: dnsLabel, executable: argument, policies: allowing }, {}),
  removeEntry: object({ ...entry, container: rulesName, list: oneOf(LIST_NAMES) }, {}),
  /** Without a namespace, `name` is that of a cluster policy. */
  withdrawException: object(
    { name: objectName(), key: text({ max: 64 }) },
    { namespace: dnsLabel, trial: flag },
  ),
  /** Without a workload, the opening is that of the namespace. `isManaged`: a cluster policy has an entry of it. */
  closeOpening: object(
    { namespace: dnsLabel, isManaged: flag },
    { workload: object({ kind: workloadKind, name: objectName() }, {}) },
  ),
  promote: object({ ...place, mode }, { restrict: flag }),
  protectWorkloads: object({ workloads, mode }, {}),
  setMode: object({ ...place, mode }, {}),
  bind: object({ ...place, workload: argument }, {}),
  acknowledge: object({ policies: violations, reason: argument }, {}),
  protectNamespace: object({ namespace: dnsLabel, mode }, {}),
  unprotectNamespace: object({ namespace: dnsLabel }, {}),
  protectCluster: object({ mode }, { name: objectName() }),
};
type Kind = keyof typeof CHECKS;

/** A change of the cluster. */
export type Action = { [K in Kind]: { readonly kind: K } & ValueOf<(typeof CHECKS)[K]> }[Kind];

/** Validates an action that the page sent. Throws a UsageError. */
export function parseAction(json: unknown): Action {
  const { kind, ...fields } = recordOf(json);
  const [, check] = Object.entries<Check<object>>(CHECKS).find(([each]) => each === kind) ?? [];
  if (check === undefined) throw new UsageError('unknown action');
  const parsed = parseWith(check, fields);
  if (parsed.ok) return { kind, ...parsed.value } as Action;
  throw new UsageError(parsed.errors.map(formatFieldError).join('; '));
}

export interface Place {
  readonly namespace: string;
  readonly name: string;
}

export interface WorkloadPlace extends Place {
  readonly kind: string;
}

export interface DiffLine {
  readonly change: 'added' | 'removed' | 'same' | 'skipped';
  readonly text: string;
}

/** What `protect` does with each selected workload. */
export interface Plan {
  readonly steps: readonly (WorkloadPlace & {
    readonly pods: number;
    readonly policy: string;
    readonly actions: readonly string[];
    readonly remarks: readonly string[];
  })[];
  readonly leftOut: readonly (WorkloadPlace & { readonly reason: string })[];
  /** How many workloads have nothing to do. */
  readonly unchanged: number;
}

/** The result of `POST /api/preview` and `POST /api/apply`. */
export interface Outcome {
  readonly plan?: Plan | undefined;
  /** The lines that a terminal would show on standard output and standard error. */
  readonly output: readonly string[];
  readonly notes: readonly string[];
  /** Not among `notes`. The lines of each warning stay apart, because the server escapes a line break. */
  readonly warnings: readonly (readonly string[])[];
  readonly diff: readonly DiffLine[];
  /** Digests of the changes. `apply` makes only those that it is given. */
  readonly changes: readonly string[];
  /** Empty on success. */
  readonly error: readonly string[];
}

/** The result of `POST /api/progress`. */
export interface Progress {
  /** The latest output of an action that is being applied. */
  readonly line: string;
}

/** The result of `POST /api/permission`. */
export interface Permission {
  /** Why the user may not take the action. */
  readonly denial?: string | undefined;
}
