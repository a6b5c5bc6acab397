import { randomUUID } from 'node:crypto';
import { chmod, readFile, writeFile } from 'node:fs/promises';
import { createServer as createProxy } from 'node:http';
import { createConnection, createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { type ControlPlane, startControlPlane } from '../../harness/control-plane/control-plane.ts';
import { WORKLOAD_POLICIES } from '@runtime-enforcer/api/resources/api-paths';
import { installCustomResources } from '../../harness/control-plane/custom-resources.ts';
import { startFaultProxy } from '../../harness/control-plane/fault-proxy.ts';
import { IS_WHOLE_SUITE } from '../../harness/runner/scope.ts';
import {
  type ClusterContents,
  createClusterContents,
  violation,
  violationStatus,
} from '../../harness/plugin/cluster-contents.ts';
import { adminConfig, type PluginRunner, createPluginRunner } from '../../harness/plugin/plugin-runner.ts';

const NAMESPACE = 'manners';

/** Sets the clipboard, clears the screen (C1) and reverses the text direction. */
const HOSTILE = '\u001b]52;c;ZWNobw==\u0007\u009b2J\u202e';
const ACTIVE = /[^\P{Cc}\n\t]|[\p{Cf}\p{Zl}\p{Zp}]/u;

let plane: ControlPlane;
let shell: PluginRunner;
let cluster: ClusterContents;
beforeAll(async () => {
  plane = await startControlPlane();
  shell = await createPluginRunner(plane, NAMESPACE);
});
afterAll(async () => {
  await shell.stop();
  await plane.stop();
});

describe('without the custom resources', () => {
  it.each(['policy list', 'proposal list', 'violations', 'promote --all', 'status'])(
    '%s reports the missing CRDs',
    async (command) => {
      const { code, stderr } = await shell.plugin(command);
      expect(stderr).toContain('the server does not have this resource type');
      expect(stderr).toContain('kubectl runtime-enforcer doctor');
      expect(code).toBe(1);
    },
  );

  it('doctor finds it', async () => {
    const { code, stdout } = await shell.plugin('doctor');
    expect(stdout).toContain('Runtime Enforcer is not installed');
    expect(code).toBe(3);
  });
});

describe('with the custom resources', () => {
  beforeAll(async () => {
    await installCustomResources(plane.admin.client);
    cluster = await createClusterContents(plane.admin.client, NAMESPACE);
    // Without an agent, `policy list` warns that the statuses are out of date.
    await (await createClusterContents(plane.admin.client, 'security')).agent('agent', 'node-1');
    await cluster.policy(
      'web',
      { app: ['/usr/bin/ls'] },
      {
        status: violationStatus([
          violation(3, '/usr/bin/ps'),
          violation(4, '/usr/bin/id', { containerName: 'x' }),
        ]),
      },
    );
  });

  describe('authentication and connection', () => {
    const withUser = async (name: string, user: Readonly<Record<string, unknown>>, server = plane.url) => {
      const config = adminConfig(plane, NAMESPACE);
      const [{ cluster: known } = { cluster: undefined }] = config.clusters;
      return await shell.writeKubeconfig(name, {
        ...config,
        clusters: [{ name: 'test', cluster: { ...known, server } }],
        users: [{ name: 'admin', user }],
      });
    };

    it('reports an invalid token with a remedy', async () => {
      const KUBECONFIG = await withUser('wrong', { token: 'wrong' });
      const { code, stderr } = await shell.plugin('policy list', { env: { KUBECONFIG } });
      expect(stderr).toContain('error: you must be logged in to the server (Unauthorized)');
      expect(code).toBe(1);
    });

    it('lets a read-only user list, and reports forbidden requests', async () => {
      const account = await plane.serviceAccount(NAMESPACE, 'reader', {
        rules: [{ apiGroups: ['runtimeenforcer.kubewarden.io'], resources: ['*'], verbs: ['get', 'list'] }],
      });
      const KUBECONFIG = await withUser('reader', { tokenFile: account.tokenFile });
      const env = { KUBECONFIG };
      expect((await shell.plugin('policy list', { env })).stdout).toContain('web');
      const denied = await shell.plugin('policy protect web', { env });
      expect(denied.stderr).toMatch(
        /^warning: protect mode will deny [^]*\nError from server \(Forbidden\): workloadpolicies.* cannot update resource/,
      );
      expect(denied.stderr).toContain('kubectl auth can-i');
      expect(denied.code).toBe(1);
      const seen = await shell.plugin('doctor', { env });
      expect(seen.stdout).toContain('Some checks were skipped, because you may not list ');
      expect(seen.code).toBe(3);
    });

    it('impersonates users and groups', async () => {
      const denied = await shell.plugin('policy list --as guest');
      expect(denied.stderr).toContain('User "guest" cannot list resource');
      expect((await shell.plugin('policy list --as guest --as-group a --as-group system:masters')).code).toBe(
        0,
      );
      expect((await shell.plugin('policy list --as-group a')).stderr).toContain('need --as');
    });

    it('runs a credential plugin with the environment of client-go', async () => {
      const account = await plane.serviceAccount(NAMESPACE, 'by-exec', {
        rules: [{ apiGroups: ['runtimeenforcer.kubewarden.io'], resources: ['*'], verbs: ['list'] }],
      });
      const token = await readFile(account.tokenFile, 'utf8');
      const program = join(shell.directory, 'credentials.sh');
      await writeFile(
        program,
        `#!/bin/sh\ncase "$KUBERNETES_EXEC_INFO" in *ExecCredential*) ;; *) exit 1 ;; esac\n` +
          `echo '{"apiVersion":"client.authentication.k8s.io/v1","kind":"ExecCredential","status":{"token":"${token}"}}'\n`,
      );
      await chmod(program, 0o755);
      const exec = {
        apiVersion: 'client.authentication.k8s.io/v1',
        command: './credentials.sh',
        interactiveMode: 'Never',
      };
      const KUBECONFIG = await withUser('exec', { exec });
      const { stdout, stderr } = await shell.plugin('policy list', { env: { KUBECONFIG } });
      expect(stderr).toBe('');
      expect(stdout).toContain('web');

      const answer = join(shell.directory, 'credentials.json');
      await writeFile(answer, `${JSON.stringify({ kind: 'ExecCredential', status: { token } })}\n`);
      const question = `printf 'Password: ' >&2; read word; [ "$word" = open ] && while read line; do echo "$line"; done < ${answer}`;
      const asking = { ...exec, command: '/bin/sh', args: ['-c', question], interactiveMode: 'IfAvailable' };
      const asked = await shell.pluginOnTerminal('policy list', {
        env: { KUBECONFIG: await withUser('asking', { exec: asking }) },
        input: 'open\n',
      });
      expect(asked.stdout).toContain('Password: ');
      expect(asked.stdout).toContain('web');
    });

    const listerToken = async (): Promise<string> => {
      const rules = [{ apiGroups: ['runtimeenforcer.kubewarden.io'], resources: ['*'], verbs: ['list'] }];
      const account = await plane.serviceAccount(NAMESPACE, `lister-${randomUUID()}`, { rules });
      return await readFile(account.tokenFile, 'utf8');
    };

    it('gives a credential plugin what kubectl gives it, and runs it again after 401', async () => {
      const [seen, ca] = [join(shell.directory, 'seen'), join(shell.directory, 'authority.pem')];
      await writeFile(ca, plane.credentials.authority.certificate);
      const apiVersion = 'client.authentication.k8s.io/v1';
      const script = `[ -s ${seen} ] && token=${await listerToken()}; echo "$KUBERNETES_EXEC_INFO" >> ${seen}
        echo '{"apiVersion":"${apiVersion}","kind":"ExecCredential","status":{"token":"'\${token:-revoked}'"}}'`;
      const exec = {
        apiVersion,
        command: '/bin/sh',
        args: ['-c', script],
        interactiveMode: 'Never',
        provideClusterInfo: true,
      };
      const extensions = [{ name: 'client.authentication.k8s.io/exec', extension: { audience: 'shop' } }];
      const KUBECONFIG = await shell.writeKubeconfig('cluster-info', {
        ...adminConfig(plane, NAMESPACE),
        clusters: [{ name: 'test', cluster: { server: plane.url, 'certificate-authority': ca, extensions } }],
        users: [{ name: 'admin', user: { exec } }],
      });
      expect(await shell.plugin('policy list', { env: { KUBECONFIG } })).toMatchObject({
        code: 0,
        stderr: '',
      });
      await shell.kubectl(['get', 'workloadpolicies'], { env: { KUBECONFIG } });
      const [first, second, ofKubectl] = (await readFile(seen, 'utf8'))
        .trimEnd()
        .split('\n')
        .map((line): unknown => JSON.parse(line));
      expect(ofKubectl).toMatchObject({ spec: { cluster: { config: { audience: 'shop' } } } });
      expect([first, second]).toMatchObject([ofKubectl, ofKubectl]);
    });

    it('ignores incomplete kubeconfig entries, unless they are in use', async () => {
      const env = { KUBECONFIG: await shell.writeKubeconfig('incomplete', adminConfig(plane, NAMESPACE)) };
      await shell.kubectl(['config', 'set-context', 'typo', `--namespace=${NAMESPACE}`], { env });
      await shell.kubectl(['config', 'set-cluster', 'other', '--insecure-skip-tls-verify'], { env });
      for (const flags of [
        '',
        ' --context typo --cluster test --user admin',
        ` --cluster other --server ${plane.url}`,
      ])
        expect((await shell.plugin(`policy list${flags}`, { env })).stdout).toContain('web');
      expect((await shell.plugin('policy list --context typo', { env })).stderr).toMatch(
        /"typo" of .* names no cluster/,
      );
      expect((await shell.plugin('policy list --cluster other', { env })).stderr).toContain(
        '"other" of the kubeconfig has no server',
      );
    });

    it('retries after Retry-After, at most ten times', async () => {
      const proxy = await startFaultProxy(plane);
      onTestFinished(async () => await proxy.stop());
      const env = { KUBECONFIG: await withUser('busy', { token: await listerToken() }, proxy.url) };
      const atMs: number[] = [];
      const faults = [
        { status: 429, headers: { 'retry-after': '1' } },
        { status: 503, headers: { 'retry-after': '0' } },
      ];
      proxy.setFault(() => faults[atMs.push(performance.now()) - 1]);
      expect(await shell.plugin('policy list', { env })).toMatchObject({ code: 0, stderr: '' });
      expect((atMs[1] ?? 0) - (atMs[0] ?? 0)).toBeGreaterThan(900);
      for (const [seconds, requests] of [
        ['0', 11],
        ['3600', 1],
      ] as const) {
        const before = proxy.requests.length;
        proxy.setFault(() => ({ status: 429, headers: { 'retry-after': seconds } }));
        expect((await shell.plugin('policy list', { env })).stderr).toContain('the server is busy');
        expect(proxy.requests.length - before).toBe(requests);
      }
    });

    it("prints each of the API server's warnings once", async () => {
      const group = '/apis/admissionregistration.k8s.io/v1';
      const metadata = { name: 'warn' };
      const resourceRules = [
        {
          apiGroups: ['*'],
          apiVersions: ['*'],
          operations: ['CREATE'],
          resources: ['workloadpolicies'],
          resourceNames: ['warned-a', 'warned-b'],
        },
      ];
      const validations = [{ expression: 'false', message: 'ask "Jürgen", first' }];
      for (const [plural, spec] of [
        ['validatingadmissionpolicies', { matchConstraints: { resourceRules }, validations }],
        ['validatingadmissionpolicybindings', { policyName: 'warn', validationActions: ['Warn'] }],
      ] as const)
        await plane.admin.client.request({
          method: 'POST',
          path: `${group}/${plural}`,
          body: { metadata, spec },
        });
      const file = join(shell.directory, 'warned.json');
      const spec = { mode: 'monitor', rulesByContainer: { app: { executables: { allowed: ['/a'] } } } };
      const policies = ['warned-a', 'warned-b'].map((name) => ({
        apiVersion: API_VERSION,
        kind: 'WorkloadPolicy',
        metadata: { name },
        spec,
      }));
      await writeFile(file, policies.map((each) => JSON.stringify(each)).join('\n'));
      await expect
        .poll(async () => (await shell.plugin(`policy create -f ${file} --dry-run=server`)).stderr, {
          timeout: 60_000,
        })
        .toMatch(/^warning: Validation failed .*: ask "Jürgen", first\n$/);
    });

    it('prints the install hint of a missing credential plugin', async () => {
      const exec = {
        apiVersion: 'client.authentication.k8s.io/v1',
        interactiveMode: 'Never',
        command: 'cloud-login',
        installHint: 'see https://cloud.example/login',
      };
      const KUBECONFIG = await withUser('missing', { exec });
      const { code, stderr } = await shell.plugin('policy list', { env: { KUBECONFIG } });
      expect(stderr).toBe(
        'error: the kubeconfig\'s credential program "cloud-login" is not installed\nsee https://cloud.example/login\n',
      );
      expect(code).toBe(1);
    });

    it.each(['--proxy-url', 'proxy-url', 'HTTPS_PROXY'])('uses the proxy from %s', async (how) => {
      const asked: string[] = [];
      const { port } = new URL(plane.url);
      const proxy = createProxy().on('connect', (request, socket, head) => {
        asked.push(request.url ?? '');
        const through = createConnection({ host: '127.0.0.1', port: Number(port) }, () => {
          socket.write('HTTP/1.1 200 Connection established\r\n\r\n');
          through.write(head);
          through.pipe(socket).pipe(through);
        });
        for (const end of [through, socket]) end.on('error', () => end.destroy());
      });
      await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
      const address = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
      // Loopback addresses bypass the proxy, so use a name that only the proxy resolves.
      const server = `https://api.test.invalid:${port}`;
      const config = adminConfig(plane, NAMESPACE);
      const clusters = config.clusters.map(({ name, cluster: known }) => ({
        name,
        cluster: {
          ...known,
          server,
          'tls-server-name': 'localhost',
          ...(how === 'proxy-url' && { 'proxy-url': address }),
        },
      }));
      const KUBECONFIG = await shell.writeKubeconfig('proxied', { ...config, clusters });
      const env = { KUBECONFIG, ...(how === 'HTTPS_PROXY' && { HTTPS_PROXY: address }) };
      try {
        const flag = how === '--proxy-url' ? ` ${how} ${address}` : '';
        const { code, stdout, stderr } = await shell.plugin(`policy list${flag}`, { env });
        expect(stderr).toBe('');
        expect(stdout).toContain('web');
        expect(code).toBe(0);
        expect(asked).toEqual([`api.test.invalid:${port}`]);
      } finally {
        proxy.close();
        proxy.closeAllConnections();
      }
    });

    it('reports an unreachable server', async () => {
      const absent = await shell.plugin('policy list --server https://127.0.0.1:1');
      expect(absent.stderr).toContain('unable to connect to the server: ');
      expect(absent.code).toBe(1);
    });

    it.each([
      ['never responds', ''],
      ['stalls during the response', 'HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{"kind":'],
    ])('times out on a server that %s', async (_, reply) => {
      const silent = createServer((socket) => {
        socket.on('error', () => undefined).write(reply);
      });
      await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
      const { port } = silent.address() as AddressInfo;
      const server = `--server http://127.0.0.1:${port} --request-timeout 1s`;
      try {
        for (const command of ['policy list', 'policy protect web', 'violations -w', 'doctor', 'status']) {
          // The limit is below the default request timeout of 30 s.
          const slow = await shell.plugin(`${command} ${server}`, { limitMs: 29_000 });
          expect(slow.stderr, command).toContain('the request to the server timed out');
          expect(slow.code, command).toBe(1);
        }
        const completed = await shell.plugin(['__complete', 'policy', 'show', ...server.split(' '), ''], {
          limitMs: 29_000,
        });
        expect(completed.code).toBe(0);
      } finally {
        silent.close();
      }
    });

    it('reports an untrusted certificate', async () => {
      const { stderr } = await shell.plugin(`policy list --kubeconfig /dev/null --server ${plane.url}`);
      expect(stderr).toContain('its certificate is not trusted');
      expect(stderr).toContain('--certificate-authority');
    });

    it('reports a missing or invalid kubeconfig and an unknown context', async () => {
      const none = await shell.plugin('policy list', { env: { KUBECONFIG: '/nonexistent' } });
      expect(none.stderr).toContain('no cluster is configured');
      const broken = join(shell.directory, 'broken');
      await writeFile(broken, 'clusters: [');
      const unread = await shell.plugin('policy list', { env: { KUBECONFIG: broken } });
      expect(unread.stderr).toMatch(/^error: kubeconfig ".*broken" is invalid/);
      expect((await shell.plugin('policy list --context nope')).stderr).toContain(
        'context "nope" does not exist',
      );
      for (const { code, stderr } of [none, unread]) {
        expect(code).toBe(1);
        expect(stderr).not.toContain('    at ');
      }
    });
  });

  describe('control characters', () => {
    it('are escaped in tenant data', async () => {
      const hostile = {
        podName: 'x',
        executablePath: `/tmp/${HOSTILE}`,
        parentName: HOSTILE,
        image: HOSTILE,
        containerName: `c${HOSTILE}`,
      };
      const metadata = { annotations: { note: HOSTILE } };
      await cluster.policy(
        'hostile',
        { app: [] },
        { metadata, status: violationStatus([violation(0, '', hostile)]) },
      );
      await cluster.pod('hostile', { labels: { [POLICY_LABEL]: 'web' }, metadata });
      const outputs = [
        'violations -o wide',
        'violations -o json',
        'violations -o yaml',
        'policy show hostile',
        'policy show hostile -o json',
        'policy show hostile -o yaml',
        'policy show hostile -o jsonpath={..executablePath}{..note}',
        'policy ack hostile 0 --reason x --dry-run=client',
        'explain hostile /x',
        'status --pods',
        'doctor',
        '__complete policy allow hostile app ',
      ];
      for (const command of outputs) {
        const { stdout, stderr } = await shell.plugin(command);
        expect(stdout, command).not.toMatch(ACTIVE);
        expect(stderr, command).not.toMatch(ACTIVE);
      }
      const data = JSON.parse((await shell.plugin('violations hostile -o json')).stdout) as readonly object[];
      expect(data[0]).toMatchObject({ executablePath: hostile.executablePath });
    });

    it('are escaped in echoed arguments', async () => {
      for (const args of [['policy', 'show', HOSTILE], [HOSTILE], ['policy', 'list', '-o', HOSTILE]]) {
        const { code, stderr } = await shell.plugin(args);
        expect(stderr).not.toMatch(ACTIVE);
        expect(code).toBe(2);
      }
    });
  });

  describe('completion through kubectl', () => {
    const complete = async (...words: readonly string[]) => {
      const { stdout } = await shell.kubectl(['__complete', 'runtime-enforcer', ...words]);
      const lines = stdout.trimEnd().split('\n');
      return { words: lines.slice(0, -1).map((line) => line.split('\t')[0]), directive: lines.at(-1) };
    };

    it('offers commands, names, containers, paths and ids', async () => {
      expect((await complete('')).words).toEqual(expect.arrayContaining(['promote', 'policy', 'doctor']));
      expect((await complete('policy', 'show', 'w')).words).toEqual(['web']);
      expect((await complete('policy', 'allow', 'web', '')).words).toEqual(['app']);
      expect((await complete('policy', 'allow', 'web', 'app', '')).words).toEqual(['/usr/bin/ps']);
      expect((await complete('policy', 'deny', 'web', 'app', '')).words).toEqual(['/usr/bin/ls']);
      expect((await complete('policy', 'ack', 'web', '')).words).toEqual(['3', '4']);
      expect((await complete('policy', 'list', '-n', 'man')).words).toEqual([NAMESPACE]);
      expect((await complete('--context', '')).words).toEqual(['test']);
      expect((await complete('policy', 'ack', 'web', '')).directive).toBe(':4');
    });

    it('succeeds without a cluster', async () => {
      const { stdout, code } = await shell.kubectl(['__complete', 'runtime-enforcer', 'policy', 'show', ''], {
        env: { KUBECONFIG: '/nonexistent' },
      });
      expect(code).toBe(0);
      expect(stdout).toContain('protection');
    });
  });

  it('lists all policies of several pages', async () => {
    const count = IS_WHOLE_SUITE ? 10_000 : 1_100;
    const path = `/apis/runtimeenforcer.kubewarden.io/v1alpha1/namespaces/many/workloadpolicies`;
    await createClusterContents(plane.admin.client, 'many');
    const names = Array.from({ length: count }, (_, index) => `policy-${String(index).padStart(5, '0')}`);
    const writer = async (): Promise<void> => {
      for (let name = names.pop(); name !== undefined; name = names.pop()) {
        const body = {
          apiVersion: 'runtimeenforcer.kubewarden.io/v1alpha1',
          kind: 'WorkloadPolicy',
          metadata: { name },
          spec: {
            mode: 'monitor',
            rulesByContainer: { app: { executables: { allowed: ['/bin/a', '/bin/b'] } } },
          },
        };
        await plane.admin.client.request({ method: 'POST', path, body });
      }
    };
    await Promise.all(Array.from({ length: 16 }, writer));
    const { code, stdout } = await shell.plugin('policy list -n many --no-headers');
    expect(code).toBe(0);
    expect(stdout.trimEnd().split('\n')).toHaveLength(count);
    expect(stdout).toContain(`policy-0${count - 1}`);
  }, 600_000);

  it('logs requests at -v=6 and never colours a pipe', async () => {
    const { stdout, stderr } = await shell.plugin('policy list -v=6', { env: { FORCE_COLOR: '' } });
    // kubectl 1.34 adds a log line of its own.
    expect(stderr.replaceAll(/^I\d{4} .*\n/gm, '')).toMatch(
      /^GET \/apis\/runtimeenforcer.*\/workloadpolicies \(\d+ ms\)\n(GET \S+ \(\d+ ms\)\n)+$/,
    );
    expect(stdout).not.toContain('\u001b');
    expect(await cluster.get(WORKLOAD_POLICIES, 'web')).toBeDefined();
  });
});
