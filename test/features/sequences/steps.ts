import { ACKNOWLEDGE } from './steps/acknowledge.ts';
import { ADD_SIDECAR } from './steps/add-sidecar.ts';
import { ATTACK } from './steps/attack.ts';
import { CHANGE_PODS } from './steps/change-pods.ts';
import { DEBUG_POD } from './steps/debug-pod.ts';
import { EVERYDAY_COMMAND } from './steps/everyday-command.ts';
import { FAIL_REQUESTS } from './steps/fail-requests.ts';
import { HOLD_EVENTS } from './steps/hold-events.ts';
import { HOLD_REQUESTS } from './steps/hold-requests.ts';
import { LEARN_AGAIN } from './steps/learn-again.ts';
import { LOSE_NODE } from './steps/lose-node.ts';
import { NOISE } from './steps/noise.ts';
import { PASS_TIME } from './steps/pass-time.ts';
import { RENAME_CONTAINER } from './steps/rename-container.ts';
import { REPAIR } from './steps/repair.ts';
import { REPLACE_WORKLOAD } from './steps/replace-workload.ts';
import { RESTART } from './steps/restart.ts';
import { SHARE_IMAGE } from './steps/share-image.ts';
import { SPARING_TRIAL } from './steps/sparing-trial.ts';
import { SWITCH_IN_ROUNDS } from './steps/switch-in-rounds.ts';
import { SYNC } from './steps/sync.ts';
import { VIOLATE } from './steps/violate.ts';
import type { StepKind } from './world.ts';
import { SAVED_FILE } from './steps/saved-file.ts';
import { SKEW_CLOCK } from './steps/skew-clock.ts';
import { UNREADABLE_POLICY } from './steps/unreadable-policy.ts';

export const STEP_KINDS: readonly StepKind[] = [
  ACKNOWLEDGE,
  ADD_SIDECAR,
  ATTACK,
  CHANGE_PODS,
  DEBUG_POD,
  EVERYDAY_COMMAND,
  FAIL_REQUESTS,
  HOLD_EVENTS,
  HOLD_REQUESTS,
  LEARN_AGAIN,
  LOSE_NODE,
  NOISE,
  PASS_TIME,
  RENAME_CONTAINER,
  REPAIR,
  REPLACE_WORKLOAD,
  RESTART,
  SAVED_FILE,
  SHARE_IMAGE,
  SKEW_CLOCK,
  SPARING_TRIAL,
  SWITCH_IN_ROUNDS,
  SYNC,
  UNREADABLE_POLICY,
  VIOLATE,
];
