/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* Records for the agent: the first of its kind at once, repeats as counts. */
#ifndef RUNTIME_ENFORCER_EVENTS_H
#define RUNTIME_ENFORCER_EVENTS_H

#include "caller.h"

/* Mode, reason and flags in one argument, as in a seen_key: a global function takes at most five. */
#define REPORT(MODE, REASON, FLAGS) ((MODE) | (REASON) << 8 | (FLAGS) << 16)
#define REPORT_MODE(REPORT) ((REPORT)&255)
#define REPORT_REASON(REPORT) ((REPORT) >> 8 & 255)
#define REPORT_FLAGS(REPORT) ((__u32)(REPORT) >> 16)
/* Only a violation has a mode. */
#define REPORT_KIND(REPORT) (REPORT_MODE(REPORT) == MODE_NONE ? EVENT_LEARNED : EVENT_VIOLATION)

#define HASH_MULTIPLIER 0x9e3779b97f4a7c15ULL

/* The most bytes after a record's header that the verifier finds inside the buffer for every path. */
#define RECORD_TEXT_MAX PATH_PADDING

static __always_inline __u64 mix(__u64 hash, __u64 word)
{
	hash = (hash ^ word) * HASH_MULTIPLIER;
	return hash ^ hash >> 29;
}

/*
 * Keyed by a seed that changes at each load, and used only to recognise a record that was already sent: two
 * paths that collide share a count, never a decision. Words behind the path are zero.
 */
static __always_inline __u64 hash_path(struct scratch *scratch)
{
	__u64 at = scratch->start;
	__u64 hash = hash_seed ^ (PATH_ROOM - at);

#pragma clang loop unroll(disable)
	while (at < PATH_ROOM) {
		__u64 *words = (void *)(scratch->text + PATH_START_MIN + at);

		hash = mix(mix(hash, words[0]), words[1]);
		at += 2 * sizeof(hash);
		barrier_var(at);
	}
	/* The caller reads `start` again. Otherwise Linux 7 verifies the rest once per length of the loop. */
	barrier();
	return hash;
}

/* A global function returns 32 bits, which is enough to keep the records of one path apart. */
__attribute__((noinline)) int hash_arguments(__u32 scratch_id)
{
	struct scratch *scratch = scratch_by_id(scratch_id);

	if (!scratch)
		return 0;

	struct arguments *arguments = &scratch->arguments;
	__u64 bytes = arguments->bytes;
	__u64 hash = mix(hash_seed, bytes << 1 | arguments->is_cut);

	if (bytes > sizeof(arguments->text))
		return 0;
	*(__u64 *)(arguments->text + bytes) = 0;
#pragma clang loop unroll(disable)
	for (__u64 at = 0; at < sizeof(arguments->text) && at < arguments->bytes; at += sizeof(hash))
		hash = mix(hash, *(__u64 *)(arguments->text + at));
	return hash;
}

/* The name of a task distinguishes the scripts of one interpreter. */
__attribute__((noinline)) int hash_task_name(void)
{
	/* Some kernels, such as Linux 6.1, do not write the bytes after the end of the name. */
	__u64 name[COMMAND_BYTES / sizeof(__u64)] = {};

	bpf_get_current_comm(name, sizeof(name));
	return mix(mix(hash_seed, name[0]), name[1]);
}

/*
 * Writes a struct call and its texts after the path, as far as they fit. Returns their size. The caller's
 * path is in the second buffer.
 */
__attribute__((noinline)) int append_call(__u32 scratch_id, __u32 caller, __u32 has_caller_path,
					  __u32 with_arguments)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct scratch *second = scratch_by_id(second_id(scratch_id));

	if (!scratch)
		return 0;

	struct call *call = (void *)(scratch->text + PATH_START_MIN + PATH_ROOM);
	char *texts = (void *)(call + 1);
	__u64 room = RECORD_TEXT_MAX - sizeof(*call) - (PATH_ROOM - scratch->start);

	call->caller = caller;
	if (second && has_caller_path) {
		__u64 start = second->start, bytes = PATH_ROOM - start;

		barrier_var(bytes);
		if (start <= PATH_ROOM && bytes <= CALLER_BYTES_MAX && bytes <= room) {
			bpf_probe_read_kernel(texts, bytes, second->text + PATH_START_MIN + start);
			call->caller_bytes = bytes;
		}
	}
	barrier();
	if (with_arguments) {
		__u64 at = call->caller_bytes, bytes = scratch->arguments.bytes;

		call->is_cut = true;
		if (at <= CALLER_BYTES_MAX && bytes <= sizeof(scratch->arguments.text) &&
		    at + bytes <= room) {
			bpf_probe_read_kernel(texts + at, bytes, scratch->arguments.text);
			call->arguments_bytes = bytes;
			call->is_cut = scratch->arguments.is_cut;
		}
	}
	return sizeof(*call) + call->caller_bytes + call->arguments_bytes;
}

static __always_inline struct exec_event *header_of(struct scratch *scratch)
{
	__u64 start = scratch->start;

	if (start > PATH_ROOM)
		return 0;
	barrier_var(start); /* the address is computed after the test */
	return (void *)scratch->text + PATH_START_MIN + start - sizeof(struct exec_event);
}

