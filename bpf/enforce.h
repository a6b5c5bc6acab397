/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* Do all policies of a container let an exec pass? The path is built only if one of them needs it. */
#ifndef RUNTIME_ENFORCER_ENFORCE_H
#define RUNTIME_ENFORCER_ENFORCE_H

#include "policy_check.h"

/* Compares the file with the image, unless that has succeeded for an earlier policy. */
static __always_inline bool test_image(struct exec *exec, struct found *found, bool *is_image)
{
	*is_image = *is_image || is_unchanged(exec->bprm, root_device(found->container));
	return *is_image;
}

/* The outcome if no policy needs the path. Otherwise UNDECIDED, and `open_slot` is that of the first that
 * does. */
static __always_inline __u32 check_without_path(struct exec *exec, struct found *found, __u64 policy,
						__u32 *open_slot)
{
	struct binding first = {found->container, policy, found->slot}, *binding = &first;
	bool is_image = false;
	__u32 outcome = UNDECIDED;

	FOR_EACH_BINDING (binding) {
		*open_slot = binding->slot;
		if (!has_flag(binding->policy, EXEMPTING_FLAGS) ||
		    has_flag(binding->policy, RESTRICTING_FLAGS))
			return UNDECIDED;
		if (has_flag(binding->policy, POLICY_ALLOWS_IMAGE_FILES) && !exec->other_namespace &&
		    test_image(exec, found, &is_image)) {
			outcome = OUTCOME_ALLOWED;
			continue;
		}

		struct exec_facts facts = {
		    .bprm = exec->bprm,
		    .first_slot = found->slot,
		    .root_device = root_device(found->container),
		    .other_namespace = exec->other_namespace,
		};

		outcome = exemption(&facts, binding->policy);
		if (outcome == UNDECIDED)
			break;
	}
	return outcome;
}

/* The shortcut for a policy without conditions. False: check_policy must decide. */
static __always_inline bool surely_allows(struct exec *exec, struct found *found, __u64 policy,
					  __u32 scratch_id, bool *is_image)
{
	if (has_flag(policy, RESTRICTING_FLAGS) &&
	    (has_flag(policy, CONDITION_FLAGS) || has_entry(scratch_id, policy, DENIED_MARK_BYTE)))
		return false;
	if (has_flag(policy, POLICY_ALLOWS_IMAGE_FILES))
		return test_image(exec, found, is_image);
	return policy && has_entry(scratch_id, policy, 0) &&
	       (!has_flag(policy, POLICY_DENIES_DRIFT) || test_image(exec, found, is_image));
}

/* Tries the shortcuts for a file that has a path. The lookup of the most frequent policy needs no call. */
static __always_inline enum shortcut try_shortcuts(struct exec *exec, struct found *found,
						   struct scratch *scratch, __u32 scratch_id)
{
	struct binding binding = {found->container, scratch->parked, found->slot};
	bool is_image = false;

	if (has_flag(binding.policy, RESTRICTING_FLAGS | EXEMPTING_FLAGS) || !binding.policy) {
		if (!surely_allows(exec, found, binding.policy, scratch_id, &is_image))
			return SHORTCUT_NONE;
	} else if (!is_allowed_path(scratch, scratch_id, binding.policy)) {
		return SHORTCUT_UNLISTED;
	} else if (has_flag(binding.policy, POLICY_DENIES_DRIFT) && !test_image(exec, found, &is_image)) {
		return SHORTCUT_NONE;
	}
	if (!(found->container->flags & (CONTAINER_HAS_NEXT | CONTAINER_LEARN)))
		return SHORTCUT_DONE;
#pragma unroll
	for (int i = 1; i < POLICIES_PER_CONTAINER && next_binding(&binding); i++)
		if (!surely_allows(exec, found, binding.policy, scratch_id, &is_image))
			return SHORTCUT_NONE;
	return found->container->flags & CONTAINER_LEARN ? SHORTCUT_ALLOWED : SHORTCUT_DONE;
}

/* An exec must pass every policy. The outcome is that of the strictest violation, or else that of the last.
 */
static __always_inline __u32 check_with_path(struct exec *exec, struct found *found, struct scratch *scratch,
					     __u32 scratch_id)
{
	struct exec_facts *facts = &scratch->facts;
	struct binding binding = {found->container, scratch->parked, found->slot};
	__u32 outcome = UNDECIDED;

	FOR_EACH_BINDING (&binding) {
		__u32 own = VIOLATION(REASON_UNLISTED);

		if (i > 0 || facts->shortcut != SHORTCUT_UNLISTED) {
			if (has_flag(binding.policy, IMAGE_FLAGS))
				facts->is_image = is_unchanged(exec->bprm, facts->root_device);
			own = check_policy(scratch_id, binding.slot, binding.policy);
		}
		if (own > OUTCOME_COUNT)
			own = report_violation(scratch_id, binding.slot, binding.policy,
					       own >> VIOLATION_SHIFT);
		if (own == OUTCOME_DENIED || (outcome != OUTCOME_DENIED && outcome != OUTCOME_MONITORED))
			outcome = own;
	}
	return outcome;
}

/* Without a buffer for the path, the exec is a violation of each policy from `slot` on. It has no record. */
__attribute__((noinline)) int check_without_scratch(__u32 slot, __u32 override)
{
	struct binding binding;

	if (!read_binding(&binding, slot))
		return OUTCOME_DENIED;
	FOR_EACH_BINDING (&binding)
		count_violation(binding.slot);
	return strictest_mode(slot, override, 0) == MODE_MONITOR ? OUTCOME_MONITORED : OUTCOME_DENIED;
}

#endif
