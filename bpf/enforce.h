/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * A file must pass every policy of its container. Three shortcuts let it pass; all else goes
 * to the rules. Like rules.h, this header compiles for the host, where a test compares it with the matcher.
 */
#ifndef RUNTIME_ENFORCER_ENFORCE_H
#define RUNTIME_ENFORCER_ENFORCE_H

#include "rules.h"

/* One policy of a container. */
struct binding {
	struct container *container;
	__u64 policy; /* the word; 0 if the policy is missing */
	__u32 slot;
};

static __always_inline bool next_binding(struct binding *binding);
static __always_inline bool has_facts(struct subject *file);
/* Applies the rules to the file, and reports a violation in the policy's mode. */
static __always_inline enum verdict check_policy(struct subject *file, enum file_use use,
						 struct binding *binding);

/*
 * Runs the following statement for BINDING, and again after advancing it to each further policy. Unrolled:
 * clang would move CO-RE relocations out of a loop, and so out of the tests that guard them.
 */
#define FOR_EACH_BINDING(BINDING)                                                                            \
	_Pragma("unroll") for (int i = 0; i < POLICIES_PER_CONTAINER && (!i || next_binding(BINDING)); i++)

/* A shortcut names the flags that it understands, so that every other flag leads to the rules. */
#define PERMITTING_FLAGS                                                                                     \
	(POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED | POLICY_HAS_PATTERNS | POLICY_ALLOWS_HOST_FILES |          \
	 POLICY_HAS_MONITOR_WINDOW | POLICY_ALLOWS_IMAGE_FILES | POLICY_ALLOWS_READ_ONLY_VOLUMES |           \
	 POLICY_ALLOWS_INIT_FILES | POLICY_ALLOWS_SHARED_MAPPINGS | POLICY_HAS_EXCEPTIONS |                  \
	 POLICY_HAS_OPENING | POLICY_RECORDS_ARGUMENTS)
#define MAPPING_FLAGS (POLICY_DENIES_LIBRARIES | POLICY_DENIES_MEMORY_FILES)
#define CALLER_FLAGS (CONDITION_FLAGS | POLICY_DENIES_SHELLS)

static __always_inline bool has_only_flags(__u64 policy, __u32 flags)
{
	return !(policy >> POLICY_FLAGS_SHIFT & ~flags);
}

/* The flags that cannot deny a file with this use. */
static __always_inline __u32 unrelated_flags(enum file_use use)
{
	if (use == USE_PROGRAM)
		return PERMITTING_FLAGS | MAPPING_FLAGS;
	if (use == USE_INTERPRETER)
		return PERMITTING_FLAGS | MAPPING_FLAGS | CALLER_FLAGS;
	if (use == USE_LIBRARY)
		return PERMITTING_FLAGS | CALLER_FLAGS | POLICY_HAS_DENIED | POLICY_DENIES_DRIFT;
	return PERMITTING_FLAGS | MAPPING_FLAGS | CALLER_FLAGS | POLICY_HAS_DENIED;
}

/* Shortcut: the policy does not check this use of files at all. */
static __always_inline bool passes_any_file(enum file_use use, __u64 policy)
{
	return use != USE_PROGRAM && has_only_flags(policy, unrelated_flags(use));
}

/* Shortcut: the policy passes every unchanged file of the image; a program only in its own namespace. */
static __always_inline bool passes_image_file(enum file_use use, __u64 policy)
{
	return (use != USE_PROGRAM || has_flag(policy, POLICY_ALLOWS_IMAGE_FILES)) &&
	       has_only_flags(policy, unrelated_flags(use) | POLICY_DENIES_DRIFT | MAPPING_FLAGS);
}

/* The same for the policy of `binding` and all further ones. */
static __always_inline bool all_pass_image_file(enum file_use use, struct binding binding)
{
	FOR_EACH_BINDING (&binding)
		if (!passes_image_file(use, binding.policy))
			return false;
	return true;
}

/* Shortcut: a plain allow-list has the program's exact path. With patterns, that lookup often misses. */
static __always_inline bool passes_listed_program(struct subject *file, __u64 policy, bool is_image)
{
	__u32 understood = unrelated_flags(USE_PROGRAM) & ~POLICY_HAS_PATTERNS;

	return policy && has_only_flags(policy, is_image ? understood | POLICY_DENIES_DRIFT : understood) &&
	       has_facts(file) && is_named(file) && has_exact_entry(file, policy);
}

/* `is_image` is also false for a file that was not tested. */
static __always_inline bool passes_by_shortcut(struct subject *file, enum file_use use, __u64 policy,
					       bool is_image)
{
	return passes_any_file(use, policy) || (is_image && passes_image_file(use, policy)) ||
	       (use == USE_PROGRAM && passes_listed_program(file, policy, is_image));
}

/* The kernel cannot distinguish a script from data, so it is only reported. */
static __always_inline enum mode mode_for_use(enum file_use use, enum mode mode)
{
	return use == USE_SCRIPT ? MODE_MONITOR : mode;
}

static __always_inline enum verdict verdict_in_mode(enum mode mode)
{
	return mode == MODE_MONITOR ? VERDICT_MONITORED : VERDICT_DENIED;
}

/* The strictest verdict among the policies. */
static __always_inline enum verdict check_policies(struct subject *file, enum file_use use,
						   struct binding binding, bool is_image)
{
	enum verdict strictest = VERDICT_UNCHECKED;

	FOR_EACH_BINDING (&binding) {
		enum verdict verdict = passes_by_shortcut(file, use, binding.policy, is_image)
					   ? VERDICT_ALLOWED
					   : check_policy(file, use, &binding);

		if (verdict < strictest)
			strictest = verdict;
	}
	return strictest;
}

#endif
