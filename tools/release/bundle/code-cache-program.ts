import { writeFileSync } from 'node:fs';
import { loadScript } from './script-loader.ts';

// This script writes V8's code cache for a bundled program. The cache holds only the functions that V8 has compiled so
// far, so the script first evaluates the modules that the program loads at its start.
const loaded = loadScript(process.argv[2] ?? '');
await loaded.loadStartModules();
writeFileSync(loaded.cacheFile, loaded.script.createCachedData());
