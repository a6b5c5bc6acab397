/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Conditions on the caller. A restricted program starts as the container's first program, from another
 * restricted program, or with a listed command. A policy can also limit the runtime to listed commands.
 */
#ifndef RUNTIME_ENFORCER_CONDITIONS_H
#define RUNTIME_ENFORCER_CONDITIONS_H

#include "allow_list.h"
#include "arguments.h"
#include "events.h"
#include "image.h"

#define CONDITION_FLAGS (POLICY_HAS_RESTRICTED_PROGRAMS | POLICY_DENIES_UNLISTED_COMMANDS)

/* Looks up the first `bytes` of the arguments. The key is built in the second buffer. */
__attribute__((noinline)) int has_command(__u32 scratch_id, __u32 list, __u64 bytes, __u32 mark, __u32 end)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct scratch *second = scratch_by_id(second_id(scratch_id));
	__u64 start = PATH_ROOM - 2 - bytes;

	barrier_var(start);
	if (!scratch || !second || bytes > ARGUMENTS_BYTES_MAX || start >= PATH_ROOM ||
	    bytes + 2 > path_bytes_max)
		return false;

	char *text = second->text + PATH_START_MIN + start;

	text[0] = mark;
	bpf_probe_read_kernel(text + 1, bytes, scratch->arguments.text);
	second->text[PATH_START_MIN + PATH_ROOM - 1] = end;
	second->start = start;
	barrier();
	return is_listed(second, list);
}

/* Arguments that cannot be read match nothing. */
__attribute__((noinline)) int is_command_listed(__u32 scratch_id, __u32 list, __u32 mark)
{
	struct scratch *scratch = scratch_by_id(scratch_id);

	if (!scratch)
		return false;
	read_arguments(scratch_id);

	struct arguments *arguments = &scratch->arguments;

	if (!arguments->is_cut && has_command(scratch_id, list, arguments->bytes, mark, COMMAND_END_BYTE))
		return true;
#pragma unroll
	for (int i = 0; i < COMMAND_PREFIX_ARGUMENTS_MAX; i++)
		if (i < arguments->whole &&
		    has_command(scratch_id, list, arguments->ends[i], mark, COMMAND_PREFIX_END_BYTE))
			return true;
	return false;
}

static __always_inline bool is_caller_unchanged(__u32 device)
{
	if (has_typed_task()) {
		struct file *program = bpf_get_current_task_btf()->mm->exe_file;

		if (program && is_image_file(program->f_inode, device, has_typed_cast))
			return true;
	}

	struct task_struct *task = (void *)bpf_get_current_task();

	return read_file_state((__u64)BPF_CORE_READ(task, mm, exe_file, f_inode), device) < FILE_CREATED;
}

/*
 * Builds the caller's path by plain loads, and looks it up among the restricted paths. Returns an enum
 * reason. Linux 5.10 verifies this function although it is never called there.
 */
__attribute__((noinline)) int look_up_caller(__u32 scratch_id, __u32 list)
{
	if (!has_typed_task())
		return REASON_UNRESOLVED;

	struct scratch *scratch = scratch_by_id(scratch_id);
	struct task_struct *task = bpf_get_current_task_btf();
	struct file *program = task->mm->exe_file;

	if (!scratch || !program || build_path(scratch, scratch_id, program, task->nsproxy->mnt_ns, true))
		return REASON_UNRESOLVED;
	return is_marked(scratch, scratch_id, list, RESTRICTED_MARK_BYTE) ? REASON_NONE : REASON_UNLISTED;
}

static __always_inline bool is_caller_listed(__u32 scratch_id, __u64 policy)
{
	if (!has_typed_task())
		return !read_caller_path(scratch_id) && has_entry(scratch_id, policy, RESTRICTED_MARK_BYTE);

	__u32 reason = look_up_caller(scratch_id, policy);

	return !reason || (reason == REASON_UNLISTED && has_flag(policy, POLICY_HAS_PATTERNS) &&
			   has_entry(scratch_id, policy, RESTRICTED_MARK_BYTE));
}

/* Returns why the caller may not start the program, or REASON_NONE. */
static __always_inline __u32 condition_reason(__u32 scratch_id, __u32 slot, __u64 policy, bool is_restricted,
					      __u32 device)
{
	__u32 reason = REASON_CALLER;

	if (is_restricted && is_caller_listed(second_id(scratch_id), policy)) {
		/* the path of a running program follows a rename, which the test for drift detects */
		if (!has_flag(policy, POLICY_DENIES_DRIFT) || is_caller_unchanged(device))
			return REASON_NONE;
		reason |= OF_CHANGED_CALLER;
	}

	__u32 caller = caller_of(slot);

	if (caller == CALLER_RUNTIME)
		return is_command_listed(scratch_id, policy, RUNTIME_COMMAND_MARK_BYTE) ? REASON_NONE
											: REASON_COMMAND;
	if (caller == CALLER_FIRST_PROGRAM || !is_restricted)
		return REASON_NONE;
	return is_command_listed(scratch_id, policy, PROGRAM_COMMAND_MARK_BYTE) ? REASON_NONE : reason;
}

#endif
