import type { Plugin } from 'esbuild';

const NAMESPACE = 'lazy-imports';

/**
 * Matches the built-in Node.js modules that the bundle loads with `require`. An `import` would evaluate all their lazy
 * exports, which in the case of `http` loads a whole WebSocket client.
 */
const NODE_MODULES = /^(node:)?(crypto|fs|http|net|tls|util)$/;

/** Matches the built-in modules that take milliseconds to load, and that most runs of a program never call. */
const RARELY_USED_NODE_MODULES = /^node:(child_process|zlib)$/;

/**
 * Matches the npm packages that are rarely needed, and so are loaded on first use. Add only packages that have no side
 * effects, and whose default export is not used.
 */
export const RARELY_USED =
  /^(hpagent|js-yaml|js-yaml-4|jsonpath-plus|openid-client|socks|socks-proxy-agent|unbash|yaml)$/;

const KUBERNETES_CLIENTS = /\/(lib\/kube\/src|@kubernetes\/client-node\/dist)\//;

/**
 * The source of a module that replaces undici for the Kubernetes clients. It leaves out undici's mocks, caches and web
 * APIs, and importing anything that it lacks fails the build. `fetch` only throws, because our programs do not use the
 * classes of the Kubernetes client library that call it.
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

/**
 * The source of a module that replaces the Kubernetes client library with the few exports that our programs use. This
 * leaves out 15 MB of generated code. Importing anything else from the library fails the build.
 */
const KUBERNETES_CONFIG = `
  export { KubeConfig } from '@kubernetes/client-node/dist/config.js';
  export { createConfiguration } from '@kubernetes/client-node/dist/gen/configuration.js';
  export { HttpMethod, RequestContext } from '@kubernetes/client-node/dist/gen/http/http.js';
  export { ServerConfiguration } from '@kubernetes/client-node/dist/gen/servers.js';
`;

/**
 * The source of a module that replaces pino's lookup of the calling files. pino needs them only to resolve transports,
 * which our loggers do not have, and the lookup makes V8 index the lines of the whole bundle.
 */
const PINO_CALLERS = 'module.exports = () => [];';

/**
 * Returns an esbuild plugin that keeps a bundled program from evaluating modules which it imports but does not use. The
 * plugin replaces such a module with a CommonJS stub that loads the real exports on demand. This works because esbuild
 * looks up an export of a CommonJS module at each use, and also finds it through the module's prototype.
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
        RARELY_USED_NODE_MODULES,
        (name) => `
          const onDemand = new Proxy({}, { get: (_, key) => require('${name}')[key] });
          // Every KubeConfig keeps a reference to this function, which alone must not load the module.
          const spawn = (...given) => onDemand.spawn(...given);
          module.exports = Object.create(onDemand, { __esModule: { value: false }, spawn: { value: spawn } });
        `,
      );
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
      bundler.onLoad({ filter: /\/pino\/lib\/caller\.js$/ }, () => ({ contents: PINO_CALLERS }));
    },
  };
}
