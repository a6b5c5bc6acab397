/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Code that runs without an exec of its own: the interpreter of a script, files that are mapped as
 * executable, and scripts given as arguments. Files of the image pass on a fast path; all others go to
 * check_file.
 */
#ifndef RUNTIME_ENFORCER_FILE_CHECKS_H
#define RUNTIME_ENFORCER_FILE_CHECKS_H

#include "decide.h"
#include "script_argument.h"

#define PROT_READ 1
#define PROT_EXEC 4
#define READ_IMPLIES_EXEC 0x400000
#define S_IFMT 0170000
#define S_IFREG 0100000
#define S_PRIVATE 0x200 /* internal to the kernel, as the file behind shared anonymous memory is */
#define O_ACCMODE 3
#define OPEN_FOR_EXEC 0x20
/* Set on the files that an overlay opens in its layers. FMODE_BACKING has no stable value. */
#define FMODE_NOACCOUNT (1 << 29)

#define MAPPING_FLAGS (POLICY_DENIES_LIBRARIES | POLICY_DENIES_MEMORY_FILES)

/* The scratch buffer of each fmod_ret program. They are loaded apart from the exec check, with buffers of
 * their own. */
enum file_hook {
	HOOK_INTERPRETER,
	HOOK_MMAP,
	HOOK_MPROTECT,
	HOOK_OPEN,
};

/* Like is_own_namespace, for the current task and with checked reads. */
static __always_inline bool is_in_own_namespace(struct container *container)
{
	struct task_struct *task = (void *)bpf_get_current_task();
	struct mnt_namespace *namespace = BPF_CORE_READ(task, nsproxy, mnt_ns);
	__u64 serial = 0;

	bpf_probe_read_kernel(&serial, sizeof(serial), namespace_serial(namespace));
	return container->namespace_serial == (__u32)serial;
}

/*
 * Finds the current task's container, and returns the flags of its policies; 0 if there is none. The mount
 * namespace covers nested cgroups and cgroup v1. Its number may have been reused, which check_file detects.
 */
static __always_inline __u32 find_policy_flags(struct found *found)
{
	__u64 cgroup = cgroup_version == 2 ? bpf_get_current_cgroup_id() : -1;

	if (!find_likely_slot(found, cgroup)) {
		__u32 number = current_namespace_number();

		if (number == host_mount_namespace)
			return 0;
		if (!find_slot(found, bpf_map_lookup_elem(&mount_namespaces, &number)))
			find_slot(found, bpf_map_lookup_elem(&cgroups, &cgroup));
	}
	if (!found->container)
		return 0;
	if (found->container->flags & CONTAINER_HAS_NEXT)
		return combine_flags(found->slot);
	return policy_of(found->container) >> POLICY_FLAGS_SHIFT;
}

/* Whether a policy lets the file pass whatever its path is, apart from denied paths. */
static __always_inline bool is_exempt(struct checked_file *file, __u64 policy)
{
	if (file->state <= FILE_IMAGE ||
	    !has_flag(policy, file->use == USE_LIBRARY ? MAPPING_FLAGS : POLICY_DENIES_DRIFT))
		return true;
	/* The runtime maps its own libraries from the container's cgroup, before it enters the mount
	 * namespace. */
	if (file->other_namespace)
		return file->state == FILE_VOLUME ||
		       has_flag(policy, POLICY_OTHER_MOUNT_NAMESPACES_UNCHECKED);
	return file->read_only_volume && has_flag(policy, POLICY_ALLOWS_READ_ONLY_VOLUMES);
}

static __always_inline bool checks_denied(struct checked_file *file, __u64 policy)
{
	return file->use == USE_INTERPRETER && has_flag(policy, POLICY_HAS_DENIED);
}

static __always_inline bool needs_path(struct checked_file *file, __u64 policy)
{
	return checks_denied(file, policy) || !is_exempt(file, policy);
}

/* Advances to the first policy that needs the path. False if none does. */
static __always_inline bool skip_exempting(struct checked_file *file, struct binding *binding)
{
	FOR_EACH_BINDING (binding)
		if (needs_path(file, binding->policy))
			return true;
	return false;
}

