/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Code that runs without an exec of its own: the interpreter of a script, files that are mapped as
 * executable, and scripts given as arguments. What no shortcut of enforce.h passes goes to check_file.
 * Learning gets the interpreters and libraries that are not from the image.
 */
#ifndef RUNTIME_ENFORCER_FILE_CHECKS_H
#define RUNTIME_ENFORCER_FILE_CHECKS_H

#include "attachment.h"
#include "script_argument.h"
#include "violation.h"

#define PROT_READ 1
#define PROT_EXEC 4
#define MAP_SHARED 1 /* also set in MAP_SHARED_VALIDATE */
#define VM_MAYSHARE 0x80
#define READ_IMPLIES_EXEC 0x400000
#define S_IFMT 0170000
#define S_IFREG 0100000
#define S_PRIVATE 0x200 /* internal to the kernel, as the file behind shared anonymous memory is */
#define HUGETLBFS_MAGIC 0x958458f6
#define O_ACCMODE 3
#define OPEN_FOR_EXEC 0x20
/* Set on the files that an overlay opens in its layers. FMODE_BACKING has no stable value. */
#define FMODE_NOACCOUNT (1 << 29)

/*
 * The scratch buffer of each tracing program. Each load has buffers of its own. These programs are loaded
 * apart from the exec check, and those at return probes apart from those on the hooks.
 */
enum file_hook {
	HOOK_INTERPRETER,
	HOOK_MMAP,
	HOOK_MPROTECT,
	HOOK_OPEN,
};

/* A file that is used, and how. */
struct used_file {
	struct path *path;
	enum file_use use;
	bool is_shared; /* of a library: the mapping is MAP_SHARED */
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

/* Only an overlay shows what is from the image. */
static __always_inline bool learns_files(struct container *container)
{
	return container->flags & CONTAINER_LEARN && root_device(container->flags);
}

/*
 * Finds the current task's container, and returns a word with the flags of all its policies, or 0. The mount
 * namespace covers nested cgroups and cgroup v1. Its number may have been reused, which check_file detects.
 */
static __always_inline __u64 find_policies(struct found *found)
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
	if (!(found->container->flags & (CONTAINER_HAS_NEXT | CONTAINER_LEARN)))
		return policy_of(found->container);

	/* Learning needs the files that drift: Deny and libraries: Deny would check. */
	__u64 flags = learns_files(found->container) ? POLICY_DENIES_DRIFT | MAPPING_FLAGS : 0;

	if (found->container->flags & CONTAINER_HAS_NEXT)
		return (flags | combine_flags(found->slot)) << POLICY_FLAGS_SHIFT;
	return flags << POLICY_FLAGS_SHIFT | (found->container->policy ? policy_of(found->container) : 0);
}

/*
 * Whether the file is the one behind anonymous huge pages, which a JVM uses for its code with
 * -XX:+UseLargePages. That file lacks S_PRIVATE, has no directory, and is named "anon_hugepage". A memory
 * file has no directory either, but the kernel begins its name with "memfd:".
 */
static __always_inline bool is_anonymous_huge_page(struct dentry *dentry)
{
	char initial = 0;

	if (BPF_CORE_READ(dentry, d_inode, i_sb, s_magic) != HUGETLBFS_MAGIC ||
	    BPF_CORE_READ(dentry, d_parent) != dentry)
		return false;
	bpf_probe_read_kernel(&initial, sizeof(initial), BPF_CORE_READ(dentry, d_name.name));
	return initial == 'a';
}

/* Devices and anonymous memory are not checked. */
static __always_inline bool is_regular_file(struct dentry *dentry)
{
	struct inode *inode = BPF_CORE_READ(dentry, d_inode);

	return (BPF_CORE_READ(inode, i_mode) & S_IFMT) == S_IFREG &&
	       !(BPF_CORE_READ(inode, i_flags) & S_PRIVATE) && !is_anonymous_huge_page(dentry);
}

/* Reports the file in the buffer, unless it is the image's, or the runtime's in another mount namespace. */
__attribute__((noinline)) int learn_file(__u32 scratch_id, __u32 slot, __u32 use)
{
	struct subject file = {scratch_by_id(scratch_id), scratch_id};

	if (!file.scratch || is_in_other_namespace(&file) || state_of(&file) == FILE_IMAGE)
		return 0;

	__u32 flags = describe_state(&file, use);

	return send_record(scratch_id, slot, 0, REPORT(MODE_NONE, path_problem(&file), flags), false);
}

/* The slow path, with checked reads only. A violation counts for its policy, and is no exec outcome. */
static __always_inline int check_file(struct found *found, struct used_file used, enum attachment attachment,
				      __u32 scratch_id)
{
	struct path *path = used.path;
	enum file_use use = used.use;
	struct dentry *dentry = BPF_CORE_READ(path, dentry);
	struct settings *node = node_settings();

	if (!found->container || !node || !is_regular_file(dentry))
		return ALLOW;

	struct scratch *scratch = take_scratch(attachment, found->slot, &scratch_id);

	if (scratch)
		scratch->facts = (struct facts){
		    .path = path,
		    .first_slot = found->slot,
		    .other_namespace = !is_in_own_namespace(found->container),
		    .is_copy = !is_primary(attachment),
		    .is_shared = used.is_shared,
		    .path_problem =
			read_path(scratch_id, (__u64)mount_of(BPF_CORE_READ(path, mnt)), (__u64)dentry),
		};

	enum verdict verdict =
	    node->override == OVERRIDE_OFF
		? VERDICT_UNCHECKED
		: check_policies(&(struct subject){scratch, scratch_id}, use, first_binding(found), false);

	if (scratch && is_primary(attachment) && use != USE_SCRIPT && verdict != VERDICT_DENIED &&
	    learns_files(found->container))
		learn_file(scratch_id, found->slot, use);
	if (scratch)
		return_scratch(attachment, scratch);
	return answer(verdict != VERDICT_DENIED);
}

