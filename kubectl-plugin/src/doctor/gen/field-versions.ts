// npm run generate writes this file from the CRDs and the released interface.

export const FIELD_VERSIONS = { versions: ['0.10.0', '0.11.0'], fields: [] };
