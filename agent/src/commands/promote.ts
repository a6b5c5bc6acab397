import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import {
  formatDocumentError,
  formatPolicy,
  parseProposalDocuments,
  resourceDocuments,
} from '@runtime-enforcer/api/resources/policy-document';
import { containersOf } from '@runtime-enforcer/api/learning/hook-command';
import { promote, strengthenProposal } from '@runtime-enforcer/api/learning/promotion';
import { toPolicyKey } from '@runtime-enforcer/api/resources/policy-key';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { fieldAt } from '@runtime-enforcer/api/schema/validators';
import { readYaml } from '@runtime-enforcer/api/schema/yaml-document';
import { CommandError } from '../base/command-error.ts';
import { readBoundedFile } from '../base/bounded-file.ts';
import { writeFileAtomically } from '../base/atomic-file.ts';

/** The fields that hold the pod spec in a Pod, in a workload such as a Deployment, and in a CronJob. */
const POD_SPEC_FIELDS = ['spec', 'spec.template.spec', 'spec.jobTemplate.spec.template.spec'];

export interface PromoteOptions {
  readonly file: string;
  readonly mode: PolicyMode;
  readonly output: string;
  readonly restrict?: { readonly workloadFile: string | undefined };
  /** Set by `--yes`: write a policy in protect mode even if it would deny a program that was learned. */
  readonly insists?: boolean;
}

/**
 * Implements `agent promote`: converts the proposals in a file to policies, and writes them atomically to `output`.
 * Returns the text to print, which is the policies themselves if `output` is `-`.
 */
export async function promoteFile(options: PromoteOptions, note: (line: string) => void): Promise<string> {
  const { file, mode, output, restrict } = options;
  const read = await readBoundedFile(file);
  if (!read.ok) throw new CommandError(`cannot read the proposal ${file}: ${read.problem}`);
  const parsed = parseProposalDocuments({ file, content: read.content });
  if (!parsed.ok) throw new CommandError(parsed.errors.map(formatDocumentError).join('\n'));
  const workloadFile = restrict?.workloadFile;
  if (workloadFile !== undefined && parsed.values.length > 1)
    throw new CommandError(`--workload describes one workload, and ${file} has several proposals`);
  const podSpec = workloadFile === undefined ? undefined : await readPodSpec(workloadFile);
  const texts: string[] = [];
  const names: string[] = [];
  for (const proposal of parsed.values) {
    const promoted = promote(strengthen(proposal, podSpec, options, note), mode);
    if (!promoted.ok) {
      throw new CommandError(
        promoted.errors.map((error) => `${file}: ${formatFieldError(error)}`).join('\n'),
      );
    }
    names.push(`${promoted.value.metadata.namespace}/${promoted.value.metadata.name}`);
    texts.push(formatPolicy(promoted.value));
  }
  const text = texts.join('---\n');
  if (output === '-') return text;
  try {
    await writeFileAtomically(output, text);
  } catch (cause) {
    throw new CommandError(`cannot write the policy to ${output}`, { cause });
  }
  return `${names.join(', ')} written to ${output} in mode ${mode}\n`;
}

function strengthen(
  proposal: WorkloadPolicyProposal,
  podSpec: unknown,
  { mode, restrict, insists = false }: PromoteOptions,
  note: (line: string) => void,
): WorkloadPolicyProposal {
  const result = strengthenProposal(proposal, podSpec, {
    restricts: restrict !== undefined,
    deniesDrift: false,
  });
  const title = toPolicyKey(proposal.metadata);
  if (!result.ok) throw new CommandError(`${title} cannot be restricted: ${result.problems.join('; ')}`);
  for (const line of result.notes) note(line);
  if (result.denials.length > 0 && mode === 'protect' && !insists)
    throw new CommandError(
      `${title} would deny programs that were learned for this workload; use --mode monitor, or pass --yes to write the policy anyway`,
    );
  return result.proposal;
}

async function readPodSpec(file: string): Promise<unknown> {
  const read = await readBoundedFile(file);
  if (!read.ok) throw new CommandError(`cannot read the workload ${file}: ${read.problem}`);
  const yaml = readYaml(read.content);
  if (!yaml.ok)
    throw new CommandError(
      yaml.errors.map((error) => formatDocumentError({ file, field: '', ...error })).join('\n'),
    );
  const specs = resourceDocuments(yaml.documents)
    .flatMap(({ data }) => POD_SPEC_FIELDS.map((field) => fieldAt(data, field.split('.'))))
    .filter((spec) => containersOf(spec).size > 0);
  if (specs.length === 1) return specs[0];
  throw new CommandError(`${file} has ${specs.length} pods or workloads with containers; expected one`);
}
