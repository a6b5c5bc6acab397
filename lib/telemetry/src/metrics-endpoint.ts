import { createHttpEndpoint, type EndpointOptions, type HttpEndpoint } from './http-endpoint.ts';

/** A source of metrics in Prometheus' text format, such as a registry of the Prometheus client library. */
export interface MetricsText {
  text(): Promise<string>;
  readonly contentType: string;
}

/** Creates the server for `/metrics`. It uses TLS if `certificates` is given. */
export function createMetricsEndpoint(options: EndpointOptions & { metrics: MetricsText }): HttpEndpoint {
  const { metrics, ...rest } = options;
  return createHttpEndpoint({
    ...rest,
    nothing: 'not found; use /metrics\n',
    answer: async (path) =>
      path === '/metrics'
        ? { status: 200, contentType: metrics.contentType, text: await metrics.text() }
        : undefined,
  });
}
