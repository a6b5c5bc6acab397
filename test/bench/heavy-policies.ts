// Policies that are expensive to read. Each is at one of the limits of a policy, or of an object's size.
import {
  API_VERSION,
  CLUSTER_WORKLOAD_POLICY_KIND,
  WORKLOAD_POLICY_KIND,
} from '@runtime-enforcer/api/resources/api-names';
import {
  MAX_COMMANDS_PER_CONTAINER,
  MAX_CONTAINERS,
  MAX_PATHS_PER_CONTAINER,
} from '@runtime-enforcer/api/resources/limits';
import { MAX_EXCEPTIONS, type PolicyException } from '@runtime-enforcer/api/resources/policy-exception';
import {
  toStoredExceptions,
  withStoredExceptions,
} from '@runtime-enforcer/api/resources/temporary-exceptions';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { WORKLOAD_CONTAINER, WORKLOAD_NAMESPACE } from '../harness/host-agent/workload.ts';

export interface HeavyRules {
  readonly spec: object;
  readonly temporary?: readonly object[];
}

export interface HeavyPolicy {
  readonly name: string;
  /** Another salt gives other rules, which no cache has. */
  readonly create: (salt: number) => HeavyRules;
}

export const times = <T>(length: number, create: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => create(index));
export const listing = (allowedShellCommands: readonly string[]) => ({
  executables: { allowedShellCommands },
});
/** The first ones have the names of the workloads and of the container that the benchmark starts. */
export const workloadOf = (index: number) => ({ kind: 'Deployment', name: `host-${index}` });
export const containerOf = (index: number): string => (index === 0 ? WORKLOAD_CONTAINER : `c${index}`);

export function inContainers(count: number, create: (index: number) => object) {
  return {
    rulesByContainer: Object.fromEntries(times(count, (index) => [containerOf(index), create(index)])),
  };
}

const inEachContainer = (create: (index: number) => object) => inContainers(MAX_CONTAINERS, create);
const extending = (index: number) => ({ extendsDefault: true, executables: { allowed: [`/bin/${index}`] } });
/** The containers of the benchmark have no image. */
export const WITHOUT_SHELLS = { allowed: ['/app/server'], shells: 'Deny' };

function withLongPaths(list: string, middle: string): HeavyRules {
  const paths = times(MAX_PATHS_PER_CONTAINER, (index) => `/${index}/${middle}x`);
  return { spec: { defaultRules: { executables: { [list]: paths } } } };
}

/** The capacity that the manual states: three entries of two wide placeholders. */
function threeEntries(index: number, salt: number) {
  return listing([
    `/opt/app${index}/bin/convert${salt} {}{} -resize 64x64 /thumbs/{}{}.png`,
    `pdftotext -enc UTF-8 /files/app${index}v${salt}/{}{} /tmp/{}{}.txt`,
    `/opt/app${index}/notify${salt} --subject {}{} --to {}{}`,
  ]);
}

/** Each byte of these takes six in JSON. */
function longEntries(salt: number) {
  return listing([...times(98, (index) => `e${salt} ${'\u0001'.repeat(985)} ${index}`), 'true']);
}

/** The last three do not fit one table together, so each workload is checked again with each container. */
function nameContainers(count: number): object[] {
  return [
    ...times(count, (index) => ({ container: containerOf(index), ...listing(['true']) })),
    ...times(3, (index) => ({ workload: workloadOf(index), container: 'z', ...listing([`only-${index}`]) })),
  ];
}

