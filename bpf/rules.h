/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * The rules: may a container use a file under one policy? They follow `match` in
 * lib/api/src/policy/matcher.ts in its order. This header also compiles for the host, where
 * test/node/kernel/rules.native.test.ts compares the two for all settings and facts.
 */
#ifndef RUNTIME_ENFORCER_RULES_H
#define RUNTIME_ENFORCER_RULES_H

#include "abi.h"

#define CONDITION_FLAGS (POLICY_HAS_RESTRICTED_PROGRAMS | POLICY_DENIES_UNLISTED_COMMANDS)

/* From the strictest to the weakest, so that zero denies. */
enum verdict {
	VERDICT_DENIED = 0,
	VERDICT_MONITORED, /* denied by the rules of a policy in monitor mode */
	VERDICT_ALLOWED,
	VERDICT_UNCHECKED,
};

/* The file that is checked. Its facts are read when a rule asks for them, see facts.h. */
struct subject;

static __always_inline enum reason path_problem(struct subject *file);
static __always_inline bool is_shortened(struct subject *file);
static __always_inline bool is_in_other_namespace(struct subject *file);
static __always_inline bool is_host_file(struct subject *file);
static __always_inline enum file_state state_of(struct subject *file);
static __always_inline bool is_on_read_only_volume(struct subject *file);
static __always_inline enum init_file init_file_of(struct subject *file);
static __always_inline bool is_shared_mapping(struct subject *file);
static __always_inline bool has_exact_entry(struct subject *file, __u64 policy);
static __always_inline bool has_pattern(struct subject *file, __u64 policy);
static __always_inline bool has_marked_entry(struct subject *file, __u64 policy, __u32 mark);
static __always_inline bool is_shell(struct subject *file, __u64 policy);
static __always_inline bool is_started_as_shell(struct subject *file, __u64 policy);
static __always_inline bool is_harmless_applet(struct subject *file, __u64 policy);
static __always_inline enum caller kind_of_caller(struct subject *file);
static __always_inline bool descends_from_runtime(struct subject *file);
static __always_inline bool is_caller_restricted(struct subject *file, __u64 policy);
static __always_inline bool is_shell_caller(struct subject *file, __u64 policy);
static __always_inline bool is_caller_changed(struct subject *file);
static __always_inline bool lists_command(struct subject *file, __u64 policy, __u32 mark);
static __always_inline bool lists_shell_command(struct subject *file, __u64 policy);
/* Keeps the reason for the record, and returns VERDICT_DENIED. */
static __always_inline enum verdict deny(struct subject *file, enum reason reason);

/* Whether a policy has any of `flags`. */
static __always_inline bool has_flag(__u64 policy, __u32 flags)
{
	return policy >> POLICY_FLAGS_SHIFT & flags;
}

/* Whether only a part of the path could be read. */
static __always_inline bool is_incomplete(enum reason problem)
{
	return problem == REASON_UNRESOLVED || problem == REASON_TOO_LONG;
}

/* Whether the path names the file in the container, or named it until the file was deleted. */
static __always_inline bool is_own_path(struct subject *file)
{
	return !is_in_other_namespace(file) && (!path_problem(file) || path_problem(file) == REASON_UNLINKED);
}

/* Whether the path names the file in the container, so that an allow-list can have it. */
static __always_inline bool is_named(struct subject *file)
{
	return !path_problem(file) && !is_in_other_namespace(file);
}

static __always_inline enum verdict deny_unnamed(struct subject *file)
{
	return deny(file, is_in_other_namespace(file) ? REASON_OTHER_MOUNT_NAMESPACE : path_problem(file));
}

static __always_inline bool checks_denied(enum file_use use, __u64 policy)
{
	return (use == USE_PROGRAM || use == USE_INTERPRETER) && has_flag(policy, POLICY_HAS_DENIED);
}

static __always_inline bool has_conditions(enum file_use use, __u64 policy)
{
	return use == USE_PROGRAM && has_flag(policy, CONDITION_FLAGS);
}

static __always_inline bool checks_shells(enum file_use use, __u64 policy)
{
	return use == USE_PROGRAM && has_flag(policy, POLICY_DENIES_SHELLS);
}

