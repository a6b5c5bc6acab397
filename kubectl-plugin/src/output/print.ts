import { quote } from '@runtime-enforcer/api/schema/field-error';
import { escapeInQuotes, escapeUnprintable } from '@runtime-enforcer/api/schema/printable-text';
import { yamlText } from '@runtime-enforcer/api/schema/yaml-text';
import { type KubeObject, withoutManagedFields } from '@runtime-enforcer/kube/kube-object';
import { isProse } from '../base/prose.ts';
import { UsageError } from '../base/plugin-error.ts';
import type { Terminal } from '../base/terminal.ts';
import { fillJsonPath } from './json-path.ts';
import { type Column, formatTable } from './table.ts';

export interface PrintedTable<Row> {
  readonly rows: readonly Row[];
  readonly columns: readonly Column<Row>[];
  readonly headers: boolean;
  /** The data to print with `-o json`, `yaml` or `jsonpath`. It defaults to `rows`. */
  readonly data?: readonly unknown[];
  /** The message that is printed to stderr instead of a table without rows. */
  readonly empty: string;
}

/** Prints JSON, YAML or a JSONPath template, with commands as text and with control characters escaped. */
export function printData(
  terminal: Terminal,
  format: DataFormat,
  data: Readonly<Record<string, unknown>> | readonly unknown[],
): void {
  const text = JSON.stringify(
    data,
    (_, value: unknown) => (isProse(value) ? terminal.printer.format(value) : value),
    2,
  );
  if (format.kind === 'json') {
    terminal.write(`${escapeInQuotes(text)}\n`);
    return;
  }
  // All formats must show the same values, and an exception's workload has its stored spelling only in JSON.
  const json = JSON.parse(text) as Readonly<Record<string, unknown>> | unknown[];
  if (format.kind === 'jsonpath') terminal.write(fillJsonPath(format.template, json, escapeUnprintable));
  else terminal.write(escapeInQuotes(yamlText(Array.isArray(json) ? { items: json } : json)));
}

/** Prints Kubernetes objects as kubectl does: wrapped in a `List`, unless `single` is set. */
export function printObjects(
  terminal: Terminal,
  format: Exclude<OutputFormat, { kind: 'table' }>,
  { objects, single, type }: Readonly<{ objects: readonly KubeObject[]; single: boolean; type: string }>,
): void {
  if (format.kind === 'name') {
    for (const { metadata } of objects) terminal.write(`${type}/${escapeUnprintable(metadata.name)}\n`);
    return;
  }
  const items = objects.map(withoutManagedFields);
  const list = { apiVersion: 'v1', kind: 'List', metadata: { resourceVersion: '' }, items };
  printData(terminal, format, single ? (items[0] ?? list) : list);
}

export function printRows<Row>(terminal: Terminal, format: OutputFormat, table: PrintedTable<Row>): void {
  const { rows, columns, headers, empty, data = rows } = table;
  if (isDataFormat(format)) printData(terminal, format, data);
  else if (rows.length === 0) terminal.note(empty);
  else {
    const wide = format.kind === 'table' && format.wide;
    terminal.write(formatTable(rows, columns, { wide, headers, width: terminal.screen?.widths.stdout }));
  }
}

type DataFormat = Readonly<{ kind: 'json' | 'yaml' } | { kind: 'jsonpath'; template: string }>;
export type OutputFormat = DataFormat | Readonly<{ kind: 'table'; wide: boolean } | { kind: 'name' }>;

const OUTPUT_FORMATS = ['table', 'wide', 'json', 'yaml', 'name', 'jsonpath'] as const;
const JSON_PATH = 'jsonpath=';

/**
 * Parses `-o`, and throws a UsageError unless the value is one of `formats`. A command that supports `csv` must handle
 * that value before this call. Listing `csv` in `formats` only adds it to the choices in the error message.
 */
export function parseOutputFormat(
  text = 'table',
  formats: readonly ((typeof OUTPUT_FORMATS)[number] | 'csv')[] = OUTPUT_FORMATS,
): OutputFormat {
  const kind = formats.find((format) => format === (text.startsWith(JSON_PATH) ? 'jsonpath' : text));
  if (kind === undefined || kind === 'csv') {
    const expected = `"${formats.slice(0, -1).join('", "')}" or "${formats.at(-1) ?? ''}"`;
    throw new UsageError(`invalid output ${quote(text)}, expected ${expected}`);
  }
  if (kind === 'table' || kind === 'wide') return { kind: 'table', wide: kind === 'wide' };
  if (kind !== 'jsonpath') return { kind };
  if (text === kind) throw new UsageError('output "jsonpath" requires a template, as in jsonpath={.kind}');
  return { kind, template: text.slice(JSON_PATH.length) };
}

export function isDataFormat(format: OutputFormat): format is DataFormat {
  return format.kind !== 'table' && format.kind !== 'name';
}
