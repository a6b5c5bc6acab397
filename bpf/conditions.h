/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* What conditions need to know about an exec: its command, and the file of its caller. */
#ifndef RUNTIME_ENFORCER_CONDITIONS_H
#define RUNTIME_ENFORCER_CONDITIONS_H

#include "allow_list.h"
#include "arguments.h"
#include "caller.h"
#include "image.h"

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

__attribute__((noinline)) int has_changed_caller(__u32 slot)
{
	struct container *container = bpf_map_lookup_elem(&containers, &slot);

	if (!container)
		return true;
	if (has_typed_task()) {
		struct file *program = bpf_get_current_task_btf()->mm->exe_file;

		if (program && is_image_file(read_file_pointers(program), container->flags, has_typed_cast))
			return false;
	}

	struct task_struct *task = (void *)bpf_get_current_task();
	struct dentry *dentry = BPF_CORE_READ(task, mm, exe_file, f_path.dentry);

	return read_file_state((__u64)dentry, container->flags) >= FILE_CREATED;
}

/* Like read_caller_path, by plain loads. Linux 5.10 never calls this function, but verifies it. */
__attribute__((noinline)) int build_caller_path(__u32 scratch_id)
{
	if (!has_typed_task())
		return REASON_UNRESOLVED;

	struct scratch *scratch = scratch_by_id(scratch_id);
	struct task_struct *task = bpf_get_current_task_btf();
	struct file *program = task->mm->exe_file;

	if (!scratch || !program)
		return REASON_UNRESOLVED;
	return build_path(scratch, scratch_id, program, task->nsproxy->mnt_ns, true);
}

#endif
