/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Does one policy let an exec pass? check_policy is the whole decision; enforce.h has shortcuts for the most
 * frequent cases. The functions are global, so that the verifier reads them once for all policies.
 */
#ifndef RUNTIME_ENFORCER_POLICY_CHECK_H
#define RUNTIME_ENFORCER_POLICY_CHECK_H

#include "conditions.h"
#include "events.h"
#include "exec.h"

/* An outcome that no policy gives. */
#define UNDECIDED OUTCOME_UNTRACKED
/* In place of an outcome. */
#define VIOLATION_SHIFT 8
#define VIOLATION(REASON) ((REASON) << VIOLATION_SHIFT)

#define EXEMPTING_FLAGS (POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED | POLICY_ALLOWS_IMAGE_FILES)
/* Rules that take precedence over exemptions and the allow-list. */
#define RESTRICTING_FLAGS (POLICY_HAS_DENIED | CONDITION_FLAGS)
#define IMAGE_FLAGS (POLICY_DENIES_DRIFT | POLICY_ALLOWS_IMAGE_FILES)

/* The outcome if a policy lets the file run whatever its path is, or UNDECIDED. */
static __always_inline __u32 exemption(struct exec_facts *facts, __u64 policy)
{
	if (facts->other_namespace)
		return has_flag(policy, POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED) ? OUTCOME_UNCHECKED
										 : UNDECIDED;
	if (!has_flag(policy, POLICY_ALLOWS_IMAGE_FILES))
		return UNDECIDED;
	if (facts->is_image)
		return OUTCOME_ALLOWED;
	/* the root is no overlay; the agent reports the container as not enforceable */
	if (!facts->root_device)
		return OUTCOME_UNCHECKED;
	if (has_flag(policy, POLICY_ALLOWS_READ_ONLY_VOLUMES) && is_on_read_only_volume(facts))
		return OUTCOME_ALLOWED;
	return UNDECIDED;
}

/* Reports that the exec violates the policy of `slot`, and returns the outcome. */
__attribute__((noinline)) int report_violation(__u32 scratch_id, __u32 slot, __u64 policy, __u32 reason)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct binding binding = {bpf_map_lookup_elem(&containers, &slot), policy, slot};

	if (!scratch || !binding.container)
		return OUTCOME_DENIED;

	struct exec_facts *facts = &scratch->facts;
	__u32 mode = mode_of(&binding, facts->override);
	__u32 outcome = mode == MODE_MONITOR ? OUTCOME_MONITORED : OUTCOME_DENIED;
	bool with_arguments = has_flag(policy, POLICY_RECORDS_ARGUMENTS);

	if (facts->is_check_only || (facts->is_copy && mode == MODE_MONITOR))
		return outcome;
	if (is_host_file(facts))
		reason |= OF_HOST_FILE;
	if (has_flag(policy, IMAGE_FLAGS)) {
		__u32 state = state_of(facts);

		if (reason == REASON_UNLISTED && state >= FILE_CREATED)
			reason = REASON_CHANGED;
		if (state == FILE_VOLUME && !facts->other_namespace && is_on_read_only_volume(facts))
			reason |= OF_READ_ONLY_VOLUME;
		reason |= OF_FILE(state, USE_PROGRAM);
	}
	count_reason(reason & 255);
	if (with_arguments)
		read_arguments(scratch_id);
	send_record(scratch_id, slot, (__u32)policy, REPORT(EVENT_VIOLATION, mode, reason), with_arguments);
	count_violation(slot);
	return outcome;
}

static __always_inline bool is_drift(struct exec_facts *facts, __u64 policy)
{
	return has_flag(policy, POLICY_DENIES_DRIFT) && !facts->is_image && state_of(facts) >= FILE_CREATED;
}

/* The result for a file whose path can be on no allow-list. */
static __always_inline __u32 check_unnamed(struct exec_facts *facts, __u64 policy)
{
	/* it could be a denied or a restricted one */
	bool is_suspect = (has_flag(policy, POLICY_HAS_DENIED) && is_incomplete(facts->path_reason)) ||
			  (has_flag(policy, CONDITION_FLAGS) && !facts->other_namespace);
	__u32 exempt = is_suspect ? UNDECIDED : exemption(facts, policy);

	if (exempt != UNDECIDED)
		return exempt;
	if (has_flag(policy, POLICY_ALLOWS_HOST_FILES) && is_host_file(facts))
		return OUTCOME_UNCHECKED;
	return VIOLATION(facts->other_namespace ? REASON_OTHER_MOUNT_NAMESPACE : facts->path_reason);
}

/* Returns the outcome, or a VIOLATION. The buffer holds the path and the facts of the exec. */
__attribute__((noinline)) int check_policy(__u32 scratch_id, __u32 slot, __u64 policy)
{
	struct scratch *scratch = scratch_by_id(scratch_id);

	if (!scratch)
		return OUTCOME_DENIED;
	if (!policy)
		return VIOLATION(REASON_NO_POLICY);

	struct exec_facts *facts = &scratch->facts;

	if (may_be_denied(policy, facts->path_reason) && has_entry(scratch_id, policy, DENIED_MARK_BYTE))
		return VIOLATION(REASON_DENIED);
	if (facts->path_reason || facts->other_namespace)
		return check_unnamed(facts, policy);

	__u32 outcome = has_flag(policy, POLICY_ALLOWS_IMAGE_FILES) ? exemption(facts, policy) : UNDECIDED;
	bool listed = outcome == UNDECIDED && is_listed(scratch, policy);
	/* The agent leaves restricted paths out of the ordinary entries. */
	bool is_ordinary = listed && !has_flag(policy, POLICY_HAS_PATTERNS) && !scratch->shortened;
	bool restricted = !is_ordinary && has_flag(policy, POLICY_HAS_RESTRICTED_PROGRAMS) &&
			  is_marked(scratch, scratch_id, policy, RESTRICTED_MARK_BYTE);

	if (restricted || has_flag(policy, POLICY_DENIES_UNLISTED_COMMANDS)) {
		__u32 reason = condition_reason(scratch_id, slot, policy, restricted, facts->root_device);

		if (reason)
			return VIOLATION(reason);
	}
	if (outcome != UNDECIDED)
		return outcome;
	if (!listed && !restricted &&
	    !(has_flag(policy, POLICY_HAS_PATTERNS) && matches_pattern(scratch_id, policy)))
		return VIOLATION(REASON_UNLISTED);
	return is_drift(facts, policy) ? VIOLATION(REASON_UNLISTED) : OUTCOME_ALLOWED;
}

#endif
