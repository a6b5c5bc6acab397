// These modules are not loaded with `import`, because that would evaluate all their lazy exports.
const { readFileSync } = process.getBuiltinModule('node:fs');
const { createRequire } = process.getBuiltinModule('node:module');
const { Script } = process.getBuiltinModule('node:vm');

interface ScriptExports {
  /** Runs the program. */
  run(): Promise<unknown>;
  /** Evaluates the program's `startModules`, without running the program. */
  loadStartModules(): Promise<unknown>;
}

export interface LoadedScript extends ScriptExports {
  readonly script: InstanceType<typeof Script>;
  readonly cacheFile: URL;
}

/**
 * Evaluates `NAME.cjs` with V8's code cache `NAME.cache`. V8 compiles the source instead if the cache is missing or
 * incomplete, or was made by another build of Node or with other V8 flags.
 *
 * @param entryUrl the URL of `NAME.mjs`, which the modules see as their `import.meta.url`
 */
export function loadScript(entryUrl: string): LoadedScript {
  const sourceUrl = entryUrl.replace(/mjs$/, 'cjs');
  const cacheFile = new URL(entryUrl.replace(/mjs$/, 'cache'));
  const script = new Script(readFileSync(new URL(sourceUrl), 'utf8'), {
    // Use the file name without its directory, because V8 stores this name in the code cache.
    filename: sourceUrl.slice(sourceUrl.lastIndexOf('/') + 1),
    cachedData: readIfPresent(cacheFile),
  });
  const module = { exports: {} as ScriptExports };
  const evaluate = script.runInThisContext() as (...parameters: unknown[]) => void;
  evaluate(module, createRequire(entryUrl), entryUrl);
  return { ...module.exports, script, cacheFile };
}

function readIfPresent(file: URL): Buffer | undefined {
  try {
    return readFileSync(file);
  } catch {
    return undefined;
  }
}
