// Generates the files in `gen/` from the protobuf definitions of NRI and ttrpc. With `--check`, it only verifies
// those files.

import { readFileSync, writeFileSync } from 'node:fs';
import { listMessageTypes, renderCodecs } from '@runtime-enforcer/rpc/protobuf-source';
import protobuf from 'protobufjs';

const NOTE = '// Generated from proto/ttrpc.proto and proto/nri.proto by agent/src/nri/generate.ts.\n';
const SCALARS: Readonly<Record<string, string>> = { string: 'string', bool: 'boolean', bytes: 'Uint8Array' };

/** Returns the contents of the generated files: the codecs, and the types of the decoded messages. */
function generateFiles(): ReadonlyMap<URL, string> {
  const root = new protobuf.Root();
  for (const name of ['ttrpc.proto', 'nri.proto']) {
    protobuf.parse(readFileSync(new URL(`../../../proto/${name}`, import.meta.url), 'utf8'), root);
  }
  root.resolveAll();
  const types = listMessageTypes(root);
  const messages = `export interface Messages {\n${types.map(renderType).join('')}}\n`;
  return new Map([
    [new URL('gen/codecs.ts', import.meta.url), NOTE + renderCodecs(types, ({ name }) => name)],
    [new URL('gen/messages.ts', import.meta.url), NOTE + messages],
  ]);
}

function renderType({ name, fieldsArray }: protobuf.Type): string {
  return `  ${name}: {\n${fieldsArray.map(renderField).join('')}  };\n`;
}

function renderField({ name, type, resolvedType, repeated }: protobuf.Field): string {
  const isMessage = resolvedType instanceof protobuf.Type;
  const element = isMessage ? `Messages['${resolvedType.name}']` : (SCALARS[type] ?? 'number');
  if (repeated) return `    ${name}: ${element}[];\n`;
  return `    ${name}: ${element}${isMessage ? ' | null' : ''};\n`;
}

export function isGeneratedCodeCurrent(): boolean {
  return generateFiles()
    .entries()
    .every(([file, text]) => readFileSync(file, 'utf8') === text);
}

if (import.meta.main) {
  if (!process.argv.includes('--check')) {
    for (const [file, text] of generateFiles()) writeFileSync(file, text);
  } else if (!isGeneratedCodeCurrent()) {
    console.error('agent/src/nri/gen/ is not current: run `npm run generate`');
    process.exitCode = 1;
  }
}
