/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Checks that a preemptible kernel cannot skip, for nodes without the BPF LSM (Linux 6.2 and later).
 *
 * The kernel skips a tracing program only while another task is preempted inside it. At the entry of a
 * function that has a return probe, the kernel calls pre_handler_kretprobe with preemption off. So a program
 * on pre_handler_kretprobe always runs, but it cannot make the call fail. A check therefore has three steps:
 *
 * 1. At the "first" probe, which is on the security hook, the deciding program checks, counts and reports the
 *    call. If the call is forbidden, the program leaves a "note" in the task's storage.
 * 2. An "answer" is an fmod_ret program that turns the note into an error. It can be skipped, so each hook
 *    has several.
 * 3. The "last" probe is on a function that the call reaches only if no answer has stopped it. If the note is
 *    still there, the deciding program kills the process.
 */
#ifndef RUNTIME_ENFORCER_RETURN_PROBES_H
#define RUNTIME_ENFORCER_RETURN_PROBES_H

#include "attachment.h"
#include "events.h"
#include "self_test.h"

#define SIGKILL 9
/* The general registers at the start of struct pt_regs: all of them on x86-64, and x0 to x14 on arm64. */
#define CALL_REGISTERS 15

/*
 * The cookie of a first probe is probe_cookie + 2 * its enum probed_hook, and that of a last probe is one
 * more. The value is random for each load, so that a program ignores the probes of other agents.
 */
const volatile __u32 probe_cookie = 0;

/* task -> identify_call() of its forbidden call, until the call is answered; 0: none */
struct {
	__uint(type, BPF_MAP_TYPE_TASK_STORAGE);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, int);
	__type(value, __u32);
} notes SEC(".maps");

/* enum probed_hook -> identify_call() of the self-test at the first probe, then PROBE_TEST_PASSED */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, PROBED_HOOK_COUNT);
	__type(key, __u32);
	__type(value, __u32);
} probe_tests SEC(".maps");

/*
 * A hash of the registers with which the task entered its system call. It is never 0 or PROBE_TEST_PASSED.
 *
 * A note stays behind if something else ends its call, such as AppArmor. The first probe of the next call
 * replaces it, but that probe may be disarmed or already detached. The hash then keeps the old note from
 * failing or killing an allowed call.
 */
__attribute__((noinline)) int identify_call(void)
{
	__u64 registers[CALL_REGISTERS];
	__u64 hash = 0;

	bpf_probe_read_kernel(registers, sizeof(registers),
			      (void *)bpf_task_pt_regs(bpf_get_current_task_btf()));
	for (int i = 0; i < CALL_REGISTERS; i++)
		hash = mix(hash, registers[i]);
	return hash | 2;
}

static __always_inline __u32 *find_note(__u64 flags)
{
	return bpf_task_storage_get(&notes, bpf_get_current_task_btf(), 0, flags);
}

/* Removes the task's note, and returns whether the note forbids the current call. */
static __always_inline bool take_note(void)
{
	__u32 *note = find_note(0);

	if (!note || !*note)
		return false;

	bool is_current = *note == (__u32)identify_call();

	*note = 0;
	return is_current;
}

static __always_inline void kill_process(void)
{
	count_in(&further_outcomes,
		 bpf_send_signal(SIGKILL) ? FURTHER_OUTCOME_KILL_FAILED : FURTHER_OUTCOME_KILLED);
}

/* Stores the result of a check for the answers, in place of the note of an earlier call. */
static __always_inline void note_result(int result)
{
	__u32 *note = result == ALLOW ? find_note(0) : find_note(BPF_LOCAL_STORAGE_GET_F_CREATE);

	if (note)
		*note = result == ALLOW ? 0 : identify_call();
	else if (result != ALLOW)
		kill_process();
}

/* The cookie of the probe that was hit. For a probe without a BPF program, the result has no meaning. */
static __always_inline __u64 read_cookie(__u64 *context)
{
	__u64 kprobe = 0;

	/* The argument is read as a number, because the verifier allows no negative offset from a pointer. */
	bpf_get_func_arg(context, 0, &kprobe);

	struct trace_kprobe *probe =
	    TYPED(trace_kprobe, kprobe - bpf_core_field_offset(struct trace_kprobe, rp.kp));
	void *programs = probe->tp.event->call.prog_array;
	struct bpf_prog_array_item *item = programs + bpf_core_type_size(struct bpf_prog_array);

	/* The cookie shares a union with a pointer, so it is read through a type that begins with a number.
	 */
	return TYPED(timespec64, &item->bpf_cookie)->tv_sec;
}

/* Shows the agent that the first and the last probe of a hook see the same call. */
static __always_inline void answer_probe_test(__u32 hook, bool is_last)
{
	struct settings *node = node_settings();

	if (!node || !node->self_test)
		return;

	__u32 *test = bpf_map_lookup_elem(&probe_tests, &hook);

	if (!test)
		return;
	if (is_last) {
		if (*test == (__u32)identify_call())
			*test = PROBE_TEST_PASSED;
	} else if (is_self_test(node, bpf_get_current_task_btf())) {
		*test = identify_call();
	}
}

/*
 * Begins a deciding program, which runs for every return probe of the node. Returns whether the hook's first
 * probe was hit. At the hook's last probe, it kills a process whose forbidden call got no answer.
 */
static __always_inline bool handle_probe(__u64 *context, enum probed_hook hook)
{
	__u64 step = read_cookie(context) - probe_cookie - 2 * hook;

	if (step > 1)
		return false;
	answer_probe_test(hook, step);
	if (step && take_note())
		kill_process();
	return !step;
}

/* One of the first three arguments of the probed function. */
static __always_inline __u64 probed_argument(__u64 *context, const int index)
{
	struct pt_regs___x86 *x86 = (void *)context[1];
	struct pt_regs___arm64 *arm64 = (void *)context[1];

	if (bpf_core_field_exists(struct pt_regs___x86, di)) {
		__u64 value = index == 0 ? x86->di : index == 1 ? x86->si : x86->dx;

		barrier(); /* keeps clang from merging the loads of both branches */
		return value;
	}
	return index == 0 ? arm64->regs[0] : index == 1 ? arm64->regs[1] : arm64->regs[2];
}

/* The program of a probe does nothing. It keeps the probe in place and carries the cookie. */
#define RETURN_PROBE(NAME, FUNCTION)                                                                         \
	SEC("?kretprobe/" #FUNCTION) int NAME(void *context)                                                 \
	{                                                                                                    \
		return 0;                                                                                    \
	}

/* An answer that only reads the note. It is short, so a task is rarely preempted inside it. */
#define SHORT_ANSWER(NAME, FUNCTION)                                                                         \
	SEC("?fmod_ret/" #FUNCTION) int NAME(void *context)                                                  \
	{                                                                                                    \
		return answer(!take_note());                                                                 \
	}

#endif
