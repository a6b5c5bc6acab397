import { isScalar, isSeq, parseAllDocuments } from 'yaml';

/**
 * The pod annotation that lists, in YAML, the NRI plugins without which the container runtime refuses to start a
 * container. The key can have the suffix `/pod`, which means the same, or `/container.NAME` for a single container.
 */
export const REQUIRED_PLUGINS_ANNOTATION = 'required-plugins.noderesource.dev';
/** The name by which the agent registers with the container runtime. */
export const AGENT_PLUGIN = 'runtime-enforcer-agent';
/** The longest annotation that is parsed. No real list is that long, and deep nesting would take the parser seconds. */
const MAX_CHARACTERS = 10_000;

/** The NRI plugins that a pod's annotations require for one container. */
export interface PluginRequirement {
  /** The key of the annotation that applies to the container. */
  readonly annotation: string;
  /**
   * The names of the plugins. Undefined if the value is too long to parse, or is not a list of names. A runtime with
   * NRI's validator turned on refuses the container in the second case.
   */
  readonly plugins: readonly string[] | undefined;
}

/**
 * Returns the NRI plugins that a pod's annotations require for a container. The most specific annotation wins: first
 * the key that ends in `/container.NAME`, then the key that ends in `/pod`, then the key without a suffix.
 */
export function pluginRequirement(
  annotations: ReadonlyMap<string, string>,
  container: string,
): PluginRequirement | undefined {
  for (const scope of [`/container.${container}`, '/pod', '']) {
    const annotation = `${REQUIRED_PLUGINS_ANNOTATION}${scope}`;
    const value = annotations.get(annotation);
    if (value !== undefined) return { annotation, plugins: pluginNames(value) };
  }
  return undefined;
}

/** Parses the annotation's value as the runtime does: only the first YAML document, with every scalar read as text. */
function pluginNames(value: string): readonly string[] | undefined {
  if (value.length > MAX_CHARACTERS) return undefined;
  let contents: unknown;
  try {
    const documents = parseAllDocuments(value, { prettyErrors: false, logLevel: 'silent' });
    const [document] = Array.isArray(documents) ? documents : [];
    if (document === undefined) return [];
    if (document.errors.length > 0) return undefined;
    ({ contents } = document);
  } catch {
    // The parser throws if the value is nested too deeply.
    return undefined;
  }
  if (contents === null || (isScalar(contents) && contents.value === null)) return [];
  if (!isSeq(contents)) return undefined;
  const names: string[] = [];
  for (const item of contents.items) {
    if (!isScalar(item)) return undefined;
    if (item.value !== null) names.push(typeof item.value === 'string' ? item.value : (item.source ?? ''));
  }
  return names;
}
