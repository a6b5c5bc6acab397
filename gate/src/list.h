// Reads the list in which the agent says which containers must wait for it. agent/src/gate/gate-list.ts
// writes the list, and explains its format.
#pragma once

#include <stdio.h>
#include "container.h"

enum list_state {
	LIST_VALID,
	LIST_MISSING,
	// The list is corrupt, too large, unreadable, or of an unknown version.
	LIST_INVALID,
};

// If several policies apply to a container, the highest of their verdicts counts.
enum verdict {
	VERDICT_PASS,
	VERDICT_UNKNOWN,
	VERDICT_WAIT,
};

struct list {
	enum list_state state;
	// How long after its first refusal the gate opens, or 0 if there is no limit.
	unsigned max_wait_s;
	bool is_on_host;
	bool is_fail_open;
	// A shell pattern for the kubelet's links to the logs of the gate containers.
	char gate_logs[NAME_SIZE];
	// The following fields are about the container that was looked up.
	bool is_namespace_exempt;
	enum verdict verdict;
};

// Reads the list and looks the container up. If `container` is NULL, only the settings at the top are read.
struct list read_list(const struct container *container);

struct list parse_list(FILE *file, const struct container *container);
