/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* One exec: what is known about its file, and how it is answered and counted. */
#ifndef RUNTIME_ENFORCER_EXEC_H
#define RUNTIME_ENFORCER_EXEC_H

#include "cgroup.h"
#include "image.h"
#include "path.h"
#include "volume.h"

#define EPERM 1
#define ALLOW 0
#define DENY (-EPERM)

/* The verifier wants to see the two constants; without the barrier clang computes them by arithmetic. */
static __always_inline int answer(bool allowed)
{
	if (allowed)
		return ALLOW;
	barrier();
	return DENY;
}

/* How a program is attached, known when it is compiled. */
enum attachment {
	ATTACHED_LSM,
	ATTACHED_FMOD_RET, /* the only one, or the first of three */
	ATTACHED_COPY,	   /* only denies what the first one was skipped for */
};

/* Only an LSM program shares its buffers with other runs, see scratch.h. A missing buffer is counted. */
static __always_inline struct scratch *take_scratch(enum attachment attachment, __u32 slot, __u32 *id)
{
	struct scratch *scratch = attachment == ATTACHED_LSM ? scratch_claim(slot, id) : scratch_by_id(*id);

	if (!scratch)
		count(OUTCOME_NO_SCRATCH);
	return scratch;
}

static __always_inline void return_scratch(enum attachment attachment, struct scratch *scratch)
{
	if (attachment == ATTACHED_LSM)
		scratch_release(scratch);
}

static __always_inline void count_reason(__u32 reason)
{
	if (reason >= REASON_UNRESOLVED && reason <= REASON_NO_POLICY)
		count(OUTCOME_UNRESOLVED + reason - REASON_UNRESOLVED);
}

/* The primary program counts and reports an exec. A copy does only when it denies one. */
static __always_inline bool is_primary(enum attachment attachment)
{
	return attachment != ATTACHED_COPY;
}

static __always_inline bool is_check_only(struct linux_binprm *bprm)
{
	struct linux_binprm___check *check = (void *)bprm;

	return bpf_core_field_exists(struct linux_binprm___check, is_check) &&
	       BPF_CORE_READ_BITFIELD(check, is_check);
}

/* What a run knows about its exec. */
struct exec {
	struct linux_binprm *bprm;
	struct task_struct *task;
	struct mnt_namespace *namespace;
	struct settings *node;
	__u32 other_namespace; /* the task is not in the container's mount namespace */
	enum attachment attachment;
};

/* The kernel refuses writes to the file since the exec opened it, so its content cannot change any more. */
static __always_inline bool is_unchanged(struct linux_binprm *bprm, __u32 device)
{
	return is_image_file(bprm->file->f_inode, device, has_typed_cast);
}

/* `other_namespace` is stored already. */
static __always_inline void store_facts(struct exec_facts *facts, struct exec *exec, struct found *found,
					__u32 path_reason)
{
	facts->bprm = exec->bprm;
	facts->first_slot = found->slot;
	facts->root_device = root_device(found->container);
	facts->path_reason = path_reason;
	facts->override = exec->node->override;
	facts->is_check_only = is_check_only(exec->bprm);
	facts->is_copy = !is_primary(exec->attachment);
	barrier();
}

static __always_inline struct mount *mount_of_file(struct exec_facts *facts)
{
	struct linux_binprm *bprm = facts->bprm;

	return mount_of(BPF_CORE_READ(bprm, file, f_path.mnt));
}

/*
 * Whether the file is on a mount of the host's namespace, and the task is in that namespace (nsenter) or in
 * the container's (/proc/1/root).
 */
static __always_inline bool is_host_file(struct exec_facts *facts)
{
	if (facts->path_reason != (facts->other_namespace ? REASON_NONE : REASON_FOREIGN_MOUNT))
		return false;

	struct mount *mount = mount_of_file(facts);

	return BPF_CORE_READ(mount, mnt_ns, ns.inum) == host_mount_namespace;
}

static __always_inline __u32 state_of(struct exec_facts *facts)
{
	struct linux_binprm *bprm = facts->bprm;

	return read_file_state((__u64)BPF_CORE_READ(bprm, file, f_inode), facts->root_device);
}

static __always_inline bool is_on_read_only_volume(struct exec_facts *facts)
{
	return is_read_only_volume(facts->first_slot, (__u64)mount_of_file(facts));
}

/* Counts the outcome of an exec and answers it. */
static __always_inline int conclude(struct exec *exec, __u32 outcome)
{
	if (is_primary(exec->attachment)) {
		count(is_check_only(exec->bprm) ? OUTCOME_CHECK_ONLY : outcome);
	} else if (outcome == OUTCOME_DENIED && !is_check_only(exec->bprm)) {
		count(OUTCOME_CAUGHT_BY_COPY);
		count(OUTCOME_DENIED);
	}
	return answer(outcome != OUTCOME_DENIED);
}

#endif
