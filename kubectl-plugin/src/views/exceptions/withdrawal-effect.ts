// Describes in one sentence what will be denied when an exception is removed.
import { toPolicyCopy, WITHOUT_EXCEPTIONS } from '@runtime-enforcer/api/policy/cluster-policy';
import { resolveRules } from '@runtime-enforcer/api/policy/effective-rules';
import { settingsIn } from '@runtime-enforcer/api/policy/exceptions/exception-edits';
import { describeScope, hasEnded } from '@runtime-enforcer/api/policy/exceptions/exceptions';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import {
  findMissing,
  hasNoSettings,
  type Settings,
  SWITCH_NAMES,
  SWITCHES,
} from '@runtime-enforcer/api/resources/rule-settings';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { formatSettings } from '@runtime-enforcer/api/policy/setting-texts';

/** A name that no container has. Looking it up gives the rules for the containers that the policy does not list. */
const OTHER_CONTAINER = '';

/** Returns a sentence that says what removing the exception will deny. `after` is the policy without the exception. */
export function describeWithdrawal(
  exception: PolicyException,
  after: WorkloadPolicy | ClusterWorkloadPolicy,
  nowMs: number,
): string {
  if (hasEnded(exception, nowMs)) return 'Nothing more will be denied, because the exception has ended.';
  const { namespace = WITHOUT_EXCEPTIONS, workload, image } = exception;
  const { spec } =
    'rulesByContainer' in after.spec
      ? (after as WorkloadPolicy)
      : toPolicyCopy(after as ClusterWorkloadPolicy, namespace);
  const containers =
    exception.container === undefined
      ? [OTHER_CONTAINER, ...spec.rulesByContainer.keys()]
      : [exception.container];
  const denying = containers
    .map((container) => resolveRules(spec, { container, workload, image }, nowMs))
    .filter(({ isRestricted, mode }) => isRestricted && mode === 'protect');
  const scope = describeScope(exception);
  if (denying.length === 0)
    return `Nothing will be denied in ${scope}, because the policy is in monitor mode there or does not restrict those containers.`;
  if (exception.mode === 'monitor')
    return `Every program that the policy does not allow will be denied in ${scope}.`;
  const lost = denying
    .map(({ executables }) => findMissing(executables, permissionsOf(exception)))
    .find((settings) => !hasNoSettings(settings));
  if (lost === undefined) return `Nothing more will be denied in ${scope}.`;
  const { allowed = [], allowedPatterns = [], ...others } = lost;
  const what = hasNoSettings(others)
    ? [...allowed, ...allowedPatterns].join(', ')
    : `What ${formatSettings(lost)} allows`;
  return `${what} will be denied in ${scope}, unless another rule allows it.`;
}

/** Returns those settings of an exception that let more programs run. */
function permissionsOf(exception: PolicyException): Settings {
  const { denied: _denied, violationArguments: _recorded, ...settings } = settingsIn(exception);
  const restricting = SWITCH_NAMES.filter(
    (name) =>
      Reflect.get(settings, name) === SWITCHES[name][SWITCHES[name].effect === 'restricts' ? 'on' : 'off'],
  );
  return Object.fromEntries(
    Object.entries(settings).filter(([name]) => !restricting.some((each) => each === name)),
  );
}
