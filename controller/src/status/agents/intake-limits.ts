// Limits how many violations and observations, called entries here, are pending: read by the controller, but not yet
// stored in a status. Each agent gets credit, which is the number of reports with entries that it may send, and keeps
// further entries in its own log. If an agent sends more, as older agents do, the controller pauses reading from it.

/**
 * The number of reports that all agents together, and one agent at most, may send before they need new permission.
 * Every agent may send at least one. A report has at most 64 violations and 64 observations.
 */
const CREDIT = { ofAll: 160, mostOfOne: 32 };
/**
 * The numbers of pending violations and observations, of one agent and of all, at which an agent is no longer allowed
 * further reports. An agent with nothing pending is always allowed more.
 */
const CREDIT_LIMIT = { ofOne: 2_500, ofAll: 20_000 };
const PAUSE_LIMIT_OF_ONE = 5_000;
/**
 * An agent with fewer pending violations and observations than this is never paused, however many other agents have.
 */
const FAIR_SHARE = 16;
/**
 * The margin above `CREDIT_LIMIT.ofAll` before an agent that respects its limit is paused. It leaves room for the
 * reports that were already allowed, and for urgent violations, which an agent may send without permission.
 */
const OVERDRAFT = { ofAll: 20_000, perAgent: 128 };
/**
 * Makes the agents of a large cluster delay their reports, so that about a thousand arrive each second. Node.js reads
 * all ready sockets before it runs timers, and no timer runs at all while 1,024 sockets stay ready.
 */
const SPREAD = { fromAgents: 1_000, msPerAgent: 1.25 };

/** The numbers of pending violations and observations of one agent and of all agents, and the number of agents. */
export interface IntakeLoad {
  readonly own: number;
  readonly all: number;
  readonly agents: number;
}

/** Returns how many reports with violations or observations each agent may send before it needs new permission. */
export function creditOfEach(agents: number): number {
  return Math.max(1, Math.min(CREDIT.mostOfOne, Math.floor(CREDIT.ofAll / agents)));
}

/** Returns the longest time by which an agent should delay a report. It is 0 for clusters of up to 1,000 agents. */
export function spreadMsOf(agents: number): number {
  return Math.round(Math.max(0, agents - SPREAD.fromAgents) * SPREAD.msPerAgent);
}

export function hasRoomForCredit({ own, all }: IntakeLoad): boolean {
  return own === 0 || (own < CREDIT_LIMIT.ofOne && all < CREDIT_LIMIT.ofAll);
}

/**
 * Returns whether the controller must stop reading an agent, because too many violations and observations wait to be
 * stored. An agent that respects the limit on its reports is paused later, so that the states of its policies and its
 * urgent violations keep arriving.
 */
export function needsPause(
  { own, all, agents }: IntakeLoad,
  agent: { readonly takesCredit: boolean },
): boolean {
  if (own > PAUSE_LIMIT_OF_ONE) return true;
  const overdraft = agent.takesCredit ? OVERDRAFT.ofAll + OVERDRAFT.perAgent * agents : 0;
  return own >= FAIR_SHARE && all > CREDIT_LIMIT.ofAll + overdraft;
}
