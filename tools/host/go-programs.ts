import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { goBuild, goModule } from './go-build.ts';
import { goToolchain } from './go-toolchain.ts';

/** Describes programs to build from one Go module, in which each program is the package `cmd/NAME`. */
export interface GoPrograms {
  /** The module's path, such as `sigs.k8s.io/cri-tools`. */
  readonly module: string;
  /** The module's version, without a leading `v`. */
  readonly version: string;
  readonly programs: readonly string[];
  /** Use `test` if each package holds only tests. Their test binaries are then built, with `go test -c`. */
  readonly kind: 'build' | 'test';
}

/**
 * Builds programs into a directory and deletes their sources.
 * @throws HostCommandError with the compiler's output
 */
export async function buildGoPrograms(
  { module, version, programs, kind }: GoPrograms,
  directory: string,
): Promise<void> {
  const go = await goToolchain();
  const source = join(directory, 'source');
  await mkdir(source);
  const { Go: language } = await goModule(go, `${module}@v${version}`, source);
  // Include a `go` directive, which lets Go prune the module graph. That means 250 downloads instead of 6,000.
  const text = `module programs\n\ngo ${language}\n\nrequire ${module} v${version}\n`;
  await writeFile(join(source, 'go.mod'), text);
  for (const program of programs) {
    const args = ['-ldflags', '-s -w', '-o', join(directory, program), `${module}/cmd/${program}`];
    await goBuild({ go, directory: source, args, kind, completesModule: true });
  }
  await rm(source, { recursive: true });
}
