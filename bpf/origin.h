/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Who started a program in a container: a descendant of the container's first process, or one of a task that
 * entered from outside (kubectl exec, a probe). The first process adopts orphans, which then count as its
 * descendants.
 */
#ifndef RUNTIME_ENFORCER_ORIGIN_H
#define RUNTIME_ENFORCER_ORIGIN_H

#include "cgroup.h"

#define ANCESTORS_MAX 64
#define INITIAL_PID_NAMESPACE 0xeffffffc
#define PID_LEVELS_MAX 32 /* the kernel's MAX_PID_NS_LEVEL */

static __always_inline struct upid *number_at(struct pid *pid, __u32 level)
{
	return (void *)pid + bpf_core_field_offset(struct pid, numbers) +
	       level * bpf_core_type_size(struct upid);
}

/*
 * The level of the node's PID namespace: 0 on a machine, and more on a node that is itself a container. The
 * agent and the runtime use the process ids of that level. Global, so that its callers are verified once and
 * not for each level.
 */
__attribute__((noinline)) int node_pid_level(void)
{
	if (node_pid_namespace == INITIAL_PID_NAMESPACE)
		return 0;

	struct task_struct *task = (void *)bpf_get_current_task();
	struct pid *pid = BPF_CORE_READ(task, thread_pid);
	__u32 deepest = BPF_CORE_READ(pid, level);

#pragma clang loop unroll(disable)
	for (__u32 level = 0; level < PID_LEVELS_MAX; level++) {
		if (level > deepest)
			break;
		if (BPF_CORE_READ(number_at(pid, level), ns, ns.inum) == node_pid_namespace)
			return level;
	}
	return 0;
}

/* The process id of a task on the node; 0 if the node does not see it. */
static __always_inline __u32 node_pid(struct task_struct *task, __u32 level)
{
	struct pid *pid = BPF_CORE_READ(task, group_leader, thread_pid);

	return BPF_CORE_READ(pid, level) < level ? 0 : BPF_CORE_READ(number_at(pid, level), nr);
}

/* A global function, so that the verifier reads its loop once. */
__attribute__((noinline)) int origin_of(__u32 slot)
{
	struct container *container = bpf_map_lookup_elem(&containers, &slot);
	struct task_struct *task = (void *)bpf_get_current_task();

	if (!container || !container->init_pid)
		return ORIGIN_UNKNOWN;

	__u32 level = node_pid_level();

#pragma clang loop unroll(disable)
	for (int i = 0; i < ANCESTORS_MAX; i++) {
		__u32 pid = node_pid(task, level);

		if (pid == container->init_pid)
			return ORIGIN_ENTRYPOINT;
		if (pid <= 1)
			return ORIGIN_EXEC;
		task = BPF_CORE_READ(task, real_parent);
	}
	return ORIGIN_UNKNOWN;
}

/*
 * Whether the task is the runtime, before it has entered the container. For `exec`, runc 1.4 and newer starts
 * a child with vfork in the container's cgroup, and the child executes runc again. That child shares its
 * memory with a parent that belongs to no container, which no process of a container can imitate.
 */
static __always_inline bool is_runtime_bootstrap(struct task_struct *task, struct settings *node)
{
	/* The result of a cast is not trusted, so the verifier is faster. See struct file_pointers. */
	if (has_typed_cast)
		task = TYPED(task_struct, task);

	struct task_struct *parent = task->real_parent;
	struct found found = {};

	if (task->mm != parent->mm || find_by_cgroup(&found, parent, node))
		return false;
	return !find_by_mount_namespace(&found, parent->nsproxy->mnt_ns);
}

#endif
