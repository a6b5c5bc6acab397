import type { PolicyMode } from '@runtime-enforcer/api/resources/container-rules';
import { formatFieldError } from '@runtime-enforcer/api/schema/field-error';
import {
  formatDocumentError,
  formatPolicy,
  parseProposalDocuments,
} from '@runtime-enforcer/api/resources/policy-document';
import { promote } from '@runtime-enforcer/api/learning/promotion';
import { CommandError } from '../base/command-error.ts';
import { readBoundedFile } from '../base/bounded-file.ts';
import { writeFileAtomically } from '../base/atomic-file.ts';

/** Converts the proposals in a file to policies, and writes them atomically to `output` (`-`: returns them). */
export async function promoteFile(file: string, mode: PolicyMode, output: string): Promise<string> {
  const read = await readBoundedFile(file);
  if (!read.ok) throw new CommandError(`cannot read the proposal ${file}: ${read.problem}`);
  const parsed = parseProposalDocuments({ file, content: read.content });
  if (!parsed.ok) throw new CommandError(parsed.errors.map(formatDocumentError).join('\n'));
  const texts: string[] = [];
  const names: string[] = [];
  for (const proposal of parsed.values) {
    const promoted = promote(proposal, mode);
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
