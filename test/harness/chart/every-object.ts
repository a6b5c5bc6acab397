import { CERTIFICATE_MODES, EVERYTHING } from './combinations.ts';

const ALL_FEATURES = {
  ...EVERYTHING,
  admission: { ...EVERYTHING.admission, exemptLabel: { groups: ['system:masters'] } },
  flowControl: { enabled: true },
  openshift: { enabled: true },
  apiVersions: ['admissionregistration.k8s.io/v1/MutatingAdmissionPolicy'],
};

/**
 * Sets of chart values that together produce every object of the chart. One set is not enough, because some objects
 * exclude each other, such as those of the certificate modes.
 */
export const VALUES_OF_EVERY_OBJECT: readonly object[] = [
  { ...ALL_FEATURES, certificates: CERTIFICATE_MODES['cert-manager-csi'] },
  {
    ...ALL_FEATURES,
    certificates: CERTIFICATE_MODES.generated,
    telemetry: { defaultCollector: { exporters: { 'otlphttp/siem': { endpoint: '${env:SIEM}' } } } },
  },
  {
    certificates: CERTIFICATE_MODES.secret,
    admission: { autoBind: 'never' },
    telemetry: { collectorStrategy: 'external', externalCollector: { endpoint: 'otel.example.org:4317' } },
  },
];
