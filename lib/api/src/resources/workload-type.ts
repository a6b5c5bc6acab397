import { isObject } from '../schema/validators.ts';
import { OWNER_KINDS, SHORT_KINDS } from './workload.ts';

/** A kind of object that owns pods and can have a proposal. */
export interface WorkloadType {
  readonly group: string;
  readonly version: string;
  readonly plural: string;
  readonly kind: string;
  /** The start of the names of this kind's proposals, such as `deploy` in `deploy-web`. */
  readonly prefix: string;
}

/** The fields of an owner reference that name a type. */
interface TypeReference {
  readonly apiVersion: string;
  readonly kind: string;
}

export const BUILT_IN_TYPES: readonly WorkloadType[] = OWNER_KINDS.map(builtInType);

export const WORKLOAD_KINDS_FLAG = {
  value: 'JSON',
  help: 'custom kinds of workload, each with apiVersion, kind, resource and an optional prefix',
  default: '[]',
};

export function builtInType(kind: (typeof OWNER_KINDS)[number]): WorkloadType {
  const group = kind.endsWith('Job') ? 'batch' : 'apps';
  return { group, version: 'v1', plural: `${kind.toLowerCase()}s`, kind, prefix: SHORT_KINDS[kind] };
}

/**
 * Finds a type by kind and API group. The version is ignored, because an owner reference may have another one than the
 * user configured.
 */
export function findWorkloadType(
  types: readonly WorkloadType[],
  { apiVersion, kind }: TypeReference,
): WorkloadType | undefined {
  return types.find((type) => type.kind === kind && apiVersion.startsWith(`${type.group}/`));
}

/**
 * Returns a custom kind with its group, such as `Rollout.argoproj.io`. Returns undefined for the built-in kinds, whose
 * groups have no dot.
 */
export function customKind({ apiVersion = '', kind = '' }: Partial<TypeReference>): string | undefined {
  const [group = ''] = apiVersion.split('/');
  return group.includes('.') ? `${kind}.${group}` : undefined;
}

/** Parses the value of `--workload-kinds`. @throws Error that names the entry and the field */
export function parseWorkloadTypes(text: string): readonly WorkloadType[] {
  const entries: unknown = JSON.parse(text);
  if (!Array.isArray(entries)) throw new Error('expected a JSON list');
  const prefixes = new Set<string>(Object.values(SHORT_KINDS));
  return entries.map((entry: unknown, index) => {
    const field = (name: string, pattern: RegExp, example: string, fallback?: string): string => {
      const value = (isObject(entry) ? entry[name] : undefined) ?? fallback;
      if (typeof value === 'string' && pattern.test(value)) return value;
      throw new Error(`[${index}].${name}: expected a value such as ${example}`);
    };
    const apiVersion = field('apiVersion', /^[a-z0-9-]+(\.[a-z0-9-]+)+\/[a-z0-9]+$/, 'argoproj.io/v1alpha1');
    const [group = '', version = ''] = apiVersion.split('/');
    const kind = field('kind', /^[A-Z][A-Za-z0-9]*$/, 'Rollout');
    const plural = field('resource', /^[a-z][a-z0-9-]*$/, 'rollouts');
    const prefix = field('prefix', /^[a-z][a-z0-9]*$/, 'rollout', kind.toLowerCase());
    if (prefixes.has(prefix))
      throw new Error(`[${index}].prefix: another kind uses ${prefix}; set a different prefix`);
    prefixes.add(prefix);
    return { group, version, plural, kind, prefix };
  });
}
