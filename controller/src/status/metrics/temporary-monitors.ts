// Finds out whether the program of an alert ran during temporary monitor mode, and who switched that mode on. An alert
// lasts for an hour, but the exception is removed from its policy when it ends, so the answer is remembered for each
// alert. A new leader knows only the exceptions that still exist.

import { managerOf } from '@runtime-enforcer/api/policy/applied-policies';
import { Authorships } from '@runtime-enforcer/api/policy/exceptions/authorship';
import { findTemporaryMonitor } from '@runtime-enforcer/api/policy/exceptions/temporary-monitor';
import type { ClusterWorkloadPolicy } from '@runtime-enforcer/api/resources/cluster-workload-policy';
import type { WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { ViolationAlert } from '@runtime-enforcer/api/status/violations/violation-alerts';
import { requestedPausesOf } from '@runtime-enforcer/api/policy/exceptions/requested-pauses';
import type { PolicyException } from '@runtime-enforcer/api/resources/policy-exception';

/**
 * The longest time that is assumed to pass between two scrapes by Prometheus. If a user ends a temporary exception for
 * monitor mode early, the controller does not know exactly when. It assumes that the exception lasted this long after
 * the last scrape at which it existed.
 */
const SCRAPE_MS = 120_000;

export interface TemporaryMonitor {
  /** The user who switched on temporary monitor mode, or an empty string if the webhook has not recorded the user. */
  readonly author: string;
  /** The time at which temporary monitor mode ends, in RFC 3339 format. */
  readonly until: string;
}

interface KnownMonitor {
  readonly opening: TemporaryMonitor;
  /** The latest time, in milliseconds since 1970, at which an exec can have run under this temporary monitor mode. */
  readonly coversUntilMs: number;
}

export class TemporaryMonitors {
  readonly #readClusterPolicies: () => readonly ClusterWorkloadPolicy[];
  readonly #grants = new WeakMap<object, Authorships>();
  /**
   * For each alert of the previous scrape, the temporary exception for monitor mode under which its program ran. The
   * key is the namespace and the alert's key.
   */
  #previous = new Map<string, KnownMonitor>();
  #current = new Map<string, KnownMonitor>();

  constructor(readClusterPolicies: () => readonly ClusterWorkloadPolicy[]) {
    this.#readClusterPolicies = readClusterPolicies;
  }

  /**
   * Call this at the start of each Prometheus scrape. It forgets what was remembered for alerts that have ended, which
   * are those that were not passed to `find` during the previous scrape.
   */
  beginScrape(): void {
    this.#previous = this.#current;
    this.#current = new Map();
  }

  find(policy: WorkloadPolicy, alert: ViolationAlert, nowMs: number): TemporaryMonitor | undefined {
    const { namespace } = policy.metadata;
    const key = `${namespace}/${alert.key}`;
    const exception = findTemporaryMonitor(policy.spec, alert.record, alert.lastMs);
    let known = this.#previous.get(key);
    if (exception?.until !== undefined) {
      const { until } = exception;
      const { user: author = '' } = this.#grantsOf(policy, exception).of(exception, namespace);
      known = { opening: { author, until }, coversUntilMs: Math.min(Date.parse(until), nowMs + SCRAPE_MS) };
    } else if (known === undefined || alert.lastMs > known.coversUntilMs) {
      return undefined;
    }
    this.#current.set(key, known);
    return known.opening;
  }

  #grantsOf(policy: WorkloadPolicy, exception: PolicyException): Authorships {
    const manager = managerOf(policy);
    const holder =
      manager === undefined || requestedPausesOf(policy).includes(exception)
        ? policy
        : this.#readClusterPolicies().find(({ metadata }) => metadata.name === manager);
    if (holder === undefined) return new Authorships(undefined);
    return this.#grants.getOrInsertComputed(holder, () => new Authorships(holder));
  }
}
