/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Patterns, tried after the exact lookup has failed.
 *
 * A pattern is an entry of its allow-list whose text no path can have: a star is stored as a zero byte and a
 * slash, and a subtree as its directory with the final slash. To match, the program rewrites the path
 * according to a shape (abi.h) and looks the result up. Only this exact lookup allows an exec.
 *
 * Shapes are found by the directory before the first wildcard: its allow-list, length and last 8 bytes. The
 * hash of these selects a hint. A hint is 0, or the low half of the hash above the only shape, or SHAPE_MORE.
 * agent/src/policies/pattern-entries.ts writes the same encoding.
 */
#ifndef RUNTIME_ENFORCER_PATTERN_H
#define RUNTIME_ENFORCER_PATTERN_H

#include "scratch.h"

#define DIRECTORY_HASH_MULTIPLIER 0x9e3779b97f4a7c15ULL
#define AFFIX_MASK ((1 << SHAPE_AFFIX_BITS) - 1)
#define STORED_STAR ('/' << 8)
#define WORDS_PER_NAME 32
#define EACH_BYTE 0x0101010101010101ULL
#define STEPS_PER_SCAN 16
/* A step passes at least two bytes, except for the first slash. */
#define SCANS (PATTERN_DIRECTORY_BYTES_MAX / 2 / STEPS_PER_SCAN + 1)

/* An unfinished scan returns its offset in the path, which is greater than these values. */
enum scan {
	SCAN_NO_MATCH = 0,
	SCAN_MATCH = 1,
};

/* Zero if the word has no slash. Otherwise its lowest set bit is the top bit of the first slash. */
static __always_inline __u64 find_slash(__u64 word)
{
	word ^= '/' * EACH_BYTE;
	return (word - EACH_BYTE) & ~word & 0x80 * EACH_BYTE;
}

static __always_inline __u32 bytes_before_slash(__u64 found)
{
	return ((found & -found) >> 7) * 0x0001020304050607ULL >> 56;
}

/* The end of the component that starts at `at`. Needs a slash after the path. */
static __always_inline __u32 end_of_component(struct scratch *scratch, __u64 at)
{
	__u64 found = 0;

#pragma clang loop unroll(disable)
	for (int i = 0; i < WORDS_PER_NAME; i++, at += 8) {
		/* checks the register that is used: older verifiers lose the bounds of a spilled copy */
		barrier_var(at);
		if (at > PATH_ROOM)
			break;
		found = find_slash(*(__u64 *)(scratch->text + PATH_START_MIN + at));
		if (found)
			break;
	}
	scratch->pattern.component_end = at + bytes_before_slash(found);
	return scratch->pattern.component_end;
}

/* The start of the component after the one at `at`. Global, so that a loop over it is cheap to verify. */
__attribute__((noinline)) int next_component(__u32 scratch_id, __u32 at)
{
	struct scratch *scratch = scratch_by_id(scratch_id);

	return scratch ? end_of_component(scratch, at) + 1 : PATH_ROOM;
}

/*
 * Prepends the path from `from` up to the part that is already copied, and returns the new start: beyond
 * PATTERN_ROOM if the text does not fit. The excess of the last block lands where nothing is written yet.
 */
static __always_inline __u32 prepend_literal(struct scratch *scratch, __u32 from)
{
	__u32 end = scratch->pattern.uncopied_end, start = scratch->pattern.start;
	__u32 bytes = end - from;

	if (start > PATTERN_ROOM || end > PATH_ROOM)
		return -1;

	__u64 *target = (void *)(scratch->pattern.text + PATTERN_START_MIN + start);
	__u64 *source = (void *)(scratch->text + PATH_START_MIN + end);

	scratch->pattern.start = start - bytes;
#pragma clang loop unroll(disable)
	for (__u32 done = 0; done < bytes && done < PATTERN_ROOM; done += 32) {
		target -= 4;
		source -= 4;
		target[0] = source[0];
		target[1] = source[1];
		target[2] = source[2];
		target[3] = source[3];
	}
	return scratch->pattern.start;
}

/* Prepends a star for the middle of the component from `from` to `to`, and the text after it. */
static __always_inline bool prepend_star(struct scratch *scratch, __u32 from, __u32 to, __u32 affixes)
{
	__s32 star_start = from + (affixes & AFFIX_MASK);
	__s32 star_end = to - (affixes >> SHAPE_AFFIX_BITS & AFFIX_MASK);

	if (star_start > star_end)
		return false;

	__u32 start = prepend_literal(scratch, star_end) - 2;

	barrier_var(start);
	if (start > PATTERN_ROOM)
		return false;
	*(__u16 *)(scratch->pattern.text + PATTERN_START_MIN + start) = STORED_STAR;
	scratch->pattern.start = start;
	scratch->pattern.uncopied_end = star_start;
	return true;
}

