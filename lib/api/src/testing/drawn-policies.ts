/** Small random policies whose exceptions overlap often. A seed always gives the same ones. */
import { hash } from 'node:crypto';
import { API_VERSION } from '../resources/api-names.ts';

export const DRAWN_PATHS = ['/usr/bin/a', '/usr/bin/b', '/usr/bin/c', '/usr/bin/dash'] as const;
export const DRAWN_CONTAINERS = ['app', 'side'] as const;
const DRAWN_NAMESPACES = ['shop', 'mail'] as const;
export const DRAWN_WORKLOADS = [
  { kind: 'Deployment', name: 'web' },
  { kind: 'StatefulSet', name: 'db' },
] as const;
export const DRAWN_IMAGES = ['example.invalid/web', 'example.invalid/proxy'] as const;
const ENDS = ['2031-01-01T00:00:00Z', '2032-01-01T00:00:00Z'] as const;
/** Before the first end, and from each end on. */
export const DRAWN_TIMES = ['2030-01-01T00:00:00Z', ...ENDS] as const;
const MODES = ['monitor', 'protect'] as const;

type Fields = Record<string, unknown>;

export class PolicyDraw {
  private readonly seed: number;
  private count = 0;

  constructor(seed: number) {
    this.seed = seed;
  }

  pick<T>(values: readonly T[]): T {
    const number = hash('sha256', `${this.seed} ${this.count++}`, 'buffer').readUInt32BE();
    return values[number % values.length] as T;
  }

  /** A WorkloadPolicy `shop/web` as it is written. */
  policy() {
    const spec = {
      mode: this.pick(['protect', ...MODES]),
      rulesByContainer: { app: { ...this.entry(), ...this.some({ extendsDefault: true }) } },
      exceptions: this.exceptions(),
      ...this.some({
        defaultRules: this.entry(),
        unlistedContainers: 'deny',
        allowPodMonitorUntil: this.pick(ENDS),
      }),
    };
    const metadata = { name: 'web', namespace: 'shop' };
    return { apiVersion: API_VERSION, kind: 'WorkloadPolicy', metadata, spec };
  }

  /** A ClusterWorkloadPolicy `base` as it is written. */
  clusterPolicy() {
    const trial = { executables: this.settings(), exceptions: this.clusterExceptions() };
    const spec = {
      mode: this.pick(['protect', ...MODES]),
      executables: { imageFiles: this.pick(['All', 'All', 'Listed']), ...this.settings() },
      exceptions: this.clusterExceptions(),
      ...this.some({ trial }),
    };
    return { apiVersion: API_VERSION, kind: 'ClusterWorkloadPolicy', metadata: { name: 'base' }, spec };
  }

  exceptions(): Fields[] {
    return Array.from({ length: this.pick([0, 1, 2, 3, 4]) }, () => ({
      executables: this.settings(),
      ...this.some({
        workload: this.pick(DRAWN_WORKLOADS),
        image: this.pick(DRAWN_IMAGES),
        container: this.pick(DRAWN_CONTAINERS),
        until: this.pick(ENDS),
        mode: this.pick(MODES),
      }),
    }));
  }

  private clusterExceptions(): Fields[] {
    return this.exceptions().map((exception) => {
      const namespace = this.pick(['shop', ...DRAWN_NAMESPACES]);
      const needsNamespace = !('workload' in exception || 'image' in exception);
      return { ...exception, ...(needsNamespace ? { namespace } : this.some({ namespace })) };
    });
  }

  private entry(): Fields {
    return { executables: this.settings(), ...this.some({ mode: this.pick(MODES) }) };
  }

  private settings(): Fields {
    const lists = this.pick([{}, {}, {}, { denied: [this.pick(DRAWN_PATHS)] }]);
    return {
      allowed: [this.pick(DRAWN_PATHS)],
      ...lists,
      ...this.some({
        imageFiles: this.pick(['All', 'Listed']),
        drift: this.pick(['Deny', 'Allow']),
        shells: this.pick(['Deny', 'Allow']),
      }),
    };
  }

  /** Keeps about a third of the fields. */
  private some(fields: Fields): Fields {
    return Object.fromEntries(Object.entries(fields).filter(() => this.pick([true, false, false])));
  }
}
