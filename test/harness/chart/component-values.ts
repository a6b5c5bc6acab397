import { ROOT_CHART_ANNOTATION } from '@runtime-enforcer/api/resources/api-names';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { expect } from 'vitest';
import { CERTIFICATE_MODES } from './combinations.ts';
import type { RenderedObject } from './render-chart.ts';
import { workloadOf } from './rendered-pods.ts';

/** A name, the values to set, a function that reads the rendered chart, and its expected result. */
export type ValueCase = readonly [
  name: string,
  values: object,
  shows: (rendered: readonly RenderedObject[]) => unknown,
  expected: unknown,
];

export const GENERATED = { certificates: CERTIFICATE_MODES.generated };
export const COMPONENTS = ['agent', 'controller', 'debugger', 'otel-collector'] as const;

export const objectsOf = (rendered: readonly RenderedObject[], kind: string): KubeObject[] =>
  rendered.filter(({ object }) => object.kind === kind).map(({ object }) => object);
export const named = (
  rendered: readonly RenderedObject[],
  kind: string,
  name: string,
): KubeObject | undefined => objectsOf(rendered, kind).find(({ metadata }) => metadata.name === name);
export const argsOf =
  (component: string, flag: string) =>
  (rendered: readonly RenderedObject[]): readonly string[] =>
    (workloadOf(rendered, component).container.args ?? []).filter((arg) => arg.startsWith(`--${flag}`));
export const environmentOf =
  (component: string, variable: string) =>
  (rendered: readonly RenderedObject[]): string | undefined =>
    workloadOf(rendered, component).container.env?.find(({ name }) => name === variable)?.value;
export const podOf = (component: string, field: string) => (rendered: readonly RenderedObject[]) =>
  workloadOf(rendered, component).pod[field];

/** Cases for the values that all components share. */
export function placedCases(component: string, key: string, wrap: (values: object) => object): ValueCase[] {
  const matchExpressions = [{ key: 'disk', operator: 'In', values: ['ssd'] }];
  const affinity = {
    nodeAffinity: {
      requiredDuringSchedulingIgnoredDuringExecution: { nodeSelectorTerms: [{ matchExpressions }] },
    },
    podAntiAffinity: {
      preferredDuringSchedulingIgnoredDuringExecution: [
        {
          weight: 1,
          podAffinityTerm: { labelSelector: { matchExpressions }, topologyKey: 'kubernetes.io/hostname' },
        },
      ],
    },
  };
  const withoutPlatforms = [
    ...matchExpressions,
    { key: 'eks.amazonaws.com/compute-type', operator: 'NotIn', values: ['fargate'] },
    { key: 'type', operator: 'NotIn', values: ['virtual-kubelet'] },
  ];
  const ofAgent = {
    requiredDuringSchedulingIgnoredDuringExecution: {
      nodeSelectorTerms: [{ matchExpressions: withoutPlatforms }],
    },
  };
  const renderedAffinity = component === 'agent' ? { ...affinity, nodeAffinity: ofAgent } : affinity;
  const tolerations = [{ key: 'dedicated', operator: 'Exists', effect: 'NoSchedule' }];
  return [
    [
      `${key}.podLabels`,
      wrap({ podLabels: { team: 'x', 'app.kubernetes.io/component': 'other' } }),
      (rendered) => [
        workloadOf(rendered, component).labels['team'],
        workloadOf(rendered, component).component,
      ],
      ['x', component],
    ],
    [
      `${key}.podAnnotations`,
      wrap({ podAnnotations: { note: 'x' } }),
      (rendered) => workloadOf(rendered, component).annotations['note'],
      'x',
    ],
    [
      `${key}.nodeSelector`,
      wrap({ nodeSelector: { disk: 'ssd' } }),
      podOf(component, 'nodeSelector'),
      { 'kubernetes.io/os': 'linux', disk: 'ssd' },
    ],
    [`${key}.affinity`, wrap({ affinity }), podOf(component, 'affinity'), renderedAffinity],
    [`${key}.tolerations`, wrap({ tolerations }), podOf(component, 'tolerations'), tolerations],
    [
      `${key}.resources`,
      wrap({ resources: { limits: { cpu: '1', memory: '1Gi' } } }),
      (rendered) => workloadOf(rendered, component).container.resources['limits'],
      { cpu: '1', memory: '1Gi' },
    ],
    [
      `${key}.image`,
      wrap({ image: { repository: 'example.org/x', tag: '9', pullPolicy: 'Always' } }),
      (rendered) => workloadOf(rendered, component).container,
      expect.objectContaining({ image: 'example.org/x:9', imagePullPolicy: 'Always' }),
    ],
  ];
}

/** Cases for the values that the agent, controller and debugger share. */
export function programCases(component: 'agent' | 'controller' | 'debugger'): ValueCase[] {
  const wrap = (values: object): object => ({
    ...GENERATED,
    debugger: { enabled: true },
    [component]: values,
  });
  const within = (values: object): object =>
    component === 'debugger' ? { ...GENERATED, debugger: { enabled: true, ...values } } : wrap(values);
  const level = component === 'debugger' ? '--grpc-port=7' : '--log-level=warn';
  return [
    ...placedCases(component, component, within),
    [
      `${component}.args`,
      within({ args: [level, ''] }),
      (rendered) => [
        argsOf(component, level.slice(2, 11))(rendered),
        argsOf(component, '')(rendered).includes(''),
      ],
      [[level], false],
    ],
    [
      `${component}.env`,
      within({ env: [{ name: 'HTTPS_PROXY', value: 'x' }] }),
      environmentOf(component, 'HTTPS_PROXY'),
      'x',
    ],
    [
      `${component}.serviceAccount.annotations`,
      within({ serviceAccount: { annotations: { role: 'x' } } }),
      (rendered) => named(rendered, 'ServiceAccount', `runtime-enforcer-${component}`)?.metadata.annotations,
      { role: 'x', [ROOT_CHART_ANNOTATION]: 'true' },
    ],
    [
      `${component}.podSecurityContext`,
      within({ podSecurityContext: { fsGroup: 7 } }),
      podOf(component, 'securityContext'),
      expect.objectContaining({ fsGroup: 7 }),
    ],
    [
      `${component}.containerSecurityContext`,
      within({ containerSecurityContext: { runAsUser: 7 } }),
      (rendered) => workloadOf(rendered, component).container.securityContext,
      expect.objectContaining({ runAsUser: 7 }),
    ],
  ];
}
