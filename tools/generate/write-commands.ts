import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { ROOT } from '@runtime-enforcer/kubectl-plugin/cli/root-command';
import { withReference } from './command-reference.ts';

const DOCUMENT = join(import.meta.dirname, '../../docs/reference/commands.md');

await writeFile(DOCUMENT, withReference(await readFile(DOCUMENT, 'utf8'), ROOT));
