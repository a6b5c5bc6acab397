// `import` would evaluate every lazy export of these modules.
const { readFileSync } = process.getBuiltinModule('node:fs');
const { createRequire } = process.getBuiltinModule('node:module');
const { Script } = process.getBuiltinModule('node:vm');

interface ScriptExports {
  /** Runs the program. */
  run(): Promise<unknown>;
  /** Evaluates the modules of a start, and runs nothing. */
  loadStartModules(): Promise<unknown>;
}

export interface LoadedScript extends ScriptExports {
  readonly script: InstanceType<typeof Script>;
  readonly cacheFile: URL;
}

/**
 * Evaluates `NAME.cjs` with V8's code cache `NAME.cache`. V8 compiles the source instead if the cache is missing,
 * incomplete, or made by another build of Node or with other V8 flags.
 *
 * @param entryUrl the URL of `NAME.mjs`, which the modules see as their `import.meta.url`
 */
export function loadScript(entryUrl: string): LoadedScript {
  const sourceUrl = entryUrl.replace(/mjs$/, 'cjs');
  const cacheFile = new URL(entryUrl.replace(/mjs$/, 'cache'));
  const script = new Script(readFileSync(new URL(sourceUrl), 'utf8'), {
    // The cache contains this name, so it has no directory.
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
