// Warns of pods that will not start in protect mode because no agent can check them, such as pods under gVisor.
import { CONTAINER_EVENT } from '@runtime-enforcer/api/resources/container-event';
import { eventsOfPod } from '@runtime-enforcer/api/status/workloads/pod-containers';
import { distinct } from '../../base/prose.ts';
import { type Command, plugin } from '../../base/command.ts';
import { narrowestScope } from '../../evidence/narrow-scope.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';
import { ignoreUnreadable } from '@runtime-enforcer/kube/api-error';
import { type Pod, textOf } from '../../base/kube-types.ts';
import type { Warning } from '../../base/terminal.ts';
import { listObjects } from '../../cluster/objects.ts';
import { workloadOperand } from '../../rules/policy-exceptions.ts';
import type { ChangedNamespace, CheckInput, Findings } from './check.ts';
import { type Enforcement, listEnforcements } from './enforcement.ts';
import type { Workload } from '../../model/workload.ts';

const RUNTIME_CLASSES = { group: 'node.k8s.io', version: 'v1', plural: 'runtimeclasses' };
/**
 * Matches the usual names of RuntimeClass handlers that run pods on a kernel of their own, where the agent sees no
 * exec. A handler with another name is recognized only once an agent has reported it in an Event.
 */
const SANDBOX_NAME = /gvisor|runsc|kata/i;

/**
 * Warns of each workload whose new pods would be refused in protect mode, because no agent can check them. Each warning
 * has the commands that keep the workload in monitor mode.
 */
export async function checkSandboxed({ reader, namespaces }: CheckInput): Promise<Findings> {
  const findCause = await readCauses(reader, namespaces);
  const warnings: Warning[] = [];
  for (const changed of namespaces) {
    for (const workload of changed.namespace.activeWorkloads) {
      const cause = workload.specs.map(findCause).find((each) => each !== undefined);
      if (cause === undefined) continue;
      const commands = listEnforcements(changed, workload)
        .filter(({ applied, earlier }) => applied.isRefusable && earlier?.mode !== 'protect')
        .map((each) => toMonitorCommand(workload, each));
      if (commands.length === 0) continue;
      warnings.push({
        warning: `${workload.title}: protect mode refuses to start its pods, because the agent cannot check them (${cause}). To let them start unchecked, run:`,
        commands: distinct(commands),
      });
    }
  }
  return { warnings };
}

/** Returns a function that says why no agent can check a pod or a pod template, if that is known. */
async function readCauses(client: ApiClient, targets: readonly ChangedNamespace[]) {
  const hasClasses = targets.some(({ namespace }) =>
    namespace.specs.some(({ spec }) => spec?.runtimeClassName !== undefined),
  );
  const events = targets.flatMap(({ namespace }) => namespace.containerEvents ?? []);
  const classes = hasClasses
    ? ((await listObjects(client, RUNTIME_CLASSES, undefined).catch(ignoreUnreadable)) ?? [])
    : [];
  const handlers = new Map(classes.map((each) => [each.metadata.name, textOf(each['handler'])]));
  const unenforceable = Map.groupBy(
    events.filter(({ reason }) => reason === CONTAINER_EVENT.notEnforceable),
    ({ podName }) => podName,
  );
  return ({ metadata, spec }: Pod): string | undefined => {
    const name = spec?.runtimeClassName ?? '';
    if (SANDBOX_NAME.test(handlers.get(name) ?? name)) return `RuntimeClass ${name} has a kernel of its own`;
    return eventsOfPod(metadata, spec?.nodeName, unenforceable.get(metadata.name) ?? [])[0]?.message;
  };
}

/** Returns the command that lets a container start unchecked, also in later pods of the workload. */
function toMonitorCommand({ ref, namespace }: Workload, { applied, image }: Enforcement): Command {
  const scope = narrowestScope({ workloadKind: ref.kind, workloadName: ref.name, image });
  const option =
    scope?.image === undefined
      ? ['--workload', workloadOperand(scope?.workload ?? ref)]
      : ['--image', scope.image];
  return plugin`policy monitor ${applied.policy.metadata.name} ${option} -n ${namespace}`;
}