/* Returns why the file violates a policy, or REASON_NONE. Its path is in the buffer. */
static __always_inline __u32 file_reason(struct checked_file *file, __u64 policy, __u32 scratch_id)
{
	__u32 reason = file->path_reason;

	if (checks_denied(file, policy) && may_be_denied(policy, reason) &&
	    has_entry(scratch_id, policy, DENIED_MARK_BYTE))
		return REASON_DENIED;
	if (is_exempt(file, policy) && !(checks_denied(file, policy) && is_incomplete(reason)))
		return REASON_NONE;
	if (file->use == USE_LIBRARY) {
		if (!has_flag(policy,
			      reason == REASON_MEMFD ? POLICY_DENIES_MEMORY_FILES : POLICY_DENIES_LIBRARIES))
			return REASON_NONE;
		/* some programs unlink a temporary library before they map it */
		if (!file->other_namespace && (!reason || reason == REASON_UNLINKED) &&
		    has_entry(scratch_id, policy, LIBRARY_MARK_BYTE))
			return REASON_NONE;
	}
	if (file->other_namespace)
		return REASON_OTHER_MOUNT_NAMESPACE;

	struct mount *mount = file->mount;

	if (reason == REASON_FOREIGN_MOUNT && BPF_CORE_READ(mount, mnt_ns, ns.inum) == host_mount_namespace)
		return has_flag(policy, POLICY_ALLOWS_HOST_FILES) ? REASON_NONE : reason | OF_HOST_FILE;
	if (reason)
		return reason;
	if (file->state != FILE_VOLUME)
		return REASON_CHANGED;
	if (has_flag(policy, POLICY_HAS_RESTRICTED_PROGRAMS) &&
	    has_entry(scratch_id, policy, RESTRICTED_MARK_BYTE))
		return REASON_NONE;
	return has_entry(scratch_id, policy, 0) ? REASON_NONE : REASON_UNLISTED;
}

/* Checks a file against the policy of `slot`, and reports a violation. Returns whether the file may be used.
 */
__attribute__((noinline)) int check_file_policy(__u32 scratch_id, __u32 slot, __u64 policy, __u32 override)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct binding binding = {bpf_map_lookup_elem(&containers, &slot), policy, slot};

	if (!scratch || !binding.container)
		return false;

	struct checked_file *file = &scratch->file;
	__u32 reason = needs_path(file, policy) ? file_reason(file, policy, scratch_id) : REASON_NONE;

	if (!reason)
		return true;

	__u32 mode = file->use == USE_SCRIPT ? MODE_MONITOR : mode_of(&binding, override);

	reason |= OF_FILE(file->state, file->use) | (file->read_only_volume ? OF_READ_ONLY_VOLUME : 0);
	send_record(scratch_id, slot, (__u32)policy, REPORT(EVENT_VIOLATION, mode, reason), false);
	count_violation(slot);
	return mode == MODE_MONITOR;
}

/* Devices and anonymous memory are not checked. */
static __always_inline bool is_regular_file(struct inode *inode)
{
	return (BPF_CORE_READ(inode, i_mode) & S_IFMT) == S_IFREG &&
	       !(BPF_CORE_READ(inode, i_flags) & S_PRIVATE);
}

/* The slow path, with checked reads only. A violation counts for its policy, and not among the exec outcomes.
 */
static __always_inline int check_file(struct found *found, struct path *path, enum file_use use,
				      enum attachment attachment, __u32 scratch_id)
{
	struct dentry *dentry = BPF_CORE_READ(path, dentry);
	struct inode *inode = BPF_CORE_READ(dentry, d_inode);
	__u32 zero = 0;
	struct settings *node = bpf_map_lookup_elem(&settings, &zero);
	struct checked_file file = {
	    .mount = mount_of(BPF_CORE_READ(path, mnt)),
	    .state = read_file_state((__u64)inode, root_device(found->container)),
	    .use = use,
	};

	if (!node || node->override == OVERRIDE_OFF || (file.state <= FILE_IMAGE && use != USE_INTERPRETER) ||
	    !is_regular_file(inode))
		return ALLOW;
	file.other_namespace = !is_in_own_namespace(found->container);
	file.read_only_volume = file.state == FILE_VOLUME && !file.other_namespace &&
				is_read_only_volume(found->slot, (__u64)file.mount);

	struct binding binding = first_binding(found);

	if (!skip_exempting(&file, &binding))
		return ALLOW;

	struct scratch *scratch = take_scratch(attachment, found->slot, &scratch_id);
	bool allowed = true;

