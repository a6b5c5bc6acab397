// The files that the gate shares with the agent and the runtime. gate/README.md describes them.
// The paths are relative, because the gate's working directory is the root, and tests give it another root.
#pragma once

#define RUN_DIRECTORY "run/runtime-enforcer"
#define GATE_DIRECTORY RUN_DIRECTORY "/gate"
// Unlike /run, this directory survives a reboot.
#define LASTING_DIRECTORY "var/lib/runtime-enforcer/gate"

// The agent and its commands write these files.
#define LIST_FILE LASTING_DIRECTORY "/list"
#define OWNER_FILE RUN_DIRECTORY "/owner.lock"
#define RELEASED_FILE RUN_DIRECTORY "/released"
#define OVERRIDDEN_FILE GATE_DIRECTORY "/overridden"
#define MARKS_FILE GATE_DIRECTORY "/marks"

// The gate writes these files.
#define FIRST_REFUSAL_FILE GATE_DIRECTORY "/first-refusal"
#define FIRST_POD_FILE GATE_DIRECTORY "/first-pod"
#define POD_STARTED_FILE GATE_DIRECTORY "/pod-started"
#define POD_GONE_FILE LASTING_DIRECTORY "/pod-gone"
#define FAIL_OPEN_LOCK GATE_DIRECTORY "/fail-open.lock"
#define SUCCESSION_SOCKET GATE_DIRECTORY "/gate.sock"
#define LEAVING_PREFIX GATE_DIRECTORY "/leaving-"
#define PASSED_FILE LASTING_DIRECTORY "/passed"
#define PASSED_LOST_FILE LASTING_DIRECTORY "/passed-lost"
#define STATE_FILE GATE_DIRECTORY "/state"
#define INSTALLATION_FILE GATE_DIRECTORY "/host-file"
#define LAUNCHED_FILE GATE_DIRECTORY "/launched"

#define PLUGIN_NAME "runtime-enforcer-gate"
// The runtime calls its plugins in the order of their indexes, and the gate must come after the agent.
#define PLUGIN_INDEX "99"
#define PLUGIN_FILE_ON_HOST "opt/nri/plugins/" PLUGIN_INDEX "-" PLUGIN_NAME
// The image has an /opt of its own, so the gate's container sees that of the host under /host.
#define NRI_DIRECTORY "host/opt/nri"
#define PLUGIN_DIRECTORY NRI_DIRECTORY "/plugins"
#define PLUGIN_FILE "host/" PLUGIN_FILE_ON_HOST

#define NRI_SOCKET "var/run/nri/nri.sock"
#define CONTAINER_LOG_DIRECTORY "var/log/containers"
