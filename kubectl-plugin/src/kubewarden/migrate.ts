import { toError } from '@runtime-enforcer/api/base/errors';
import { quote } from '@runtime-enforcer/api/schema/field-error';
import { ApiError } from '@runtime-enforcer/kube/api-error';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { EXIT_FINDING, EXIT_OK } from '../base/exit-code.ts';
import { PluginError } from '../base/plugin-error.ts';
import { POLICIES, policyOf } from '../cluster/objects.ts';
import { createWriteCommand, ROLLING } from '../plans/apply-plan.ts';
import { CONTINUE, saying } from '../plans/plan.ts';
import { type Migration, planMigration, policyKey, readFacts, titleOfObject } from './migration-plan.ts';
import { OLD_GROUP } from './old-group.ts';
import type { BindingChange, Changes, PolicyChange } from '../plans/changes.ts';
import type { ApiClient } from '@runtime-enforcer/kube/api-client';

const DONE = { create: 'Created', merge: 'Merged', relabel: 'Relabeled' } as const;

/**
 * The command `migrate`, which copies policies and proposals from the old API group, and changes the policy label of
 * their workloads. It deletes no object.
 */
export const migrate = createWriteCommand(ROLLING, async ({ connect }, _operands, options) => {
  const connection = await connect();
  const namespace = options.flag('all-namespaces') ? undefined : connection.namespace;
  const steps = planMigration(await readFacts(connection.client, namespace));
  const place = namespace === undefined ? 'any namespace' : `namespace ${quote(namespace)}`;
  if (steps.length === 0) return { steps: [saying(`Nothing to migrate from ${OLD_GROUP} in ${place}.`)] };
  const changes = steps.filter((step) => step.action !== 'skip');
  const failedPolicies = new Set<string>();
  async function write(change: Migration): Promise<void> {
    const { action, object, policy } = change;
    try {
      // Do not relabel a workload whose policy could not be created, because its new pods would not start.
      if (policy !== undefined && failedPolicies.has(policyKey(object, policy)))
        throw new PluginError(
          `its policy ${quote(policy)} could not be created, and its pods would not start without that policy`,
        );
      await change.write(connection);
    } catch (cause) {
      if (object.kind === POLICIES.kind) failedPolicies.add(objectKey(object));
      const reason = (cause instanceof ApiError && cause.serverMessage) || toError(cause).message;
      throw new PluginError(`cannot ${action} ${titleOfObject(object)}: ${reason}`, undefined, { cause });
    }
  }
  const preview = changes.map(({ action, text }) => `This will ${action} ${text}`);
  return {
    notes: steps.flatMap((step) =>
      step.action === 'skip' ? { warning: `skipping ${titleOfObject(step.object)}: ${step.reason}` } : [],
    ),
    changes: toChanges(connection.reader, changes),
    question: changes.length > 0 ? [...preview, ...CONTINUE] : undefined,
    parts: changes.map((each) => async () => {
      const report = {
        done: [`${DONE[each.action]} ${each.text}`],
        would: [`Would ${each.action} ${each.text}`],
      };
      return await Promise.resolve({ steps: [{ write: async () => await write(each), ...report }] });
    }),
    exitCode: changes.length < steps.length ? EXIT_FINDING : EXIT_OK,
  };
});

function toChanges(reader: ApiClient, migrations: readonly Migration[]): Changes {
  const policies: PolicyChange[] = [];
  const bindings: BindingChange[] = [];
  for (const { action, object, policy } of migrations) {
    const {
      kind = '',
      metadata: { namespace = '', name },
    } = object;
    if (action === 'relabel') bindings.push({ namespace, workload: { kind, name }, policy });
    else if (kind === POLICIES.kind) policies.push({ before: undefined, after: policyOf(object) });
  }
  return { reader, policies, bindings };
}
