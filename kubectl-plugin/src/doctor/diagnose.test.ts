import { API_VERSION, POLICY_LABEL } from '@runtime-enforcer/api/resources/api-names';
import { parseWorkloadPolicy, type WorkloadPolicy } from '@runtime-enforcer/api/resources/workload-policy';
import type { KubeObject } from '@runtime-enforcer/kube/kube-object';
import { describe, expect, it, onTestFinished } from 'vitest';
import { WORKLOADS } from '../cluster/workloads.ts';
import {
  caBundle,
  certificateEnd,
  crd,
  findings,
  healthy,
  known,
  metrics,
  METRICS,
  node,
  pod,
  webhook,
  withObjects,
} from '../testing/doctor-facts.ts';
import { runtimeLines } from './agent-checks.ts';
import type { ClusterFacts, Known } from './facts.ts';

describe('diagnose', () => {
  it('gives a tenant one warning for all that RBAC hides', async () => {
    const hidden = { ok: false, why: 'forbidden', isForbidden: true } as const;
    const secrets = { ok: false, why: 'etcd is unavailable' } as const;
    const found = await findings({ customResources: hidden, proposals: hidden, workloads: hidden, secrets });
    expect(found.map(({ subject }) => subject)).toEqual(['cluster', 'secrets']);
    expect(found[0]?.message).toContain('you may not list customResources, proposals, workloads.');
    expect(found[0]?.repair).toBe('kubectl runtime-enforcer workloads -n default');
  });

  it('finds nothing in a healthy cluster', async () => {
    expect(await findings({})).toEqual([]);
  });

  it.each([
    ['localhost/runtime-enforcer/agent:1', /^npm run images -- --push \S+ && helm upgrade .* -f \S+$/],
    ['localhost:5000/agent:1', /^kubectl describe pod a -n runtime-enforcer$/],
  ])('reports the image %s that cannot be pulled once', async (image, repair) => {
    const state = { waiting: { reason: 'ImagePullBackOff' } };
    const containerStatuses = ['agent', 'gate'].map((name) => ({ name, image, state }));
    const pods = known(['a', 'b'].map((name) => pod(name, 'n1', { phase: 'Pending', containerStatuses })));
    expect(await findings({ agents: pods, pendingPods: pods })).toMatchObject([
      {
        check: 'images',
        severity: 'error',
        subject: '2 pods in runtime-enforcer',
        repair: expect.stringMatching(repair) as string,
      },
    ]);
  });

  it('warns about an invalid setting of the export', async () => {
    expect(await findings(metrics('_degraded 0', '_export_misconfigured 1'))).toMatchObject([
      { severity: 'warning', message: expect.stringContaining('OTLP export is invalid') as string },
    ]);
  });

  it('reports an image name that CRI-O refuses', async () => {
    const waiting = { reason: 'ImageInspectError', message: 'short name mode is enforcing' };
    const containerStatuses = [{ image: 'team/collector:1', state: { waiting } }];
    const pendingPods = known([pod('a', 'n1', { phase: 'Pending', containerStatuses })]);
    expect(await findings({ pendingPods })).toMatchObject([
      { check: 'images', message: expect.stringContaining(waiting.message) as string },
    ]);
  });

  it('prints repairs for Windows PowerShell, which has neither && nor grep', async () => {
    const { platform } = process;
    onTestFinished(() => void Object.defineProperty(process, 'platform', { value: platform }));
    Object.defineProperty(process, 'platform', { value: 'win32' });
    const state = { waiting: { reason: 'ImagePullBackOff' } };
    const containerStatuses = [{ image: 'localhost/runtime-enforcer/agent:1', state }];
    const pendingPods = known([pod('a', 'n1', { phase: 'Pending', containerStatuses })]);
    const found = await findings({ ...metrics('_degraded 0', '_export_misconfigured 1'), pendingPods });
    expect(found.map(({ repair = '' }) => repair).toSorted()).toEqual([
      expect.stringMatching(/^kubectl logs [^|]+ \| Select-String invalid$/),
      expect.stringMatching(/^npm run images [^;&]+; if \(\$\?\) \{ helm upgrade [^;&]+ \}$/),
    ]);
  });

  it('notes each container whose start was not learned', async () => {
    const spec = { rulesByContainer: { app: {} } };
    const proposal = {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicyProposal',
      metadata: { name: 'deploy-web' },
      spec,
    };
    expect(await findings({ proposals: known([proposal]) })).toMatchObject([
      {
        check: 'learning-gaps',
        severity: 'note',
        message: expect.stringMatching(/app.*learning did not see this container start/) as string,
      },
    ]);
  });

  it('notes a container that may have been learned on a filled volume', async () => {
    const owner = { apiVersion: 'apps/v1', kind: 'StatefulSet', name: 'db', uid: 'u' };
    const proposal = {
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicyProposal',
      metadata: { name: 'sts-db', namespace: 'shop', ownerReferences: [owner] },
      spec: { rulesByContainer: { app: {} } },
    };
    const containers = [{ name: 'app', volumeMounts: [{ name: 'data', mountPath: '/data' }] }];
    const workload = {
      resource: WORKLOADS.find(({ kind }) => kind === owner.kind) ?? expect.fail(),
      object: { metadata: owner, spec: { selector: {}, template: { spec: { containers } } } },
    };
    expect(await findings({ proposals: known([proposal]), ...withObjects([workload]) })).toContainEqual(
      expect.objectContaining({
        message: expect.stringContaining(
          'container app keeps data on a persistent volume at /data.',
        ) as string,
        repair: 'kubectl runtime-enforcer proposal review sts-db -n shop --compare-draft',
      }),
    );
  });

  it.each<[string, Partial<ClusterFacts>, string, string]>([
    [
      'a missing custom resource',
      { customResources: known([crd('workloadpolicies')]) },
      'error',
      'is not installed',
    ],
    ['no controller', { controllers: known([]) }, 'error', 'has no controller pods'],
    [
      'a controller that is not ready',
      { controllers: known([pod('c', 'n1', {})]) },
      'error',
      'No controller is ready',
    ],
    ['no webhooks', { webhooks: known([]) }, 'warning', 'not installed'],
    ['a deleted guard', { admissionBindings: known([]) }, 'warning', 'has no binding'],
    [
      'no admission policy',
      { admissionPolicies: known([]) },
      'warning',
      'the policy label of running pods can be changed',
    ],
    [
      'a tainted node without the CSI driver',
      {
        agents: known([
          {
            ...pod('agent-1', 'n1', { phase: 'Pending' }),
            spec: {
              nodeName: 'n1',
              containers: [],
              volumes: [{ name: 'tls', csi: { driver: 'csi.cert-manager.io' } }],
            },
          },
        ]),
        nodes: known([{ ...node('n1'), spec: { taints: [{ key: 'gpu', effect: 'NoSchedule' }] } }]),
        csiNodes: known([{ metadata: { name: 'n1' }, spec: { drivers: null } }]),
      },
      'error',
      'needs a toleration for gpu:NoSchedule',
    ],
    ['no agents', { agents: known([]) }, 'error', 'has no agent pods'],
    [
      'an agent that is not ready',
      { agents: known([pod('agent-1', 'n1', { phase: 'Pending' })]) },
      'error',
      'not ready (Pending)',
    ],
    ['a node without an agent', { nodes: known([node('n1'), node('n2')]) }, 'error', 'The node has no agent'],
    [
      'a full /run',
      metrics('degraded 0', 'gate_state_info{state="cannot-mark"} 1'),
      'warning',
      '/run is full',
    ],
    ['a detached program', metrics('attached 1', 'attached 0'), 'error', 'was detached'],
    [
      'a program that is not called',
      metrics('called 1', 'called 0'),
      'error',
      'Set the sysctl kernel.ftrace_enabled=1',
    ],
    ['a disconnected runtime', metrics('nri_connected 1', 'nri_connected 0'), 'error', 'not connected'],
    [
      'refused containers that run',
      metrics('attached 1', 'attached 1\nruntime_enforcer_containers_unchecked_total 2'),
      'warning',
      'started 2 containers that the agent had refused',
    ],
    [
      'a runtime that has NRI off',
      {
        nodes: known([node('n1', 'containerd://1.7.24')]),
        ...metrics('nri_connected 1', 'nri_connected 0'),
      },
      'error',
      'containerd 1.7.24 needs disable = false in [plugins."io.containerd.nri.v1.nri"]',
    ],
    [
      'an unready agent on a runtime that has NRI off',
      {
        agents: known([pod('agent-1', 'n1', { phase: 'Running' })]),
        nodes: known([node('n1', 'cri-o://1.29.1')]),
        agentMetrics: new Map(),
      },
      'error',
      'off by default in this runtime: cri-o 1.29.1 needs enable_nri = true in [crio.nri]',
    ],
    ['a degraded kernel', metrics('degraded 0', 'degraded 1'), 'warning', 'lsm on 6.12'],
    [
      'a kernel that refuses return probes',
      metrics(
        '"} 1\nruntime_enforcer_degraded 0',
        '",skip_cause="probes_refused"} 1\nruntime_enforcer_degraded 1',
      ),
      'warning',
      'kernel.perf_event_paranoid=3 on Debian. In that case, set it to 2',
    ],
    [
      'skipped checks',
      metrics('misses_total 0', 'misses_total 7'),
      'warning',
      "skipped the agent's eBPF program 7 times",
    ],
    [
      'a released node',
      {
        agents: known([pod('agent-1', 'n1', { phase: 'Running' })]),
        ...metrics('"owner"} 1', '"released"} 1'),
      },
      'error',
      'because somebody ran "agent release"',
    ],
    [
      'an unready agent that is disconnected from the runtime',
      {
        agents: known([pod('agent-1', 'n1', { phase: 'Running' })]),
        ...metrics('nri_connected 1', 'nri_connected 0'),
      },
      'error',
      'not connected to the container runtime',
    ],
    [
      'an unready agent with a detached program',
      {
        agents: known([pod('agent-1', 'n1', { phase: 'Running' })]),
        ...metrics('attached 1', 'attached 0'),
      },
      'error',
      'was detached',
    ],
    [
      'a standby agent',
      {
        agents: known([pod('agent-1', 'n1', { phase: 'Running' })]),
        ...metrics('"owner"} 1', '"standby"} 1'),
      },
      'error',
      "The agent's pod is not ready (Running)",
    ],
    [
      'an expiring agent certificate',
      metrics('attached 1', `attached 1\n${certificateEnd(3)}`),
      'warning',
      'The certificate expires in 3 days',
    ],
    [
      'an agent without a certificate',
      metrics(
        'attached 1',
        'attached 1\nruntime_enforcer_certificate_end_timestamp_seconds{certificate="grpc"} 0',
      ),
      'error',
      'no usable certificate',
    ],
    ['an override', metrics('"none"', '"monitor"'), 'warning', 'sets all policies on the node to monitor'],
    [
      'a forbidden resource',
      { secrets: { ok: false, why: 'forbidden' } },
      'warning',
      'skipped their checks: forbidden',
    ],
  ])('finds %s', async (_, change, severity, message) => {
    const found = (await findings(change)).find((finding) => finding.message.includes(message));
    expect(found?.severity).toBe(severity);
  });

  it('warns if no agent returns metrics', async () => {
    const unread = { ok: false, why: 'Error from server (Forbidden): no' } as const;
    const answers = (...given: readonly Known<string>[]): Partial<ClusterFacts> => ({
      agents: known(given.map((_, index) => pod(`agent-${index}`, `n${index}`))),
      nodes: known(given.map((_, index) => node(`n${index}`))),
      agentMetrics: new Map(given.map((answer, index) => [`runtime-enforcer/agent-${index}`, answer])),
    });
    expect(await findings(answers(unread, known('<html>')))).toMatchObject([
      {
        severity: 'warning',
        subject: '2 agents',
        message: expect.stringContaining('(Forbidden)') as unknown,
      },
    ]);
    expect(await findings(answers(unread, known(METRICS)))).toMatchObject([
      { severity: 'note', subject: 'agent on node n0' },
    ]);
  });

  it.each([
    [300, undefined],
    [3, 'warning'],
    [-1, 'error'],
  ])('rates a certificate with %d days left', async (days, severity) => {
    const ca = await caBundle(days);
    const hooks = known([webhook(ca, { reinvocationPolicy: 'Never' }), webhook(ca)]);
    expect((await findings({ webhooks: hooks }))[0]?.severity).toBe(severity);
  });

  it('reports a missing or invalid CA', async () => {
    const hooks = (ca: string) => known([webhook(ca, { reinvocationPolicy: 'Never' }), webhook(ca)]);
    expect((await findings({ webhooks: hooks('') }))[0]?.message).toContain('has no CA');
    expect((await findings({ webhooks: hooks('eA==') }))[0]?.message).toContain('not a certificate');
  });

  it.each<[string, Partial<ClusterFacts>, string]>([
    ['with a proposal', {}, 'kubectl runtime-enforcer promote absent -n shop'],
    [
      'without a proposal',
      { proposals: known([]) },
      'kubectl runtime-enforcer unbind deployment/web -n shop',
    ],
    [
      'without a proposal or workload',
      { proposals: known([]), ...withObjects([]) },
      'kubectl delete pod web-abc-x2x4l -n shop',
    ],
  ])('suggests a repair for a missing policy %s', async (_, more, repair) => {
    const template = { metadata: { labels: { [POLICY_LABEL]: 'absent' } } };
    const web = { metadata: { name: 'web', namespace: 'shop' }, spec: { template } };
    const [deployments] = WORKLOADS;
    if (deployments === undefined) throw new Error('there are no kinds of workloads');
    const enforcement = { state: 'notEnforced', why: 'the policy does not exist' } as const;
    const found = await findings({
      proposals: known([
        { metadata: { name: 'absent', namespace: 'other' } },
        { metadata: { name: 'absent', namespace: 'shop' } },
      ]),
      ...withObjects([{ resource: deployments, object: web }]),
      pods: known([
        {
          namespace: 'shop',
          podName: 'web-abc-x2x4l',
          nodeName: 'n1',
          policyName: 'absent',
          workloadKind: 'Deployment',
          workloadName: 'web',
          policy: undefined,
          mode: undefined,
          state: 'notEnforceable' as const,
          note: '',
          isBound: true,
          shell: 'unknown' as const,
          policies: [],
          enforcement,
        },
      ]),
      ...more,
    });
    expect(found.map((finding) => finding.repair)).toEqual([repair]);
  });

  it('groups the pods of a workload', async () => {
    const web = {
      namespace: 'shop',
      nodeName: 'n1',
      policyName: 'web',
      enforcement: { state: 'notEnforced', why: 'it runs under gVisor' } as const,
      workloadKind: 'Deployment',
      workloadName: 'web',
      policy: { metadata: { name: 'web' }, spec: {} } as WorkloadPolicy,
      mode: undefined,
      state: 'notEnforceable' as const,
      note: '',
      isBound: true,
      shell: 'unknown' as const,
      policies: [],
    };
    const found = await findings({
      pods: known([
        { ...web, podName: 'web-1' },
        { ...web, podName: 'other-1', workloadName: 'other' },
        { ...web, podName: 'web-2' },
      ]),
    });
    expect(found.map(({ subject, message }) => `${subject}: ${message}`)).toEqual([
      '2 pods of Deployment shop/web: Policy "web" is not enforced: it runs under gVisor.',
      'Pod shop/other-1: Policy "web" is not enforced: it runs under gVisor.',
    ]);
    expect(found[0]?.repair).toBe('kubectl describe pod web-1 -n shop');
  });

  it('reports an invalid policy as invalid, not as missing', async () => {
    const enforcement = { state: 'notEnforced', why: 'the policy does not exist' } as const;
    const found = await findings({
      unreadablePolicies: new Map([['shop/web', 'WorkloadPolicy "web" cannot be read: spec.mode: "x"']]),
      pods: known([
        {
          namespace: 'shop',
          podName: 'web-0',
          nodeName: 'n1',
          policyName: 'web',
          policy: undefined,
          mode: undefined,
          state: 'notEnforceable' as const,
          note: '',
          isBound: true,
          shell: 'unknown' as const,
          policies: [],
          workloadKind: 'Pod',
          workloadName: 'web-0',
          enforcement,
        },
      ]),
    });
    expect(found).toEqual([
      {
        check: 'policies',
        severity: 'error',
        subject: 'WorkloadPolicy shop/web',
        message: 'WorkloadPolicy "web" cannot be read: spec.mode: "x"',
        repair: 'kubectl edit workloadpolicy web -n shop',
      },
    ]);
  });

  const unused = (name: string) => {
    const parsed = parseWorkloadPolicy({
      apiVersion: API_VERSION,
      kind: 'WorkloadPolicy',
      metadata: { name, namespace: 'shop' },
      spec: { mode: 'protect' },
    });
    if (!parsed.ok) throw new Error(JSON.stringify(parsed.errors));
    return parsed.value;
  };
  const workload = (kind: string, object: object) => ({
    resource: WORKLOADS.find((each) => each.kind === kind) ?? expect.fail(`no kind ${kind}`),
    object: { metadata: { name: 'web', namespace: 'shop' }, ...object },
  });
  const naming = (policy: string) => ({ metadata: { labels: { [POLICY_LABEL]: policy } } });

  it('reports a policy as unused only if no template references it', async () => {
    const objects = withObjects([
      workload('CronJob', { spec: { jobTemplate: { spec: { template: naming('nightly') } } } }),
      workload('Deployment', { spec: { replicas: 0, template: naming('asleep') } }),
    ]);
    const policies = known(['nightly', 'asleep', 'forgotten'].map(unused));
    expect(await findings({ policies, ...objects })).toMatchObject([
      {
        severity: 'note',
        subject: 'WorkloadPolicy shop/forgotten',
        message: 'No pod or workload uses the policy. If you no longer need the policy, delete it:',
      },
    ]);
    const unseen = { ok: false, why: 'forbidden' } as const;
    expect((await findings({ policies, workloads: unseen })).map(({ check }) => check)).toEqual([
      'permissions',
    ]);
  });

  it.each([
    ['deploy-web', 'Deployment', {}, 'kubectl runtime-enforcer bind deployment/web deploy-web -n shop'],
    ['web', 'StatefulSet', {}, 'kubectl runtime-enforcer bind statefulset/web web -n shop'],
    ['deploy-web', 'StatefulSet', {}, 'kubectl delete workloadpolicy deploy-web -n shop'],
    ['deploy-web', 'Deployment', naming('other'), undefined],
    ['job-web', 'Job', {}, undefined],
  ])('advises on the unused policy %s beside a %s %j', async (name, kind, template, repair) => {
    const objects = withObjects([workload(kind, { spec: { template } })]);
    const all = await findings({ policies: known([unused(name)]), ...objects });
    const found = all.filter(({ check }) => check !== 'missing-policies');
    expect(found.map((finding) => finding.repair)).toEqual([repair]);
  });

  it('reports misplaced labels, except on owned or finished Jobs', async () => {
    const labels = { [POLICY_LABEL]: 'web' };
    const job = (name: string, more: object = {}) =>
      workload('Job', { metadata: { name, namespace: 'shop', labels }, ...more });
    const ownerReferences = [{ kind: 'CronJob', name: 'web' }];
    const objects = withObjects([
      workload('CronJob', { spec: { jobTemplate: { metadata: { labels } } } }),
      job('web-28900000', { metadata: { name: 'web-28900000', namespace: 'shop', labels, ownerReferences } }),
      job('done', { status: { conditions: [{ type: 'Complete', status: 'True' }] } }),
      job('alone'),
    ]);
    expect((await findings(objects)).map(({ subject, repair }) => [subject, repair])).toEqual([
      ['CronJob shop/web', 'kubectl runtime-enforcer bind cronjob/web web -n shop'],
      ['Job shop/alone', 'kubectl get job/alone -n shop -o yaml'],
    ]);
  });

  it('does not suggest unbinding a Job, whose template is immutable', async () => {
    const enforcement = { state: 'notEnforced', why: 'the policy does not exist' } as const;
    const found = await findings({
      ...withObjects([workload('Job', { spec: { template: naming('absent') } })]),
      pods: known([
        {
          namespace: 'shop',
          podName: 'web-x2x4l',
          nodeName: 'n1',
          policyName: 'absent',
          workloadKind: 'Job',
          workloadName: 'web',
          policy: undefined,
          mode: undefined,
          state: 'notEnforceable' as const,
          note: '',
          isBound: true,
          shell: 'unknown' as const,
          policies: [],
          enforcement,
        },
      ]),
    });
    expect(found.map(({ repair }) => repair)).toEqual(['kubectl delete job web -n shop']);
  });

  describe('annotations that require the agent', () => {
    const KEY = 'required-plugins.noderesource.dev';
    const annotated = (name: string, annotations: Record<string, string>, more: object = {}) => ({
      metadata: { name, namespace: 'shop', labels: { [POLICY_LABEL]: 'web' }, annotations },
      spec: { initContainers: [{ name: 'init' }], containers: [{ name: 'app' }] },
      ...more,
    });
    const found = async (...objects: readonly KubeObject[]) =>
      (await findings(withObjects([], objects))).map(({ severity, subject, message }) =>
        [severity, subject, message].join(' | '),
      );

    it('are accepted if absent or if they cover every container', async () => {
      const all = [
        annotated('none', {}),
        annotated('others', { [KEY]: '[other]' }),
        annotated('flow', { [KEY]: '[other, runtime-enforcer-agent] # both' }),
        annotated('block', { [`${KEY}/pod`]: '- runtime-enforcer-agent # both\n- other\n', [KEY]: '[x]' }),
        annotated('finished', { [KEY]: 'nonsense' }, { status: { phase: 'Succeeded' } }),
      ];
      expect(await found(...all)).toEqual([]);
    });

    it('cause a warning if another annotation overrides them for a container', async () => {
      const agent = '["runtime-enforcer-agent"]';
      expect(
        await found(
          annotated('pod', { [KEY]: agent, [`${KEY}/pod`]: '[other]' }),
          annotated('container', { [KEY]: agent, [`${KEY}/container.app`]: '[]' }),
          annotated('one', { [`${KEY}/container.app`]: agent }),
        ),
      ).toEqual([
        `warning | Pod shop/pod | An annotation of the pod requires the agent, but the runtime starts containers init, app even while no agent is connected, because the annotation ${KEY}/pod applies to them and does not list runtime-enforcer-agent. Such a container runs unchecked until the agent is back.`,
        `warning | Pod shop/container | An annotation of the pod requires the agent, but the runtime starts container app even while no agent is connected, because the annotation ${KEY}/container.app applies to it and does not list runtime-enforcer-agent. Such a container runs unchecked until the agent is back.`,
        'warning | Pod shop/one | An annotation of the pod requires the agent, but the runtime starts container init even while no agent is connected, because no annotation required-plugins.noderesource.dev applies to it. Such a container runs unchecked until the agent is back.',
      ]);
    });

    it('are reported once per workload', async () => {
      const [one, other] = ['x2x4l', 'x2x4m'].map((suffix) => {
        const pod = annotated(`web-abc12-${suffix}`, { [KEY]: 'nonsense' });
        const owner = {
          apiVersion: 'apps/v1',
          kind: 'ReplicaSet',
          name: 'web-abc12',
          uid: 'u1',
          controller: true,
        };
        const metadata = {
          ...pod.metadata,
          labels: { ...pod.metadata.labels, 'pod-template-hash': 'abc12' },
          ownerReferences: [owner],
        };
        return { ...pod, metadata };
      });
      if (one === undefined || other === undefined) throw new Error('two pods are needed');
      expect(await found(one, other)).toEqual([expect.stringContaining('| 2 pods of Deployment shop/web |')]);
    });

    it('cause an error if the runtime cannot parse them', async () => {
      expect(await found(annotated('bad', { [KEY]: 'runtime-enforcer-agent' }))).toEqual([
        `error | Pod shop/bad | The annotation ${KEY} is not a YAML list of the names of NRI plugins, so a container runtime that has NRI's validator turned on refuses containers init, app.`,
      ]);
    });
  });

  it('names the pods that keep a runtime from sending its containers', async () => {
    const size = (name: string, bytes: number) =>
      `runtime_enforcer_oversized_pod_environment_bytes{pod_uid="uid-${name}"} ${bytes}`;
    const reportedPods = new Map(['a', 'b'].map((name) => [`uid-${name}`, { namespace: 'shop', name }]));
    const samples = ['nri_connected 0', 'runtime_enforcer_oversized_pods 3', size('b', 1e6), size('a', 9e6)];
    expect(await findings({ reportedPods, ...metrics('nri_connected 1', samples.join('\n')) })).toEqual([
      {
        check: 'agent-metrics',
        severity: 'error',
        subject: 'agent on node n1',
        message:
          'The container runtime cannot send its list of containers to the agent, because the environment variables of 3 pods are too large ' +
          '(shop/a, shop/b, 1 more, which doctor names once these are smaller). ' +
          'Until you make these variables smaller, each new container on the node runs unchecked for about a second.',
        repair: 'kubectl describe pod a -n shop',
      },
    ]);
  });

  it('names the pods that keep a new agent from taking its node over', async () => {
    const samples = [
      '"standby"} 1',
      'runtime_enforcer_oversized_pods 1',
      'runtime_enforcer_oversized_pod_environment_bytes{pod_uid="uid-a"} 9000000',
    ];
    const agents = known([pod('agent-1', 'n1', { phase: 'Running' })]);
    const reportedPods = new Map([['uid-a', { namespace: 'shop', name: 'a' }]]);
    expect(
      await findings({ agents, reportedPods, ...metrics('"owner"} 1', samples.join('\n')) }),
    ).toMatchObject([
      {
        check: 'agents',
        message: expect.stringMatching(
          /too large \(shop\/a\)\. .* the rollout of the agent waits\.$/,
        ) as string,
        repair: 'kubectl describe pod a -n shop',
      },
    ]);
  });

  it('describes container runtimes and marks unknown properties', async () => {
    const info =
      'runtime_enforcer_container_runtime_info{runtime="containerd",version="2.2.1",oci_runtime="crun",cgroup_driver="systemd"} 1';
    const facts = {
      ...(await healthy()),
      ...metrics('attached 1', `attached 1\n${info}`),
      nodes: known([node('n1'), node('n2', 'containerd://1.7.24'), node('n3', 'containerd://1.7.24')]),
    };
    expect(runtimeLines(facts)).toEqual([
      'Container runtime of 1 node: containerd 2.2.1, OCI runtime crun, cgroup driver systemd, NRI on, validator not known',
      'Container runtime of 2 nodes: containerd 1.7.24, OCI runtime not known, cgroup driver not known, NRI not known, validator none',
    ]);
  });

  it('sorts by severity', async () => {
    const all = await findings({
      controllers: known([]),
      webhooks: known([]),
      ...metrics('degraded 0', 'gate_reboot_info{coverage="unproven"} 1'),
    });
    expect(all.map(({ severity }) => severity)).toEqual(['error', 'warning', 'warning', 'note']);
  });
});
