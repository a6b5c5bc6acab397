import { runHostCommand } from './host-command.ts';

/** Builds with equal flags share Go's cache. Fewer garbage collections and no debug information make them faster. */
export const GO_BUILD_ENVIRONMENT = {
  CGO_ENABLED: '0',
  GOFLAGS: '-trimpath -buildvcs=false -gcflags=all=-dwarf=false',
  GOGC: '400',
  GOTOOLCHAIN: 'auto',
  GOWORK: 'off',
};

/** A package and how it is built. */
export interface GoBuild {
  /** The program, from {@link goToolchain}. */
  readonly go: string;
  /** The directory of the module. */
  readonly directory: string;
  /** What follows `go build`: flags, then the package. */
  readonly args: readonly string[];
  /** `test`: the package holds nothing but tests, which are the program. */
  readonly kind?: 'build' | 'test';
  /** Whether Go may add missing requirements to go.mod. */
  readonly completesModule?: true;
}

/**
 * Builds a program without cgo.
 * @throws HostCommandError with the compiler's output
 */
export async function goBuild({
  go,
  directory,
  args,
  kind = 'build',
  completesModule,
}: GoBuild): Promise<void> {
  const command = kind === 'build' ? ['build'] : ['test', '-c', '-vet=off'];
  const module = completesModule === true ? 'mod' : 'readonly';
  await runHostCommand([go, ...command, `-mod=${module}`, ...args], {
    cwd: directory,
    env: GO_BUILD_ENVIRONMENT,
  });
}

/** The fields of `go mod edit -json` that builds need. */
export interface GoModule {
  /** The version of the language. */
  readonly Go: string;
  readonly Replace?: readonly {
    readonly Old: { readonly Path: string };
    readonly New: { readonly Path: string };
  }[];
}

/** Downloads a module, such as `k8s.io/kubernetes@v1.36.3`, and reads its go.mod. */
export async function goModule(go: string, module: string, directory: string): Promise<GoModule> {
  const fetched = await runHostCommand([go, 'mod', 'download', '-json', module], { cwd: directory });
  const { GoMod: file } = JSON.parse(fetched) as { readonly GoMod: string };
  return JSON.parse(await runHostCommand([go, 'mod', 'edit', '-json', file])) as GoModule;
}
