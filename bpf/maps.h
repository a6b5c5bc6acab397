/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * The maps, and what is fixed before the program is loaded. Capacities and flags may be changed at load.
 *
 * Agents carry bound containers over from the maps of any ABI (agent/src/kernel/load/carry-over.ts). So the
 * names of settings, cgroups, mount_namespaces, containers, container_counters, policies and allowed_*, their
 * keys, and the fields that their values have, stay as they are. New fields are added at the end; 0 means not
 * known.
 */
#ifndef RUNTIME_ENFORCER_MAPS_H
#define RUNTIME_ENFORCER_MAPS_H

#include "abi.h"

/* Set before load; the verifier then drops what does not apply. */
const volatile __u32 host_mount_namespace = 0; /* inode number of the host's mount namespace */
const volatile __u32 node_pid_namespace = 0;   /* inode number of the agent's pid namespace */
const volatile __u32 cgroup_version = 2;       /* 1: the hierarchy of the memory controller is read */
const volatile __u32 path_bytes_max = PATH_BYTES_MAX;
const volatile __u64 hash_seed = 0;
const volatile bool has_typed_cast = false; /* the kernel has bpf_rdonly_cast (6.2) */
const volatile __u32 slot_mask = 8191;	    /* size of containers, a power of two, less one */
const volatile bool denies_with_eacces = false;
const volatile bool denies_node_with_eacces = false;

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct settings);
} settings SEC(".maps");

/*
 * cgroup id -> slot. The agent prefers the slot whose number is the id's low bits, which the program tries
 * first; this map holds every container and is authoritative.
 */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u64);
	__type(value, __u32);
} cgroups SEC(".maps");

/* inode number of a container's mount namespace -> slot: finds tasks that left their cgroup */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, __u32);
} mount_namespaces SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 8192);
	__type(key, __u32);
	__type(value, struct container);
} containers SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 8192);
	__type(key, __u32);
	__type(value, struct container_counters);
} container_counters SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 8192);
	__type(key, __u32);
	__type(value, struct container_extension);
} container_extensions SEC(".maps");

/* inode number of a container's mount namespace -> its mounts of the volumes that init containers fill */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 8192);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct init_volumes);
} init_volumes SEC(".maps");

/* policy id -> list id, mode and flags in one word, so that they change together */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 16384);
	__type(key, __u32);
	__type(value, __u64);
} policies SEC(".maps");

/* policy id -> end of its monitor window or opening, in nanoseconds of CLOCK_BOOTTIME */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 16384);
	__type(key, __u32);
	__type(value, __u64);
} monitor_windows SEC(".maps");

/* See pattern.h. A single value that the agent maps into its memory, so that a hint costs no lookup. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__uint(map_flags, BPF_F_MMAPABLE);
	__uint(key_size, sizeof(__u32));
	__uint(value_size, sizeof(__u64) << PATTERN_HINT_BITS);
} pattern_hints SEC(".maps");

#define ALLOWED_TABLE(BYTES)                                                                                 \
	struct {                                                                                             \
		__uint(type, BPF_MAP_TYPE_HASH);                                                             \
		__uint(max_entries, 65536);                                                                  \
		__uint(map_flags, BPF_F_NO_PREALLOC);                                                        \
		__uint(key_size, BYTES);                                                                     \
		__uint(value_size, sizeof(__u32));                                                           \
	} allowed_##BYTES SEC(".maps");
FOR_EACH_ALLOWED_KEY_BYTES(ALLOWED_TABLE)

/* The tables of allowedShellCommands. They have their own map, so that they take no room from paths. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 512);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__uint(key_size, sizeof(struct block_key));
	__uint(value_size, TRANSITIONS_PER_BLOCK * sizeof(struct transition));
} shell_tables SEC(".maps");

/* Looks up a key of `bytes` bytes, followed by zeros, in the tables with keys of up to `bytes_max`. */
static __always_inline __u32 *find_allowed(void *key, __u32 bytes, const __u32 bytes_max)
{
/* The empty instruction keeps clang from merging the calls into one, which the kernel could not inline. */
#define LOOK_INTO(BYTES)                                                                                     \
	if (BYTES <= bytes_max && bytes <= BYTES) {                                                          \
		__u32 *entry = bpf_map_lookup_elem(&allowed_##BYTES, key);                                   \
		asm volatile("# allowed_" #BYTES : "+r"(entry));                                             \
		return entry;                                                                                \
	}
	FOR_EACH_ALLOWED_KEY_BYTES(LOOK_INTO)
	return 0;
}

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 4096);
	__type(key, struct seen_key);
	__type(value, struct seen_value);
} seen SEC(".maps");

/* Two ring buffers, so that a storm of learning never delays a violation. */
struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, 256 * 1024);
} learning_events SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, 256 * 1024);
} violation_events SEC(".maps");

/* slot -> 1 if its number was sent to marked_slots. The agent resets it before it reads the slot's counters.
 */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 8192);
	__type(key, __u32);
	__type(value, __u32);
} slot_marks SEC(".maps");

/* The slots whose counters have changed, so that the agent need not poll. It holds every slot twice. */
struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, 128 * 1024);
} marked_slots SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, OUTCOME_COUNT);
	__type(key, __u32);
	__type(value, __u64);
} outcomes SEC(".maps");

/* These outcomes are rare, so all CPUs share the counters. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, FURTHER_OUTCOMES_MAX);
	__type(key, __u32);
	__type(value, __u64);
} further_outcomes SEC(".maps");

static __always_inline struct settings *node_settings(void)
{
	__u32 zero = 0;

	return bpf_map_lookup_elem(&settings, &zero);
}

static __always_inline void count_in(void *counters, __u32 index)
{
	__u64 *n = bpf_map_lookup_elem(counters, &index);
	if (n)
		__sync_fetch_and_add(n, 1);
}

static __always_inline void count(__u32 outcome)
{
	count_in(&outcomes, outcome);
}

#endif
