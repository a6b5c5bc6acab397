import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { isAlreadyExists } from '@runtime-enforcer/kube/api-error';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { plugin } from '../base/command.ts';
import { prose } from '../base/prose.ts';
import { recordOf } from '../base/kube-types.ts';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import { objectAt, POLICIES, typeName, policyOf } from '../cluster/objects.ts';
import { namespaceOf, policiesFromFile } from '../cluster/policy-file.ts';
import { policyFromPresets } from '../drafts/presets.ts';
import { isDataFormat, parseOutputFormat, printData } from '../output/print.ts';
import { createWriteCommand, EDITING } from '../plans/apply-plan.ts';

/**
 * Implements `policy create`, which creates policies from a file or from presets. All policies of a file are validated
 * before the first is created.
 */
export const createPolicies = createWriteCommand(
  EDITING,
  async ({ terminal, flags, connect }, _operands, options) => {
    const file = options.text('filename');
    const presets = options.texts('from');
    const names = { name: options.text('name'), container: options.text('container') };
    if (file === undefined && presets.length === 0)
      throw new UsageError(
        'policy create needs --filename FILE or --from PRESET',
        'use -f - for standard input',
      );
    if (file !== undefined && (presets[0] ?? names.name ?? names.container) !== undefined)
      throw new UsageError('--filename cannot be combined with --from, --name or --container');
    const format = parseOutputFormat(options.text('output') ?? 'name', ['name', 'json', 'yaml']);
    const policies =
      file === undefined
        ? [{ policy: policyFromPresets(presets, names, terminal), writtenNamespace: '' }]
        : await policiesFromFile(file, terminal);
    const connection = await connect();
    const steps = policies.map((each) => {
      const namespace = namespaceOf(each, flags, connection);
      const object = objectIn(each.policy, namespace);
      const { name, title, create } = objectAt({ ...connection, namespace }, POLICIES, object.metadata.name);
      const remedy =
        file === undefined
          ? 'choose another name with --name'
          : prose`see what would change: ${plugin`policy diff ${name} -f ${file} -n ${namespace}`}`;
      const write = async () =>
        await create(object).catch((cause: unknown) => {
          throw isAlreadyExists(cause)
            ? new PluginError(`${title} already exists`, remedy, { cause })
            : cause;
        });
      return isDataFormat(format)
        ? { write, show: (created: unknown) => printData(terminal, format, recordOf(created ?? object)) }
        : { write, done: [`${typeName(POLICIES)}/${name} created`] };
    });
    const created = policies.map((each) => ({
      before: undefined,
      after: policyOf(objectIn(each.policy, namespaceOf(each, flags, connection))),
    }));
    return { changes: { reader: connection.reader, policies: created }, steps };
  },
);

function objectIn({ metadata: { name, labels, annotations }, spec }: WorkloadPolicy, namespace: string) {
  const metadata = { name, namespace, labels, annotations, ownerReferences: [] };
  return workloadPolicyObject({ metadata, spec }) as KubeObject;
}
