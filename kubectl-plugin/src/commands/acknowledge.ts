import { quote } from '@runtime-enforcer/api/schema/field-error';
import { UsageError } from '../base/plugin-error.ts';
import { listObjects, POLICIES } from '../cluster/objects.ts';
import { policyName } from '../cluster/resource-names.ts';
import { formatTable } from '../output/table.ts';
import { planAcknowledgements, selectViolations } from '../plans/rules/acknowledgement.ts';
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
  const ids = [...new Set(idTexts.map(parseId))];
  const filter = await readViolationFilter(context, options);
  const isEverywhere = options.flag('all-namespaces');
  if ([ids.length > 0, filter !== undefined, options.flag('all')].filter(Boolean).length !== 1)
    throw new UsageError(
      'select the violations in exactly one way: with a policy and violation ids, with filters such as --workload, or with --all',
    );
  if (isEverywhere && name !== undefined)
    throw new UsageError('a policy cannot be combined with --all-namespaces');
  const connection = await context.connect();
  const { reader, namespace } = connection;
  const objects =
    operand === undefined
      ? await listObjects(reader, POLICIES, isEverywhere ? undefined : namespace)
      : await findPolicies(connection, operand);
  // If the user named a cluster policy that has a trial, `objects` holds two copies of it: first the enforced copy, and
  // then the trial's copy. The same violation ID can occur in both copies, so IDs refer only to the first.
  const chosen = ids.length > 0 ? objects.slice(0, 1) : objects;
  const targets = chosen
    .map((object) => selectViolations(object, ids.length > 0 ? ids : (filter ?? (() => true))))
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

function parseId(text: string): number {
  if (/^\d{1,15}$/.test(text)) return Number(text);
  throw new UsageError(`invalid violation id ${quote(text)}: must be a decimal integer`);
}
