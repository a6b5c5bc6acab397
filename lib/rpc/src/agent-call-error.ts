import { describeError } from '@runtime-enforcer/api/base/errors';
import { status, type ServiceError } from '@grpc/grpc-js';

/** Why a call to an agent failed. */
export type AgentCallProblem =
  /** The agent is unreachable, a certificate was rejected, or the connection was lost. */
  | 'unreachable'
  /** The agent did not answer in time. */
  | 'deadline'
  /** The client is not allowed to call this method. */
  | 'forbidden'
  /** The client cancelled the call. */
  | 'cancelled'
  /** The agent does not know the method, or its response is invalid: it has another version, or is not an agent. */
  | 'incompatible'
  | 'failed';

const PROBLEMS = new Map<status | undefined, AgentCallProblem>([
  [status.UNAVAILABLE, 'unreachable'],
  [status.DEADLINE_EXCEEDED, 'deadline'],
  [status.PERMISSION_DENIED, 'forbidden'],
  [status.UNAUTHENTICATED, 'forbidden'],
  [status.CANCELLED, 'cancelled'],
  [status.UNIMPLEMENTED, 'incompatible'],
  [status.INTERNAL, 'incompatible'],
]);

/** A failed call to an agent. The message names the agent. */
export class AgentCallError extends Error {
  override readonly name = 'AgentCallError';
  readonly problem: AgentCallProblem;

  constructor(problem: AgentCallProblem, message: string, options?: ErrorOptions) {
    super(message, options);
    this.problem = problem;
  }
}

/**
 * Converts any error of a gRPC call to an {@link AgentCallError}.
 *
 * @param agent the name of the agent, for the error's message
 */
export function toAgentCallError(agent: string, error: unknown): AgentCallError {
  if (error instanceof AgentCallError) return error;
  const { code, details } = error as Partial<ServiceError>;
  const text = details ?? describeError(error);
  return new AgentCallError(PROBLEMS.get(code) ?? 'failed', `agent ${agent}: ${text}`, { cause: error });
}
