import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const DEFINITION = /^\{\{- define "(.+)" -\}\}\n([^]*?)\n\{\{- end \}\}$/gm;
const INCLUSION = / \{\{- include "(.+)" \. \| nindent (\d+) \}\}/g;

/** A file of the chart's folder `templates/crd` as Helm renders it, with the shared schemas included. */
export function renderCrd(folder: string, file: string): string {
  const read = (name: string): string => readFileSync(join(folder, name), 'utf8');
  const definitions = readdirSync(folder)
    .filter((name) => name.endsWith('.tpl'))
    .flatMap((name) => Array.from(read(name).matchAll(DEFINITION)));
  const schemas = new Map(definitions.map(([, name, body]) => [name, body]));
  const expand = (template: string): string =>
    template.replaceAll(INCLUSION, (_, name: string, indent: string) => {
      const schema = schemas.get(name);
      if (schema === undefined) throw new Error(`${file} includes ${name}, which is not defined`);
      return `\n${expand(schema)}`.replaceAll('\n', `\n${' '.repeat(Number(indent))}`);
    });
  return expand(read(file)).replaceAll(/^\{\{- (if|end) .*\n/gm, '');
}
