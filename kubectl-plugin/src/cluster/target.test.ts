import { describe, expect, it } from 'vitest';
import { PluginError, UsageError } from '../base/plugin-error.ts';
import type { KubeFlags } from './kube-flags.ts';
import type { Kubeconfig } from './kubeconfig.ts';
import { resolveTarget } from './target.ts';

const CONFIG: Kubeconfig = {
  files: ['config'],
  currentContext: 'here',
  contexts: [
    { name: 'here', cluster: 'one', user: 'anna', namespace: 'shop' },
    { name: 'there', cluster: 'two', user: 'ben' },
  ],
  clusters: [
    { name: 'one', server: 'https://one:6443', caData: 'Q0E=', skipTLSVerify: false },
    { name: 'two', server: 'http://two:8001', skipTLSVerify: false },
  ],
  users: [
    { user: { name: 'anna', certData: 'Qw==', keyData: 'Sw==' } },
    { user: { name: 'ben', token: 't' }, impersonation: { user: 'carl', groups: ['g'], extra: new Map() } },
  ],
};

const target = (flags: KubeFlags, config = CONFIG) => resolveTarget(config, flags);

describe('resolveTarget', () => {
  it('uses the current context or --context', () => {
    expect(target({})).toMatchObject({
      contextName: 'here',
      namespace: 'shop',
      cluster: { server: 'https://one:6443', caData: 'Q0E=', skipTLSVerify: false },
      user: { name: 'anna', certData: 'Qw==' },
    });
    expect(target({ context: 'there' })).toMatchObject({
      namespace: 'default',
      cluster: { server: 'http://two:8001', skipTLSVerify: true },
      user: { name: 'flags' },
      impersonation: { user: 'carl', groups: ['g'] },
    });
  });

  it('lets flags override the file', () => {
    expect(
      target({
        namespace: 'n',
        server: 'https://other:1',
        cluster: 'two',
        user: 'ben',
        certificateAuthority: '/ca',
        tlsServerName: 'name',
        proxyUrl: 'http://proxy:1',
        as: 'dora',
        asUid: 'u',
        asGroup: ['x', 'y'],
        asUserExtra: ['k=1', 'k=2'],
      }),
    ).toMatchObject({
      namespace: 'n',
      cluster: {
        server: 'https://other:1',
        caFile: '/ca',
        caData: '',
        tlsServerName: 'name',
        skipTLSVerify: false,
        proxyUrl: 'http://proxy:1',
      },
      user: { token: 't' },
      impersonation: { user: 'dora', uid: 'u', groups: ['x', 'y'], extra: new Map([['k', ['1', '2']]]) },
    });
  });

  it('replaces other credentials with --token', () => {
    const { user } = target({ token: 'mine' });
    expect(user).toEqual({ name: 'anna', token: 'mine' });
  });

  it.each<[string, KubeFlags, Kubeconfig, string]>([
    [
      'no file',
      {},
      { ...CONFIG, files: [], contexts: [], clusters: [], currentContext: undefined },
      'no kubeconfig file was found',
    ],
    ['no current context', {}, { ...CONFIG, currentContext: undefined }, 'has no current context'],
    [
      'a missing current context',
      {},
      { ...CONFIG, currentContext: 'absent' },
      '"absent" of "config" names no cluster',
    ],
    ['another context', { context: 'absent' }, CONFIG, 'context "absent" does not exist'],
    ['another cluster', { cluster: 'absent' }, CONFIG, 'cluster "absent" does not exist'],
    ['another user', { user: 'absent' }, CONFIG, 'user "absent" does not exist'],
    ['an invalid server address', { server: 'host:6443' }, CONFIG, 'invalid server "host:6443"'],
  ])('reports %s', (_, flags, config, message) => {
    const failure = () => target(flags, config);
    expect(failure).toThrow(PluginError);
    expect(failure).toThrow(message);
  });

  it.each<[KubeFlags, string]>([
    [{ namespace: '../x' }, 'invalid namespace'],
    [{ asGroup: ['g'] }, 'need --as'],
    [{ as: 'a', asUserExtra: ['x'] }, 'not of the form key=value'],
  ])('rejects %j as a usage error', (flags, message) => {
    expect(() => target(flags)).toThrow(UsageError);
    expect(() => target(flags)).toThrow(message);
  });
});
