// Reads what the owner of the node has left for the gate. The owner is the agent that took the node's lock
// last. For each creation or start that the owner has allowed, it writes a "mark"
// (agent/src/gate/gate-files.ts).
#pragma once

#include "container.h"

// Whether the owner has allowed this step of the container. `step` is "create" or "start".
bool is_marked(const char *step, const struct container *container);

// Whether an agent has answered the runtime since the node booted.
bool has_agent_answered(void);

// Whether the owner has had no room for its marks, or may have none.
bool are_marks_impossible(void);

bool is_owner_in_pod(const char *namespace, const char *name);