export const HEAVY_POLICIES: readonly HeavyPolicy[] = [
  {
    name: 'workloads',
    create: (salt) => ({
      spec: {
        defaultRules: { executables: WITHOUT_SHELLS },
        exceptions: times(100, (index) => ({ workload: workloadOf(index), ...threeEntries(index, salt) })),
      },
    }),
  },
  {
    name: 'temporary',
    create: (salt) => ({ spec: { defaultRules: longEntries(salt) }, temporary: nameContainers(280) }),
  },
  {
    name: 'tables',
    create: (salt) => ({
      spec: inEachContainer((index) =>
        listing(times(4, (each) => `t${salt}x${index}x${each} {}{}.a {}{}.b`)),
      ),
    }),
  },
  {
    name: 'one_table',
    create: (salt) => ({
      spec: {
        defaultRules: listing(times(30, (index) => `t${salt}x${index} --from {} --to {}`)),
        ...inEachContainer(extending),
      },
    }),
  },
  {
    name: 'entries',
    create: (salt) => ({
      spec: inEachContainer((index) =>
        listing(times(MAX_COMMANDS_PER_CONTAINER, (each) => `a${index}|b${each}|c${salt};d&&e`)),
      ),
    }),
  },
  {
    name: 'long_entries',
    create: (salt) => ({
      spec: { defaultRules: listing(times(30, (index) => `a${salt}x${index};${'a|b;'.repeat(245)}echo {}`)) },
    }),
  },
  {
    name: 'paths',
    create: (salt) => ({
      spec: inEachContainer((index) => ({
        executables: { allowed: times(MAX_PATHS_PER_CONTAINER, (each) => `/${salt}/${index}/${each}`) },
      })),
    }),
  },
  { name: 'long_paths', create: (salt) => withLongPaths('allowed', `${'é'.repeat(100)}${salt}/`.repeat(3)) },
  { name: 'escapes', create: (salt) => withLongPaths('allowed', `${'a\\xff'.repeat(50)}${salt}/`.repeat(2)) },
  { name: 'long_patterns', create: (salt) => withLongPaths('denied', `*/${'a\\xff'.repeat(100)}${salt}`) },
  {
    name: 'patterns',
    create: (salt) => ({
      spec: {
        defaultRules: {
          executables: { allowedPatterns: times(MAX_PATHS_PER_CONTAINER, (each) => `/${salt}/${each}/*`) },
        },
        ...inEachContainer(extending),
      },
    }),
  },
  {
    name: 'commands',
    create: (salt) => ({
      spec: inEachContainer((index) => ({
        executables: {
          shells: 'Deny',
          allowedCommands: times(MAX_COMMANDS_PER_CONTAINER, (each) => ({
            command: ['sh', `${salt}`, `${index}`, `${each}`, ...times(11, () => 'a')],
          })),
        },
      })),
    }),
  },
  {
    name: 'exceptions',
    create: (salt) => ({
      spec: {
        defaultRules: { executables: WITHOUT_SHELLS },
        exceptions: times(MAX_EXCEPTIONS, (index) => ({
          reason: `${index}`,
          executables: {
            denied: times(80, (each) => `/${salt}/${(index + each) % MAX_PATHS_PER_CONTAINER}`),
          },
        })),
      },
    }),
  },
];

export const REFUSED_POLICY: HeavyRules = {
  spec: { defaultRules: longEntries(0), exceptions: nameContainers(MAX_EXCEPTIONS - 3) },
};

export const HEAVY_CLUSTER_POLICIES: readonly HeavyPolicy[] = [
  {
    name: 'cluster_workloads',
    create: (salt) => ({
      spec: {
        executables: WITHOUT_SHELLS,
        exceptions: times(100, (index) => ({ workload: workloadOf(index), ...threeEntries(index, salt) })),
      },
    }),
  },
  {
    name: 'cluster_namespaces',
    create: (salt) => ({
      spec: {
        executables: WITHOUT_SHELLS,
        exceptions: times(200, (index) => ({
          namespace: index === 0 ? WORKLOAD_NAMESPACE : `team-${index}`,
          workload: workloadOf(index),
          ...threeEntries(index, salt),
        })),
      },
    }),
  },
];

export function toPolicyObject(name: string, { spec, temporary = [] }: HeavyRules): KubeObject {
  const exceptions = temporary.map((each): PolicyException => ({
    ...each,
    until: '2099-01-01T00:00:00Z',
    temporary: true,
  }));
  const metadata = { name, namespace: WORKLOAD_NAMESPACE, labels: {} };
  return {
    apiVersion: API_VERSION,
    kind: WORKLOAD_POLICY_KIND,
    metadata: withStoredExceptions(metadata, toStoredExceptions(exceptions)),
    spec: { mode: 'protect', ...spec },
  };
}

export function toClusterPolicyObject(name: string, { spec }: HeavyRules): KubeObject {
  const namespaceSelector = { matchLabels: { 'kubernetes.io/metadata.name': WORKLOAD_NAMESPACE } };
  return {
    apiVersion: API_VERSION,
    kind: CLUSTER_WORKLOAD_POLICY_KIND,
    metadata: { name },
    spec: { mode: 'monitor', namespaceSelector, ...spec },
  };
}

/** Denies shells, and records their arguments. */
export const RECORDING_POLICY: HeavyRules = {
  spec: {
    defaultRules: { executables: { allowed: ['/bin/sh'], shells: 'Deny', violationArguments: 'Record' } },
  },
};
