/** One requirement of a Kubernetes label selector. A selector matches if all of its requirements hold. */
export type Requirement =
  | { readonly key: string; readonly operator: 'In' | 'NotIn'; readonly values: readonly string[] }
  | { readonly key: string; readonly operator: 'Exists' | 'DoesNotExist' }
  /** The label's value must be a whole number that is greater (`Gt`) or less (`Lt`) than `value`. */
  | { readonly key: string; readonly operator: 'Gt' | 'Lt'; readonly value: bigint };

/** Whether a label's value meets a requirement. Pass undefined as `value` if the object lacks the label. */
export function meetsRequirement(requirement: Requirement, value: string | undefined): boolean {
  switch (requirement.operator) {
    case 'In':
      return value !== undefined && requirement.values.includes(value);
    case 'NotIn':
      return value === undefined || !requirement.values.includes(value);
    case 'Exists':
      return value !== undefined;
    case 'DoesNotExist':
      return value === undefined;
    case 'Gt':
    case 'Lt': {
      const number = parseWholeNumber(value ?? '');
      if (number === undefined) return false;
      return requirement.operator === 'Gt' ? number > requirement.value : number < requirement.value;
    }
  }
}

/** Parses an integer of up to 19 digits with an optional sign. Returns undefined for any other text. */
export function parseWholeNumber(text: string): bigint | undefined {
  return /^[+-]?[0-9]{1,19}$/.test(text) ? BigInt(text) : undefined;
}
