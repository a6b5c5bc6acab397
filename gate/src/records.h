// Writes the files from which the agent learns what the gate has done. A failure to write them is ignored,
// because it must not change a decision.
#pragma once

#include "container.h"

// Records that a container which may be protected has started although no agent answered for it.
void record_passed(const struct container *container, const char *reason);

// Records that a gate is connected, and why it is open. `opening` is NULL if the gate is closed. Call it
// at least every five seconds.
void record_state(bool is_launched, const char *opening);

// Records whether the file on the host is "installed", "failed" or "off". `error` says why it has failed, or
// is NULL.
void record_installation(const char *state, const char *error);
