// Reads and writes one proposal file of the standalone agent. Users may edit or remove the file at any time.

import { mkdir, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isDnsLabel, isDnsSubdomain } from '@runtime-enforcer/api/schema/kubernetes-name';
import {
  formatDocumentError,
  formatProposal,
  parseProposalDocuments,
} from '@runtime-enforcer/api/resources/policy-document';
import type { WorkloadPolicyProposal } from '@runtime-enforcer/api/resources/workload-policy-proposal';
import { writeFileAtomically } from '../base/atomic-file.ts';
import { readBoundedFile } from '../base/bounded-file.ts';

/** The longest file name that Linux file systems accept (`NAME_MAX`). */
const MAX_FILE_NAME_BYTES = 255;
export const PROPOSAL_EXTENSION = '.yaml';

/** A proposal file cannot be read or written. The message names the file. */
export class ProposalFileError extends Error {
  override readonly name = 'ProposalFileError';
}

export interface ProposalFile {
  readonly path: string;
  /**
   * Reads the proposal, or returns undefined if the file is missing. Rejects with a {@link ProposalFileError} if the
   * file is unreadable or holds anything else.
   */
  read(): Promise<WorkloadPolicyProposal | undefined>;
  /** Replaces the file. Rejects with a {@link ProposalFileError}. */
  write(proposal: WorkloadPolicyProposal): Promise<void>;
}

/**
 * Returns an object that reads and writes the proposal file `DIRECTORY/NAMESPACE/NAME.yaml`. Returns undefined if the
 * name is too long for a file, or if the namespace or the name is invalid. An invalid name such as `../x` could point
 * outside the directory.
 */
export function createProposalFile(
  directory: string,
  namespace: string,
  name: string,
): ProposalFile | undefined {
  if (!isDnsLabel(namespace) || !isDnsSubdomain(name)) return undefined;
  if (name.length + PROPOSAL_EXTENSION.length > MAX_FILE_NAME_BYTES) return undefined;
  const path = join(directory, namespace, `${name}${PROPOSAL_EXTENSION}`);
  /** The proposal as last read or written. It is reused while the file's inode, size and timestamps are unchanged. */
  let last: { readonly signature: string; readonly proposal: WorkloadPolicyProposal } | undefined;

  return {
    path,
    async read() {
      const signature = await signatureOf(path);
      if (signature === undefined) {
        last = undefined;
        return undefined;
      }
      if (last?.signature === signature) return last.proposal;
      const read = await readBoundedFile(path);
      if (!read.ok) throw new ProposalFileError(`cannot read the proposal ${path}: ${read.problem}`);
      const parsed = parseProposalDocuments({ file: path, content: read.content });
      if (!parsed.ok) {
        const [first] = parsed.errors;
        throw new ProposalFileError(
          `${first === undefined ? path : formatDocumentError(first)}; correct or remove the file`,
        );
      }
      const [proposal, second] = parsed.values;
      const isOurs = proposal?.metadata.name === name && proposal.metadata.namespace === namespace;
      if (!isOurs || second !== undefined) {
        throw new ProposalFileError(
          `${path} must contain only the proposal ${namespace}/${name}; move the file elsewhere`,
        );
      }
      last = { signature, proposal };
      return proposal;
    },
    async write(proposal) {
      try {
        await mkdir(dirname(path), { recursive: true });
        await writeFileAtomically(path, formatProposal(proposal));
        const signature = await signatureOf(path);
        last = signature === undefined ? undefined : { signature, proposal };
      } catch (cause) {
        last = undefined;
        throw new ProposalFileError(`cannot write the proposal ${path}`, { cause });
      }
    },
  };
}

async function signatureOf(path: string): Promise<string | undefined> {
  try {
    const { dev, ino, size, mtimeNs, ctimeNs } = await stat(path, { bigint: true });
    return [dev, ino, size, mtimeNs, ctimeNs].join(':');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new ProposalFileError(`cannot read the proposal ${path}`, { cause: error });
  }
}
