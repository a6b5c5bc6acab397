// Finds the opening under which the program of an alert ran. An alert lasts for an hour, and an opening that has ended
// is removed from its policy, so the opening of each alert is remembered. A new leader knows only the current ones.

import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { Grants } from '@runtime-enforcer/api/policy/exceptions/grants';
import { findOpeningOf } from '@runtime-enforcer/api/policy/exceptions/opening-end';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ViolationAlert } from '@runtime-enforcer/api/status/violations/violation-alerts';

/** An opening that is missing now was closed at some time since the previous scrape. */
const SCRAPE_MS = 120_000;

export interface AlertOpening {
  /** Empty if admission has not recorded the user. */
  readonly author: string;
  /** RFC 3339 */
  readonly until: string;
}

interface KnownOpening {
  readonly opening: AlertOpening;
  /** A later exec cannot have run under this opening. */
  readonly coversUntilMs: number;
}

export class AlertOpenings {
  readonly #readClusterPolicies: () => readonly ClusterWorkloadPolicy[];
  readonly #grants = new WeakMap<object, Grants>();
  /** By namespace and key of the alert. */
  #previous = new Map<string, KnownOpening>();
  #current = new Map<string, KnownOpening>();

  constructor(readClusterPolicies: () => readonly ClusterWorkloadPolicy[]) {
    this.#readClusterPolicies = readClusterPolicies;
  }

  /** Forgets the alerts that the previous scrape did not ask for. */
  beginScrape(): void {
    this.#previous = this.#current;
    this.#current = new Map();
  }

  find(policy: WorkloadPolicy, alert: ViolationAlert, nowMs: number): AlertOpening | undefined {
    const { namespace } = policy.metadata;
    const key = `${namespace}/${alert.key}`;
    const exception = findOpeningOf(policy.spec, alert.record, alert.lastMs);
    let known = this.#previous.get(key);
    if (exception?.until !== undefined) {
      const { until } = exception;
      const { user: author = '' } = this.#grantsOf(policy).of(exception, namespace);
      known = { opening: { author, until }, coversUntilMs: Math.min(Date.parse(until), nowMs + SCRAPE_MS) };
    } else if (known === undefined || alert.lastMs > known.coversUntilMs) {
      return undefined;
    }
    this.#current.set(key, known);
    return known.opening;
  }

  #grantsOf(policy: WorkloadPolicy): Grants {
    const manager = managerOf(policy);
    const holder =
      manager === undefined
        ? policy
        : this.#readClusterPolicies().find(({ metadata }) => metadata.name === manager);
    if (holder === undefined) return new Grants(undefined);
    const grants = this.#grants.get(holder) ?? new Grants(holder);
    this.#grants.set(holder, grants);
    return grants;
  }
}
