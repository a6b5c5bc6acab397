/** One condition on one label. All of a selector's conditions must hold. */
export type Requirement =
  | { readonly key: string; readonly operator: 'In' | 'NotIn'; readonly values: readonly string[] }
  | { readonly key: string; readonly operator: 'Exists' | 'DoesNotExist' }
  /** The label is a whole number greater, or less, than this one. */
  | { readonly key: string; readonly operator: 'Gt' | 'Lt'; readonly value: bigint };

/** @param value of the label; undefined if the object lacks it */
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

/** Undefined unless the text has up to 19 digits and an optional sign. */
export function parseWholeNumber(text: string): bigint | undefined {
  return /^[+-]?[0-9]{1,19}$/.test(text) ? BigInt(text) : undefined;
}
