/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* What depends on how a program is attached: its answer, its buffer, and whether it counts. */
#ifndef RUNTIME_ENFORCER_ATTACHMENT_H
#define RUNTIME_ENFORCER_ATTACHMENT_H

#include "scratch.h"

#define EPERM 1
#define EACCES 13
#define ALLOW 0

static __always_inline bool are_digits(char first, char second)
{
	return first >= '0' && first <= '9' && second >= '0' && second <= '9';
}

/*
 * Whether the calling program's file is named "node" or "nodejs", or has a version as in "node22" (SUSE) or
 * "node-22" (Fedora, Amazon Linux). When an exec fails with EPERM, Node.js throws an exception that usually
 * ends a server, whereas it passes EACCES to the callback of the call.
 */
__attribute__((noinline)) int is_called_by_node(void)
{
	struct task_struct *task = (void *)bpf_get_current_task();
	char name[8] = {};

	/*
	 * Reading a string would cut a longer name to "node-22", and old kernels have no stack left for a
	 * larger buffer. The kernel reserves more than 8 bytes for even the shortest name.
	 */
	bpf_probe_read_kernel(name, sizeof(name),
			      BPF_CORE_READ(task, mm, exe_file, f_path.dentry, d_name.name));
	if (name[0] != 'n' || name[1] != 'o' || name[2] != 'd' || name[3] != 'e')
		return false;
	if (!name[4])
		return true;
	if (name[4] == '-')
		return are_digits(name[5], name[6]) && !name[7];
	return ((name[4] == 'j' && name[5] == 's') || are_digits(name[4], name[5])) && !name[6];
}

/* The hook's result. Without the barriers, clang computes it, and the verifier cannot prove its range. */
static __always_inline int answer(bool allowed)
{
	if (allowed)
		return ALLOW;
	barrier();
	if (!denies_with_eacces && !(denies_node_with_eacces && is_called_by_node()))
		return -EPERM;
	barrier();
	return -EACCES;
}

/* How a program is attached, known when it is compiled. */
enum attachment {
	ATTACHED_LSM,
	ATTACHED_FMOD_RET, /* the only one, the first of three, or the program at a return probe */
	ATTACHED_COPY,	   /* denies a call for which the first program did not run */
};

/* Only an LSM program shares its buffers with other runs, see scratch.h. A missing buffer is counted. */
static __always_inline struct scratch *take_scratch(enum attachment attachment, __u32 slot, __u32 *id)
{
	struct scratch *scratch = attachment == ATTACHED_LSM ? scratch_claim(slot, id) : scratch_by_id(*id);

	if (!scratch)
		count(OUTCOME_NO_SCRATCH);
	return scratch;
}

static __always_inline void return_scratch(enum attachment attachment, struct scratch *scratch)
{
	if (attachment == ATTACHED_LSM)
		scratch_release(scratch);
}

/* The primary program counts and reports an exec. A copy does only when it denies one. */
static __always_inline bool is_primary(enum attachment attachment)
{
	return attachment != ATTACHED_COPY;
}

#endif
