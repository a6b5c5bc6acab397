// npm run generate writes this file from the CRDs and the released interface.

export const FIELD_VERSIONS = { versions: ['0.11.0', '0.12.0'], fields: [] };
