import { X509Certificate } from 'node:crypto';
import {
  CLUSTER_WORKLOAD_POLICY_PLURAL,
  VERSION,
  WORKLOAD_POLICY_PLURAL,
  WORKLOAD_POLICY_PROPOSAL_PLURAL,
} from '@runtime-enforcer/api/resources/api-names';
import { objectKey } from '@runtime-enforcer/kube/kube-object';
import { kubectl } from '../base/command.ts';
import { componentSelector, isReady } from '../cluster/components.ts';
import { activeCondition, recordOf } from '../base/kube-types.ts';
import { counted } from '../output/named.ts';
import { withChartRepair } from './chart-repair.ts';
import {
  type ClusterFacts,
  type Finding,
  itemsOf,
  type Problem,
  type Severity,
  type WebhookConfiguration,
} from './facts.ts';
import { describePodState, toInspectCommand } from './stalled-pods.ts';

const WEBHOOK_KINDS = ['MutatingWebhookConfiguration', 'ValidatingWebhookConfiguration'] as const;
const WITHOUT_CONTROLLER =
  'The nodes keep enforcing their policies without the controller, but new violations are not collected, and cluster policies are not applied.';

/** Checks that the CRDs are established and serve this API version. */
export function checkCustomResources(facts: ClusterFacts): readonly Finding[] {
  const { customResources } = facts;
  if (!customResources.ok) return [];
  // Early releases have no CRD for cluster policies, so its absence is not an error there. Such a release is recognized
  // by its WorkloadPolicy CRD, which lacks the field `binding.allPods`.
  const hasAllPods = customResources.value.some(({ spec }) => {
    const ofSpec = spec?.versions[0]?.schema?.openAPIV3Schema?.properties?.['spec'];
    return ofSpec?.properties?.['binding']?.properties?.['allPods'] !== undefined;
  });
  const plurals = [WORKLOAD_POLICY_PLURAL, WORKLOAD_POLICY_PROPOSAL_PLURAL];
  if (hasAllPods) plurals.push(CLUSTER_WORKLOAD_POLICY_PLURAL);
  return plurals.flatMap((plural): readonly Finding[] => {
    const crd = customResources.value.find((each) => each.spec?.names.plural === plural);
    const base = { check: 'custom-resources', severity: 'error', subject: plural } as const;
    if (crd === undefined)
      return [{ ...base, ...withChartRepair(facts, 'This CustomResourceDefinition is not installed.') }];
    const isServed = crd.spec?.versions.some(({ name, served }) => name === VERSION && served);
    if (!isServed)
      return [
        {
          ...base,
          ...withChartRepair(
            facts,
            `This CustomResourceDefinition does not serve the version ${VERSION}, which Runtime Enforcer uses.`,
          ),
        },
      ];
    if (activeCondition(crd, 'Established') !== undefined) return [];
    const message =
      'The API server has not established this CustomResourceDefinition, so its objects cannot be used. To see why:';
    return [{ ...base, message, repair: kubectl`describe crd ${crd.metadata.name}` }];
  });
}

export function checkControllers(facts: ClusterFacts): readonly Finding[] {
  const { controllers } = facts;
  if (!controllers.ok) return [];
  const [pod] = controllers.value;
  const base = { check: 'controller', severity: 'error', subject: 'controller' } as const;
  if (pod === undefined)
    return [
      { ...base, ...withChartRepair(facts, `The cluster has no controller pods. ${WITHOUT_CONTROLLER}`) },
    ];
  if (controllers.value.some(isReady)) return [];
  const message = `No controller is ready (${describePodState(pod)}). ${WITHOUT_CONTROLLER}`;
  return [{ ...base, message, repair: toInspectCommand(pod, facts) }];
}