	if (!scratch)
		return answer(check_without_scratch(binding.slot, node->override) == OUTCOME_MONITORED ||
			      use == USE_SCRIPT);
	file.path_reason = read_path(scratch_id, (__u64)file.mount, (__u64)dentry);
	scratch->file = file;
	barrier();
	FOR_EACH_BINDING (&binding)
		allowed &= !!check_file_policy(scratch_id, binding.slot, binding.policy, node->override);
	return_scratch(attachment, scratch);
	return answer(allowed);
}

/* The hook runs once for the executed file, and again for each interpreter. */
static __always_inline int check_interpreter(struct linux_binprm *bprm, enum attachment attachment)
{
	struct found found = {};

	if (bprm->interp == bprm->filename)
		return ALLOW;

	__u32 flags = find_policy_flags(&found);

	if (!(flags & (POLICY_DENIES_DRIFT | POLICY_HAS_DENIED)) ||
	    (!(flags & POLICY_HAS_DENIED) && is_unchanged(bprm, root_device(found.container))))
		return ALLOW;
	return check_file(&found, &bprm->file->f_path, USE_INTERPRETER, attachment, HOOK_INTERPRETER);
}

/* The LSM hook gets the protection after the kernel has applied this; fmod_ret gets the requested one. */
static __always_inline bool is_read_executable(void)
{
	if (has_typed_task())
		return bpf_get_current_task_btf()->personality & READ_IMPLIES_EXEC;

	struct task_struct *task = (void *)bpf_get_current_task();

	return BPF_CORE_READ(task, personality) & READ_IMPLIES_EXEC;
}

static __always_inline int check_mmap(struct file *file, enum attachment attachment)
{
	struct found found = {};

	if (!(find_policy_flags(&found) & MAPPING_FLAGS))
		return ALLOW;
	/*
	 * `file` is NULL for anonymous memory. From 6.2 on, the verifier can assume otherwise and remove a
	 * test, so that a plain load would crash the kernel. Only the result of the cast may be read there.
	 */
	if (has_typed_cast)
		file = bpf_rdonly_cast(file, bpf_core_type_id_kernel(struct file));
	else if (!file)
		return ALLOW;

	struct inode *inode = file->f_inode;

	if (!inode || is_image_file(inode, root_device(found.container), has_typed_cast))
		return ALLOW;

	struct task_struct *task = (void *)bpf_get_current_task();

	/* the exec check has decided about the program itself */
	if (BPF_CORE_READ(task, mm, exe_file) == file)
		return ALLOW;
	return check_file(&found, &file->f_path, USE_LIBRARY, attachment, HOOK_MMAP);
}

/* A mapping holds the file of the overlay's layer. From 6.7 on, its f_path is the layer's too. */
static __always_inline int check_mprotect(struct vm_area_struct *vma, enum attachment attachment)
{
	struct found found = {};

	if (!vma->vm_file || !(find_policy_flags(&found) & MAPPING_FLAGS))
		return ALLOW;

	struct file *file = BPF_CORE_READ(vma, vm_file);
	struct path *path = &file->f_path;

	if (bpf_core_field_exists(struct backing_file, user_path) &&
	    BPF_CORE_READ(file, f_mode) & FMODE_NOACCOUNT)
		path = &((struct backing_file *)file)->user_path;
	return check_file(&found, path, USE_LIBRARY, attachment, HOOK_MPROTECT);
}

/* Runs for every open on the node, so the cheapest tests come first. Never denies. */
static __always_inline int report_script(struct file *file, enum attachment attachment)
{
	if (file->f_flags & (O_ACCMODE | OPEN_FOR_EXEC) || file->f_mode & FMODE_NOACCOUNT)
		return ALLOW;

	struct inode *inode = file->f_inode;
	struct found found = {};

	if (inode->i_sb->s_magic != OVERLAYFS_SUPER_MAGIC || !has_upper_copy(inode, has_typed_cast) ||
	    !(find_policy_flags(&found) & POLICY_DENIES_DRIFT) ||
	    inode->i_sb->s_dev != root_device(found.container) ||
	    !is_script_argument((__u64)BPF_CORE_READ(file, f_path.dentry)))
		return ALLOW;
	return check_file(&found, &file->f_path, USE_SCRIPT, attachment, HOOK_OPEN);
}

#endif
