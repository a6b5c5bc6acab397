/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* The decision: container, policies, path, one lookup for each policy. */
#ifndef RUNTIME_ENFORCER_DECIDE_H
#define RUNTIME_ENFORCER_DECIDE_H

#include "allow_list.h"
#include "events.h"
#include "image.h"
#include "path.h"
#include "self_test.h"
#include "volume.h"

#define EPERM 1
#define ALLOW 0
#define DENY (-EPERM)

/* The verifier wants to see the two constants; without the barrier clang computes them by arithmetic. */
static __always_inline int answer(bool allowed)
{
	if (allowed)
		return ALLOW;
	barrier();
	return DENY;
}

/* How a program is attached, known when it is compiled. */
enum attachment {
	ATTACHED_LSM,
	ATTACHED_FMOD_RET, /* the only one, or the first of three */
	ATTACHED_COPY,	   /* only denies what the first one was skipped for */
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

static __always_inline void count_reason(__u32 reason)
{
	if (reason >= REASON_UNRESOLVED && reason <= REASON_NO_POLICY)
		count(OUTCOME_UNRESOLVED + reason - REASON_UNRESOLVED);
}

/* The primary program counts and reports an exec. A copy does only when it denies one. */
static __always_inline bool is_primary(enum attachment attachment)
{
	return attachment != ATTACHED_COPY;
}

static __always_inline bool is_check_only(struct linux_binprm *bprm)
{
	struct linux_binprm___check *check = (void *)bprm;

	return bpf_core_field_exists(struct linux_binprm___check, is_check) &&
	       BPF_CORE_READ_BITFIELD(check, is_check);
}

/* What a run knows about its exec. */
struct exec {
	struct linux_binprm *bprm;
	struct task_struct *task;
	struct mnt_namespace *namespace;
	struct settings *node;
	__u32 other_namespace; /* the task is not in the container's mount namespace */
	enum attachment attachment;
};

/*
 * Whether the file is on a mount of the host's namespace, and the task is in that namespace (nsenter) or in
 * the container's (/proc/1/root). `reason` is the result of build_path.
 */
static __always_inline bool is_host_file(struct exec *exec, __u32 reason)
{
	if (reason != (exec->other_namespace ? REASON_NONE : REASON_FOREIGN_MOUNT))
		return false;

	struct mount *mount = mount_of(exec->bprm->file->f_path.mnt);

	return BPF_CORE_READ(mount, mnt_ns, ns.inum) == host_mount_namespace;
}

/* Reports the executable to the agent. Returns the outcome for a container without a policy. */
static __always_inline __u32 learn(struct exec *exec, struct found *found, struct scratch *scratch,
				   __u32 scratch_id)
{
	__u32 slot = found->slot;
	__u32 reason = build_path(scratch, scratch_id, exec->bprm->file, exec->namespace);

	if (is_host_file(exec, reason)) {
		reason = REASON_FOREIGN_MOUNT | OF_HOST_FILE;
	} else if (reason || exec->other_namespace) {
		/* what can never match is never proposed */
		if (!found->container->policy && !exec->other_namespace)
			count_reason(reason);
		return OUTCOME_UNBOUND;
	}

	struct container_counters *counters = bpf_map_lookup_elem(&container_counters, &slot);

	if (counters)
		__sync_fetch_and_add(&counters->learned, 1);
	send_record(scratch_id, slot, 0, REPORT(EVENT_LEARNED, MODE_NONE, reason));
	return OUTCOME_LEARNED;
}

/* Counts the outcome of an exec and answers it. */
static __always_inline int conclude(struct exec *exec, __u32 outcome)
{
	if (is_primary(exec->attachment)) {
		count(is_check_only(exec->bprm) ? OUTCOME_CHECK_ONLY : outcome);
	} else if (outcome == OUTCOME_DENIED && !is_check_only(exec->bprm)) {
		count(OUTCOME_CAUGHT_BY_COPY);
		count(OUTCOME_DENIED);
	}
	return answer(outcome != OUTCOME_DENIED);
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

/* The kernel refuses writes to the file since the exec opened it, so its content cannot change any more. */
static __always_inline bool is_unchanged(struct linux_binprm *bprm, struct container *container)
{
	return is_image_file(bprm->file->f_inode, root_device(container), has_typed_cast);
}

static __always_inline __u32 state_of(struct linux_binprm *bprm, struct container *container)
{
	return read_file_state((__u64)BPF_CORE_READ(bprm, file, f_inode), root_device(container));
}

static __always_inline bool is_on_read_only_volume(struct exec *exec, struct found *found)
{
	struct linux_binprm *bprm = exec->bprm;

	return is_read_only_volume(found->slot, (__u64)mount_of(BPF_CORE_READ(bprm, file, f_path.mnt)));
}

/* An outcome that no policy gives. */
#define UNDECIDED OUTCOME_UNTRACKED
#define EXEMPTING_FLAGS (POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED | POLICY_ALLOWS_IMAGE_FILES)

/* The outcome if a policy lets the file run whatever its path is, or UNDECIDED. */
static __always_inline __u32 exemption(struct exec *exec, struct found *found, __u64 policy)
{
	if (exec->other_namespace)
		return has_flag(policy, POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED) ? OUTCOME_UNCHECKED
										 : UNDECIDED;
	if (!has_flag(policy, POLICY_ALLOWS_IMAGE_FILES))
		return UNDECIDED;
	if (is_unchanged(exec->bprm, found->container))
		return OUTCOME_ALLOWED;
	/* the root is no overlay; the agent reports the container as not enforceable */
	if (!root_device(found->container))
		return OUTCOME_UNCHECKED;
	if (has_flag(policy, POLICY_ALLOWS_READ_ONLY_VOLUMES) && is_on_read_only_volume(exec, found))
		return OUTCOME_ALLOWED;
	return UNDECIDED;
}

/* Reports that an exec violates one policy, and returns the outcome. */
static __always_inline __u32 violation(struct exec *exec, struct found *found, struct binding *binding,
				       __u32 scratch_id, __u32 reason)
{
	__u32 mode = mode_of(binding, exec->node->override);
	__u32 outcome = mode == MODE_MONITOR ? OUTCOME_MONITORED : OUTCOME_DENIED;

	if (is_check_only(exec->bprm) || (!is_primary(exec->attachment) && mode == MODE_MONITOR))
		return outcome;
	if (has_flag(binding->policy, POLICY_DENIES_DRIFT | POLICY_ALLOWS_IMAGE_FILES)) {
		__u32 state = state_of(exec->bprm, found->container);

		if (reason == REASON_UNLISTED && state >= FILE_CREATED)
			reason = REASON_CHANGED;
		if (state == FILE_VOLUME && !exec->other_namespace && is_on_read_only_volume(exec, found))
			reason |= OF_READ_ONLY_VOLUME;
		reason |= OF_FILE(state, USE_PROGRAM);
	}
	count_violation(binding->slot);
	count_reason(reason & 255);
	send_record(scratch_id, binding->slot, (__u32)binding->policy, REPORT(EVENT_VIOLATION, mode, reason));
	return outcome;
}

/* The outcome under one policy. `reason` is the result of build_path. */
static __always_inline __u32 check_path(struct exec *exec, struct found *found, struct binding *binding,
					struct scratch *scratch, __u32 scratch_id, __u32 reason)
{
	__u64 policy = binding->policy;
	__u32 denied = REASON_NONE;

	if (has_flag(policy, POLICY_HAS_DENIED | EXEMPTING_FLAGS)) {
		if (has_flag(policy, POLICY_HAS_DENIED))
			denied = denied_reason(scratch_id, policy, reason);

		__u32 outcome = denied ? UNDECIDED : exemption(exec, found, policy);

		if (outcome != UNDECIDED)
			return outcome;
	}
	if (!policy) {
		reason = REASON_NO_POLICY;
	} else if (!(reason | denied | exec->other_namespace)) {
		if (is_allowed_path(scratch, scratch_id, policy) &&
		    (!has_flag(policy, POLICY_DENIES_DRIFT) || is_unchanged(exec->bprm, found->container) ||
		     state_of(exec->bprm, found->container) < FILE_CREATED))
			return OUTCOME_ALLOWED;
		reason = REASON_UNLISTED;
	} else {
		bool host_file = is_host_file(exec, reason);

		if (denied == REASON_DENIED)
			reason = denied;
		else if (host_file && has_flag(policy, POLICY_ALLOWS_HOST_FILES))
			return OUTCOME_UNCHECKED;
		else if (exec->other_namespace)
			reason = REASON_OTHER_MOUNT_NAMESPACE;
		if (host_file)
			reason |= OF_HOST_FILE;
	}
	return violation(exec, found, binding, scratch_id, reason);
}

/* The outcome if no policy needs the path. Otherwise UNDECIDED, and `binding` is the first one that does. */
static __always_inline __u32 check_without_path(struct exec *exec, struct found *found,
						struct binding *binding)
{
	__u32 outcome = UNDECIDED;

	FOR_EACH_BINDING (binding) {
		if (!has_flag(binding->policy, EXEMPTING_FLAGS) ||
		    has_flag(binding->policy, POLICY_HAS_DENIED))
			return UNDECIDED;
		outcome = exemption(exec, found, binding->policy);
		if (outcome == UNDECIDED)
			break;
	}
	return outcome;
}

/*
 * An exec must pass `binding` and every further policy. The outcome is that of the strictest violation, or
 * else that of the last policy.
 */
static __always_inline __u32 check_with_path(struct exec *exec, struct found *found, struct binding *binding,
					     struct scratch *scratch, __u32 scratch_id)
{
	__u32 reason = build_path(scratch, scratch_id, exec->bprm->file, exec->namespace);
	__u32 outcome = UNDECIDED;

	FOR_EACH_BINDING (binding) {
		__u32 own = check_path(exec, found, binding, scratch, scratch_id, reason);

		if (own == OUTCOME_DENIED || (outcome != OUTCOME_DENIED && outcome != OUTCOME_MONITORED))
			outcome = own;
	}
	return outcome;
}

/* Without a buffer for the path, the exec is a violation of each remaining policy. It has no record. */
static __always_inline __u32 check_without_scratch(struct exec *exec, struct binding *binding)
{
	bool monitored = strictest_mode(binding->slot, exec->node->override, 0) == MODE_MONITOR;

	FOR_EACH_BINDING (binding)
		count_violation(binding->slot);
	return monitored ? OUTCOME_MONITORED : OUTCOME_DENIED;
}

static __always_inline int enforce(struct exec *exec, struct found *found, __u32 scratch_id)
{
	if (exec->node->override == OVERRIDE_OFF)
		return conclude(exec, OUTCOME_OVERRIDDEN);

	struct binding binding = first_binding(found);
	__u32 outcome = check_without_path(exec, found, &binding);

	if (outcome != UNDECIDED)
		return conclude(exec, outcome);

	struct scratch *scratch = take_scratch(exec->attachment, found->slot, &scratch_id);

	if (!scratch)
		return conclude(exec, check_without_scratch(exec, &binding));
	outcome = check_with_path(exec, found, &binding, scratch, scratch_id);
	return_scratch(exec->attachment, scratch);
	return conclude(exec, outcome);
}

static __always_inline bool is_learned(struct exec *exec, struct container *container)
{
	return container->flags & CONTAINER_LEARN && is_primary(exec->attachment) &&
	       !is_check_only(exec->bprm);
}

static __always_inline int decide(struct exec *exec, struct found *found, __u32 scratch_id)
{
	if (exec->other_namespace && is_runtime_bootstrap(exec->task, exec->node))
		return conclude(exec, OUTCOME_BOOTSTRAP);
	if (found->container->policy && enforce(exec, found, scratch_id) != ALLOW)
		return answer(false);
	if (!is_learned(exec, found->container))
		return found->container->policy ? ALLOW : conclude(exec, OUTCOME_UNBOUND);

	struct scratch *scratch = take_scratch(exec->attachment, found->slot, &scratch_id);
	__u32 outcome = OUTCOME_UNBOUND;

	if (scratch) {
		outcome = learn(exec, found, scratch, scratch_id);
		return_scratch(exec->attachment, scratch);
	}
	return found->container->policy ? ALLOW : conclude(exec, outcome);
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
