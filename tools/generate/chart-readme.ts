import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { parse } from 'yaml';
import { CHART } from '../host/repository.ts';
import { describeChoices } from './chart-values.ts';
import { SharedDescriptions } from './markdown.ts';
import type { SchemaNode } from './resource-definitions.ts';

const INTRODUCTION = `# runtime-enforcer

This Helm chart installs Runtime Enforcer, which decides in the Linux kernel which programs each container may start. By
default, the chart needs cert-manager and its CSI driver. To install without them, add \`--set certificates.mode=generated\`.
The manual covers [installation](../../docs/operate/install.md), [upgrades](../../docs/operate/upgrade.md),
[uninstallation](../../docs/operate/upgrade.md#uninstall) and the [alert runbooks](../../docs/runbooks.md).

\`\`\`text
helm install runtime-enforcer charts/runtime-enforcer -n runtime-enforcer --create-namespace
\`\`\`

The chart comes with two values files, which you pass to Helm with \`-f\`. If you install the chart from a
registry, \`helm pull --untar\` gives you the files.

- \`values-production.yaml\` has the values of the [installation for production](../../docs/operate/install.md) that
  suit every cluster.
- \`values-kube-prometheus-stack.yaml\` turns on the alerts and the dashboard for kube-prometheus-stack.

## Layers

You can set many values in three places, or layers: under \`global\`, under \`common\`, and in the block of one component,
such as \`agent\`. The chart reads the layers in that order. How it combines them depends on the value:

- For these values, the last layer that is not empty replaces the earlier layers: \`logLevel\`, \`priorityClassName\`, \`tolerations\`, \`topologySpreadConstraints\`, \`extraEnvFrom\`.
- These maps are merged, and if two layers have the same key, the later layer wins: \`labels\`, \`annotations\`, \`podLabels\`, \`podAnnotations\`, \`nodeSelector\`, \`affinity\`, \`serviceAccount.annotations\`.
- These lists are joined: \`imagePullSecrets\`, \`extraEnv\`, \`extraVolumes\`, \`extraVolumeMounts\`.

For example, with \`common.logLevel: warn\` and \`agent.logLevel: debug\`, the agent logs at the level debug, and the
controller at the level warn.

The labels and annotations apply to all objects except the CRDs and \`extraObjects\`.

## Values

\`npm run generate\` generates this reference from \`values.yaml\` and \`values.schema.json\`. The chart rejects unknown keys, except under
\`global\` and in objects that it only passes on, such as the items of \`extraVolumes\`.`;

/** The descriptions of a value that several components have differ only in these words. */
const COMPONENT = /\bthe (?:agent|controller|debugger|collector)'s\b/g;

/** Generates the chart's README from the default values and their schema. */
export async function createChartReadme(): Promise<string> {
  const [values, schema] = await Promise.all(
    ['values.yaml', 'values.schema.json'].map(
      async (name) => parse(await readFile(join(CHART, name), 'utf8')) as unknown,
    ),
  );
  const blocks = describeGroup(schema as SchemaNode, values, [], new SharedDescriptions());
  return `${[INTRODUCTION, ...blocks].join('\n\n')}\n`;
}

/** Returns Markdown blocks: a list of the group's values, then a section for each nested group. */
function describeGroup(
  group: SchemaNode,
  defaults: unknown,
  parents: readonly string[],
  shared: SharedDescriptions,
): string[] {
  const items: string[] = [];
  const sections: string[] = [];
  for (const [key, property] of Object.entries(group.properties ?? {})) {
    const path = [...parents, key];
    const name = `\`${path.join('.')}\``;
    const value = isJsonObject(defaults) ? defaults[key] : undefined;
    const { description = '' } = property;
    if (property.properties === undefined) {
      const byDefault = value === undefined ? '' : ` Default: \`${JSON.stringify(value)}\`.`;
      const own = `${description}${describeChoices(property)}`;
      const text = shared.describe(`${key} ${own.replaceAll(COMPONENT, '')}`, own, name);
      items.push(`- ${name}: ${text}${byDefault}`);
    } else {
      sections.push(
        `##${'#'.repeat(path.length)} ${name}`,
        description,
        ...describeGroup(property, value, path, shared),
      );
    }
  }
  return items.length === 0 ? sections : [items.join('\n'), ...sections];
}
