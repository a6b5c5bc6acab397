import { quote } from '@runtime-enforcer/api/schema/field-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { listObjects, POLICIES } from '../cluster/objects.ts';
import { policyName } from '../cluster/resource-names.ts';
import { formatTable } from '../output/table.ts';
import { listSelectable, planAcknowledgements, selectViolations } from '../plans/rules/acknowledgement.ts';
import { createWriteCommand, EDITING } from '../plans/apply-plan.ts';
import { CONTINUE } from '../plans/plan.ts';
import { readViolationFilter } from '../model/violation-filter.ts';
import { violationColumns } from '../views/violations/violation-table.ts';
import { findPolicies } from '../cluster/policy-lookup.ts';

/**
 * Implements `policy ack`, which marks violations as handled. If the user selects violations with filters or `--all`
 * instead of by ID, the command lists them first. On a terminal, it then asks for confirmation, except with `--yes` or
 * `--dry-run`.
 */
export const acknowledge = createWriteCommand(EDITING, async (context, [operand, ...idTexts], options) => {
  const name = operand === undefined ? undefined : policyName(operand);
  const ids = [...new Set([...idTexts, ...options.texts('id')].map(parseId))];
  const isHarmless = options.flag('harmless');
  if (isHarmless && ids.length === 0)
    throw new UsageError('--harmless needs the ID of each violation that you have checked', 'pass --id ID');
  const filter = await readViolationFilter(context, options);
  const isEverywhere = options.flag('all-namespaces');
  if ([ids.length > 0, filter !== undefined, options.flag('all')].filter(Boolean).length !== 1)
    throw new UsageError(
      'select the violations in exactly one way: with a policy and violation ids, with filters such as --workload, or with --all',
    );
  if (isEverywhere && name !== undefined)
    throw new UsageError('a policy cannot be combined with --all-namespaces');
  if (isEverywhere && ids.length > 0) throw new UsageError('--id cannot be combined with --all-namespaces');
  const connection = await context.connect();
  const { reader, namespace } = connection;
  const objects =
    operand === undefined
      ? await listObjects(reader, POLICIES, isEverywhere ? undefined : namespace)
      : await findPolicies(connection, operand);
  // If the user named a cluster policy that has a trial, `objects` holds two copies of it: first the enforced copy, and
  // then the trial's copy. The same violation ID can occur in both copies, so IDs refer only to the first.
  let chosen = objects;
  if (ids.length > 0)
    chosen = operand === undefined ? [findHolder(objects, ids, isHarmless)] : objects.slice(0, 1);
  const targets = chosen
    .map((object) =>
      selectViolations(object, ids.length > 0 ? ids : (filter ?? (() => true)), { isHarmless }),
    )
    .filter(({ records }) => records.length > 0);
  if (targets.length === 0) return { notes: ['No violations found.'] };
  const rows = targets.flatMap(({ place, records }) =>
    records.map((record) => ({ namespace: place.namespace, policy: place.name, record })),
  );
  const columns = violationColumns(context.now(), rows, { places: true, namespaces: isEverywhere });
  return {
    summary:
      ids.length > 0 ? '' : formatTable(rows, columns, { width: context.terminal.screen?.widths.stdout }),
    async decide({ ask }) {
      const reason = options.text('reason') ?? (await ask('Reason for acknowledgement: ')) ?? '';
      return {
        ...planAcknowledgements(connection, targets, reason, context.now()),
        question: ids.length > 0 ? undefined : CONTINUE,
      };
    },
  };
});

/** Returns the one policy that has violations with these IDs. An ID is unique only within a policy, so there can be several. */
function findHolder(
  policies: readonly KubeObject[],
  ids: readonly number[],
  isHarmless: boolean,
): KubeObject {
  const holders = policies.filter((policy) =>
    listSelectable(policy, { isHarmless }).some(({ id }) => ids.includes(id)),
  );
  const [holder, other] = holders;
  if (holder === undefined)
    throw new PluginError(`no policy in this namespace has a violation with the ID ${ids.join(' or ')}`);
  if (other === undefined) return holder;
  const names = holders.map(({ metadata }) => metadata.name).join(', ');
  throw new UsageError(
    `several policies have a violation with the ID ${ids.join(' or ')}`,
    `name one of these policies: ${names}`,
  );
}

function parseId(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new UsageError(`invalid violation id ${quote(text)}: must be a decimal integer`);
}
