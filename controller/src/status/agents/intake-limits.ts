// Bounds the entries that the controller holds until they are stored. An agent gets credit for a few reports at a time,
// and keeps further entries itself. An agent that sends more, as older ones do, is paused.

/** Each agent gets at least one report, so that all nodes take turns. A report has at most 64 entries of each log. */
const CREDIT = { ofAll: 160, mostOfOne: 32 };
/** With this many pending entries, an agent gets credit only when all of its own are stored. */
const CREDIT_LIMIT = { ofOne: 2_500, ofAll: 20_000 };
const PAUSE_LIMIT_OF_ONE = 5_000;
/** Entries that each agent may have pending in any case, so that no agent is paused for others only. */
const FAIR_SHARE = 16;
/** What the credit of all agents and their urgent violations can add to `CREDIT_LIMIT`. */
const OVERDRAFT = { ofAll: 20_000, perAgent: 128 };
/**
 * Reports take turns, but their sockets are read at once, and no timer runs while 1,024 of them stay ready. So larger
 * clusters spread their reports, to about a thousand each second.
 */
const SPREAD = { fromAgents: 1_000, msPerAgent: 1.25 };

/** The pending entries of one agent and of all, and the number of agents. */
export interface IntakeLoad {
  readonly own: number;
  readonly all: number;
  readonly agents: number;
}

/** The number of reports with entries that an agent is granted at a time. */
export function creditOfEach(agents: number): number {
  return Math.max(1, Math.min(CREDIT.mostOfOne, Math.floor(CREDIT.ofAll / agents)));
}

/** The longest time by which an agent delays new entries. */
export function spreadMsOf(agents: number): number {
  return Math.round(Math.max(0, agents - SPREAD.fromAgents) * SPREAD.msPerAgent);
}

export function hasRoomForCredit({ own, all }: IntakeLoad): boolean {
  return own === 0 || (own < CREDIT_LIMIT.ofOne && all < CREDIT_LIMIT.ofAll);
}

/** Whether reading must pause. An agent that keeps to its credit is read on, for its policies and its urgent violations. */
export function needsPause(
  { own, all, agents }: IntakeLoad,
  agent: { readonly takesCredit: boolean },
): boolean {
  if (own > PAUSE_LIMIT_OF_ONE) return true;
  const overdraft = agent.takesCredit ? OVERDRAFT.ofAll + OVERDRAFT.perAgent * agents : 0;
  return own >= FAIR_SHARE && all > CREDIT_LIMIT.ofAll + overdraft;
}
