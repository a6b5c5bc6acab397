import { expect, it } from 'vitest';
import { toClusterOptions } from './cluster-options.ts';
import type { KubeFlags } from './kube-flags.ts';

it.each<[KubeFlags, kubectl: string, helm: string]>([
  [{ namespace: 'shop', user: 'alice', as: 'bob', token: 'secret' }, '', ''],
  [
    { context: 'staging', token: 'secret', password: 'secret' },
    '--context staging',
    '--kube-context staging',
  ],
  [{ context: 'a;b\n' }, String.raw`--context 'a;b\u{a}'`, String.raw`--kube-context 'a;b\u{a}'`],
  [{ kubeconfig: '/my files/k' }, "--kubeconfig '/my files/k'", "--kubeconfig '/my files/k'"],
  [{ cluster: 'staging', user: 'alice' }, '--cluster staging --user alice', '--kube-context CONTEXT'],
  [
    { proxyUrl: 'socks5://alice:sec@ret@proxy:1080' },
    '--proxy-url socks5://proxy:1080',
    '--kube-context CONTEXT',
  ],
  [
    { server: 'https://alice:secret@host/c/a@b?token=secret', insecureSkipTlsVerify: true },
    '--server https://host/c/a@b --insecure-skip-tls-verify',
    '--kube-apiserver https://host/c/a@b --kube-insecure-skip-tls-verify',
  ],
  [{ server: 'https://alice:sec/ret@host' }, '--server https://host', '--kube-apiserver https://host'],
  [{ proxyUrl: 'alice:sec/ret@proxy:1080' }, '--proxy-url proxy:1080', '--kube-context CONTEXT'],
  [{ server: 'host:6443/c/a@b' }, '--server host:6443/c/a@b', '--kube-apiserver host:6443/c/a@b'],
  [
    { server: 'https://host', token: 'secret', certificateAuthority: 'ca.crt' },
    '--server https://host --token TOKEN --certificate-authority ca.crt',
    '--kube-apiserver https://host --kube-token TOKEN --kube-ca-file ca.crt',
  ],
])('repeats of %j: %s', (flags, kubectl, helm) => {
  const options = toClusterOptions(flags);
  expect([options.kubectl.join(' '), options.helm.join(' ')]).toEqual([kubectl, helm]);
});

it('lists the contexts of the given file, without the context that may be missing there', () => {
  expect(toClusterOptions({ kubeconfig: 'k', context: 'typo' }).config).toEqual(['--kubeconfig', 'k']);
});
