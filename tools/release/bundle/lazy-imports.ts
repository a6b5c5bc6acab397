import type { Plugin } from 'esbuild';

const NAMESPACE = 'lazy-imports';

/** `import` evaluates every lazy export of a module of Node. For `http`, that loads a whole WebSocket client. */
const NODE_MODULES = /^(node:)?(crypto|fs|http|net|tls|util)$/;

/** Packages that few runs need. They must have no side effects, and no importer may use their default export. */
export const RARELY_USED =
  /^(hpagent|js-yaml|jsonpath-plus|openid-client|socks|socks-proxy-agent|unbash|yaml)$/;

const KUBERNETES_CLIENTS = /\/(lib\/kube\/src|@kubernetes\/client-node\/dist)\//;

/**
 * What the Kubernetes clients use of undici, without its mocks, caches and web APIs. Any other import fails the build.
 * Only the generated API classes call `fetch`, and no program uses them.
 */
const UNDICI_DISPATCHERS = `
  import api from 'undici/lib/api/index.js';
  import Dispatcher from 'undici/lib/dispatcher/dispatcher.js';
  Object.assign(Dispatcher.prototype, api);
  export { default as Agent } from 'undici/lib/dispatcher/agent.js';
  export { default as ProxyAgent } from 'undici/lib/dispatcher/proxy-agent.js';
  export function fetch() {
    throw new Error('the generated Kubernetes API classes are not bundled; use ApiClient');
  }
`;

/** What the programs use of the Kubernetes client, without its 15 MB of generated code. Any other import fails the build. */
const KUBERNETES_CONFIG = `
  export { KubeConfig } from '@kubernetes/client-node/dist/config.js';
  export { createConfiguration } from '@kubernetes/client-node/dist/gen/configuration.js';
  export { HttpMethod, RequestContext } from '@kubernetes/client-node/dist/gen/http/http.js';
  export { ServerConfiguration } from '@kubernetes/client-node/dist/gen/servers.js';
`;

/**
 * Keeps a bundled program from evaluating modules that it imports and does not use. esbuild reads the exports of a
 * CommonJS module at each use, also through its prototype, so such a module can load another one on demand.
 */
export function withLazyImports(): Plugin {
  return {
    name: NAMESPACE,
    setup(bundler) {
      const replace = (filter: RegExp, toSource: (name: string) => string, importers = /./): void => {
        bundler.onResolve({ filter }, ({ path, kind, importer, resolveDir }) =>
          kind === 'import-statement' && importers.test(importer)
            ? { path, namespace: NAMESPACE, pluginData: resolveDir }
            : undefined,
        );
        bundler.onLoad({ filter, namespace: NAMESPACE }, ({ path, pluginData }) => ({
          contents: toSource(path),
          resolveDir: String(pluginData),
        }));
      };
      replace(NODE_MODULES, (name) => `module.exports = Object.create(require('${name}'));`);
      replace(
        RARELY_USED,
        (name) => `
          // Each require of an ES module would copy all of its exports.
          let loaded;
          const onDemand = new Proxy({}, { get: (_, key) => (loaded ??= require('${name}'))[key] });
          module.exports = Object.create(onDemand, { __esModule: { value: true } });
        `,
      );
      replace(/^@kubernetes\/client-node$/, () => KUBERNETES_CONFIG);
      replace(/^\.\/gen\/index\.js$/, () => KUBERNETES_CONFIG, KUBERNETES_CLIENTS);
      replace(/^undici$/, () => UNDICI_DISPATCHERS, KUBERNETES_CLIENTS);
    },
  };
}