/*
 * Begins the header of a record in front of the path. If the same record was sent before, it is only counted.
 * Returns whether it is new. `call` is a hash of what append_call would write.
 */
__attribute__((noinline)) int begin_record(__u32 scratch_id, __u32 slot, __u32 list, __u32 report, __u64 call)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct container *container = bpf_map_lookup_elem(&containers, &slot);

	if (!scratch || !container)
		return false;

	__u64 now = bpf_ktime_get_boot_ns();
	struct seen_key key = {
	    .path_hash = mix(hash_path(scratch), call),
	    .slot = slot,
	    .generation = container->generation,
	    .list = list,
	    .mode_and_reason = report,
	};
	struct seen_value *before = bpf_map_lookup_elem(&seen, &key);

	if (before) {
		__sync_fetch_and_add(&before->count, 1);
		before->last_ns = now;
		count(REPORT_KIND(report) == EVENT_LEARNED ? OUTCOME_LEARNING_REPEATED
							   : OUTCOME_VIOLATION_REPEATED);
		return false;
	}

	struct exec_event *event = header_of(scratch);

	if (!event)
		return false;
	event->time_ns = now;
	event->cgroup = container->cgroup;
	event->path_hash = key.path_hash;
	event->slot = slot;
	event->generation = key.generation;
	event->policy = container->policy;
	event->list = list;
	event->path_bytes = PATH_ROOM - scratch->start;
	event->kind = REPORT_KIND(report);
	event->mode = REPORT_MODE(report);
	event->reason = REPORT_REASON(report);
	event->flags = REPORT_FLAGS(report) | EVENT_HAS_CALL;
	return true;
}

/* Completes the header with what is known about the calling task. */
__attribute__((noinline)) int describe_task(__u32 scratch_id, __u32 origin)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct exec_event *event = scratch ? header_of(scratch) : 0;
	struct task_struct *task = (void *)bpf_get_current_task();
	struct task_struct *parent = BPF_CORE_READ(task, real_parent);
	__u32 level = node_pid_level();

	if (!event)
		return 0;
	event->pid = node_pid(task, level);
	event->parent_pid = node_pid(parent, level);
	event->uid = bpf_get_current_uid_gid();
	event->origin = origin;
	bpf_get_current_comm(event->command, sizeof(event->command));
	bpf_probe_read_kernel(event->parent_command, sizeof(event->parent_command),
			      (void *)parent + bpf_core_field_offset(struct task_struct, comm));
	return 0;
}

/*
 * Sends the record in the buffer, and zeroes what follows its path. It is marked as seen only after it was
 * sent, so a record that does not fit is sent at the next occurrence.
 */
__attribute__((noinline)) int end_record(__u32 scratch_id, __u64 call_bytes, __u32 report)
{
	__u32 zero = 0;
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct scratch *blank = bpf_map_lookup_elem(&blank_scratch, &zero);
	struct exec_event *event = scratch ? header_of(scratch) : 0;
	bool learned = REPORT_KIND(report) == EVENT_LEARNED;

	if (!event || !blank)
		return 0;

	__u64 bytes = sizeof(*event) + event->path_bytes + call_bytes;
	long failed = true;

	barrier_var(bytes);
	if (bytes <= sizeof(*event) + RECORD_TEXT_MAX)
		failed = learned ? bpf_ringbuf_output(&learning_events, event, bytes, 0)
				 : bpf_ringbuf_output(&violation_events, event, bytes, 0);
	barrier_var(call_bytes);
	if (call_bytes <= PATH_PADDING)
		bpf_probe_read_kernel(scratch->text + PATH_START_MIN + PATH_ROOM, call_bytes, blank->text);
	if (failed) {
		count(learned ? OUTCOME_LEARNING_RING_FULL : OUTCOME_VIOLATION_RING_FULL);
		return 0;
	}

	struct seen_key key = {event->path_hash, event->slot, event->generation, event->list, report};
	struct seen_value first = {.count = 1, .first_ns = event->time_ns, .last_ns = event->time_ns};

	if (bpf_map_update_elem(&seen, &key, &first, BPF_ANY))
		count(OUTCOME_SEEN_FULL);
	return 0;
}

/*
 * Sends the path in the buffer as a record of the container in `slot`, with its caller and, if asked, the
 * arguments that were read. The steps are functions of their own, because nested calls share 512 bytes of
 * stack.
 */
__attribute__((noinline)) int send_record(__u32 scratch_id, __u32 slot, __u32 list, __u32 report,
					  __u32 with_arguments)
{
	__u32 caller = caller_of(slot);
	__u64 call = caller == CALLER_PROGRAM ? hash_of_caller() : caller;

	if (with_arguments)
		call = mix(call, hash_arguments(scratch_id));
	if (caller == CALLER_PROGRAM && REPORT_KIND(report) == EVENT_LEARNED)
		call = mix(call, hash_task_name());
	if (!begin_record(scratch_id, slot, list, report, call))
		return 0;
	describe_task(scratch_id, origin_of(slot));

	bool has_caller_path =
	    caller == CALLER_PROGRAM && !is_incomplete(read_caller_path(second_id(scratch_id)));

	return end_record(scratch_id, (__u32)append_call(scratch_id, caller, has_caller_path, with_arguments),
			  report);
}

#endif
