// What the gate knows about a container that the runtime is about to create or start.
#pragma once

#include <stdbool.h>
#include <stdint.h>

// Enough for the longest name that Kubernetes allows, which has 253 characters.
#define NAME_SIZE 256

// The strings contain only letters, digits and `._-`. Any other byte of a tenant's text has become `?`, so
// the strings are safe to write into JSON.
struct container {
	char id[NAME_SIZE];
	char name[NAME_SIZE];
	char pod[NAME_SIZE];
	char pod_uid[NAME_SIZE];
	char namespace[NAME_SIZE];
	// The value of the pod's policy label, or an empty string.
	char policy[NAME_SIZE];
	// Whether the pod asks for monitor mode with its mode label.
	bool asks_for_monitor;
	// Whether the controller has noted on the pod that its namespace has a cluster policy.
	bool has_cluster_policy;
	bool is_static;
	// Whether the pod has the label that the DaemonSet controller sets. A pod's author can set it too.
	bool is_of_daemon_set;
	bool is_on_host_network;
	// The container's first process, or 0 if the runtime does not name it.
	uint32_t pid;
};
