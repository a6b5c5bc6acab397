/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/* The answers to the questions of rules.h, from the kernel's objects and the maps. */
#ifndef RUNTIME_ENFORCER_FACTS_H
#define RUNTIME_ENFORCER_FACTS_H

#include "conditions.h"
#include "entering.h"
#include "init_file.h"
#include "shell_command.h"
#include "volume.h"

/* A buffer that holds the path and the facts of a file; NULL if none was free. */
struct subject {
	struct scratch *scratch;
	__u32 scratch_id;
};

static __always_inline struct facts *facts_of(struct subject *file)
{
	return &file->scratch->facts;
}

static __always_inline bool has_facts(struct subject *file)
{
	return file->scratch;
}

static __always_inline enum reason path_problem(struct subject *file)
{
	return facts_of(file)->path_problem;
}

static __always_inline bool is_shortened(struct subject *file)
{
	return file->scratch->shortened;
}

static __always_inline bool is_in_other_namespace(struct subject *file)
{
	return facts_of(file)->other_namespace;
}

static __always_inline struct mount *mount_of_file(struct subject *file)
{
	struct path *path = facts_of(file)->path;

	return mount_of(BPF_CORE_READ(path, mnt));
}

/*
 * Whether the file is on a mount of the host's namespace, and the task is in that namespace (nsenter) or in
 * the container's (/proc/1/root).
 */
static __always_inline bool is_host_file(struct subject *file)
{
	if (path_problem(file) != (is_in_other_namespace(file) ? REASON_NONE : REASON_FOREIGN_MOUNT))
		return false;

	struct mount *mount = mount_of_file(file);

	return BPF_CORE_READ(mount, mnt_ns, ns.inum) == host_mount_namespace;
}

/* Global, so that the verifier reads it once. */
__attribute__((noinline)) int read_state_at(__u64 path_address, __u32 slot)
{
	struct container *container = bpf_map_lookup_elem(&containers, &slot);
	struct path *path = (void *)path_address;

	return container ? read_file_state((__u64)BPF_CORE_READ(path, dentry), container->flags)
			 : FILE_MODIFIED;
}

static __always_inline enum file_state state_of(struct subject *file)
{
	struct facts *facts = facts_of(file);

	if (facts->state == FILE_UNKNOWN)
		facts->state = read_state_at((__u64)facts->path, facts->first_slot);
	barrier(); /* reloaded, so that the verifier does not follow each value */
	return facts->state;
}

static __always_inline bool is_on_read_only_volume(struct subject *file)
{
	return !is_in_other_namespace(file) &&
	       is_read_only_volume(facts_of(file)->first_slot, (__u64)mount_of_file(file));
}

static __always_inline enum init_file init_file_of(struct subject *file)
{
	struct path *path = facts_of(file)->path;

	if (is_in_other_namespace(file))
		return INIT_FILE_NONE;
	return read_init_file(facts_of(file)->first_slot, (__u64)mount_of_file(file),
			      (__u64)BPF_CORE_READ(path, dentry, d_inode));
}

static __always_inline bool is_shared_mapping(struct subject *file)
{
	return facts_of(file)->is_shared;
}

static __always_inline bool has_exact_entry(struct subject *file, __u64 policy)
{
	return is_listed(file->scratch, list_of(policy));
}

static __always_inline bool has_pattern(struct subject *file, __u64 policy)
{
	return matches_pattern(file->scratch_id, list_of(policy));
}

static __always_inline bool has_marked_entry(struct subject *file, __u64 policy, __u32 mark)
{
	return is_marked(file->scratch, file->scratch_id, policy, mark);
}

static __always_inline enum caller kind_of_caller(struct subject *file)
{
	return caller_of(facts_of(file)->first_slot);
}

/* Every exec under shells: Deny asks this, so the lookup is inlined. */
static __always_inline bool is_shell(struct subject *file, __u64 policy)
{
	return is_name_marked(file->scratch, list_of(policy), SHELL_NAME_MARK_BYTE);
}

/*
 * Whether the file has hard links. On an overlay, each hard link of a lower file gets an inode of its own
 * with a link count of 1. Such an inode is recognised by being in no hash table.
 */
static __always_inline bool has_several_links(struct subject *file)
{
	struct path *path = facts_of(file)->path;
	struct inode *inode;

	if (has_typed_cast) {
		path = TYPED(path, path);
		inode = path->dentry->d_inode;
		return inode->i_nlink > 1 ||
		       (!inode->i_hash.pprev && inode->i_sb->s_magic == OVERLAYFS_SUPER_MAGIC);
	}
	inode = BPF_CORE_READ(path, dentry, d_inode);
	return BPF_CORE_READ(inode, i_nlink) > 1 ||
	       (!BPF_CORE_READ(inode, i_hash.pprev) &&
		BPF_CORE_READ(inode, i_sb, s_magic) == OVERLAYFS_SUPER_MAGIC);
}

/* A hard link of busybox, such as /bin/ls, is a shell if argv[0] is `sh`. */
static __always_inline bool is_started_as_shell(struct subject *file, __u64 policy)
{
	return has_several_links(file) && has_started_name_of_shell(file->scratch_id, list_of(policy));
}

static __always_inline bool is_harmless_applet(struct subject *file, __u64 policy)
{
	return is_started_as_applet(file->scratch_id, list_of(policy));
}

static __always_inline bool descends_from_runtime(struct subject *file)
{
	return has_entering_mark(facts_of(file)->first_slot);
}

/* Returns the second buffer with the caller's path, or NULL if that path does not name its file. */
static __always_inline struct scratch *find_caller(__u32 id)
{
	return (has_typed_task() ? build_caller_path(id) : read_caller_path(id)) ? 0 : scratch_by_id(id);
}

static __always_inline bool is_caller_restricted(struct subject *file, __u64 policy)
{
	__u32 id = second_id(file->scratch_id);
	struct scratch *caller = find_caller(id);

	return caller && is_marked(caller, id, policy, RESTRICTED_MARK_BYTE);
}

/*
 * Whether the caller is a shell or a wrapper. If all of coreutils is one file, `split` runs the same file as
 * `env`. The name of the task then distinguishes the two.
 */
static __always_inline bool is_launcher(__u32 caller_id, __u32 list)
{
	return has_marked_name(caller_id, list, LAUNCHER_NAME_MARK_BYTE) &&
	       !(has_marked_name(caller_id, list, MULTI_CALL_TOOLS_MARK_BYTE) &&
		 has_marked_task_name(list, STARTING_TOOL_MARK_BYTE));
}

static __always_inline bool is_shell_caller(struct subject *file, __u64 policy)
{
	__u32 id = second_id(file->scratch_id);
	struct scratch *caller = find_caller(id);

	return caller &&
	       (is_launcher(id, list_of(policy)) || is_marked(caller, id, policy, SHELL_CALLER_MARK_BYTE));
}

static __always_inline bool is_caller_changed(struct subject *file)
{
	return has_changed_caller(facts_of(file)->first_slot);
}

static __always_inline bool lists_command(struct subject *file, __u64 policy, __u32 mark)
{
	return is_command_listed(file->scratch_id, list_of(policy), mark);
}

static __always_inline bool lists_shell_command(struct subject *file, __u64 policy)
{
	struct facts *facts = facts_of(file);

	if (!facts->has_listed_text)
		facts->has_listed_text = is_shell_command_listed(file->scratch_id, list_of(policy));
	barrier();
	return facts->has_listed_text;
}

static __always_inline enum verdict deny(struct subject *file, enum reason reason)
{
	facts_of(file)->reason = reason;
	return VERDICT_DENIED;
}

#endif