/*
 * Whether the interpreter is an emulator that the node has registered with binfmt_misc and the flag F. The
 * kernel opens only such a file with other credentials than the task's. From 6.7 on, a user namespace can
 * have handlers of its own, which are the tenant's.
 */
static __always_inline bool is_node_emulator(struct linux_binprm *bprm)
{
	struct task_struct *task = (void *)bpf_get_current_task();
	struct cred *cred = BPF_CORE_READ(task, cred);
	struct user_namespace *namespace = BPF_CORE_READ(cred, user_ns);

	if (BPF_CORE_READ(bprm, file, f_cred) == cred)
		return false;
	if (!bpf_core_field_exists(namespace->binfmt_misc))
		return true;

	int level = BPF_CORE_READ(namespace, level);

	return level == 0 || (level == 1 && !BPF_CORE_READ(namespace, binfmt_misc));
}

/* The hook runs once for the executed file, and again for each interpreter. */
static __always_inline int check_interpreter(struct linux_binprm *bprm, enum attachment attachment)
{
	struct found found = {};

	if (bprm->interp == bprm->filename)
		return ALLOW;

	struct file_pointers interpreter = read_file_pointers(bprm->file);
	__u64 policies = find_policies(&found);

	if (passes_any_file(USE_INTERPRETER, policies) ||
	    (passes_image_file(USE_INTERPRETER, policies) &&
	     is_image_file(interpreter, found.container->flags, has_typed_cast)) ||
	    is_node_emulator(bprm))
		return ALLOW;
	return check_file(&found, (struct used_file){&interpreter.file->f_path, USE_INTERPRETER, false},
			  attachment, HOOK_INTERPRETER);
}

/* With READ_IMPLIES_EXEC, the kernel adds PROT_EXEC. The LSM hook sees that, and fmod_ret does not. */
static __always_inline bool is_read_executable(void)
{
	if (has_typed_task())
		return bpf_get_current_task_btf()->personality & READ_IMPLIES_EXEC;

	struct task_struct *task = (void *)bpf_get_current_task();

	return BPF_CORE_READ(task, personality) & READ_IMPLIES_EXEC;
}

static __always_inline bool is_executable(unsigned long prot)
{
	return prot & PROT_EXEC || (prot & PROT_READ && is_read_executable());
}

static __always_inline int check_mmap(struct file *file, unsigned long flags, enum attachment attachment)
{
	struct found found = {};
	__u64 policies = find_policies(&found);

	if (passes_any_file(USE_LIBRARY, policies))
		return ALLOW;
	/*
	 * `file` is NULL for anonymous memory. From 6.2 on, the verifier can assume otherwise and remove a
	 * test, so that a plain load would crash the kernel. Only the result of the cast may be read there.
	 */
	if (has_typed_cast)
		file = TYPED(file, file);
	else if (!file)
		return ALLOW;

	if (!file->f_inode ||
	    (passes_image_file(USE_LIBRARY, policies) &&
	     is_image_file(read_file_pointers(file), found.container->flags, has_typed_cast)))
		return ALLOW;

	struct task_struct *task = (void *)bpf_get_current_task();

	/* the exec check has decided about the program itself */
	if (BPF_CORE_READ(task, mm, exe_file) == file)
		return ALLOW;
	return check_file(&found, (struct used_file){&file->f_path, USE_LIBRARY, flags & MAP_SHARED},
			  attachment, HOOK_MMAP);
}

/* A mapping holds the file of the overlay's layer. From 6.7 on, its f_path is the layer's too. */
static __always_inline int check_mprotect(struct vm_area_struct *vma, enum attachment attachment)
{
	struct found found = {};
	__u64 policies = vma->vm_file ? find_policies(&found) : 0;

	if (passes_any_file(USE_LIBRARY, policies))
		return ALLOW;

	struct file *file = BPF_CORE_READ(vma, vm_file);
	struct path *path = &file->f_path;

	if (bpf_core_field_exists(struct backing_file, user_path) &&
	    BPF_CORE_READ(file, f_mode) & FMODE_NOACCOUNT)
		path = &((struct backing_file *)file)->user_path;
	if (passes_image_file(USE_LIBRARY, policies) && read_state_at((__u64)path, found.slot) == FILE_IMAGE)
		return ALLOW;

	bool is_shared = BPF_CORE_READ(vma, vm_flags) & VM_MAYSHARE;

	return check_file(&found, (struct used_file){path, USE_LIBRARY, is_shared}, attachment,
			  HOOK_MPROTECT);
}

/* Runs for every open on the node, so the cheapest tests come first. Never denies. */
static __always_inline int report_script(struct file *file, enum attachment attachment)
{
	if (file->f_flags & (O_ACCMODE | OPEN_FOR_EXEC) || file->f_mode & FMODE_NOACCOUNT)
		return ALLOW;

	struct file_pointers script = read_file_pointers(file);
	struct found found = {};

	if (script.super_block->s_magic != OVERLAYFS_SUPER_MAGIC ||
	    !has_upper_copy(script.inode, has_typed_cast) ||
	    passes_any_file(USE_SCRIPT, find_policies(&found)) ||
	    script.super_block->s_dev != root_device(found.container->flags) ||
	    !is_script_argument((__u64)BPF_CORE_READ(file, f_path.dentry)))
		return ALLOW;
	return check_file(&found, (struct used_file){&file->f_path, USE_SCRIPT, false}, attachment,
			  HOOK_OPEN);
}

#endif
