import manifest from '../../../../package.json' with { type: 'json' };

/** The version of every program, image and package. */
export const PRODUCT_VERSION: string = manifest.version;
