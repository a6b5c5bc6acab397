// Generates the manual's table of where the agent finds credentials, from the same list that redaction uses.
import { CREDENTIAL_FORMS } from '@runtime-enforcer/api/credentials/credential-forms';

/** Returns the generated section of docs/reference/shell-commands.md. */
export function credentialReference(): string {
  const rows = CREDENTIAL_FORMS.map(
    ({ name, example }) => `| ${name} | \`${example.replaceAll('|', '\\|')}\` |`,
  );
  return ['| where the credential stands | example |', '| - | - |', ...rows].join('\n');
}
