/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * The buffers in which paths are built.
 *
 * A tracing program cannot run twice on a CPU, so each copy of it owns one per-CPU buffer. An LSM program can
 * be preempted and run again on the same CPU, so each run claims a buffer by compare-and-swap. A tenant can
 * keep all buffers of a CPU claimed with preempted tasks. A run then uses a spare buffer of its own
 * container, which no other container can claim.
 *
 * Each buffer comes with a second one, for the caller's path and for the key of a command.
 */
#ifndef RUNTIME_ENFORCER_SCRATCH_H
#define RUNTIME_ENFORCER_SCRATCH_H

#include "maps.h"
#include "kernel_types.h"

/*
 * A path ends PATH_ROOM bytes after PATH_START_MIN. The bytes after it are zero and pad the key, except while
 * a record is sent. The bytes in front of it take the header of a record.
 * Positions in a path count from PATH_START_MIN.
 */
#define PATH_START_MIN 224
#define PATH_ROOM 4096
#define PATH_PADDING (4096 + 256)

/* The same for the text of a pattern. The bytes in front of it take what a copy writes in excess. */
#define PATTERN_ROOM 512
#define PATTERN_START_MIN PATTERN_ROOM

/* Positions pass through memory, so that the verifier continues with one state and not with one per value. */
struct pattern_scratch {
	volatile __u32 scanned;	      /* bytes of the path that were searched for directories */
	volatile __u32 component_end; /* in the path */
	volatile __u32 uncopied_end;  /* in the path */
	volatile __u32 start;	      /* of the text built so far */
	char text[PATTERN_START_MIN + PATTERN_ROOM + 512];
};

/* See arguments.h. It shares a union with pattern_scratch, and ends before the zeros that pad a pattern. */
struct arguments {
	volatile __u16 bytes;
	__u16 whole;				  /* the number of arguments that were read completely */
	__u16 ends[COMMAND_PREFIX_ARGUMENTS_MAX]; /* of the first whole ones */
	__u32 is_cut;
	char text[PATTERN_START_MIN + PATTERN_ROOM];
};

/* What global functions need to know about the checked file. Before 5.12 they cannot take a pointer. */
struct facts {
	struct path *path; /* for checked reads */
	__u32 first_slot;
	__u32 argument_count;
	__u8 other_namespace; /* the task is not in the container's mount namespace */
	__u8 is_check_only;
	__u8 is_copy;
	__u8 state;	      /* enum file_state; state_of reads it while it is FILE_UNKNOWN */
	__u8 path_problem;    /* enum reason: why the path does not name the file */
	__u8 reason;	      /* enum reason: why the rules have denied it */
	__u8 has_listed_text; /* under the policy that is being checked; saves a second walk */
	__u8 is_shared;	      /* of a library: the mapping is MAP_SHARED */
};

struct scratch {
	__u64 claimed;
	struct dentry *dentry; /* position of the walk; scalars for the verifier */
	struct mount *mount;
	struct mount *file_mount;
	__u32 start;	 /* of the path built so far */
	__u32 shortened; /* kubelet's dated directory was left out */
	union {
		struct pattern_scratch pattern;
		struct arguments arguments;
	};
	struct facts facts;
	__u64 unused;
	char text[PATH_START_MIN + PATH_ROOM + PATH_PADDING];
};

_Static_assert(sizeof(struct scratch) == 10296, "spare_scratches is pinned");

/* Ids from 0. The second buffers follow the first ones. */
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 2 * SCRATCHES_PER_CPU);
	__type(key, __u32);
	__type(value, struct scratch);
} scratches SEC(".maps");

/*
 * Ids from slot * SCRATCHES_PER_CONTAINER; no container has slot 0. The id of a second buffer is the
 * complement. The program allocates entries on first use, and the agent deletes them with the container.
 * Deleting after each run would let a preempted task, which
 * holds up RCU, accumulate freed entries without limit.
 */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 2048);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, __u32);
	__type(value, struct scratch);
} spare_scratches SEC(".maps");

_Static_assert(2 * SCRATCHES_PER_CPU <= SCRATCHES_PER_CONTAINER, "the ids of both maps must differ");

/* Zeros: the initial value of a spare buffer, which is too large for the stack. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, struct scratch);
} blank_scratch SEC(".maps");

/* The barrier keeps clang from merging the lookups into one call, which the kernel could not inline. */
static __always_inline struct scratch *scratch_by_id(__u32 id)
{
	if (id < 2 * SCRATCHES_PER_CPU) {
		struct scratch *scratch = bpf_map_lookup_elem(&scratches, &id);

		barrier_var(scratch);
		return scratch;
	}
	return bpf_map_lookup_elem(&spare_scratches, &id);
}

static __always_inline __u32 second_id(__u32 id)
{
	return id < SCRATCHES_PER_CPU ? id + SCRATCHES_PER_CPU : ~id;
}

static __always_inline bool try_claim(struct scratch *scratch)
{
	return scratch && __sync_val_compare_and_swap(&scratch->claimed, 0, 1) == 0;
}

/* No buffer has this id. */
#define NO_SCRATCH 0x80000000

/* Returns the id of the claimed buffer, or NO_SCRATCH. A global function, so that the verifier reads it once.
 */
__attribute__((noinline)) int claim_other_scratch(__u32 slot)
{
	__u32 zero = 0;
	struct scratch *blank = bpf_map_lookup_elem(&blank_scratch, &zero);

	for (__u32 id = 1; id < SCRATCHES_PER_CPU; id++)
		if (try_claim(scratch_by_id(id)))
			return id;
	if (!blank)
		return NO_SCRATCH;
	for (__u32 i = 0; i < SCRATCHES_PER_CONTAINER; i++) {
		__u32 id = slot * SCRATCHES_PER_CONTAINER + i, second = ~id;

		bpf_map_update_elem(&spare_scratches, &id, blank, BPF_NOEXIST);
		if (!try_claim(bpf_map_lookup_elem(&spare_scratches, &id)))
			continue;
		bpf_map_update_elem(&spare_scratches, &second, blank, BPF_NOEXIST);
		return id;
	}
	return NO_SCRATCH;
}

/* Claims a buffer for an exec of the container in `slot`. */
static __always_inline struct scratch *scratch_claim(__u32 slot, __u32 *id)
{
	struct scratch *first = scratch_by_id(0);

	*id = 0;
	/* try_claim, written out: its result would cost four instructions */
	if (first && !__sync_val_compare_and_swap(&first->claimed, 0, 1))
		return first;
	*id = claim_other_scratch(slot);
	return scratch_by_id(*id);
}

static __always_inline void scratch_release(struct scratch *scratch)
{
	*(volatile __u64 *)&scratch->claimed = 0;
}

#endif
