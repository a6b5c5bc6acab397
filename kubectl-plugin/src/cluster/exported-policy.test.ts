import { expect, it } from 'vitest';
import { API_VERSION, TEMPORARY_EXCEPTIONS_KEY as KEY } from '@runtime-enforcer/api/resources/api-names';
import { toExported } from './exported-policy.ts';

it('leaves out the temporary exceptions', () => {
  const metadata = { name: 'web', namespace: 'shop' };
  const stored = {
    apiVersion: API_VERSION,
    kind: 'WorkloadPolicy',
    metadata: { ...metadata, labels: { [KEY]: '4f53cda18c2baa0c' }, annotations: { [KEY]: '[]' } },
    spec: { mode: 'protect' },
  };
  expect(toExported(stored)['metadata']).toEqual(metadata);
});
