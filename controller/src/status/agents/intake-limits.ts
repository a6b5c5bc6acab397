// Limits how many violations and observations, called entries here, are pending: read by the controller, but not yet
// stored in a status. Each agent gets credit, which is the number of reports with entries that it may send, and keeps
// further entries in its own log. If an agent sends more, as older agents do, the controller pauses reading from it.

/**
 * The number of reports that the agents may send before they need the controller's permission for more. `ofAll` is
 * divided among the agents, and each agent gets at least one and at most `mostOfOne`. A report has at most 64
 * violations and 64 observations.
 */
const CREDIT = { ofAll: 160, mostOfOne: 32 };
/**
 * The controller allows an agent no further reports once this many violations and observations wait to be stored,
 * either from that agent (`ofOne`) or from all agents (`ofAll`). An agent with nothing waiting is always allowed more.
 */
const CREDIT_LIMIT = { ofOne: 2_500, ofAll: 20_000 };
const PAUSE_LIMIT_OF_ONE = 5_000;
/**
 * The controller never stops reading from an agent that has fewer violations and observations than this waiting to be
 * stored, however many are waiting from other agents.
 */
const FAIR_SHARE = 16;
/**
 * By how many the violations and observations that wait to be stored may exceed `CREDIT_LIMIT.ofAll`, before the
 * controller also stops reading from agents that send only what they were allowed. The margin leaves room for reports
 * that were already allowed, and for urgent violations, which an agent may send without permission.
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
 * Returns whether the controller must stop reading from an agent, because too many violations and observations wait to
 * be stored. The limit is higher for an agent with `takesCredit`, which sends only as many reports as it was allowed,
 * so that the states of its policies and its urgent violations keep arriving.
 */
export function needsPause(
  { own, all, agents }: IntakeLoad,
  agent: { readonly takesCredit: boolean },
): boolean {
  if (own > PAUSE_LIMIT_OF_ONE) return true;
  const overdraft = agent.takesCredit ? OVERDRAFT.ofAll + OVERDRAFT.perAgent * agents : 0;
  return own >= FAIR_SHARE && all > CREDIT_LIMIT.ofAll + overdraft;
}
