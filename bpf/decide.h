/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* One exec: find the container, enforce its policies, learn, and count the outcome. */
#ifndef RUNTIME_ENFORCER_DECIDE_H
#define RUNTIME_ENFORCER_DECIDE_H

#include "attachment.h"
#include "self_test.h"
#include "violation.h"

/* The exec that is checked. */
struct exec {
	struct linux_binprm *bprm;
	struct file_pointers program;
	struct task_struct *task;
	struct mnt_namespace *namespace;
	struct settings *node;
	__u32 other_namespace; /* the task is not in the container's mount namespace */
	enum attachment attachment;
};

static __always_inline bool is_check_only(struct linux_binprm *bprm)
{
	struct linux_binprm___check *check = (void *)bprm;

	return bpf_core_field_exists(struct linux_binprm___check, is_check) &&
	       BPF_CORE_READ_BITFIELD(check, is_check);
}

/* Reports the path in the buffer to the agent. Returns whether it did. */
__attribute__((noinline)) int learn(__u32 scratch_id, __u32 slot)
{
	struct subject file = {scratch_by_id(scratch_id), scratch_id};
	struct container *container = bpf_map_lookup_elem(&containers, &slot);
	struct container_counters *counters = bpf_map_lookup_elem(&container_counters, &slot);

	if (!file.scratch || !container || !counters)
		return false;

	__u32 report = REPORT(MODE_NONE, REASON_NONE, describe_state(&file, USE_PROGRAM));
	bool with_arguments = false;

	if (is_host_file(&file)) {
		report = REPORT(MODE_NONE, REASON_FOREIGN_MOUNT, EVENT_HOST_FILE);
	} else if (path_problem(&file) || is_in_other_namespace(&file)) {
		/* No allow-list could match this file, so it is not proposed. */
		if (!container->policy && !is_in_other_namespace(&file))
			count_reason(path_problem(&file));
		return false;
	} else if (container->flags & CONTAINER_LEARN_COMMANDS && caller_of(slot) == CALLER_PROGRAM) {
		read_arguments(scratch_id);
		with_arguments = is_shell_command(&file.scratch->arguments);
	}
	__sync_fetch_and_add(&counters->learned, 1);
	send_record(scratch_id, slot, 0, report, with_arguments);
	mark_slot(slot);
	return true;
}

/*
 * For a task in the cgroup of one container and in the mount namespace of another. The task can belong to
 * either container, so the exec is denied if either denies it. For the cgroup's container, every such exec is
 * a violation, unless its policies leave other mount namespaces unchecked. Returns whether the mode of that
 * violation is at least as strict as every policy of the namespace's container.
 */
static __always_inline bool is_cgroup_stricter(struct found *by_cgroup, struct found *by_namespace)
{
	struct container *first = by_cgroup->container, *second = by_namespace->container;

	/* Both are the same container, which the agent is binding again with its mount namespace. */
	if (!first->mount_namespace && (!second->cgroup || second->cgroup == first->cgroup))
		return false;

	__u32 mode = strictest_mode(by_cgroup->slot, POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED);

	return mode != MODE_NONE && mode >= (__u32)strictest_mode(by_namespace->slot, 0);
}

/* Finds the container whose policy decides. False for a task of no container. */
static __always_inline bool find_container(struct exec *exec, struct found *found)
{
	bool has_cgroup = find_by_cgroup(found, exec->task, exec->node);
	struct found by_namespace = {};

	if (has_cgroup) {
		if (!found->container)
			return true;
		if (found->nested && is_primary(exec->attachment))
			count(OUTCOME_NESTED_CGROUP);
		if (is_own_namespace(found->container, exec->namespace))
			return true;
	}
	if (!find_by_mount_namespace(&by_namespace, exec->namespace)) {
		exec->other_namespace = has_cgroup && found->container->mount_namespace;
		return has_cgroup;
	}
	if (has_cgroup && by_namespace.container && is_cgroup_stricter(found, &by_namespace)) {
		exec->other_namespace = true;
		return true;
	}
	if (is_primary(exec->attachment))
		count(OUTCOME_ESCAPED_CGROUP);
	*found = by_namespace;
	return true;
}

static __always_inline bool is_learned(struct exec *exec, struct container *container)
{
	return container->flags & CONTAINER_LEARN && is_primary(exec->attachment) &&
	       !is_check_only(exec->bprm);
}

static __always_inline bool is_enforced(struct exec *exec, struct container *container)
{
	return container->policy && exec->node->override != OVERRIDE_OFF;
}

/* Counts the outcome of an exec, and returns the result of the hook. */
static __always_inline int conclude(struct exec *exec, enum outcome outcome)
{
	if (is_primary(exec->attachment)) {
		count(is_check_only(exec->bprm) ? OUTCOME_CHECK_ONLY : outcome);
	} else if (outcome == OUTCOME_DENIED && !is_check_only(exec->bprm)) {
		count(OUTCOME_CAUGHT_BY_COPY);
		count(OUTCOME_DENIED);
	}
	return answer(outcome != OUTCOME_DENIED);
}