/* Prepends everything from the first wildcard on. Its component starts at `from`. */
static __always_inline bool prepend_wildcards(struct scratch *scratch, __u32 scratch_id, __u32 from,
					      __u32 shape)
{
	if (!(shape & SHAPE_STAR)) {
		scratch->pattern.uncopied_end = from;
		return true;
	}

	__u32 to = end_of_component(scratch, from);
	__u32 distance = shape >> SHAPE_DISTANCE_SHIFT & SHAPE_DISTANCE_MAX;

	scratch->pattern.uncopied_end = PATH_ROOM;
	if (distance) {
		__u32 second = to + 1;

#pragma clang loop unroll(disable)
		for (__u64 i = 1; i < SHAPE_DISTANCE_MAX; i++) {
			/* keeps the constant bound: older verifiers see no end in a countdown to zero */
			barrier_var(distance);
			if (i >= distance)
				break;
			second = next_component(scratch_id, second);
		}
		if (second >= PATH_ROOM)
			return false;
		if (shape & SHAPE_SUBTREE)
			scratch->pattern.uncopied_end = second;
		else if (!prepend_star(scratch, second, next_component(scratch_id, second) - 1,
				       shape >> SHAPE_SECOND_SHIFT))
			return false;
	}
	return prepend_star(scratch, from, to, shape);
}

/* Whether a pattern of this shape, after the scanned directory, matches. Global, to be verified once. */
__attribute__((noinline)) int matches_shape(__u32 scratch_id, __u32 list, __u32 shape)
{
	struct scratch *scratch = scratch_by_id(scratch_id);

	if (!scratch)
		return false;
	scratch->pattern.start = PATTERN_ROOM;
	scratch->text[PATH_START_MIN + PATH_ROOM] = '/';

	bool fits = prepend_wildcards(scratch, scratch_id, scratch->start + scratch->pattern.scanned, shape);

	scratch->text[PATH_START_MIN + PATH_ROOM] = 0;
	if (!fits)
		return false;

	__u32 start = prepend_literal(scratch, scratch->start);

	if (start >= PATTERN_ROOM)
		return false;

	void *key = scratch->pattern.text + PATTERN_START_MIN + start - LIST_ID_BYTES;

	*(__u32 *)key = list;
	return find_allowed(key, LIST_ID_BYTES + PATTERN_ROOM - start, PATTERN_ROOM) != 0;
}

/* Tries all shape entries of a directory. */
__attribute__((noinline)) int matches_shapes(__u32 scratch_id, __u32 list, __u32 bytes, __u64 tail)
{
	struct shape_key key = {.list = list, .directory_bytes = bytes, .directory_tail = tail};
	__u32 shape = SHAPE_MORE;

#pragma clang loop unroll(disable)
	for (int i = 0; i < SHAPES_PER_DIRECTORY && shape & SHAPE_MORE; i++) {
		key.index = i;

		__u32 *entry = bpf_map_lookup_elem(&allowed_32, &key);

		if (!entry)
			break;
		shape = *entry;
		if (matches_shape(scratch_id, list, shape))
			return true;
	}
	return false;
}

/*
 * Tries the directories after the first `from` bytes, for STEPS_PER_SCAN steps. Returns an enum scan,
 * or the offset at which to continue.
 * The verifier reads each step of a loop, but a global function only once.
 */
__attribute__((noinline)) int scan_directories(__u32 scratch_id, __u32 list, __u32 from)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	__u32 zero = 0;
	volatile __u64 *hints = bpf_map_lookup_elem(&pattern_hints, &zero);

	if (!scratch || !hints || scratch->start >= PATH_ROOM)
		return SCAN_NO_MATCH;

	char *path = scratch->text + PATH_START_MIN + scratch->start;

	*(__u64 *)(path - 8) = 0; /* pads the tail of a short directory */
	scratch->pattern.scanned = from;
#pragma clang loop unroll(disable)
	for (__u64 i = 0; i < STEPS_PER_SCAN; i++) {
		__u64 bytes = scratch->pattern.scanned;

		if (bytes >= PATTERN_DIRECTORY_BYTES_MAX)
			return SCAN_NO_MATCH;

		__u64 word = *(__u64 *)(path + bytes);
		__u64 found = find_slash(word);

		if (!found) {
			if (!(word >> 56))
				return SCAN_NO_MATCH;
			scratch->pattern.scanned = bytes + 8;
			continue;
		}
		bytes += bytes_before_slash(found) + 1;
		scratch->pattern.scanned = bytes;

		__u64 tail = *(__u64 *)(path + bytes - 8);
		__u64 hash = (tail ^ bytes << 56 ^ list) * DIRECTORY_HASH_MULTIPLIER;
		__u64 hint = hints[hash >> (64 - PATTERN_HINT_BITS)];

		if (!hint)
			continue;
		if (hint == SHAPE_MORE ? matches_shapes(scratch_id, list, bytes, tail)
				       : hint >> 32 == (__u32)hash && matches_shape(scratch_id, list, hint))
			return SCAN_MATCH;
	}
	return scratch->pattern.scanned;
}

/* Whether a pattern of the allow-list matches the path in the scratch buffer. */
static __always_inline bool matches_pattern(__u32 scratch_id, __u32 list)
{
	__u32 result = scan_directories(scratch_id, list, 0);

#pragma clang loop unroll(disable)
	for (int i = 1; result > SCAN_MATCH && i < SCANS; i++)
		result = scan_directories(scratch_id, list, result);
	return result == SCAN_MATCH;
}

#endif
