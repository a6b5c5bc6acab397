// Decides whether the gate is "open", which means that it lets every container start.
#pragma once

#include <time.h>
#include "list.h"

// Returns the reason why the gate is open, as the word that its records use. Returns NULL if the gate is
// closed.
const char *find_opening(const struct list *list);

// Starts the time limit, unless it is running already. The owner ends it by deleting the file. Returns NULL,
// or else the reason why the gate must not refuse anything, because it could not keep the limit.
const char *start_time_limit(void);

// Returns when the time limit ends, in seconds since 1970. Returns 0 if there is no limit, or it is not
// running.
time_t find_end_of_time_limit(const struct list *list);

// Whether a container of the agent's pod is overdue after a boot. That pod may then be waiting for a
// DaemonSet that the gate refuses, such as a network plugin or a storage driver.
bool is_agent_pod_stuck(const struct list *list);

// Records that a container of the agent's pod has started since the boot.
void note_agent_pod_started(void);

// Looks whether the node still has a pod of the agent. Only a gate that runs outside such a pod calls this,
// regularly.
// Returns whether the gate has recently found such a pod.
bool look_for_agent_pod(const struct list *list);

// Call this for each container that is not of a static pod. It shows that the kubelet has reached the API
// server.
void note_pod_from_api_server(void);

// Opens every gate of the node for as long as this process and its children live.
void hold_gates_open(void);
