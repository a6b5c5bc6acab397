// Defines the actions that the browser page can ask the plugin to perform, such as promoting a proposal, and the
// plugin's responses.
import { OTHER_CONTAINERS } from '@runtime-enforcer/api/policy/changes/rule-changes';
import { LIST_NAMES } from '@runtime-enforcer/api/resources/rule-settings';
import { POLICY_MODES, type PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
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
import type { ObjectRef } from '../../cluster/objects.ts';
import type { Accepted } from '../../plans/refusal.ts';

/**
 * The most policies that one `allow` action may change. The pods of one workload can be bound to different policies.
 */
const MAX_POLICIES = 100;
const MAX_SELECTED_ROWS = 1_000;
const MAX_ACCEPTED_NAMESPACES = 10_000;

/** Checks only the length of a free-text field. The code that plans the action validates the content. */
const argument = text({ max: MAX_PATH_TEXT_CHARACTERS });
/** Is only bounded here, so that the plan can name the real limit of a reason. */
const reason = text({ max: 65_536 });
const mode = oneOf(POLICY_MODES);
const place = { namespace: dnsLabel, name: objectName() };
const entry = { ...place, container: dnsLabel, executable: argument };
const rulesName: Check<string> = (input, at, findings) =>
  input === OTHER_CONTAINERS ? OTHER_CONTAINERS : dnsLabel(input, at, findings);
const workloadKind = text({ max: 63, pattern: /^[A-Za-z]\w*$/, expected: 'the kind of a workload' });
const namedWorkload = object({ kind: workloadKind, name: objectName() }, {});
const ids = list(wholeNumber({ min: 0 }), { max: MAX_VIOLATION_RECORDS });

const allowingPolicy = object(
  {
    name: objectName(),
    /**
     * The IDs of the violations to allow. The program's path is not enough, because violations with the same path can
     * differ in their caller or their shell command.
     */
    ids,
    addContainer: flag,
    /**
     * Whether the policy is a cluster policy's copy. If so, allowing a program adds an exception to the cluster policy.
     */
    isManaged: flag,
  },
  {},
);
const allowing = list(allowingPolicy, { max: MAX_POLICIES });
const workloads = list(object({ ...place, kind: workloadKind }, {}), { max: MAX_SELECTED_ROWS });
const violations = list(object({ ...place, ids }, {}), { max: MAX_SELECTED_ROWS });

/** The validator of each kind of action. The field `name` names the proposal or policy that the action concerns. */
const CHECKS = {
  editProposal: object({ ...entry, verb: oneOf(['allow', 'deny']), isPattern: flag }, {}),
  allow: object({ namespace: dnsLabel, container: dnsLabel, executable: argument, policies: allowing }, {}),
  removeEntry: object({ ...entry, container: rulesName, list: oneOf(LIST_NAMES) }, {}),
  /** Removes an exception from the policy `name`. Without a namespace, `name` refers to a cluster policy. */
  withdrawException: object(
    { name: objectName(), key: text({ max: 64 }) },
    { namespace: dnsLabel, trial: flag },
  ),
  /**
   * Starts or renews the temporary monitor mode of a workload, or of the whole namespace if `workload` is absent. `time`
   * is a duration such as `1h`, and `isManaged` says that a cluster policy applies.
   */
  pause: object(
    { namespace: dnsLabel, isManaged: flag, time: text({ max: 16 }) },
    { workload: namedWorkload, reason },
  ),
  /**
   * Ends the temporary monitor mode of a workload, or of the whole namespace if `workload` is absent. `isManaged` says
   * that one of the exceptions to be removed is in a cluster policy.
   */
  closeOpening: object({ namespace: dnsLabel, isManaged: flag }, { workload: namedWorkload }),
  /** Ends the temporary monitor mode of all namespaces of the cluster policy `name`. */
  endClusterPause: object({ name: objectName() }, {}),
  promote: object({ ...place, mode }, { restrict: flag }),
  /** `deniesShells` is the option `--deny-shells` of `protect workloads`. */
  protectWorkloads: object({ workloads, mode }, { deniesShells: flag }),
  setMode: object({ ...place, mode }, {}),
  bind: object({ ...place, workload: argument }, {}),
  acknowledge: object({ policies: violations, reason }, {}),
  protectNamespace: object({ namespace: dnsLabel, mode }, {}),
  unprotectNamespace: object({ namespace: dnsLabel }, {}),
  /** Creates a cluster policy, or changes only the mode of the cluster policy `name`. */
  protectCluster: object({ mode }, { name: objectName() }),
  adoptTrial: object({ name: objectName() }, {}),
};
type Kind = keyof typeof CHECKS;

const namespaces = list(dnsLabel, { max: MAX_ACCEPTED_NAMESPACES });
/** The field that every kind of action can have. It stands for `--enforce-entrypoints` and `--enforce-privileged`. */
const overrides = object({}, { accepted: object({}, { entrypoints: namespaces, privileged: namespaces }) });

/** A change to the cluster that the user requests on the page, such as `{ kind: 'setMode', namespace, name, mode }`. */
export type Action = { [K in Kind]: { readonly kind: K } & ValueOf<(typeof CHECKS)[K]> }[Kind] & {
  readonly accepted?: Accepted;
};

/** Validates an action that the page sent, and throws a UsageError if the action is invalid. */
export function parseAction(json: unknown): Action {
  const { kind, accepted, ...fields } = recordOf(json);
  const [, check] = Object.entries<Check<object>>(CHECKS).find(([each]) => each === kind) ?? [];
  if (check === undefined) throw new UsageError('unknown action');
  return { kind, ...parseFields(check, fields), ...parseFields(overrides, { accepted }) } as Action;
}

function parseFields(check: Check<object>, fields: object): object {
  const parsed = parseWith(check, fields);
  if (parsed.ok) return parsed.value;
  throw new UsageError(parsed.errors.map(formatFieldError).join('; '));
}

export interface WorkloadRef extends ObjectRef {
  readonly kind: string;
}

export interface DiffLine {
  readonly change: 'added' | 'removed' | 'same' | 'skipped';
  readonly text: string;
}

/**
 * The preview of `protect` for the workloads that the user selected in the browser. `steps` has the workloads that
 * would be changed, and `leftOut` has those that cannot be changed.
 */
export interface Plan {
  readonly steps: readonly (WorkloadRef & {
    readonly pods: number;
    readonly policy: string;
    readonly actions: readonly string[];
    readonly remarks: readonly string[];
  })[];
  readonly leftOut: readonly (WorkloadRef & { readonly reason: string })[];
  /** The number of selected workloads that need no change. */
  readonly unchanged: number;
}

/** The result of `POST /api/preview` and `POST /api/apply`. */
export interface Outcome {
  readonly plan?: Plan | undefined;
  /** The lines that the action would print on standard output in a terminal. `notes` has those for standard error. */
  readonly output: readonly string[];
  readonly notes: readonly string[];
  /**
   * The warnings, which are not repeated in `notes`. Each warning is an array of lines, because the server would escape
   * a line break inside a string.
   */
  readonly warnings: readonly (readonly string[])[];
  /** The lines that say what the changes leave unachieved, for example that other policies still deny programs. */
  readonly shortfall: readonly string[];
  readonly diff: readonly DiffLine[];
  /**
   * A hash of each write to the API server. When the user confirms a preview, the page sends these hashes to
   * `/api/apply`, which refuses any write that the preview did not show.
   */
  readonly changes: readonly string[];
  /** One line for each write that was stored or may have been stored. It is empty for a preview. */
  readonly written: readonly string[];
  /** The lines of the error message, or an empty array if the action succeeded. */
  readonly error: readonly string[];
  /** Set if the error is a refusal that the user can override, by repeating the action with this value as `accepted`. */
  readonly needed?: Accepted | undefined;
}

/** An action for selected workloads that the plugin is still applying. It goes on if its page is reloaded or closed. */
export interface RunningAction extends Progress {
  readonly id: string;
  readonly mode: PolicyMode;
  readonly deniesShells?: boolean;
  readonly workloads: number;
}

/** The result of `POST /api/progress`. */
export interface Progress {
  /** The latest line that the plugin has printed while it applies a change that the browser page requested. */
  readonly line: string;
}

/** The result of `POST /api/permission`. */
export interface Permission {
  /** A sentence that names the permission which the user lacks. It is absent if the user may take the action. */
  readonly denial?: string | undefined;
}
