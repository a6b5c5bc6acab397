/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* Do the policies of a container let an exec pass? The path is built once, and only if one of them needs it.
 */
#ifndef RUNTIME_ENFORCER_ENFORCE_H
#define RUNTIME_ENFORCER_ENFORCE_H

#include "allow_list.h"
#include "events.h"
#include "exec.h"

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
	count_reason(reason & 255);
	send_record(scratch_id, binding->slot, (__u32)binding->policy, REPORT(EVENT_VIOLATION, mode, reason));
	count_violation(binding->slot);
	return outcome;
}

/*
 * The outcome if a policy lets the exec pass. Otherwise UNDECIDED, and `reason` is that of the violation.
 * `path_reason` is the result of build_path. Without `scratch`, the lookup is a call, which is slower to run
 * and faster to verify.
 */
static __always_inline __u32 check_path(struct exec *exec, struct found *found, __u64 policy,
					struct scratch *scratch, __u32 scratch_id, __u32 path_reason,
					__u32 *reason)
{
	if (has_flag(policy, POLICY_HAS_DENIED | EXEMPTING_FLAGS)) {
		*reason = has_flag(policy, POLICY_HAS_DENIED) ? denied_reason(scratch_id, policy, path_reason)
							      : REASON_NONE;
		if (*reason == REASON_DENIED) {
			*reason |= is_host_file(exec, path_reason) ? OF_HOST_FILE : 0;
			return UNDECIDED;
		}

		__u32 outcome = *reason ? UNDECIDED : exemption(exec, found, policy);

		if (outcome != UNDECIDED)
			return outcome;
	}
	if (!policy) {
		*reason = REASON_NO_POLICY;
	} else if (!path_reason && !exec->other_namespace) {
		if ((scratch ? is_allowed_path(scratch, scratch_id, policy)
			     : has_entry(scratch_id, policy, 0)) &&
		    (!has_flag(policy, POLICY_DENIES_DRIFT) || is_unchanged(exec->bprm, found->container) ||
		     state_of(exec->bprm, found->container) < FILE_CREATED))
			return OUTCOME_ALLOWED;
		*reason = REASON_UNLISTED;
	} else {
		*reason = exec->other_namespace ? REASON_OTHER_MOUNT_NAMESPACE : path_reason;
		if (!is_host_file(exec, path_reason))
			return UNDECIDED;
		if (has_flag(policy, POLICY_ALLOWS_HOST_FILES))
			return OUTCOME_UNCHECKED;
		*reason |= OF_HOST_FILE;
	}
	return UNDECIDED;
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
	scratch->parked.value = binding->policy;

	__u32 path_reason = build_exec_path(exec, scratch, scratch_id);
	__u32 outcome = UNDECIDED;
	bool is_first = true;

	binding->policy = scratch->parked.value;

	FOR_EACH_BINDING (binding) {
		if (!is_first) {
			path_reason = hide_value(scratch, path_reason);
			outcome = hide_value(scratch, outcome);
			binding->policy = hide_value(scratch, binding->policy);
		}

		__u32 reason = REASON_NONE;
		__u32 own = check_path(exec, found, binding->policy, is_first ? scratch : 0, scratch_id,
				       path_reason, &reason);

		is_first = false;
		if (own == UNDECIDED)
			own = violation(exec, found, binding, scratch_id, hide_value(scratch, reason));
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

#endif
