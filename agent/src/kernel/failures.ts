/** The kinds of error that have no caller to report to, and are counted in a metric instead. */
export type KernelFailure =
  | 'event_undecodable'
  | 'event_handler'
  | 'arguments_withheld'
  | 'credentials_over_limit'
  | 'container_unbind'
  | 'container_refusal'
  | 'container_process_unknown'
  | 'running_program_unreadable'
  | 'inherited_list_undecodable'
  | 'inherited_list_incomplete'
  | 'process_probe'
  | 'file_checks'
  | 'carry_over'
  | 'exception_end'
  | 'list_removal'
  | 'policy_word';

/** Counts one error in the agent's metrics. An implementation must not throw. */
export type CountFailure = (place: KernelFailure) => void;
