import { checkAlerts } from './checks/alerts.ts';
import { checkDoctor } from './checks/doctor.ts';
import { checkExplain } from './checks/explain.ts';
import { checkIntent } from './checks/intent.ts';
import { checkLogs } from './checks/logs.ts';
import { checkLostPods } from './checks/lost-pods.ts';
import { checkLostProtection } from './checks/lost-protection.ts';
import { checkMaps } from './checks/maps.ts';
import { checkProposals } from './checks/proposals.ts';
import { checkStatuses } from './checks/statuses.ts';
import { checkViolationCounts } from './checks/violation-counts.ts';
import { checkWorkloads } from './checks/workloads.ts';
import type { Check } from './world.ts';

/** Only the first finding is printed, so causes come before their effects. */
export const CHECKS: readonly Check[] = [
  checkIntent,
  checkMaps,
  checkStatuses,
  checkViolationCounts,
  checkProposals,
  checkAlerts,
  checkWorkloads,
  checkDoctor,
  checkLostProtection,
  checkExplain,
  checkLostPods,
  checkLogs,
];
