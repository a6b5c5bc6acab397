import { fieldOf, isObject } from '../schema/validators.ts';

export const PROBES = ['startupProbe', 'readinessProbe', 'livenessProbe'] as const;
/** The pod annotations that define Velero's backup and restore hooks. Velero runs them like `kubectl exec`. */
const BACKUP_HOOKS = [
  'hook.backup.velero.io/command',
  'pre.hook.backup.velero.io/command',
  'post.hook.backup.velero.io/command',
  'post.hook.restore.velero.io/command',
] as const;
export const HOOKS = ['postStart', 'preStop', ...BACKUP_HOOKS] as const;
/**
 * The most characters that `$(NAME)` references in a container's probes may expand to. Linux starts no program with a
 * longer argument, and repeated references could otherwise exhaust the memory.
 */
const MAX_EXPANDED_CHARACTERS = 131_072;

/** The name of a probe or hook: a field of the container or of its `lifecycle`, or a Velero annotation. */
export type HandlerName = (typeof PROBES)[number] | (typeof HOOKS)[number];

/**
 * Returns the command of each exec probe and hook in a container's spec, which is untrusted input. Like the kubelet, it
 * expands `$(NAME)` in probes from the literal `value` fields of `env`, and expands nothing in hooks.
 */
export function handlerCommandsOf(container: unknown): ReadonlyMap<HandlerName, readonly string[]> {
  const values = new Map(
    itemsOf(fieldOf(container, 'env')).map((each) => [
      textOf(fieldOf(each, 'name')),
      textOf(fieldOf(each, 'value')),
    ]),
  );
  let left = MAX_EXPANDED_CHARACTERS;
  const lookUp = (name: string) =>
    (left -= values.get(name)?.length ?? 0) < 0 ? undefined : values.get(name);
  const commands = [
    ...PROBES.map((name) => {
      const words = wordsOf(fieldOf(container, name));
      return [name, words.map((word) => expandReferences(word, lookUp))] as const;
    }),
    ...HOOKS.map((name) => [name, wordsOf(fieldOf(fieldOf(container, 'lifecycle'), name))] as const),
  ];
  return new Map<HandlerName, readonly string[]>(commands.filter(([, words]) => words.length > 0));
}

/**
 * Returns the spec of a pod or pod template, with the Velero hooks from its annotations added to the `lifecycle` of
 * their containers. A hook that names no container belongs to the first one. The input is untrusted.
 */
export function specWithHooks<Spec>(pod: {
  readonly metadata?: unknown;
  readonly spec?: Spec;
}): Spec | undefined {
  const annotationOf = (name: string): string => textOf(fieldOf(fieldOf(pod.metadata, 'annotations'), name));
  const hooks = BACKUP_HOOKS.filter((name) => annotationOf(name) !== '');
  if (hooks.length === 0 || !isObject(pod.spec)) return pod.spec;
  const containers = itemsOf(pod.spec['containers']).map((container, index) => {
    const own = hooks.filter((name) => {
      const wanted = annotationOf(name.replace(/command$/, 'container'));
      return wanted === '' ? index === 0 : wanted === fieldOf(container, 'name');
    });
    if (!isObject(container)) return container;
    const lifecycle = isObject(container['lifecycle']) ? container['lifecycle'] : {};
    const added = own.map((name) => [name, { exec: { command: parseHook(annotationOf(name)) } }] as const);
    return { ...container, lifecycle: { ...lifecycle, ...Object.fromEntries(added) } };
  });
  return { ...pod.spec, containers };
}

/** Parses the annotation of a Velero hook, which is either a JSON array of arguments or the name of a program. */
function parseHook(text: string): unknown {
  try {
    return text.startsWith('[') ? JSON.parse(text) : [text];
  } catch {
    return [text];
  }
}

/** Expands a text as Kubernetes does: `$(NAME)` becomes the variable's value if it is defined, and `$$` becomes `$`. */
export function expandReferences(text: string, lookUp: (name: string) => string | undefined): string {
  return text.replaceAll(/\$\$|\$\(([\w.-]+)\)/g, (whole, name?: string) =>
    name === undefined ? '$' : (lookUp(name) ?? whole),
  );
}

function wordsOf(handler: unknown): readonly string[] {
  return itemsOf(fieldOf(fieldOf(handler, 'exec'), 'command')).map(textOf);
}

function itemsOf(json: unknown): readonly unknown[] {
  return Array.isArray(json) ? json.filter((item) => item !== null) : [];
}

/** Converts a scalar to a string, because YAML parses an unquoted `true` or `5` as a boolean or a number. */
function textOf(json: unknown): string {
  return typeof json === 'string' || typeof json === 'number' || typeof json === 'boolean'
    ? String(json)
    : '';
}
