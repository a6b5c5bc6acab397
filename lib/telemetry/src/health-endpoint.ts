import { createHttpEndpoint, type EndpointAddress, type HttpEndpoint } from './http-endpoint.ts';

/** Returns the reasons why a probe fails; none if it succeeds. Called for each probe. */
export interface HealthChecks {
  /** Problems that a restart can repair. */
  readonly live: () => readonly string[];
  /** Problems that keep the program from working. */
  readonly ready: () => readonly string[];
}

/** Serves `/healthz` and `/readyz`. A failed probe gets the status 503 and the reasons. */
export function createHealthEndpoint(address: EndpointAddress, checks: HealthChecks): HttpEndpoint {
  return createHttpEndpoint({
    address,
    nothing: 'not found; use /healthz or /readyz\n',
    answer(path) {
      const check = path === '/healthz' ? checks.live : path === '/readyz' ? checks.ready : undefined;
      if (check === undefined) return undefined;
      const problems = check();
      return problems.length === 0
        ? { status: 200, text: 'ok\n' }
        : { status: 503, text: problems.map((problem) => `${problem}\n`).join('') };
    },
  });
}
