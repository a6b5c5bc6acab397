/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Who makes a call. Nothing is stored per process: a program is known by the file that it runs, which the
 * kernel keeps across fork and replaces at exec. The runtime runs a file from outside the container.
 */
#ifndef RUNTIME_ENFORCER_CALLER_H
#define RUNTIME_ENFORCER_CALLER_H

#include "origin.h"
#include "path.h"

/* The inode number of the mount namespace that the calling program's file belongs to; 0 if there is none. */
static __always_inline __u32 namespace_of_caller(void)
{
	struct mount *mount;

	if (has_typed_task()) {
		struct file *program = bpf_get_current_task_btf()->mm->exe_file;

		if (!program)
			return 0;
		mount = mount_of(program->f_path.mnt);
	} else {
		struct task_struct *task = (void *)bpf_get_current_task();

		mount = mount_of(BPF_CORE_READ(task, mm, exe_file, f_path.mnt));
	}
	if (!has_typed_cast)
		return BPF_CORE_READ(mount, mnt_ns, ns.inum);
	return TYPED(mount, mount)->mnt_ns->ns.inum;
}

/* Returns an enum caller. A program of the container stays CALLER_PROGRAM in another mount namespace. */
__attribute__((noinline)) int caller_of(__u32 slot)
{
	struct container *container = bpf_map_lookup_elem(&containers, &slot);
	__u32 namespace = namespace_of_caller();

	if (!container || (namespace && (namespace == container->mount_namespace ||
					 namespace == current_namespace_number())))
		return CALLER_PROGRAM;

	struct task_struct *task = (void *)bpf_get_current_task();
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

/* Identifies the calling program without its path. The hash of a dentry covers its name and directory. */
static __always_inline __u64 hash_of_caller(void)
{
	if (!has_typed_task()) {
		struct task_struct *task = (void *)bpf_get_current_task();

		return BPF_CORE_READ(task, mm, exe_file, f_path.dentry, d_name.hash);
	}

	struct file *program = bpf_get_current_task_btf()->mm->exe_file;

	return program ? program->f_path.dentry->d_name.hash : 0;
}

#endif
