import { h, render } from 'preact';
import { act } from 'preact/test-utils';
import { expect, it, onTestFinished, vi } from 'vitest';
import { useDenial } from './plugin-client.ts';

function Button({ isManaged }: { readonly isManaged: boolean }): null {
  useDenial({ kind: 'closeOpening', namespace: 'shop', isManaged });
  return null;
}

it('asks separately for the permission to change a cluster policy and a policy of the namespace', async () => {
  const fetch = vi.fn<() => Promise<Response>>(() => Promise.resolve(Response.json({})));
  vi.stubGlobal('fetch', fetch);
  vi.stubGlobal('localStorage', { getItem: () => 'token' });
  vi.stubGlobal('document', {});
  onTestFinished(() => void vi.unstubAllGlobals());
  for (const isManaged of [true, false, true])
    await act(() => render(h(Button, { isManaged }), {} as HTMLElement));
  expect(fetch).toHaveBeenCalledTimes(2);
});
