/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * The check of one policy: its rules, then its mode, the record and the counters. The functions are global,
 * so that the verifier reads them once for all policies. They return an enum verdict.
 */
#ifndef RUNTIME_ENFORCER_VIOLATION_H
#define RUNTIME_ENFORCER_VIOLATION_H

#include "events.h"
#include "facts.h"

__attribute__((noinline)) int apply_rules_to_program(__u32 scratch_id, __u64 policy)
{
	struct subject file = {scratch_by_id(scratch_id), scratch_id};

	if (!file.scratch)
		return VERDICT_DENIED;
	facts_of(&file)->has_listed_text = false;
	if (checks_shells(USE_PROGRAM, policy) && has_parent_outside())
		mark_if_entering(facts_of(&file)->first_slot);
	return apply_rules(&file, USE_PROGRAM, policy);
}

/* A second copy of the rules, without conditions, keeps the programs of file_checks.h small. */
__attribute__((noinline)) int apply_rules_to_file(__u32 scratch_id, __u64 policy, __u32 use)
{
	struct subject file = {scratch_by_id(scratch_id), scratch_id};

	return file.scratch && use != USE_PROGRAM ? apply_rules(&file, use, policy) : VERDICT_DENIED;
}

static __always_inline void count_reason(enum reason reason)
{
	if (reason >= REASON_UNRESOLVED && reason <= REASON_NO_POLICY)
		count(OUTCOME_UNRESOLVED + reason - REASON_UNRESOLVED);
}

/* The flags of a record that describe the state of its file. */
static __always_inline __u32 describe_state(struct subject *file, enum file_use use)
{
	__u32 flags = 0;

	if (state_of(file) == FILE_VOLUME) {
		if (is_on_read_only_volume(file))
			flags |= EVENT_READ_ONLY_VOLUME;
		if (use == USE_LIBRARY && path_problem(file) == REASON_MEMFD && is_shared_mapping(file))
			flags |= EVENT_SHARED_MAPPING;
		flags |= init_file_of(file) << EVENT_INIT_FILE_SHIFT;
	}
	return flags | facts_of(file)->state << EVENT_STATE_SHIFT | use << EVENT_USE_SHIFT;
}

/* The flags of a violation. Only a policy that compares programs with the image gets their state. */
static __always_inline __u32 describe_file(struct subject *file, enum file_use use, __u64 policy)
{
	__u32 flags = is_host_file(file) ? EVENT_HOST_FILE : 0;

	if (use == USE_PROGRAM && !has_flag(policy, POLICY_DENIES_DRIFT | POLICY_ALLOWS_IMAGE_FILES))
		return flags;
	if (use == USE_PROGRAM && facts_of(file)->reason == REASON_CALLER && is_caller_doubtful(file, policy))
		flags |= EVENT_CALLER_CHANGED;
	return flags | describe_state(file, use);
}

/*
 * If /bin/ls is denied because argv[0] is `sh`, the path alone does not explain the violation. So the record
 * gets argv[0], which is no secret. Leaves only that argument in the buffer, and returns whether it did.
 */
__attribute__((noinline)) int keep_name_of_shell(__u32 scratch_id, __u64 policy)
{
	struct subject file = {scratch_by_id(scratch_id), scratch_id};

	if (!file.scratch || is_shell(&file, policy) || !is_started_as_shell(&file, policy))
		return false;

	struct arguments *arguments = &file.scratch->arguments;

	arguments->bytes = arguments->whole ? arguments->ends[0] : 0;
	arguments->is_cut = true;
	return true;
}

/* Without a buffer, every check is a violation that is counted and has no record. */
static __always_inline enum verdict report_violation(__u32 scratch_id, __u32 slot, __u64 policy,
						     enum file_use use)
{
	struct subject file = {scratch_by_id(scratch_id), scratch_id};
	struct binding binding = {bpf_map_lookup_elem(&containers, &slot), policy, slot};

	if (!binding.container)
		return VERDICT_DENIED;

	enum mode mode = mode_for_use(use, mode_of(&binding));
	enum verdict verdict = verdict_in_mode(mode);

	if (file.scratch) {
		struct facts *facts = facts_of(&file);
		bool with_arguments = use == USE_PROGRAM && has_flag(policy, POLICY_RECORDS_ARGUMENTS);

		if (facts->is_check_only || (facts->is_copy && mode == MODE_MONITOR))
			return verdict;
		if (use == USE_PROGRAM)
			count_reason(facts->reason);
		if (with_arguments)
			read_arguments(scratch_id);
		else if (facts->reason == REASON_CALLER && checks_shells(use, policy))
			with_arguments = keep_name_of_shell(scratch_id, policy);

		__u32 flags = describe_file(&file, use, policy);

		send_record(scratch_id, slot, list_of(policy), REPORT(mode, facts->reason, flags),
			    with_arguments);
	}
	count_violation(slot);
	return verdict;
}

__attribute__((noinline)) int report_program(__u32 scratch_id, __u32 slot, __u64 policy)
{
	return report_violation(scratch_id, slot, policy, USE_PROGRAM);
}

/* Like apply_rules_to_file, this second copy leaves out what only an exec needs, such as its arguments. */
__attribute__((noinline)) int report_file(__u32 scratch_id, __u32 slot, __u64 policy, __u32 use)
{
	return use != USE_PROGRAM ? report_violation(scratch_id, slot, policy, use) : VERDICT_DENIED;
}

/* The report is no part of the rules' function, because nested calls share 512 bytes of stack. */
static __always_inline enum verdict check_policy(struct subject *file, enum file_use use,
						 struct binding *binding)
{
	enum verdict verdict = use == USE_PROGRAM
				   ? apply_rules_to_program(file->scratch_id, binding->policy)
				   : apply_rules_to_file(file->scratch_id, binding->policy, use);

	if (verdict != VERDICT_DENIED)
		return verdict;
	return use == USE_PROGRAM ? report_program(file->scratch_id, binding->slot, binding->policy)
				  : report_file(file->scratch_id, binding->slot, binding->policy, use);
}

#endif
