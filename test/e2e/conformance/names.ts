export const CONFORMANCE_IMAGE = 'test.local/conformance:1';
export const IMAGE_IN_GUEST = '/run/payload/conformance-image.tar';
export const CRITEST_IN_GUEST = '/run/payload/critest';
