/*
 * The kernel's rules and shortcuts on the host, with given facts in place of the kernel's objects.
 *
 * Standard input holds 32-bit words: the number of policies, each struct policy, and any number of struct
 * subject. A subject without policies is answered for each policy alone, with one byte: the reason, ALLOWED
 * or UNCHECKED, and BY_SHORTCUT. Any other gets two bytes: the verdict with BY_SHORTCUT, and one bit for each
 * policy that reports a violation.
 */
#include <linux/types.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include "enforce.h"

#define ALLOWED 14
#define UNCHECKED 15
#define BY_SHORTCUT 16

/* Each entry is a boolean: whether the lookup of the file, its caller or its command finds something. */
struct policy {
	__u32 flags, mode;
	__u32 exact, exact_if_shortened, pattern, denied, restricted, library, drift, shell;
	__u32 shell_restricted, server_restricted, launcher, shell_caller, runtime_command, program_command;
	__u32 applet, shell_command;
};

struct subject {
	__u32 use, problem, shortened, other_namespace, host_file, state, read_only_volume;
	__u32 init_file, shared_mapping;
	__u32 caller, caller_is_shell, caller_changed, descends_from_runtime, started_as_shell;
	__u32 policy_count, policies[POLICIES_PER_CONTAINER];
};

static struct policy *policies;
static struct subject subject;
static enum reason last_reason;
static unsigned char violations;

/* The policy's index stands for its allow-list. */
static __u64 word_of(__u32 index)
{
	return (__u64)policies[index].flags << POLICY_FLAGS_SHIFT |
	       (__u64)policies[index].mode << POLICY_MODE_SHIFT | index;
}

#define ENTRIES (&policies[(__u32)policy])
#define FACT(TYPE, NAME, VALUE)                                                                              \
	static TYPE NAME(struct subject *file)                                                               \
	{                                                                                                    \
		return VALUE;                                                                                \
	}
#define LOOKUP(NAME, VALUE)                                                                                  \
	static bool NAME(struct subject *file, __u64 policy)                                                 \
	{                                                                                                    \
		return VALUE;                                                                                \
	}

FACT(enum reason, path_problem, file->problem)
FACT(bool, has_facts, true)
FACT(bool, is_shortened, file->shortened)
FACT(bool, is_in_other_namespace, file->other_namespace)
FACT(bool, is_host_file, file->host_file)
FACT(enum file_state, state_of, file->state)
FACT(bool, is_on_read_only_volume, file->read_only_volume)
FACT(enum init_file, init_file_of, file->init_file)
FACT(bool, is_shared_mapping, file->shared_mapping)
FACT(enum caller, kind_of_caller, file->caller)
FACT(bool, is_caller_changed, file->caller_changed)
FACT(bool, descends_from_runtime, file->descends_from_runtime)
LOOKUP(has_exact_entry, ENTRIES->exact || (ENTRIES->exact_if_shortened && file->shortened))
LOOKUP(has_pattern, ENTRIES->pattern)
LOOKUP(is_shell, ENTRIES->shell)
LOOKUP(is_started_as_shell, file->started_as_shell)
LOOKUP(is_harmless_applet, ENTRIES->applet)
LOOKUP(lists_shell_command, ENTRIES->shell_command)
LOOKUP(is_shell_caller, file->caller_is_shell ? ENTRIES->launcher : ENTRIES->shell_caller)
LOOKUP(is_caller_restricted, file->caller_is_shell ? ENTRIES->shell_restricted : ENTRIES->server_restricted)

static bool has_marked_entry(struct subject *file, __u64 policy, __u32 mark)
{
	if (mark == DENIED_MARK_BYTE)
		return ENTRIES->denied;
	if (mark == DRIFT_MARK_BYTE)
		return ENTRIES->drift;
	return mark == RESTRICTED_MARK_BYTE ? ENTRIES->restricted : ENTRIES->library;
}

static bool lists_command(struct subject *file, __u64 policy, __u32 mark)
{
	return mark == RUNTIME_COMMAND_MARK_BYTE ? ENTRIES->runtime_command : ENTRIES->program_command;
}

static enum verdict deny(struct subject *file, enum reason reason)
{
	last_reason = reason;
	return VERDICT_DENIED;
}

static bool next_binding(struct binding *binding)
{
	if (++binding->slot == subject.policy_count)
		return false;
	binding->policy = word_of(subject.policies[binding->slot]);
	return true;
}

static enum verdict check_policy(struct subject *file, enum file_use use, struct binding *binding)
{
	enum verdict verdict = apply_rules(file, use, binding->policy);

	if (verdict != VERDICT_DENIED)
		return verdict;
	violations |= 1 << binding->slot;
	return verdict_in_mode(mode_for_use(use, policies[(__u32)binding->policy].mode));
}

static bool is_image(void)
{
	return subject.state == FILE_IMAGE && !(subject.use == USE_PROGRAM && subject.other_namespace);
}

static bool passes_file(__u64 policy)
{
	return passes_by_shortcut(&subject, subject.use, policy, is_image());
}

static void answer_for_each(__u32 count)
{
	for (__u32 i = 0; i < count; i++) {
		enum verdict verdict = apply_rules(&subject, subject.use, word_of(i));
		int result = verdict == VERDICT_ALLOWED ? ALLOWED : UNCHECKED;

		if (verdict == VERDICT_DENIED)
			result = last_reason;
		putchar_unlocked(result | (passes_file(word_of(i)) ? BY_SHORTCUT : 0));
	}
}

/* The exec check tries its shortcut on each policy, and the other hooks on the flags of all together. */
static void answer_for_all(void)
{
	struct binding first = {.policy = word_of(subject.policies[0])};
	__u64 combined = 0;

	for (__u32 i = 0; i < subject.policy_count; i++)
		combined |= word_of(subject.policies[i]);

	bool by_shortcut = subject.use == USE_PROGRAM ? is_image() && all_pass_image_file(USE_PROGRAM, first)
						      : passes_file(combined);

	violations = 0;
	putchar(check_policies(&subject, subject.use, first, is_image()) | (by_shortcut ? BY_SHORTCUT : 0));
	putchar(violations);
}

int main(void)
{
	__u32 count;

	if (!fread(&count, sizeof(count), 1, stdin) || !(policies = calloc(count, sizeof(*policies))) ||
	    fread(policies, sizeof(*policies), count, stdin) != count)
		return EXIT_FAILURE;
	while (fread(&subject, sizeof(subject), 1, stdin)) {
		if (subject.policy_count)
			answer_for_all();
		else
			answer_for_each(count);
	}
	return EXIT_SUCCESS;
}
