/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* Is the path in the scratch buffer on a policy's allow-list, or among its denied paths? */
#ifndef RUNTIME_ENFORCER_ALLOW_LIST_H
#define RUNTIME_ENFORCER_ALLOW_LIST_H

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

/* Like is_allowed_path, with `mark` in front of the path unless that is 0. */
__attribute__((noinline)) int has_entry(__u32 scratch_id, __u64 policy, __u32 mark)
{
	struct scratch *scratch = scratch_by_id(scratch_id);

	if (!scratch)
		return false;

	__u32 start = scratch->start;
	__u64 before = start - 1;

	barrier_var(before);
	if (mark) {
		if (before >= PATH_ROOM)
			return false;
		scratch->text[PATH_START_MIN + before] = mark;
		scratch->start = before;
	}
	barrier();

	bool allowed = is_allowed_path(scratch, scratch_id, policy);

	scratch->start = start;
	return allowed;
}

/*
 * Compares the path with a policy's denied paths. `path_reason` is the result of building it. Returns
 * REASON_DENIED, REASON_NONE, or why the path cannot be compared: then nothing may exempt the file.
 */
static __always_inline __u32 denied_reason(__u32 scratch_id, __u64 policy, __u32 path_reason)
{
	if (path_reason == REASON_UNRESOLVED || path_reason == REASON_TOO_LONG)
		return path_reason;
	return path_reason != REASON_MEMFD && has_entry(scratch_id, policy, DENIED_MARK_BYTE) ? REASON_DENIED
											      : REASON_NONE;
}

#endif
