/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Who makes a call. Nothing is stored per process: a program is known by the file that it runs, which the
 * kernel keeps across fork and replaces at exec. The runtime runs a file from outside the container.
 */
#ifndef RUNTIME_ENFORCER_CALLER_H
#define RUNTIME_ENFORCER_CALLER_H

#include "origin.h"
#include "path.h"

static __always_inline bool runs_file_of_own_namespace(void)
{
	if (!has_typed_task()) {
		struct task_struct *task = (void *)bpf_get_current_task();
		struct mount *mount = mount_of(BPF_CORE_READ(task, mm, exe_file, f_path.mnt));

		return BPF_CORE_READ(mount, mnt_ns) == BPF_CORE_READ(task, nsproxy, mnt_ns);
	}

	struct task_struct *task = bpf_get_current_task_btf();
	struct file *program = task->mm->exe_file;

	if (!program)
		return false;

	struct mount *mount = mount_of(program->f_path.mnt);

	if (!has_typed_cast)
		return BPF_CORE_READ(mount, mnt_ns) == task->nsproxy->mnt_ns;
	mount = bpf_rdonly_cast(mount, bpf_core_type_id_kernel(struct mount));
	return mount->mnt_ns == task->nsproxy->mnt_ns;
}

/* Returns an enum caller. */
__attribute__((noinline)) int caller_of(__u32 slot)
{
	if (runs_file_of_own_namespace())
		return CALLER_PROGRAM;

	struct container *container = bpf_map_lookup_elem(&containers, &slot);
	struct task_struct *task = (void *)bpf_get_current_task();
	struct mount *mount = mount_of(BPF_CORE_READ(task, mm, exe_file, f_path.mnt));
	struct mnt_namespace *namespace = BPF_CORE_READ(mount, mnt_ns);

	/* a program of the container that has entered another mount namespace */
	if (!container ||
	    (container->mount_namespace && BPF_CORE_READ(namespace, ns.inum) == container->mount_namespace))
		return CALLER_PROGRAM;

	__u32 pid = node_pid_namespace == INITIAL_PID_NAMESPACE ? bpf_get_current_pid_tgid() >> 32
								: node_pid(task, node_pid_level());

	return pid && pid == container->init_pid ? CALLER_FIRST_PROGRAM : CALLER_RUNTIME;
}

/* Builds the path of the calling program with checked reads. Returns an enum reason, as read_path does. */
static __always_inline __u32 read_caller_path(__u32 scratch_id)
{
	struct task_struct *task = (void *)bpf_get_current_task();
	struct file *program = BPF_CORE_READ(task, mm, exe_file);

	return read_path(scratch_id, (__u64)mount_of(BPF_CORE_READ(program, f_path.mnt)),
			 (__u64)BPF_CORE_READ(program, f_path.dentry));
}

/* The same by plain loads. Linux 5.10 verifies it although it is never called there. */
__attribute__((noinline)) int load_caller_path(__u32 scratch_id)
{
	if (!has_typed_task())
		return REASON_UNRESOLVED;

	struct scratch *scratch = scratch_by_id(scratch_id);
	struct task_struct *task = bpf_get_current_task_btf();
	struct file *program = task->mm->exe_file;

	if (!scratch || !program)
		return REASON_UNRESOLVED;
	return build_path(scratch, scratch_id, program, task->nsproxy->mnt_ns);
}

static __always_inline __u32 build_caller_path(__u32 scratch_id)
{
	return has_typed_task() ? load_caller_path(scratch_id) : read_caller_path(scratch_id);
}

/* Distinguishes calling programs without their paths: the kernel hashes a name together with its directory.
 */
static __always_inline __u64 hash_of_caller(void)
{
	if (!has_typed_task()) {
		struct task_struct *task = (void *)bpf_get_current_task();

		return BPF_CORE_READ(task, mm, exe_file, f_path.dentry, d_name.hash_len);
	}

	struct file *program = bpf_get_current_task_btf()->mm->exe_file;

	return program ? program->f_path.dentry->d_name.hash_len : 0;
}

#endif
