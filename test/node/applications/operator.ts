import { strengthenProposal, promote } from '@runtime-enforcer/api/learning/promotion';
import {
  POLICY_COPY_NAME,
  NAMESPACE_NAME_LABEL,
  readClusterPolicy,
  toPolicyCopy,
  toTrialPolicy,
  TRIAL_POLICY_NAME,
} from '@runtime-enforcer/api/policy/cluster-policy';
import { decideRecorded, mayBeDropped } from '@runtime-enforcer/api/policy/recorded-exec';
import { workloadPolicyObject } from '@runtime-enforcer/api/resources/plain-object';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import { parseWorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { formatFieldError, type Parsed } from '@runtime-enforcer/api/schema/field-error';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { rulesForRecord } from '@runtime-enforcer/api/policy/effective-rules';
import type { ViolationRecord } from '@runtime-enforcer/api/resources/violation';
import { advise } from '@runtime-enforcer/kubectl-plugin/advice/adviser';
import { findApplied } from '@runtime-enforcer/kubectl-plugin/advice/outlets';
import { isStartedByApplicationShell } from '@runtime-enforcer/kubectl-plugin/advice/suspicion';
import { isShell } from '@runtime-enforcer/api/shell/known-programs';
import { policyOperand } from '../../../kubectl-plugin/src/views/advice/violation-remedies.ts';
import { shellWord } from '@runtime-enforcer/kubectl-plugin/base/shell-word';
import { parse } from 'yaml';
import { violationStatus } from '../../harness/plugin/cluster-contents.ts';
import type { CommandResult, PluginRunner } from '../../harness/plugin/plugin-runner.ts';
import type { ViolationLine } from '../../harness/runtime/enforcer.ts';
import type { ImageTar } from '../../harness/vm/image-import.ts';
import type { Operator } from './operator-protocol.ts';

/** More than any test accepts. */
const MAX_COMMANDS = 4;

type NumberedLine = ViolationLine & { readonly id: number };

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
    if (name !== POLICY_COPY_NAME && name !== TRIAL_POLICY_NAME)
      return valueOf(parseWorkloadPolicy(await kubectl(`get wp ${name} -n ${namespace}`)));
    const source = valueOf(readClusterPolicy(await kubectl(`get clusterworkloadpolicy ${namespace}`)));
    const toPolicy = name === TRIAL_POLICY_NAME ? toTrialPolicy : toPolicyCopy;
    const policy = toPolicy(source, namespace);
    if (policy === undefined) throw new Error(`the cluster policy ${namespace} has no trial`);
    return valueOf(parseWorkloadPolicy(await apply(workloadPolicyObject(policy))));
  }

  /** Replaces the violations in the status of a policy. */
  async function store(
    { namespace, name }: { readonly namespace: string; readonly name: string },
    violations: readonly NumberedLine[],
  ): Promise<WorkloadPolicy> {
    const value = violationStatus(violations.map((each) => ({ ...each })));
    const patch = JSON.stringify([{ op: 'add', path: '/status', value }]);
    const words = `patch wp ${name} -n ${namespace} --subresource=status --type=json -o json`.split(' ');
    const stored = outputOf(await runner.kubectl([...words, '-p', patch]));
    return valueOf(parseWorkloadPolicy(JSON.parse(stored)));
  }

  /** Runs a command line that must succeed, and returns all that it prints. */
  async function type(line: string): Promise<string> {
    const result = await runner.command(line);
    const printed = outputOf(result) + result.stderr;
    note(`$ ${line}\n${printed}`);
    return printed;
  }

  async function changeCluster(verb: string, namespace: string, flags: string): Promise<string> {
    await type(`kubectl runtime-enforcer ${verb} cluster --name ${namespace} ${flags} --yes --no-wait`);
    return toFile(await read(namespace, POLICY_COPY_NAME));
  }

  /** Stores the violations of a managed policy, and returns all that `explain` prints for the first one. */
  async function explainFirst(namespace: string, lines: readonly ViolationLine[]): Promise<string> {
    const { podName = '', executablePath = '', containerName = '' } = lines[0] ?? {};
    await store({ namespace, name: POLICY_COPY_NAME }, withIds(lines));
    const words = ['explain', podName, executablePath, '-c', containerName, '-n', namespace];
    const { stdout, stderr } = await runner.plugin(words);
    note(stdout + stderr);
    return stdout + stderr;
  }

  /**
   * Only `explain` offers to allow a changed program, or a shell that was denied. For the libraries, the files on volumes
   * and the programs of a shell text that an operator recognises, the guide has one command.
   */
  async function findCommand(policy: WorkloadPolicy): Promise<string> {
    const {
      metadata: { name, namespace },
      status,
    } = policy;
    const isRecognised = (each: ViolationRecord) =>
      (mayBeDropped(each) && (each.loadedAs === 'Library' || each.fileState === 'Volume')) ||
      isStartedByApplicationShell(each, status?.violations ?? []);
    if (status?.violations.some(isRecognised)) {
      // A file that the container wrote is allowed only by its ID, so the operator names what the command can allow.
      const ids = advise({ policy, policies: [policy], nowMs: Date.now() }, status.violations)
        .filter(({ options }) => {
          const option = findApplied(options, '--from-violations --id');
          return option !== undefined && option.flag === undefined;
        })
        .map(({ exec }) => ` --id ${exec.id}`);
      return `kubectl runtime-enforcer policy allow ${name} --from-violations${ids.join('')} -n ${namespace}`;
    }
    const questions = (status?.violations ?? []).map((each) => [
      'explain',
      each.podName,
      each.executablePath,
      '-c',
      each.containerName,
    ]);
    let isUnlistable = false;
    for (const words of [['violations', name], ...questions]) {
      const { stdout, stderr } = await runner.plugin([...words, '-n', namespace]);
      note(`${stdout}${stderr}`);
      const advice = stdout + stderr;
      const [line] =
        new RegExp(`kubectl runtime-enforcer policy (allow|set) ${policyOperand(policy)} .*`).exec(advice) ??
        [];
      // A rule for one of several varying commands would not let the next one run.
      if (line !== undefined && !advice.includes('To allow only this one')) return line;
      isUnlistable ||= advice.includes('shell-commands.md#when-no-rule-is-possible');
    }
    const shell = status?.violations.find(({ executablePath }) => isShell(executablePath));
    if (isUnlistable && shell !== undefined) return toLastResort(policy, shell);
    throw new Error(`no command is printed for ${JSON.stringify(status?.violations)}`);
  }

  return {
    async protect(namespace, flags) {
      await apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
      return await changeCluster('protect', namespace, `-l ${NAMESPACE_NAME_LABEL}=${namespace} ${flags}`);
    },
    unprotect: async (namespace, flags) => await changeCluster('unprotect', namespace, flags),
    async record(namespace) {
      await type(
        `kubectl runtime-enforcer policy set ${POLICY_COPY_NAME} main violationArguments=Record -n ${namespace}`,
      );
      return toFile(await read(namespace, POLICY_COPY_NAME));
    },
    trial: async (namespace) => toFile(await read(namespace, TRIAL_POLICY_NAME)),
    async follow(namespace, lines, label) {
      await store({ namespace, name: TRIAL_POLICY_NAME }, withIds(lines));
      const printed = await type(`kubectl runtime-enforcer violations -n ${namespace}`);
      // Only a preview prints the last resort.
      const preview = `kubectl runtime-enforcer protect cluster --name ${namespace} -l ${NAMESPACE_NAME_LABEL}=${namespace} --restrict --yes --no-wait`;
      const source = label === 'As the last resort' ? await type(preview) : printed;
      for (const line of listPrinted(source, label)) await type(line);
      return { printed, trial: toFile(await read(namespace, TRIAL_POLICY_NAME)) };
    },
    async choose(namespace, lines, pattern) {
      const printed = await explainFirst(namespace, lines);
      const commands = printed.match(/kubectl runtime-enforcer .*/g) ?? [];
      const [line, ...others] = commands.filter((each) => each.includes(shellWord(pattern)));
      if (line === undefined || others.length > 0)
        throw new Error(`expected one command with ${pattern} in:\n${printed}`);
      return printed + (await type(line));
    },
    async explain(namespace, lines) {
      const printed = await explainFirst(namespace, lines);
      return printed + (await type(findPrinted(printed, 'To allow')));
    },
    promote(text) {
      const proposal = valueOf(parseWorkloadPolicyProposal(parse(text)));
      const result = strengthenProposal(proposal, undefined, { restricts: false, deniesDrift: true });
      if (!result.ok) throw new Error(result.problems.join());
      return Promise.resolve(toFile(valueOf(promote(result.proposal, 'protect'))));
    },
    async remedy(file, lines) {
      const { metadata } = valueOf(parseWorkloadPolicy(await apply(parse(file) as object)));
      const commands: string[] = [];
      for (let open = withIds(lines); commands.length < MAX_COMMANDS;) {
        const policy = await read(metadata.namespace, metadata.name);
        const left = ((await store(metadata, open)).status?.violations ?? []).filter(
          (each) =>
            decideRecorded(rulesForRecord(policy.spec, each, Date.now()), each).outcome === 'violation',
        );
        if (left.length === 0 && (commands.length > 0 || lines.length === 0))
          return { policy: toFile(policy), commands };
        open = open.filter(({ id }) => left.some((each) => each.id === id));
        const line = await findCommand(await store(metadata, open));
        await type(line);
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

/** The commands that follow the sentences of a label. There is at least one. */
function listPrinted(printed: string, label: string): string[] {
  const lines = printed.match(new RegExp(String.raw`(?<=${label}[^:]*:\s+)kubectl runtime-enforcer .*`, 'g'));
  if (lines === null) throw new Error(`expected a command after "${label}" in:\n${printed}`);
  return [...new Set(lines)];
}

function findPrinted(printed: string, label: string): string {
  const [line = '', ...others] = listPrinted(printed, label);
  if (others.length > 0) throw new Error(`expected one command after "${label}" in:\n${printed}`);
  return line;
}

/** The command of the manual for the last resort, which the advice on a violation only links. */
function toLastResort(
  { metadata }: WorkloadPolicy,
  {
    containerName,
    executablePath,
    reason,
    caller = '',
    workloadKind = '',
    workloadName = '',
  }: ViolationRecord,
): string {
  const setting = reason === 'Unlisted' ? `allowedInScripts+=${executablePath}` : `shellCallers+=${caller}`;
  const words = [metadata.name, containerName, setting, '-n', metadata.namespace];
  return `kubectl runtime-enforcer policy set ${words.map(shellWord).join(' ')} --workload ${workloadKind.toLowerCase()}/${workloadName}`;
}

function withIds(lines: readonly ViolationLine[]): NumberedLine[] {
  return lines.map((line, id) => ({ ...line, id }));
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
