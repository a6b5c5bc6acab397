/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* The decision: find the container, enforce its policies, and learn. */
#ifndef RUNTIME_ENFORCER_DECIDE_H
#define RUNTIME_ENFORCER_DECIDE_H

#include "enforce.h"
#include "self_test.h"

/* Reports the path in the buffer to the agent. Returns the outcome for a container without a policy. */
__attribute__((noinline)) int learn(__u32 scratch_id, __u32 slot)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct container *container = bpf_map_lookup_elem(&containers, &slot);
	struct container_counters *counters = bpf_map_lookup_elem(&container_counters, &slot);

	if (!scratch || !container || !counters)
		return OUTCOME_UNBOUND;

	struct exec_facts *facts = &scratch->facts;
	__u32 reason = REASON_NONE;
	bool with_arguments = false;

	if (is_host_file(facts)) {
		reason = REASON_FOREIGN_MOUNT | OF_HOST_FILE;
	} else if (facts->path_reason || facts->other_namespace) {
		/* what can never match is never proposed */
		if (!container->policy && !facts->other_namespace)
			count_reason(facts->path_reason);
		return OUTCOME_UNBOUND;
	} else if (container->flags & CONTAINER_LEARN_COMMANDS && caller_of(slot) == CALLER_PROGRAM) {
		read_arguments(scratch_id);
		with_arguments = is_shell_command(&scratch->arguments);
	}
	__sync_fetch_and_add(&counters->learned, 1);
	send_record(scratch_id, slot, 0, REPORT(EVENT_LEARNED, MODE_NONE, reason), with_arguments);
	mark_slot(slot);
	return OUTCOME_LEARNED;
}

/*
 * A task is in the cgroup of one container and in the mount namespace of another. Either may be the one that
 * it came from, so the exec is denied if either denies it. For the first, every exec is a violation unless it
 * allows other mount namespaces. Returns whether that is at least as strict as any answer of the second.
 */
static __always_inline bool is_cgroup_stricter(struct found *by_cgroup, struct found *by_namespace,
					       __u32 override)
{
	struct container *first = by_cgroup->container, *second = by_namespace->container;

	/* one container that is being bound again, now with its mount namespace */
	if (!first->mount_namespace && (!second->cgroup || second->cgroup == first->cgroup))
		return false;

	__u32 mode = strictest_mode(by_cgroup->slot, override, POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED);

	return mode != MODE_NONE && mode >= (__u32)strictest_mode(by_namespace->slot, override, 0);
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
	if (has_cgroup && by_namespace.container &&
	    is_cgroup_stricter(found, &by_namespace, exec->node->override)) {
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

/* The outcome for a container whose policies do not apply, or UNDECIDED. */
static __always_inline __u32 unenforced_outcome(struct exec *exec, struct container *container)
{
	if (!container->policy)
		return OUTCOME_UNBOUND;
	return exec->node->override == OVERRIDE_OFF ? OUTCOME_OVERRIDDEN : UNDECIDED;
}

/* Builds the path once, checks the policies, and learns. `policy` is the word of the first. Returns the
 * outcome. */
static __always_inline __u32 decide_with_path(struct exec *exec, struct found *found, __u64 policy,
					      struct scratch *scratch, __u32 scratch_id)
{
	struct exec_facts *facts = &scratch->facts;

	scratch->parked = policy;
	facts->other_namespace = exec->other_namespace;
	barrier();

	__u32 path_reason = build_path(scratch, scratch_id, exec->bprm->file, exec->namespace, false);

	barrier();

	enum shortcut shortcut = path_reason || facts->other_namespace
				     ? SHORTCUT_NONE
				     : try_shortcuts(exec, found, scratch, scratch_id);

	if (shortcut == SHORTCUT_DONE)
		return OUTCOME_ALLOWED;
	facts->shortcut = shortcut;
	store_facts(facts, exec, found, path_reason);

	/* without learning, only a container whose policies apply gets here */
	bool learns = is_learned(exec, found->container);
	__u32 outcome = learns ? unenforced_outcome(exec, found->container) : UNDECIDED;

	if (outcome == UNDECIDED)
		outcome = facts->shortcut == SHORTCUT_ALLOWED
			      ? OUTCOME_ALLOWED
			      : check_with_path(exec, found, scratch, scratch_id);
	if (!learns || outcome == OUTCOME_DENIED)
		return outcome;

	__u32 learned = learn(scratch_id, found->slot);

	return outcome == OUTCOME_UNBOUND ? learned : outcome;
}

static __always_inline int decide(struct exec *exec, struct found *found, __u32 scratch_id)
{
	if (exec->other_namespace && is_runtime_bootstrap(exec->task, exec->node))
		return conclude(exec, OUTCOME_BOOTSTRAP);

	__u64 policy = policy_of(found->container);
	__u32 outcome = UNDECIDED, open_slot = 0;

	/* a container without a policy has no policy word */
	if (has_flag(policy, EXEMPTING_FLAGS) && exec->node->override != OVERRIDE_OFF)
		outcome = check_without_path(exec, found, policy, &open_slot);
	else if (!policy || exec->node->override)
		outcome = unenforced_outcome(exec, found->container);
	if (outcome != UNDECIDED && !is_learned(exec, found->container))
		return conclude(exec, outcome);

	struct scratch *scratch = take_scratch(exec->attachment, found->slot, &scratch_id);

	if (!scratch && outcome == UNDECIDED)
		outcome = check_without_scratch(open_slot ?: found->slot, exec->node->override);
	if (!scratch)
		return conclude(exec, outcome);
	outcome = decide_with_path(exec, found, policy, scratch, scratch_id);
	return_scratch(exec->attachment, scratch);
	return conclude(exec, outcome);
}

/* The whole check of one exec; the caller is one of the attached programs. */
static __always_inline int check_exec(struct linux_binprm *bprm, enum attachment attachment, __u32 scratch_id)
{
	struct task_struct *task = current_task(bprm);
	struct mnt_namespace *namespace = task->nsproxy->mnt_ns;
	__u32 zero = 0;
	struct exec exec = {
	    .bprm = bprm,
	    .task = task,
	    .namespace = namespace,
	    .node = bpf_map_lookup_elem(&settings, &zero),
	    .attachment = attachment,
	};
	struct found found = {};

	if (!exec.node)
		return ALLOW; /* an array's only element: cannot happen */
	if (is_primary(attachment))
		answer_self_test(exec.node, task);
	if (!find_container(&exec, &found)) {
		if (is_primary(attachment))
			count(OUTCOME_UNTRACKED);
		return ALLOW;
	}
	return found.container ? decide(&exec, &found, scratch_id) : DENY;
}

#endif
