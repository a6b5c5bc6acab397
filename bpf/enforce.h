/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* Do all policies of a container let an exec pass? The path is built only if one of them needs it. */
#ifndef RUNTIME_ENFORCER_ENFORCE_H
#define RUNTIME_ENFORCER_ENFORCE_H

#include "policy_check.h"

/* Compares the file with the image, at most once for all policies. */
static __always_inline void test_image(struct exec *exec, struct exec_facts *facts)
{
	if (facts->image_test == IMAGE_TEST_OPEN)
		facts->image_test =
		    is_unchanged(exec->bprm, facts->root_device) ? IMAGE_TEST_PASSED : IMAGE_TEST_FAILED;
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
		    (is_image || is_unchanged(exec->bprm, root_device(found->container)))) {
			is_image = true;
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

/*
 * The shortcut for a first policy that is only an allow-list, with or without the test for drift. Returns
 * whether the exec is allowed and nothing else is to be done. Otherwise it stores what it has found.
 */
static __always_inline bool check_listing(struct exec *exec, struct found *found, struct scratch *scratch,
					  __u32 scratch_id)
{
	__u64 policy = scratch->parked;
	volatile __u8 *listing = &scratch->facts.listing;

	if (has_flag(policy, RESTRICTING_FLAGS | EXEMPTING_FLAGS) || !policy)
		*listing = LISTING_OPEN;
	else if (!is_allowed_path(scratch, scratch_id, policy))
		*listing = LISTING_MISSING;
	else if (has_flag(policy, POLICY_DENIES_DRIFT) &&
		 !is_unchanged(exec->bprm, root_device(found->container)))
		*listing = LISTING_OPEN;
	else if (found->container->flags & (CONTAINER_HAS_NEXT | CONTAINER_LEARN))
		*listing = LISTING_FOUND;
	else
		return true;
	return false;
}

/* The shortcut for a file of the image. */
static __always_inline bool allows_image_file(struct exec_facts *facts, __u64 policy)
{
	return (policy >> POLICY_FLAGS_SHIFT & (RESTRICTING_FLAGS | POLICY_ALLOWS_IMAGE_FILES)) ==
		   POLICY_ALLOWS_IMAGE_FILES &&
	       facts->image_test == IMAGE_TEST_PASSED && !facts->other_namespace;
}

/*
 * An exec must pass every policy. The outcome is that of the strictest violation, or
 * else that of the last policy.
 */
static __always_inline __u32 check_with_path(struct exec *exec, struct found *found, struct scratch *scratch,
					     __u32 scratch_id)
{
	struct exec_facts *facts = &scratch->facts;
	struct binding first = {found->container, scratch->parked, found->slot}, *binding = &first;
	enum listing listing = facts->listing;
	__u32 outcome = UNDECIDED;

	if (listing == LISTING_FOUND && has_flag(binding->policy, POLICY_DENIES_DRIFT))
		facts->image_test = IMAGE_TEST_PASSED;
	FOR_EACH_BINDING (binding) {
		__u64 policy = binding->policy;
		__u32 own = listing == LISTING_MISSING ? VIOLATION(REASON_UNLISTED) : OUTCOME_ALLOWED;

		if (listing == LISTING_OPEN) {
			if (has_flag(policy, IMAGE_FLAGS))
				test_image(exec, facts);
			if (!allows_image_file(facts, policy))
				own = check_policy(scratch_id, binding->slot, policy);
		}
		listing = LISTING_OPEN;
		if (own > OUTCOME_COUNT)
			own = report_violation(scratch_id, binding->slot, policy, own >> VIOLATION_SHIFT);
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
