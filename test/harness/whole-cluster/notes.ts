import { appendFile } from 'node:fs/promises';

/** Names the file for the suite's log, which is needed because vitest captures test output. */
export const NOTES_VARIABLE = 'RUNTIME_ENFORCER_E2E_NOTES';

/** Appends a line to the suite's log. */
export async function note(line: string): Promise<void> {
  const file = process.env[NOTES_VARIABLE];
  if (file !== undefined) await appendFile(file, `${line}\n`);
}
