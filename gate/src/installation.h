// Keeps a copy of this program in the runtime's plugin directory on the host. The runtime launches that copy
// before it serves the kubelet, so the gate is in place after a reboot.
#pragma once

#include "list.h"

// Whether the file on the host must go: the product is uninstalled, or the list no longer asks for it.
bool is_host_file_unwanted(const struct list *list);

// Installs or removes the file on the host, as the list says. The gate of a pod calls this regularly. It
// installs only while the agent of its own pod owns the node, so a release whose agent cannot start does not
// replace the file.
void maintain_host_file(const struct list *list, bool is_in_owner_pod);