static __always_inline bool is_changed(struct subject *file)
{
	return state_of(file) >= FILE_CREATED;
}

/*
 * If the container's root is no overlay, the state is FILE_UNKNOWN, which counts as the image's. The agent
 * reports such a container.
 */
static __always_inline bool counts_as_image(struct subject *file, __u64 policy)
{
	enum file_state state = state_of(file);

	if (state != FILE_VOLUME)
		return state < FILE_CREATED;
	if (has_flag(policy, POLICY_ALLOWS_READ_ONLY_VOLUMES) && is_on_read_only_volume(file))
		return true;
	return has_flag(policy, POLICY_ALLOWS_INIT_FILES) && init_file_of(file) == INIT_FILE_LEFT;
}

/* A compiler maps its output shared, which gives it no more than anonymous memory. A loader maps privately.
 */
static __always_inline bool is_memory_file_exempt(struct subject *file, __u64 policy)
{
	return !has_flag(policy, POLICY_DENIES_MEMORY_FILES) ||
	       (has_flag(policy, POLICY_ALLOWS_SHARED_MAPPINGS) && is_shared_mapping(file));
}

/* Whether the file may be used without being on the allow-list. */
static __always_inline bool is_exempt(struct subject *file, enum file_use use, __u64 policy)
{
	bool is_own = !is_in_other_namespace(file);

	if (use == USE_PROGRAM)
		return has_flag(policy, POLICY_ALLOWS_IMAGE_FILES) && is_own && counts_as_image(file, policy);
	if (counts_as_image(file, policy))
		return true;
	/* The runtime maps its own libraries from the container's cgroup, before it enters the namespace. */
	if (state_of(file) == FILE_VOLUME && (!is_own || use == USE_SCRIPT))
		return true;
	if (use != USE_LIBRARY)
		return !has_flag(policy, POLICY_DENIES_DRIFT);
	if (path_problem(file) == REASON_MEMFD)
		return is_memory_file_exempt(file, policy);
	if (!has_flag(policy, POLICY_DENIES_LIBRARIES))
		return true;
	return is_own_path(file) && has_marked_entry(file, policy, LIBRARY_MARK_BYTE);
}

enum listing {
	UNLISTED = 0,
	LISTED,
	RESTRICTED, /* in allowedInScripts, which takes precedence over the other lists */
};

static __always_inline enum listing find_listing(struct subject *file, __u64 policy)
{
	bool is_exact = has_exact_entry(file, policy);

	/* The agent writes no plain entry for a restricted path, which saves most programs a lookup. */
	if (is_exact && !has_flag(policy, POLICY_HAS_PATTERNS) && !is_shortened(file))
		return LISTED;
	if (has_flag(policy, POLICY_HAS_RESTRICTED_PROGRAMS) &&
	    has_marked_entry(file, policy, RESTRICTED_MARK_BYTE))
		return RESTRICTED;
	if (is_exact || (has_flag(policy, POLICY_HAS_PATTERNS) && has_pattern(file, policy)))
		return LISTED;
	return UNLISTED;
}

/*
 * Whether the caller's path cannot be trusted. A running program can rename its own file to a path that may
 * start shells. Under drift: Deny, the file then counts as changed.
 */
static __always_inline bool is_caller_doubtful(struct subject *file, __u64 policy)
{
	return has_flag(policy, POLICY_DENIES_DRIFT) && is_caller_changed(file);
}

/*
 * Whether allowedShellCommands, or allowedCommands for Anyone, has the arguments of this exec. Shell commands
 * come first, so that a long text that fits is not also looked up as a command.
 */
static __always_inline bool is_call_listed(struct subject *file, __u64 policy)
{
	return lists_shell_command(file, policy) || lists_command(file, policy, PROGRAM_COMMAND_MARK_BYTE);
}

/* Whether shells: Deny denies the exec. */
static __always_inline bool is_shell_of_application(struct subject *file, __u64 policy)
{
	if (!is_shell(file, policy) && !is_started_as_shell(file, policy))
		return false;
	if (kind_of_caller(file) != CALLER_PROGRAM)
		return false;
	if (is_shell_caller(file, policy) && !is_caller_doubtful(file, policy))
		return false;
	if (descends_from_runtime(file) || is_harmless_applet(file, policy))
		return false;
	return !is_call_listed(file, policy);
}

