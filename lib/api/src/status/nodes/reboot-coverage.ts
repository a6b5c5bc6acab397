/**
 * Whether protected containers wait for the agent after a reboot of their node. They do if the container runtime starts
 * the gate from a file on the host. An agent reports the value in its metrics, and `doctor` explains it.
 * - `covered`: the file is installed, and the runtime has started it since the node booted.
 * - `unproven`: the file is installed, but the runtime has not restarted since, or does not start the file.
 * - `switched-off`: the chart value `agent.gate.installOnHost` is false.
 * - `old-runtime`: the file is not installed, because a broken plugin could keep this runtime from starting.
 * - `not-installed`: the file could not be written, cannot be executed, or has not been written yet.
 */
export type RebootCoverage = 'covered' | 'unproven' | 'switched-off' | 'old-runtime' | 'not-installed';
