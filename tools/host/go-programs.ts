import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Progress } from './progress.ts';
import { goBuild, goModule } from './go-build.ts';
import { goToolchain } from './go-toolchain.ts';

/** Programs of one Go module, each in the package of its name below `cmd`. */
export interface GoPrograms {
  /** Its path, such as `sigs.k8s.io/cri-tools`. */
  readonly module: string;
  /** Without `v`. */
  readonly version: string;
  readonly programs: readonly string[];
  /** `test`: the package holds nothing but tests, which are the program. */
  readonly kind: 'build' | 'test';
}

/**
 * Builds programs into a directory and deletes their sources.
 * @throws HostCommandError with the compiler's output
 */
export async function buildGoPrograms(
  { module, version, programs, kind }: GoPrograms,
  directory: string,
  progress: Progress,
): Promise<void> {
  const go = await goToolchain(progress);
  const source = join(directory, 'source');
  await mkdir(source);
  const { Go: language } = await goModule(go, `${module}@v${version}`, source);
  // The `go` directive enables module graph pruning: 250 downloads instead of 6,000.
  const text = `module programs\n\ngo ${language}\n\nrequire ${module} v${version}\n`;
  await writeFile(join(source, 'go.mod'), text);
  for (const program of programs) {
    const args = ['-ldflags', '-s -w', '-o', join(directory, program), `${module}/cmd/${program}`];
    await goBuild({ go, directory: source, args, kind, completesModule: true });
  }
  await rm(source, { recursive: true });
}
