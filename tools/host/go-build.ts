import { runHostCommand } from './host-command.ts';

/**
 * The base environment of the Go builds. They use the same flags so that they share Go's build cache. Collecting
 * garbage less often and omitting debug information makes them faster.
 */
export const GO_BUILD_ENVIRONMENT = {
  CGO_ENABLED: '0',
  GOFLAGS: '-trimpath -buildvcs=false -gcflags=all=-dwarf=false',
  GOGC: '400',
  GOTOOLCHAIN: 'auto',
  GOWORK: 'off',
};

/** Describes one run of the Go compiler. */
export interface GoBuild {
  /** The path of the `go` program, as {@link goToolchain} returns it. */
  readonly go: string;
  /** The directory of the module. */
  readonly directory: string;
  /** The arguments for `go build`: first the flags, and then the package. */
  readonly args: readonly string[];
  /** Use `test` for a package that holds only tests. Its test binary is then built, with `go test -c`. */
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
  /** The Go version in the module's `go` directive. */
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
