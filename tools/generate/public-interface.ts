import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { CommandSpec } from '@runtime-enforcer/kubectl-plugin/cli/command-spec';
import { ROOT } from '@runtime-enforcer/kubectl-plugin/cli/root-command';
import { KUBE_FLAGS } from '@runtime-enforcer/kubectl-plugin/cluster/kube-flags';
import { CHART } from '../host/repository.ts';
import { findVariables, FLAG_GROUPS } from './flag-reference.ts';
import { listMetrics } from './metric-reference.ts';
import { elementOf, fieldsOf, readResourceDefinitions, type SchemaNode } from './resource-definitions.ts';

export const RELEASED_INTERFACE = join(import.meta.dirname, 'released-interface.txt');

export interface Release {
  readonly version: string;
  /** The public names that this release added to those of the earlier releases, such as `flag agent --capacity`. */
  readonly entries: readonly string[];
}

/**
 * Reads the releases from released-interface.txt, oldest first. In that file, each release has a line that starts with
 * `release VERSION`, followed by one line for each public name that it added.
 */
export function readReleases(): Release[] {
  const [, ...sections] = readFileSync(RELEASED_INTERFACE, 'utf8').split(/^release /m);
  return sections.map((section) => {
    const [heading = '', ...entries] = section.trim().split('\n');
    return { version: heading.replace(/ .*/, ''), entries };
  });
}

/**
 * Returns the public names of this version, such as `flag agent --capacity`: the commands, flags, environment
 * variables, metrics and their labels, resource fields, chart values and alerts.
 */
export function currentInterface(): string[] {
  const flags = FLAG_GROUPS.flatMap(({ command, flags: specs }) => [
    `command ${command}`,
    ...Object.entries(specs).flatMap(([name, { short, env }]) => [
      `flag ${command} --${name}`,
      ...(short === undefined ? [] : [`flag ${command} -${short}`]),
      ...(env === undefined ? [] : [`variable ${env}`]),
    ]),
  ]);
  const metrics = Object.entries(listMetrics()).flatMap(([program, list]) =>
    list.flatMap(({ name, labelNames }) =>
      [name, ...labelNames.map((label) => `${name}{${label}}`)].map((each) => `metric ${program} ${each}`),
    ),
  );
  const entries = [
    ...flags,
    ...findVariables().map((name) => `variable ${name}`),
    ...metrics,
    ...pluginEntries({ ...ROOT, options: KUBE_FLAGS }),
    ...chartEntries(CHART),
  ];
  return [...new Set(entries)].toSorted();
}

function pluginEntries({ options = [], subcommands = [] }: CommandSpec, path = 'plugin'): string[] {
  const names = options.flatMap(({ flags }) => flags.split(/[ ,]+/).filter((word) => word.startsWith('-')));
  return [
    `command ${path}`,
    ...names.map((name) => `flag ${path} ${name}`),
    ...subcommands.flatMap((command) => pluginEntries(command, `${path} ${command.name}`)),
  ];
}

/** Returns the public names that a chart defines: the fields of its CRDs, its values and its alerts. */
function chartEntries(chart: string): string[] {
  const read = (file: string): string => readFileSync(join(chart, file), 'utf8');
  const names = (prefix: string, schema: SchemaNode): string[] =>
    Array.from(fieldsOf(schema)).flatMap(([path, field]) => [
      `${prefix} ${path}`,
      ...(elementOf(field).element.enum ?? []).map((choice) => `${prefix} ${path}=${String(choice)}`),
    ]);
  return [
    ...readResourceDefinitions(chart).flatMap(({ kind, schema }) => names(`field ${kind}`, schema)),
    ...names('value', JSON.parse(read('values.schema.json')) as SchemaNode),
    ...Array.from(read('files/alerts.yaml').matchAll(/- alert: (\w+)/g), ([, name = '']) => `alert ${name}`),
  ];
}
