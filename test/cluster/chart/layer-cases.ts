import { expect } from 'vitest';
import { argsOf, COMPONENTS, named, type ValueCase } from '../../harness/chart/component-values.ts';
import type { RenderedObject } from '../../harness/chart/render-chart.ts';
import { workloadOf } from '../../harness/chart/rendered-pods.ts';

const DIGEST = `sha256:${'a'.repeat(64)}`;
const DEBUGGER = { debugger: { enabled: true } };

/** The values that every layer has, each marked with the layer's name. */
const layer = (name: string) => ({
  labels: { [name]: 'x', last: name },
  annotations: { [name]: 'x', last: name },
  priorityClassName: name,
  topologySpreadConstraints: [{ topologyKey: name }],
  imagePullSecrets: [name],
  extraEnv: [
    { name, value: 'x' },
    { name: 'LAST', value: name },
  ],
  extraEnvFrom: [{ secretRef: { name } }],
  extraVolumes: [{ name, emptyDir: {} }],
  extraVolumeMounts: [{ name, mountPath: `/${name}` }],
});

const sharedLayer = (name: string) => ({
  ...layer(name),
  logLevel: name === 'global' ? 'warn' : 'error',
  podLabels: { pod: name },
  podAnnotations: { pod: name },
  nodeSelector: { pool: name },
  affinity: { podAffinity: { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: name }] } },
  tolerations: [{ key: name }],
  serviceAccount: { annotations: { role: name } },
});

function layersOf(rendered: readonly RenderedObject[], component: string): object {
  const { object, labels, pod, container } = workloadOf(rendered, component);
  const marks = (names: readonly string[]) =>
    ['global', 'common', 'own'].filter((each) => names.includes(each));
  const maps = [object.metadata.labels ?? {}, object.metadata.annotations ?? {}, labels];
  const secrets = pod['imagePullSecrets'] as readonly { readonly name: string }[];
  const lists = [secrets, container.env ?? [], pod.volumes, container.volumeMounts];
  return {
    merged: maps.map((map) => [marks(Object.keys(map)), map['last']]),
    joined: lists.map((list) => marks(list.map(({ name }) => name))),
    replaced: [pod['priorityClassName'], pod['topologySpreadConstraints'], container.envFrom],
    repeated: container.env?.filter(({ name }) => name === 'LAST'),
  };
}

function expectedLayers(...names: readonly string[]): object {
  const last = names.at(-1) ?? '';
  const { topologySpreadConstraints, extraEnvFrom } = layer(last);
  return {
    merged: Array.from({ length: 3 }, () => [names, last]),
    joined: Array.from({ length: 4 }, () => names),
    replaced: [last, topologySpreadConstraints, extraEnvFrom],
    repeated: [{ name: 'LAST', value: last }],
  };
}

function sharedCase(name: string, ...below: readonly string[]): ValueCase {
  const { logLevel, affinity, tolerations } = sharedLayer(name);
  return [
    `${name}, as a layer`,
    { ...DEBUGGER, ...Object.fromEntries([...below, name].map((each) => [each, sharedLayer(each)])) },
    (all) => {
      const { labels, annotations, pod } = workloadOf(all, 'debugger');
      const account = named(all, 'ServiceAccount', 'runtime-enforcer-agent');
      return [
        COMPONENTS.map((each) => layersOf(all, each)),
        argsOf('agent', 'log-level')(all),
        [labels['pod'], annotations['pod'], account?.metadata.annotations?.['role']],
        [pod['nodeSelector'], pod['affinity'], pod['tolerations']],
        workloadOf(all, 'agent').pod['tolerations'],
      ];
    },
    [
      COMPONENTS.map(() => expectedLayers(...below, name)),
      [`--log-level=${logLevel}`],
      [name, name, name],
      [{ 'kubernetes.io/os': 'linux', pool: name }, affinity, tolerations],
      [{ operator: 'Exists' }],
    ],
  ];
}

const BLOCKS = 'agent and controller and debugger and telemetry.defaultCollector';
const inEachBlock = (values: object) => ({
  agent: values,
  controller: values,
  debugger: { enabled: true, ...values },
  telemetry: { defaultCollector: values },
});
const imagesOf = (all: readonly RenderedObject[]) =>
  COMPONENTS.map((each) => workloadOf(all, each).container.image);

/** Cases for `global`, `common` and the values of components that they combine with. */
export const LAYER_CASES: readonly ValueCase[] = [
  sharedCase('global'),
  sharedCase('common', 'global'),
  [
    `${BLOCKS}, as the last layer`,
    { global: layer('global'), common: layer('common'), ...inEachBlock(layer('own')) },
    (all) => COMPONENTS.map((each) => layersOf(all, each)),
    COMPONENTS.map(() => expectedLayers('global', 'common', 'own')),
  ],
  [
    `${BLOCKS}: image.registry, image.digest`,
    inEachBlock({ image: { registry: 'r.example', repository: 'a/b', tag: '1', digest: DIGEST } }),
    imagesOf,
    COMPONENTS.map(() => `r.example/a/b:1@${DIGEST}`),
  ],
  [
    'global.imageRegistry and global.imagePullPolicy',
    {
      global: { imageRegistry: 'mirror.example/', imagePullPolicy: 'Never', ofAnotherChart: 1 },
      agent: { image: { registry: 'r.example', tag: '1' } },
      controller: { image: { repository: 'host:5000/c', tag: '1' } },
      debugger: { enabled: true, image: { repository: 'localhost/d', tag: '1' } },
    },
    (all) => [...imagesOf(all), workloadOf(all, 'agent').container],
    [
      'mirror.example/kubewarden/runtime-enforcer/agent:1',
      'host:5000/c:1',
      'localhost/d:1',
      expect.stringMatching(/^mirror\.example\/otel\//),
      expect.objectContaining({ imagePullPolicy: 'Never' }),
    ],
  ],
  [
    'a repository on Docker Hub, which stays there',
    { ...DEBUGGER, agent: { image: { repository: 'team/agent' } } },
    (all) => imagesOf(all).map((image) => image.split('/')[0]),
    ['team', 'localhost', 'localhost', 'docker.io'],
  ],
  [
    "the collector's registry, which replaces Docker Hub",
    { telemetry: { defaultCollector: { image: { registry: 'r.example', tag: '1' } } } },
    (all) => workloadOf(all, 'otel-collector').container.image,
    'r.example/otel/opentelemetry-collector-contrib:1',
  ],
  [
    'the default path in a registry, and the previous default repository without one',
    {
      agent: { image: { registry: 'r.example', tag: '1' } },
      controller: { image: { repository: 'kubewarden/runtime-enforcer/controller', tag: '1' } },
      ...DEBUGGER,
    },
    (all) => imagesOf(all).slice(0, 2),
    ['r.example/kubewarden/runtime-enforcer/agent:1', 'localhost/runtime-enforcer/controller:1'],
  ],
  [
    'commonLabels and commonAnnotations',
    { commonLabels: { team: 'x' }, commonAnnotations: { note: 'x' } },
    (all) =>
      all
        .map(({ object }) => object)
        .filter(({ metadata }) => metadata.labels?.['team'] !== 'x' || metadata.annotations?.['note'] !== 'x')
        .map(({ kind }) => kind),
    Array.from({ length: 3 }, () => 'CustomResourceDefinition'),
  ],
];
