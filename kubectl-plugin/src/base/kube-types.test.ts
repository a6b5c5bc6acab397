import type { V1PodTemplateSpec } from '@kubernetes/client-node';
import { expect, it } from 'vitest';
import { labelsOf, listOf, textOf, unchecked } from './kube-types.ts';

it.each([null, 7, 'text', true, [], [null], [[]], {}])('reads a template that has %j in any place', (odd) => {
  const templates = [
    odd,
    { metadata: odd, spec: odd },
    { metadata: { labels: odd }, spec: { containers: odd } },
  ];
  for (const template of templates.map(unchecked<V1PodTemplateSpec>)) {
    expect(labelsOf(template).size).toBe(0);
    expect(
      listOf(template.spec?.containers)
        .map(({ image }) => textOf(image))
        .join(''),
    ).toBe('');
  }
});