export function checkAdmission(facts: ClusterFacts): readonly Finding[] {
  const { webhooks, admissionPolicies, admissionBindings } = facts;
  const findings: Finding[] = [];
  const report = (check: string, severity: Severity, subject: string, problem: string): void => {
    findings.push({ check, severity, subject, ...withChartRepair(facts, problem) });
  };
  for (const kind of webhooks.ok ? WEBHOOK_KINDS : []) {
    const configurations = itemsOf(webhooks).filter((each) => kindOf(each) === kind);
    if (configurations.length === 0)
      report(
        'webhooks',
        'warning',
        kind,
        `The chart's ${kind} is not installed, so the API server does not call its webhooks.`,
      );
    for (const { metadata, webhooks: hooks = [] } of configurations) {
      const subject = `${kind} ${metadata.name}`;
      for (const { name } of hooks.filter(({ clientConfig }) => !clientConfig.caBundle))
        report(
          'webhooks',
          'error',
          subject,
          `The webhook ${name} has no CA bundle, so the API server cannot call it.`,
        );
    }
  }
  if (admissionPolicies.ok && admissionPolicies.value.length === 0) {
    const problem =
      "The chart's admission policies are not installed, so the policy label of running pods can be changed.";
    report('admission-policy', 'warning', 'ValidatingAdmissionPolicy', problem);
  }
  const bound = new Set(itemsOf(admissionBindings).map((each) => recordOf(each['spec'])['policyName']));
  for (const { metadata } of admissionBindings.ok ? itemsOf(admissionPolicies) : []) {
    if (bound.has(metadata.name)) continue;
    const subject = `ValidatingAdmissionPolicy ${metadata.name}`;
    report(
      'admission-policy',
      'warning',
      subject,
      'This admission policy has no binding, so it has no effect.',
    );
  }
  return findings;
}

/** Checks the webhook CAs and TLS Secrets for expiry. */
export function checkCertificates(facts: ClusterFacts): readonly Finding[] {
  const { webhooks, secrets, nowMs } = facts;
  const authorities = itemsOf(webhooks).flatMap((configuration) => {
    const subject = `CA of ${kindOf(configuration)} ${configuration.metadata.name}`;
    const bundles = configuration.webhooks?.map(({ clientConfig }) => clientConfig.caBundle);
    return checkCertificate(bundles?.find(Boolean), nowMs, { subject }).map((finding) => ({
      ...finding,
      ...withChartRepair(facts, finding.message),
    }));
  });
  const ofSecrets = itemsOf(secrets).flatMap((secret) => {
    // The controller checks the certificates in its own Secrets at least every 30 seconds. A bad certificate here means
    // that the controller has not replaced it, so suggest restarting the controller.
    const repair = kubectl`rollout restart deployment -n ${secret.metadata.namespace ?? ''} -l ${componentSelector('controller')}`;
    return checkCertificate(secret.data?.['tls.crt'], nowMs, {
      subject: `Secret ${objectKey(secret)}`,
      repair,
    });
  });
  return [...authorities, ...ofSecrets];
}

function checkCertificate(
  base64: string | undefined,
  nowMs: number,
  about: Pick<Finding, 'subject' | 'repair'>,
): Finding[] {
  if (!base64) return [];
  let problem: Problem | undefined;
  try {
    const { validToDate } = new X509Certificate(Buffer.from(base64, 'base64').toString());
    problem = checkExpiry(validToDate.getTime(), nowMs);
  } catch {
    problem = { severity: 'error', message: 'The stored data is not a certificate.' };
  }
  return problem ? [{ check: 'certificates', ...about, ...problem }] : [];
}

/**
 * Infers the kind of a webhook configuration, because the items of a list response have no `kind`. Only mutating
 * webhooks have a `reinvocationPolicy`.
 */
function kindOf({ webhooks }: WebhookConfiguration): string {
  const isMutating = webhooks?.[0]?.reinvocationPolicy !== undefined;
  return isMutating ? 'MutatingWebhookConfiguration' : 'ValidatingWebhookConfiguration';
}

const DAY_MS = 86_400_000;
/**
 * `doctor` warns if a certificate expires within this time. Certificates are normally renewed much earlier, so such a
 * certificate shows that its renewal is failing.
 */
const WARNING_MS = 7 * DAY_MS;

export function checkExpiry(endsAtMs: number, nowMs: number): Problem | undefined {
  const leftMs = endsAtMs - nowMs;
  if (leftMs <= 0)
    return {
      severity: 'error',
      message: 'The certificate has expired, so connections that depend on it fail.',
    };
  if (leftMs > WARNING_MS) return undefined;
  const days = Math.floor(leftMs / DAY_MS);
  const when = days === 0 ? 'within a day' : `in ${counted(days, 'day')}`;
  return {
    severity: 'warning',
    message: `The certificate expires ${when}, and should have been renewed by now. Find out why it was not renewed, because connections that depend on the certificate fail once it has expired.`,
  };
}
