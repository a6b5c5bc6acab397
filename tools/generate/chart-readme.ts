import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isJsonObject } from '@runtime-enforcer/kube/kube-object';
import { parse } from 'yaml';
import { CHART } from '../host/repository.ts';
import { describeChoices } from './chart-values.ts';
import type { SchemaNode } from './resource-definitions.ts';

const INTRODUCTION = `# runtime-enforcer

The Helm chart of Runtime Enforcer. See [installation](../../docs/operate/install.md), [upgrades](../../docs/operate/upgrade.md),
[uninstallation](../../docs/operate/upgrade.md#uninstall) and the [alert runbooks](../../docs/runbooks.md).

\`\`\`text
helm install runtime-enforcer charts/runtime-enforcer -n runtime-enforcer --create-namespace
\`\`\`

## Layers

A component takes its settings from \`global\`, then \`common\`, then its own block.

- The last layer that is not empty wins: \`logLevel\`, \`priorityClassName\`, \`tolerations\`, \`topologySpreadConstraints\`, \`extraEnvFrom\`.
- Maps are merged: \`labels\`, \`annotations\`, \`podLabels\`, \`podAnnotations\`, \`nodeSelector\`, \`affinity\`, \`serviceAccount.annotations\`.
- Lists are joined: \`imagePullSecrets\`, \`extraEnv\`, \`extraVolumes\`, \`extraVolumeMounts\`.

Labels and annotations apply to all objects except the CRDs and \`extraObjects\`.

## Values

\`npm run generate\` generates this reference from \`values.yaml\` and \`values.schema.json\`. The chart rejects unknown keys.`;

/** Generates the chart's README from the default values and their schema. */
export async function createChartReadme(): Promise<string> {
  const [values, schema] = await Promise.all(
    ['values.yaml', 'values.schema.json'].map(
      async (name) => parse(await readFile(join(CHART, name), 'utf8')) as unknown,
    ),
  );
  return `${[INTRODUCTION, ...describeGroup(schema as SchemaNode, values, [])].join('\n\n')}\n`;
}

/** Returns Markdown blocks: a list of the group's values, then a section for each nested group. */
function describeGroup(group: SchemaNode, defaults: unknown, parents: readonly string[]): string[] {
  const items: string[] = [];
  const sections: string[] = [];
  for (const [key, property] of Object.entries(group.properties ?? {})) {
    const path = [...parents, key];
    const name = `\`${path.join('.')}\``;
    const value = isJsonObject(defaults) ? defaults[key] : undefined;
    const { description = '' } = property;
    if (property.properties === undefined) {
      const byDefault = value === undefined ? '' : ` Default: \`${JSON.stringify(value)}\`.`;
      items.push(`- ${name}: ${description}${describeChoices(property)}${byDefault}`);
    } else {
      sections.push(
        `##${'#'.repeat(path.length)} ${name}`,
        description,
        ...describeGroup(property, value, path),
      );
    }
  }
  return items.length === 0 ? sections : [items.join('\n'), ...sections];
}
