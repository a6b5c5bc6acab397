// Generates `gen/descriptor.ts` from the protobuf definitions of NRI and ttrpc. With `--check`, it only verifies that
// file.

import { readFileSync, writeFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import protobuf from 'protobufjs';

const TARGET = new URL('gen/descriptor.ts', import.meta.url);
const SCALARS: Readonly<Record<string, string>> = { string: 'string', bool: 'boolean', bytes: 'Uint8Array' };

/** Returns the protobufjs descriptor and the types of the decoded messages, as TypeScript. */
function generateDescriptor(): string {
  const root = new protobuf.Root();
  for (const name of ['ttrpc.proto', 'nri.proto']) {
    protobuf.parse(readFileSync(new URL(`../../../proto/${name}`, import.meta.url), 'utf8'), root);
  }
  root.resolveAll();
  return [
    '// Generated from proto/ttrpc.proto and proto/nri.proto by agent/src/nri/generate.ts.',
    `export interface Messages {\n${renderTypes(root)}}\n`,
    `export const descriptor = ${JSON.stringify(root.toJSON(), null, 2)};\n`,
  ].join('\n');
}

function renderTypes(node: protobuf.ReflectionObject): string {
  if (node instanceof protobuf.Type)
    return `  ${node.name}: {\n${node.fieldsArray.map(renderField).join('')}  };\n`;
  return node instanceof protobuf.Namespace ? node.nestedArray.map(renderTypes).join('') : '';
}

function renderField({ name, type, resolvedType, repeated }: protobuf.Field): string {
  const isMessage = resolvedType instanceof protobuf.Type;
  const element = isMessage ? `Messages['${resolvedType.name}']` : (SCALARS[type] ?? 'number');
  if (repeated) return `    ${name}: ${element}[];\n`;
  return `    ${name}: ${element}${isMessage ? ' | null' : ''};\n`;
}

export function isDescriptorCurrent(): boolean {
  return readFileSync(TARGET, 'utf8') === generateDescriptor();
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  if (!process.argv.includes('--check')) {
    writeFileSync(TARGET, generateDescriptor());
  } else if (!isDescriptorCurrent()) {
    console.error('agent/src/nri/gen/descriptor.ts is not current: run `node agent/src/nri/generate.ts`');
    process.exitCode = 1;
  }
}
