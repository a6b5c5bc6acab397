/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* Is the path in the scratch buffer on a policy's allow-list, or among its marked entries? */
#ifndef RUNTIME_ENFORCER_ALLOW_LIST_H
#define RUNTIME_ENFORCER_ALLOW_LIST_H

#include "path.h"
#include "pattern.h"
#include "policies.h"

/* The key is built in place: the list's id goes in front of the text. */
static __always_inline bool is_listed(struct scratch *scratch, __u32 list)
{
	__u32 start = scratch->start;

	if (start >= PATH_ROOM)
		return false;

	void *key = scratch->text + PATH_START_MIN + start - LIST_ID_BYTES;
	__u32 bytes = LIST_ID_BYTES + PATH_ROOM - start;

	*(__u32 *)key = list;

	__u32 *entry = find_allowed(key, bytes, LIST_ID_BYTES + PATH_ROOM);

	return entry && (*entry != ALLOWED_IF_SHORTENED || scratch->shortened);
}

static __always_inline bool is_allowed_path(struct scratch *scratch, __u32 scratch_id, __u64 policy)
{
	return is_listed(scratch, (__u32)policy) ||
	       (has_flag(policy, POLICY_HAS_PATTERNS) && matches_pattern(scratch_id, (__u32)policy));
}

/* Like is_allowed_path, with `mark` in front of the path. */
static __always_inline bool is_marked(struct scratch *scratch, __u32 scratch_id, __u64 policy, __u32 mark)
{
	__u32 start = scratch->start;
	__u64 before = start - 1;

	barrier_var(before);
	if (before >= PATH_ROOM)
		return false;
	scratch->text[PATH_START_MIN + before] = mark;
	scratch->start = before;
	barrier();

	bool found = is_allowed_path(scratch, scratch_id, policy);

	scratch->start = start;
	return found;
}

/* One of the two as a call, which is slower to run and faster to verify. `mark` 0 is no mark. */
__attribute__((noinline)) int has_entry(__u32 scratch_id, __u64 policy, __u32 mark)
{
	struct scratch *scratch = scratch_by_id(scratch_id);

	if (!scratch)
		return false;
	return mark ? is_marked(scratch, scratch_id, policy, mark)
		    : is_allowed_path(scratch, scratch_id, policy);
}

/* Whether a path is compared with the denied ones, as that of a deleted file is too. */
static __always_inline bool may_be_denied(__u64 policy, __u32 path_reason)
{
	return has_flag(policy, POLICY_HAS_DENIED) && !is_incomplete(path_reason) &&
	       path_reason != REASON_MEMFD;
}

#endif
