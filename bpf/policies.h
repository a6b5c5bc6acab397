/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * The policies of a container. Each has a slot of its own, so that records and counters belong to one policy.
 * The first slot is the one that was found; each slot names the next.
 */
#ifndef RUNTIME_ENFORCER_POLICIES_H
#define RUNTIME_ENFORCER_POLICIES_H

#include "cgroup.h"
#include "enforce.h"

static __always_inline __u32 list_of(__u64 policy)
{
	return policy;
}

static __always_inline __u64 policy_of(struct container *container)
{
	__u32 id = container->policy;
	__u64 *word = bpf_map_lookup_elem(&policies, &id);

	return word ? *word : 0;
}

static __always_inline struct binding first_binding(struct found *found)
{
	return (struct binding){found->container, policy_of(found->container), found->slot};
}

static __always_inline bool read_binding(struct binding *binding, __u32 slot)
{
	struct container *container = bpf_map_lookup_elem(&containers, &slot);

	if (!container)
		return false;
	*binding = (struct binding){container, policy_of(container), slot};
	return true;
}

/* The mask keeps both lookups from failing. A link to an unused slot yields a missing policy. */
static __always_inline bool next_binding(struct binding *binding)
{
	if (!(binding->container->flags & CONTAINER_HAS_NEXT))
		return false;

	__u32 slot = binding->slot;
	struct container_extension *extension = bpf_map_lookup_elem(&container_extensions, &slot);

	return extension && read_binding(binding, extension->next_slot & slot_mask);
}

/* Global, so that the verifier reads it once. */
__attribute__((noinline)) int is_monitor_window_open(__u32 policy_id)
{
	__u64 *end = bpf_map_lookup_elem(&monitor_windows, &policy_id);

	return end && bpf_ktime_get_boot_ns() < *end;
}

/* The mode of a policy for its container, under the node's override. A missing policy protects. */
static __always_inline enum mode mode_of(struct binding *binding)
{
	struct container *container = binding->container;
	struct settings *node = node_settings();

	if ((node && node->override == OVERRIDE_MONITOR) || container->flags & CONTAINER_BY_TRIAL ||
	    (binding->policy >> POLICY_MODE_SHIFT & 255) == MODE_MONITOR)
		return MODE_MONITOR;
	if (has_flag(binding->policy, POLICY_HAS_MONITOR_WINDOW) && container->flags & CONTAINER_CANARY &&
	    is_monitor_window_open(container->policy))
		return MODE_MONITOR;
	if (has_flag(binding->policy, POLICY_HAS_OPENING) && is_monitor_window_open(container->policy))
		return MODE_MONITOR;
	return MODE_PROTECT;
}

/* The strictest mode among a container's policies, except those with one of `flags`. MODE_NONE: no policy. */
__attribute__((noinline)) int strictest_mode(__u32 slot, __u32 flags)
{
	struct binding binding;
	__u32 strictest = MODE_NONE;

	if (!read_binding(&binding, slot) || !binding.container->policy)
		return MODE_NONE;
	FOR_EACH_BINDING (&binding) {
		if (has_flag(binding.policy, flags))
			continue;
		if (mode_of(&binding) == MODE_PROTECT)
			return MODE_PROTECT;
		strictest = MODE_MONITOR;
	}
	return strictest;
}

/* The flags that any of a container's policies has. */
__attribute__((noinline)) int combine_flags(__u32 slot)
{
	struct binding binding;
	__u64 words = 0;

	if (!read_binding(&binding, slot))
		return 0;
	FOR_EACH_BINDING (&binding)
		words |= binding.policy;
	return words >> POLICY_FLAGS_SHIFT;
}

/* Makes the agent read the slot's counters. So call it after they have changed. */
__attribute__((noinline)) int mark_slot(__u32 slot)
{
	volatile __u32 *mark = bpf_map_lookup_elem(&slot_marks, &slot);

	if (!mark || *mark)
		return 0;
	*mark = true;
	if (bpf_ringbuf_output(&marked_slots, &slot, sizeof(slot), 0))
		*mark = false;
	return 0;
}

static __always_inline void count_violation(__u32 slot)
{
	struct container_counters *counters = bpf_map_lookup_elem(&container_counters, &slot);

	if (counters)
		__sync_fetch_and_add(&counters->violations, 1);
	mark_slot(slot);
}

#endif