/* The reason why allowedInScripts or unlistedCommands denies the exec, or REASON_NONE. */
static __always_inline enum reason find_objection(struct subject *file, __u64 policy, bool is_restricted)
{
	if (!is_restricted && !has_flag(policy, POLICY_DENIES_UNLISTED_COMMANDS))
		return REASON_NONE;

	enum caller caller = kind_of_caller(file);

	if (caller == CALLER_RUNTIME)
		return lists_command(file, policy, RUNTIME_COMMAND_MARK_BYTE) ? REASON_NONE : REASON_COMMAND;
	if (caller == CALLER_FIRST_PROGRAM || !is_restricted)
		return REASON_NONE;
	if (is_caller_restricted(file, policy) && !is_caller_doubtful(file, policy))
		return REASON_NONE;
	return is_call_listed(file, policy) ? REASON_NONE : REASON_CALLER;
}

static __always_inline enum verdict pass_exempt(struct subject *file)
{
	return state_of(file) == FILE_UNKNOWN ? VERDICT_UNCHECKED : VERDICT_ALLOWED;
}

/* The verdict for a file whose path does not name it in the container. No allow-list can have that file. */
static __always_inline enum verdict apply_rules_to_unnamed(struct subject *file, enum file_use use,
							   __u64 policy)
{
	if (has_flag(policy, POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED) && is_in_other_namespace(file))
		return VERDICT_UNCHECKED;
	if (has_flag(policy, POLICY_ALLOWS_HOST_FILES) && is_host_file(file))
		return VERDICT_UNCHECKED;
	/* A mount that is not the container's can give a shell, or a restricted or denied file, any path. */
	if (has_conditions(use, policy) || checks_shells(use, policy))
		return deny_unnamed(file);
	if (checks_denied(use, policy) && !is_own_path(file))
		return deny_unnamed(file);
	return is_exempt(file, use, policy) ? pass_exempt(file) : deny_unnamed(file);
}

/* Whether a file that is not exempt is denied because the container has changed it. */
static __always_inline bool has_forbidden_change(struct subject *file, enum file_use use, __u64 policy)
{
	/* allowedDrift does not apply to libraries. Those of allowedLibraries are exempt. */
	if (use == USE_LIBRARY)
		return is_changed(file);
	if (!has_flag(policy, POLICY_DENIES_DRIFT) || !is_changed(file))
		return false;
	return !has_marked_entry(file, policy, DRIFT_MARK_BYTE);
}

/* The verdict of one policy, as if it were in protect mode. `policy` is its word, or 0 if it is missing. */
static __always_inline enum verdict apply_rules(struct subject *file, enum file_use use, __u64 policy)
{
	if (!policy && use == USE_PROGRAM)
		return deny(file, REASON_NO_POLICY);
	if (checks_denied(use, policy)) {
		/* Without its whole path, a file could be a denied one. */
		if (is_incomplete(path_problem(file)))
			return deny_unnamed(file);
		if (path_problem(file) != REASON_MEMFD && has_marked_entry(file, policy, DENIED_MARK_BYTE))
			return deny(file, REASON_DENIED);
	}
	if (!is_named(file))
		return apply_rules_to_unnamed(file, use, policy);
	if (checks_shells(use, policy) && is_shell_of_application(file, policy))
		return deny(file, REASON_CALLER);
	if (!has_conditions(use, policy) && is_exempt(file, use, policy))
		return pass_exempt(file);

	enum listing listing = find_listing(file, policy);

	if (has_conditions(use, policy)) {
		enum reason objection = find_objection(file, policy, listing == RESTRICTED);

		if (objection)
			return deny(file, objection);
		if (is_exempt(file, use, policy))
			return pass_exempt(file);
	}
	if (has_forbidden_change(file, use, policy))
		return deny(file, REASON_CHANGED);
	if (listing != UNLISTED)
		return VERDICT_ALLOWED;
	if (has_flag(policy, POLICY_ALLOWS_IMAGE_FILES) && is_changed(file))
		return deny(file, REASON_CHANGED);
	return deny(file, REASON_UNLISTED);
}

#endif
