import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

interface AuditEvent {
  readonly user: { readonly username: string };
  readonly objectRef?: { readonly resource: string; readonly subresource?: string };
  readonly verb: string;
  readonly requestURI: string;
  readonly requestReceivedTimestamp: string;
  readonly responseStatus: { readonly code: number };
}

/** The API server's audit log of requests by service accounts. */
export interface AuditLog {
  readonly apiServerArguments: readonly string[];
  read(): Promise<AuditEvent[]>;
  remove(): Promise<void>;
}

export async function createAuditLog(): Promise<AuditLog> {
  const directory = await mkdtemp(join(tmpdir(), 'runtime-enforcer-audit-'));
  const policyFile = join(directory, 'policy.json');
  const logFile = join(directory, 'audit.log');
  const rules = [{ level: 'Metadata', userGroups: ['system:serviceaccounts'] }];
  const policy = { apiVersion: 'audit.k8s.io/v1', kind: 'Policy', omitStages: ['RequestReceived'], rules };
  await writeFile(policyFile, JSON.stringify(policy));
  return {
    apiServerArguments: [`--audit-policy-file=${policyFile}`, `--audit-log-path=${logFile}`],
    async read() {
      // The last line may be incomplete.
      const lines = (await readFile(logFile, 'utf8')).split('\n').slice(0, -1);
      return lines.map((line) => JSON.parse(line) as AuditEvent);
    },
    remove: () => rm(directory, { recursive: true, force: true }),
  };
}
