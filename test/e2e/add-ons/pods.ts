// Pods in which an init container copies code to an emptyDir that the application mounts writable.
import { ARGO_CD_IMAGE, STAND_IN_IMAGE } from './images.ts';

/** The name of each pod's application container. */
export const MAIN = 'main';
/** Where the pods of {@link OLDER} and {@link TAMPERED} mount their volume. */
export const TOOLS = '/tools';

interface Container {
  readonly name: string;
  readonly command: readonly string[];
  readonly image?: string;
  readonly restartPolicy?: 'Always';
  readonly env?: readonly { readonly name: string; readonly value: string }[];
  readonly volumeMounts?: readonly Mount[];
}

interface Mount {
  readonly name: string;
  readonly mountPath: string;
  readonly subPath?: string;
}

export interface AddOn {
  readonly name: string;
  /** The containers have the image of the stand-ins by default. Each volume that they mount is an emptyDir. */
  readonly initContainers: readonly Container[];
  readonly containers: readonly Container[];
  readonly spec?: object;
  /** What {@link MAIN} prints once the copied code has run. */
  readonly prints: RegExp;
  /** A command that runs the copied code again, and prints no error. */
  readonly command: readonly string[];
}

const SLEEP = 'exec sleep infinity';
const shell = (script: string): readonly string[] => ['/bin/sh', '-ec', script];
const mount = (name: string, mountPath: string): Mount => ({ name, mountPath });
const asUser = (id: number): object => ({ securityContext: { runAsUser: id, runAsGroup: id, fsGroup: id } });

const ARGO_CD: AddOn = {
  name: 'argocd-dex',
  initContainers: [
    {
      name: 'copyutil',
      image: ARGO_CD_IMAGE,
      command: ['/bin/cp', '-n', '/usr/local/bin/argocd', '/shared/argocd-dex'],
      volumeMounts: [mount('static-files', '/shared')],
    },
  ],
  containers: [
    {
      name: MAIN,
      command: ['/shared/argocd-dex', 'rundex', '--disable-tls'],
      volumeMounts: [mount('static-files', '/shared'), mount('dexconfig', '/tmp')],
    },
  ],
  spec: { serviceAccountName: 'argocd-dex', automountServiceAccountToken: true },
  prints: /dex is not configured/,
  command: ['/shared/argocd-dex', '--help'],
};

const PART_OF_ARGO_CD = { 'app.kubernetes.io/part-of': 'argocd' };

/** The settings that `argocd-dex` reads from the API server, and its right to do so. */
export const ARGO_CD_OBJECTS: readonly object[] = [
  { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: ARGO_CD.name } },
  { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'argocd-cm', labels: PART_OF_ARGO_CD } },
  {
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 'argocd-secret', labels: PART_OF_ARGO_CD },
    stringData: { 'server.secretkey': 'example' },
  },
  {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'Role',
    metadata: { name: ARGO_CD.name },
    rules: [{ apiGroups: [''], resources: ['configmaps', 'secrets'], verbs: ['get', 'list', 'watch'] }],
  },
  {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'RoleBinding',
    metadata: { name: ARGO_CD.name },
    roleRef: { apiGroup: 'rbac.authorization.k8s.io', kind: 'Role', name: ARGO_CD.name },
    subjects: [{ kind: 'ServiceAccount', name: ARGO_CD.name }],
  },
];

const VELERO: AddOn = {
  name: 'velero',
  initContainers: ['aws', 'gcp'].map((name) => ({
    name,
    command: ['cp', `/plugins/velero-plugin-for-${name}`, '/target/'],
    volumeMounts: [mount('plugins', '/target')],
  })),
  containers: [{ name: MAIN, command: ['/velero', 'server'], volumeMounts: [mount('plugins', '/plugins')] }],
  prints: /velero has 2 plugins/,
  command: ['/plugins/velero-plugin-for-aws'],
};

const SCRATCH = [mount('scratch-data', '/run'), mount('scratch-data', '/controller')];

export const CLOUD_NATIVE_PG: AddOn = {
  name: 'cloudnative-pg',
  initContainers: [
    { name: 'bootstrap', command: ['/manager', 'bootstrap', '/controller/manager'], volumeMounts: SCRATCH },
  ],
  containers: [{ name: MAIN, command: ['/controller/manager', 'instance', 'run'], volumeMounts: SCRATCH }],
  spec: asUser(26),
  prints: /archived first/,
  command: ['/controller/manager', 'wal-archive', 'next'],
};

const ELASTIC_HOME = '/usr/share/elasticsearch';
const ELASTIC_DIRECTORIES = ['bin', 'config', 'plugins'];
const ELASTIC_MOUNTS = ELASTIC_DIRECTORIES.map((name) => mount(name, `${ELASTIC_HOME}/${name}`));

const ELASTIC: AddOn = {
  name: 'elasticsearch',
  initContainers: [
    {
      name: 'init-filesystem',
      command: shell(
        ELASTIC_DIRECTORIES.map((name) => `cp -avf ${ELASTIC_HOME}/${name}/* /mnt/${name}/`).join('\n'),
      ),
      volumeMounts: ELASTIC_DIRECTORIES.map((name) => mount(name, `/mnt/${name}`)),
    },
    {
      name: 'init-keystore',
      command: [`${ELASTIC_HOME}/bin/elasticsearch-keystore`, 'create'],
      volumeMounts: ELASTIC_MOUNTS,
    },
  ],
  containers: [
    { name: MAIN, command: ['/usr/local/bin/docker-entrypoint.sh'], volumeMounts: ELASTIC_MOUNTS },
  ],
  spec: asUser(1_000),
  prints: /keystore\.seed/,
  command: [`${ELASTIC_HOME}/bin/elasticsearch-keystore`, 'list'],
};

