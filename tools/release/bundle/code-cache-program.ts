import { writeFileSync } from 'node:fs';
import { loadScript } from './script-loader.ts';

// The cache holds the functions that V8 has compiled so far, so the modules are evaluated first.
const loaded = loadScript(process.argv[2] ?? '');
await loaded.loadStartModules();
writeFileSync(loaded.cacheFile, loaded.script.createCachedData());
