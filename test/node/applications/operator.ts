import { strengthenProposal, promote } from '@runtime-enforcer/api/learning/promotion';
import {
  MANAGED_POLICY_NAME,
  NAMESPACE_NAME_LABEL,
  readClusterPolicy,
  toManagedPolicy,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { decideRecorded } from '@runtime-enforcer/api/policy/recorded-exec';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { parseWorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { formatFieldError, type Parsed } from '@runtime-enforcer/api/schema/field-error';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import { mayBeDropped } from '@runtime-enforcer/api/policy/remedy';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { parse } from 'yaml';
import { violationStatus } from '../../harness/plugin/cluster-contents.ts';
import type { CommandResult, PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import type { ImageTar } from '../../harness/vm/image-import.ts';
import type { Operator } from './operator-protocol.ts';

/** More than any test accepts. */
const MAX_COMMANDS = 4;

/**
 * Uses the packaged plugin and a real API server. In place of the controller, it copies a cluster policy into its
 * namespace, and stores the agent's violations.
 */
export function createOperator(
  runner: PluginRunner,
  images: readonly ImageTar[],
  note: (text: string) => void,
): Operator {
  const kubectl = async (line: string, input?: object): Promise<unknown> => {
    const options = input ? { input: JSON.stringify(input) } : {};
    return JSON.parse(outputOf(await runner.kubectl(`${line} -o json`.split(' '), options)));
  };
  const apply = async (object: object) => await kubectl('apply --server-side --force-conflicts -f -', object);

  async function read(namespace: string, name: string): Promise<WorkloadPolicy> {
    if (name !== MANAGED_POLICY_NAME)
      return valueOf(parseWorkloadPolicy(await kubectl(`get wp ${name} -n ${namespace}`)));
    const source = valueOf(readClusterPolicy(await kubectl(`get clusterworkloadpolicy ${namespace}`)));
    return valueOf(
      parseWorkloadPolicy(await apply(workloadPolicyObject(toManagedPolicy(source, namespace)))),
    );
  }

  async function changeCluster(verb: string, namespace: string, flags: string): Promise<string> {
    outputOf(await runner.plugin(`${verb} cluster --name ${namespace} ${flags} --yes --no-wait`));
    return toFile(await read(namespace, MANAGED_POLICY_NAME));
  }

  /**
   * Only `explain` offers to allow a changed program, or a shell that was denied. For the libraries and the files on volumes
   * that an operator recognises, the guide has one command. The execs have ended, so recording their texts does not help.
   */
  async function findCommand({ metadata: { name, namespace }, status }: WorkloadPolicy): Promise<string> {
    const isRecognised = (each: ViolationRecord) =>
      mayBeDropped(each) && (each.loadedAs === 'Library' || each.fileState === 'Volume');
    if (status?.violations.some(isRecognised))
      return `kubectl runtime-enforcer policy allow ${name} --from-violations -n ${namespace}`;
    const questions = (status?.violations ?? []).map((each) => [
      'explain',
      each.podName,
      each.executablePath,
      '-c',
      each.containerName,
    ]);
    for (const words of [['violations', name], ...questions]) {
      const { stdout, stderr } = await runner.plugin([...words, '-n', namespace]);
      note(`${stdout}${stderr}`);
      const [line] =
        new RegExp(`kubectl runtime-enforcer policy (allow|set) ${name} (?!.*violationArguments).*`).exec(
          stdout + stderr,
        ) ?? [];
      if (line !== undefined) return line;
    }
    throw new Error(`no command is printed for ${JSON.stringify(status?.violations)}`);
  }

  return {
    async protect(namespace, flags) {
      await apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
      return await changeCluster('protect', namespace, `-l ${NAMESPACE_NAME_LABEL}=${namespace} ${flags}`);
    },
    unprotect: async (namespace, flags) => await changeCluster('unprotect', namespace, flags),
    promote(text) {
      const proposal = valueOf(parseWorkloadPolicyProposal(parse(text)));
      const result = strengthenProposal(proposal, undefined, { restricts: false, deniesDrift: true });
      if (!result.ok) throw new Error(result.problems.join());
      return Promise.resolve(toFile(valueOf(promote(result.proposal, 'protect'))));
    },
    async remedy(file, lines) {
      const { metadata } = valueOf(parseWorkloadPolicy(await apply(parse(file) as object)));
      const commands: string[] = [];
      for (let open = lines.map((line, id) => ({ ...line, id })); commands.length < MAX_COMMANDS;) {
        const policy = await read(metadata.namespace, metadata.name);
        const store = async () => {
          const patch = JSON.stringify([{ op: 'add', path: '/status', value: violationStatus(open) }]);
          const words = [
            'patch',
            'wp',
            metadata.name,
            '-n',
            metadata.namespace,
            '--subresource=status',
            '--type=json',
          ];
          const stored = outputOf(await runner.kubectl([...words, '-p', patch, '-o', 'json']));
          return valueOf(parseWorkloadPolicy(JSON.parse(stored)));
        };
        const left = ((await store()).status?.violations ?? []).filter(
          (each) =>
            decideRecorded(rulesForRecord(policy.spec, each, Date.now()), each).outcome === 'violation',
        );
        if (left.length === 0 && (commands.length > 0 || lines.length === 0))
          return { policy: toFile(policy), commands };
        open = open.filter(({ id }) => left.some((each) => each.id === id));
        const line = await findCommand(await store());
        const applied = await runner.command(line);
        note(`$ ${line}\n${outputOf(applied)}${applied.stderr}`);
        commands.push(line);
      }
      throw new Error(`violations remain after:\n${commands.join('\n')}`);
    },
    async draft(image) {
      const archive = images.find(({ ref }) => ref === image)?.tarPath ?? '';
      const result = await runner.plugin(['generate', 'image', archive, '-o', 'json']);
      const { spec } = JSON.parse(outputOf(result)) as {
        spec: { rulesByContainer: { main: { executables: { allowed: string[] } } } };
      };
      return { paths: spec.rulesByContainer.main.executables.allowed, warnings: result.stderr };
    },
  };
}

function toFile({ metadata: { name, namespace, labels }, spec }: WorkloadPolicy): string {
  const metadata = { name, namespace, labels, annotations: new Map(), ownerReferences: [] };
  return yamlText(workloadPolicyObject({ metadata, spec }));
}

function valueOf<T>(parsed: Parsed<T>): T {
  if (!parsed.ok) throw new Error(parsed.errors.map(formatFieldError).join('\n'));
  return parsed.value;
}

function outputOf({ code, stdout, stderr }: CommandResult): string {
  if (code !== 0) throw new Error(`exit code ${String(code)}:\n${stdout}${stderr}`);
  return stdout;
}