const INSTRUMENTATION = mount('instrumentation', '/otel-auto-instrumentation-python');

const OPEN_TELEMETRY: AddOn = {
  name: 'opentelemetry',
  initContainers: [
    {
      name: 'instrumentation',
      command: ['cp', '-r', '/autoinstrumentation/.', INSTRUMENTATION.mountPath],
      volumeMounts: [INSTRUMENTATION],
    },
  ],
  containers: [
    {
      name: MAIN,
      command: ['python3', '-u', '-c', 'import signal; signal.pause()'],
      env: [{ name: 'PYTHONPATH', value: INSTRUMENTATION.mountPath }],
      volumeMounts: [INSTRUMENTATION],
    },
  ],
  prints: /^loaded \/otel-auto-instrumentation-python\/psutil\/.*\.so$/m,
  command: ['python3', '-c', 'import psutil'],
};

/** A script, its interpreter and a program through `subPath`. A mesh's sidecar runs while they are copied. */
export const MESH: AddOn = {
  name: 'mesh',
  initContainers: [
    { name: 'proxy', command: ['sleep', 'infinity'], restartPolicy: 'Always' },
    {
      name: 'copy',
      command: ['cp', '-r', '/usr/share/tools', '/out/'],
      volumeMounts: [mount('out', '/out')],
    },
  ],
  containers: [
    {
      name: MAIN,
      command: shell(`/opt/tools/report; ${SLEEP}`),
      volumeMounts: [
        { ...mount('out', '/opt/tools'), subPath: 'tools' },
        { ...mount('out', '/usr/local/bin/tool'), subPath: 'tools/echo' },
      ],
    },
  ],
  prints: /the report is done/,
  command: ['/opt/tools/report'],
};

const TOOL_MOUNTS = [mount('tools', TOOLS)];
/** After a reset, this keeps two files, and copies the third again. */
const COPY_TOOLS: Container = {
  name: 'copy',
  command: shell(
    `cd ${TOOLS}; cp -n /usr/bin/echo kept; cp -n /usr/bin/echo overwritten; cp /usr/bin/echo restored`,
  ),
  volumeMounts: TOOL_MOUNTS,
};

/** It starts before the product is installed. */
export const OLDER: AddOn = {
  name: 'older',
  initContainers: [COPY_TOOLS],
  containers: [{ name: MAIN, command: shell(`${TOOLS}/kept it runs; ${SLEEP}`), volumeMounts: TOOL_MOUNTS }],
  spec: asUser(999),
  prints: /it runs/,
  command: [`${TOOLS}/kept`],
};

/** Its sidecar writes a program before the last init container ends. */
export const TAMPERED: AddOn = {
  ...OLDER,
  name: 'tampered',
  initContainers: [
    COPY_TOOLS,
    {
      name: 'sidecar',
      command: shell(`cp -n /usr/bin/echo ${TOOLS}/of-sidecar; touch ${TOOLS}/written; ${SLEEP}`),
      restartPolicy: 'Always',
      volumeMounts: TOOL_MOUNTS,
    },
    {
      name: 'wait',
      command: shell(`until [ -e ${TOOLS}/written ]; do sleep 1; done`),
      volumeMounts: TOOL_MOUNTS,
    },
  ],
};

const ARGO_MOUNTS = [mount('var-run-argo', '/var/run/argo')];

/** A step of Argo Workflows, which runs once. */
export const WORKFLOW_STEP: Omit<AddOn, 'command'> = {
  name: 'workflow-step',
  initContainers: [{ name: 'init', command: ['argoexec', 'init'], volumeMounts: ARGO_MOUNTS }],
  containers: [
    { name: 'wait', command: ['argoexec', 'wait'], volumeMounts: ARGO_MOUNTS },
    {
      name: MAIN,
      command: ['/var/run/argo/argoexec', 'emissary', '--', 'echo', 'the step is done'],
      volumeMounts: ARGO_MOUNTS,
    },
  ],
  spec: { restartPolicy: 'Never' },
  prints: /the step is done/,
};

/** The pods that start under the policy, and keep running. */
export const NEW_ADD_ONS: readonly AddOn[] = [
  ARGO_CD,
  VELERO,
  CLOUD_NATIVE_PG,
  ELASTIC,
  OPEN_TELEMETRY,
  MESH,
  TAMPERED,
];

export function toPod({ name, initContainers, containers, spec }: Omit<AddOn, 'command'>): object {
  const withImage = (container: Container): Container => ({ image: STAND_IN_IMAGE, ...container });
  const mounts = [...initContainers, ...containers].flatMap(({ volumeMounts = [] }) => volumeMounts);
  const volumes = new Set(mounts.map((each) => each.name));
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: {
      automountServiceAccountToken: false,
      terminationGracePeriodSeconds: 0,
      initContainers: initContainers.map(withImage),
      containers: containers.map(withImage),
      volumes: Array.from(volumes, (volume) => ({ name: volume, emptyDir: {} })),
      ...spec,
    },
  };
}