static __always_inline enum outcome to_outcome(enum verdict verdict)
{
	if (verdict == VERDICT_ALLOWED)
		return OUTCOME_ALLOWED;
	if (verdict == VERDICT_UNCHECKED)
		return OUTCOME_UNCHECKED;
	return verdict == VERDICT_MONITORED ? OUTCOME_MONITORED : OUTCOME_DENIED;
}

static __always_inline enum outcome unenforced_outcome(struct container *container)
{
	return container->policy ? OUTCOME_OVERRIDDEN : OUTCOME_UNBOUND;
}

/* The kernel refuses writes to the file since the exec opened it, so its content cannot change any more. */
static __always_inline bool is_unchanged(struct exec *exec, struct container *container)
{
	return is_image_file(exec->program, container->flags, has_typed_cast);
}

/* Builds the path of the file in the buffer, and stores its facts. */
static __always_inline void read_facts(struct exec *exec, struct found *found, struct scratch *scratch,
				       __u32 scratch_id)
{
	struct file *file = exec->program.file;
	struct facts *facts = &scratch->facts;

	facts->path = &file->f_path;
	facts->first_slot = found->slot;
	facts->argument_count = exec->bprm->argc;
	facts->other_namespace = exec->other_namespace;
	facts->is_check_only = is_check_only(exec->bprm);
	facts->is_copy = !is_primary(exec->attachment);
	facts->state = FILE_UNKNOWN;
	/*
	 * The barriers make clang reload the facts. The verifier does not track values in a map, so it
	 * reads the following code once, and not once for each value.
	 */
	barrier();
	facts->path_problem = build_path(scratch, scratch_id, file, exec->namespace, false);
	barrier();
}

/* Checks the policies. If the rules are likely to need the file's state, is_image_file finds it faster. */
static __always_inline enum outcome enforce(struct exec *exec, struct found *found, struct scratch *scratch,
					    __u32 scratch_id)
{
	struct binding first = first_binding(found);
	bool is_image = (has_flag(first.policy, POLICY_DENIES_DRIFT | POLICY_ALLOWS_IMAGE_FILES) ||
			 found->container->flags & CONTAINER_HAS_NEXT) &&
			!(scratch ? scratch->facts.other_namespace : exec->other_namespace) &&
			is_unchanged(exec, found->container);

	if (is_image && scratch)
		scratch->facts.state = FILE_IMAGE;
	return to_outcome(
	    check_policies(&(struct subject){scratch, scratch_id}, USE_PROGRAM, first, is_image));
}

static __always_inline enum outcome decide(struct exec *exec, struct found *found, __u32 scratch_id)
{
	struct container *container = found->container;

	if (exec->other_namespace && is_runtime_bootstrap(exec->task, exec->node))
		return OUTCOME_BOOTSTRAP;
	if (!is_learned(exec, container)) {
		if (!is_enforced(exec, container))
			return unenforced_outcome(container);
		if (all_pass_image_file(USE_PROGRAM, first_binding(found)) && !exec->other_namespace &&
		    is_unchanged(exec, container))
			return OUTCOME_ALLOWED;
	}

	struct scratch *scratch = take_scratch(exec->attachment, found->slot, &scratch_id);

	if (scratch)
		read_facts(exec, found, scratch, scratch_id);

	enum outcome outcome = is_enforced(exec, container) ? enforce(exec, found, scratch, scratch_id)
							    : unenforced_outcome(container);

	if (!scratch)
		return outcome;
	if (is_learned(exec, container) && outcome != OUTCOME_DENIED) {
		if (scratch->facts.state == FILE_UNKNOWN && is_unchanged(exec, container))
			scratch->facts.state = FILE_IMAGE;
		if (learn(scratch_id, found->slot) && outcome == OUTCOME_UNBOUND)
			outcome = OUTCOME_LEARNED;
	}
	return_scratch(exec->attachment, scratch);
	return outcome;
}

/* The whole check of one exec; the caller is one of the attached programs. */
static __always_inline int check_exec(struct linux_binprm *bprm, enum attachment attachment, __u32 scratch_id)
{
	struct task_struct *task = current_task(bprm);
	struct mnt_namespace *namespace = task->nsproxy->mnt_ns;
	struct exec exec = {
	    .bprm = bprm,
	    .program = read_file_pointers(bprm->file),
	    .task = task,
	    .namespace = namespace,
	    .node = node_settings(),
	    .attachment = attachment,
	};
	struct found found = {};

	if (!exec.node)
		return ALLOW; /* for the verifier: the lookup in an array cannot fail */
	if (is_primary(attachment))
		answer_self_test(exec.node, task);
	if (!find_container(&exec, &found)) {
		if (is_primary(attachment))
			count(OUTCOME_UNTRACKED);
		return ALLOW;
	}
	return found.container ? conclude(&exec, decide(&exec, &found, scratch_id)) : answer(false);
}

#endif
