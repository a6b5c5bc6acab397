/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * The path of an executable from the top of the task's mount tree, built from its last component to its
 * first. Not from the task's root: a chroot inside the container must not change what a file is called.
 */
#ifndef RUNTIME_ENFORCER_PATH_H
#define RUNTIME_ENFORCER_PATH_H

#include "rules.h"
#include "scratch.h"

/* Components resolved by plain loads; deeper paths continue with checked reads. */
#define QUICK_COMPONENTS 16
#define QUICK_CALLER_COMPONENTS 8 /* fewer for a caller's path: the verifier reads each step */
#define STEPS_PER_CLIMB 16
#define CLIMBS 144 /* 2,047 components fit into a path; the mounts crossed on the way count too */

#define TWO_DOTS 0x2e2e

enum climb {
	CLIMB_MORE = 0,
	CLIMB_TOP = 1,
	CLIMB_TOO_LONG = 2,
	CLIMB_FAILED = 3,
};

static __always_inline struct mount *mount_of(struct vfsmount *mnt)
{
	return (void *)mnt - bpf_core_field_offset(struct mount, mnt);
}

/* The first 16 bytes of a name of up to 16: the kernel keeps those inside the dentry (at least 32 fit). */
static __always_inline void inline_name(struct dentry *dentry, __u64 *first, __u64 *second, bool both)
{
	if (bpf_core_field_exists(struct dentry___bytes, d_iname)) {
		/*
		 * Through a pointer of words: taken from the array, clang would read byte by byte. The
		 * relocation names an element: libbpf 1.5 rejects a load from an array of another size.
		 */
		__u64 *words = (void *)&((struct dentry___bytes *)dentry)->d_iname[0];

		*first = words[0];
		if (both)
			*second = words[1];
		/* keeps clang from merging the loads of both branches, which adds address arithmetic */
		barrier();
	} else {
		struct dentry___words *words = (void *)dentry;

		*first = words->d_shortname.words[0];
		if (both)
			*second = words->d_shortname.words[1];
	}
}

/*
 * Writes "/name" so that it ends at `end`, and returns where it starts; a start beyond PATH_ROOM means that
 * it did not fit. Positions count from the first that a path may start at. Short names are stored as whole
 * words aligned to their end: what that overwrites lies to the left and is not written yet.
 */
static __always_inline __u32 prepend_name(struct scratch *scratch, __u32 end, struct dentry *dentry)
{
	__u32 length = dentry->d_name.len;
	__u32 start = end - length - 1;
	char *room = scratch->text + PATH_START_MIN;

	if (start >= PATH_ROOM)
		return start;
	if (length <= 8) {
		__u64 first, second, *tail = (void *)(room + end - 8);

		inline_name(dentry, &first, &second, false);
		*tail = first << (-8 * length & 63);
	} else if (length <= 16) {
		__u64 first, second, *tail = (void *)(room + end - 8), *head = (void *)(room + start + 1);

		inline_name(dentry, &first, &second, true);
		*head = first;
		*tail = second << (-8 * length & 63) | (first >> 8) >> ((8 * length - 72) & 63);
	} else {
		bpf_probe_read_kernel(room + start + 1, length & 255, dentry->d_name.name);
	}
	room[start] = '/';
	return start;
}

/*
 * Kubelet keeps the files of ConfigMap, Secret, projected and downward API volumes in a directory such as
 * ..2026_03_01_08_00_00.1111111111, which differs in each pod. So the first component below the root of a
 * read-only mount is left out if it begins with ".." and is not the last. It stands from `start` to `end`.
 */
static __always_inline bool is_dotted_directory(struct scratch *scratch, __u32 start, __u32 end)
{
	return *(__u16 *)(scratch->text + PATH_START_MIN + start + 1) == TWO_DOTS && end != PATH_ROOM;
}

/*
 * Continues from scratch->mount and scratch->dentry by checked reads, up to STEPS_PER_CLIMB steps. A global
 * function, so that the verifier reads it once whatever the number of calls. At the top, scratch->mount is
 * the topmost mount.
 */
__attribute__((noinline)) int climb(__u32 scratch_id)
{
	struct scratch *scratch = scratch_by_id(scratch_id);

	if (!scratch)
		return CLIMB_FAILED;

	struct dentry *dentry = scratch->dentry;
	struct mount *mount = scratch->mount;

#pragma clang loop unroll(disable)
	for (int i = 0; i < STEPS_PER_CLIMB; i++) {
		struct dentry *parent = BPF_CORE_READ(dentry, d_parent);
		struct dentry *root = BPF_CORE_READ(mount, mnt.mnt_root);

		if (dentry == root) {
			struct mount *below = BPF_CORE_READ(mount, mnt_parent);

			if (!below)
				return CLIMB_FAILED;
			if (below == mount) {
				scratch->mount = mount;
				return CLIMB_TOP;
			}
			dentry = BPF_CORE_READ(mount, mnt_mountpoint);
			mount = below;
			continue;
		}
		/* a tree's root that is not its mount's: opened by handle, or moved out of the mount */
		if (dentry == parent)
			return CLIMB_FAILED;

		__u32 length = BPF_CORE_READ(dentry, d_name.len) & 255;
		__u32 start = scratch->start - length - 1;
		char *room = scratch->text + PATH_START_MIN;

		if (start >= PATH_ROOM)
			return CLIMB_TOO_LONG;
		bpf_probe_read_kernel(room + start + 1, length, BPF_CORE_READ(dentry, d_name.name));
		room[start] = '/';
		/* through memory, so that the verifier sees one state per step and not one per length */
		if (parent == root && mount == scratch->file_mount &&
		    is_dotted_directory(scratch, start, scratch->start) &&
		    BPF_CORE_READ(mount, mnt.mnt_flags) & MNT_READONLY)
			scratch->shortened = true;
		else
			scratch->start = start;
		barrier();
		dentry = parent;
	}
	scratch->dentry = dentry;
	scratch->mount = mount;
	return CLIMB_MORE;
}

/*
 * Whether the mount is mounted on "/" of the namespace, as the root of a container is. On Linux 7.3, one
 * more mount can lie in between: the namespace's root is then an empty nullfs.
 */
static __always_inline bool is_root_mount(struct mount *mount, struct mount *top)
{
	if (!has_typed_cast)
		return BPF_CORE_READ(mount, mnt_parent) == top &&
		       BPF_CORE_READ(mount, mnt_mountpoint) == top->mnt.mnt_root;

	struct mount *typed = TYPED(mount, mount);
	struct mount *below = typed->mnt_parent;

	if (typed->mnt_mountpoint != below->mnt.mnt_root)
		return false;
	return below == top || (below->mnt_parent == top && below->mnt_mountpoint == top->mnt.mnt_root);
}

/* Climbs from scratch->dentry to the top. A global function, so that the verifier reads its loop once. */
__attribute__((noinline)) int climb_to_top(__u32 scratch_id)
{
	int result = CLIMB_MORE;

#pragma clang loop unroll(disable)
	for (int i = 0; i < CLIMBS && result == CLIMB_MORE; i++)
		result = climb(scratch_id);
	return result;
}

/*
 * Builds the path of `file` in the scratch buffer. Returns REASON_NONE if the path names the file: its mount
 * belongs to `namespace`, its tree ends at the root of that namespace, and it is not unlinked. Otherwise
 * returns the reason, and the buffer holds the part that could be read, for the record. With `own_only`,
 * nothing is read of a file that belongs to another namespace.
 */
static __always_inline __u32 build_path(struct scratch *scratch, __u32 scratch_id, struct file *file,
					struct mnt_namespace *namespace, const bool own_only)
{
	struct dentry *dentry = file->f_path.dentry;
	struct vfsmount *vfsmount = file->f_path.mnt;
	struct dentry *root = vfsmount->mnt_root;
	struct mount *mount = mount_of(vfsmount);
	__u32 start = PATH_ROOM;
	bool foreign = false;
	/* An update of a volume unlinks a file that subPath has mounted. The mount still names it. */
	void *linked = dentry == root ? root : (void *)dentry->d_hash.pprev;
	bool is_on_root = own_only && is_root_mount(mount, namespace->root);

	if (own_only && !is_on_root && BPF_CORE_READ(mount, mnt_ns) != namespace)
		return REASON_FOREIGN_MOUNT;
	scratch->shortened = false;
#pragma clang loop unroll(disable)
	for (int i = 0; i < (own_only ? QUICK_CALLER_COMPONENTS : QUICK_COMPONENTS) && dentry != root; i++) {
		struct dentry *parent = dentry->d_parent;

		if (dentry == parent)
			break;

		__u32 longer = prepend_name(scratch, start, dentry);

		if (longer >= PATH_ROOM) {
			scratch->start = start;
			return REASON_TOO_LONG;
		}
		dentry = parent;
		if (parent == root) {
			if (is_dotted_directory(scratch, longer, start) && vfsmount->mnt_flags & MNT_READONLY)
				scratch->shortened = true;
			else
				start = longer;
			break;
		}
		start = longer;
	}
	/* Reloaded, so that the verifier continues with one state, and not with one for each length. */
	scratch->start = start;
	barrier();

	if (dentry != root && scratch->start == PATH_ROOM) {
		/* a memfd: no directory, an internal mount, and a name that the tenant chose */
		start = prepend_name(scratch, PATH_ROOM, dentry);
		if (start < PATH_ROOM)
			scratch->start = start;
		return REASON_MEMFD;
	}
	if (dentry != root || !(own_only ? is_on_root : is_root_mount(mount, namespace->root))) {
		foreign = BPF_CORE_READ(mount, mnt_ns) != namespace;
		scratch->dentry = dentry;
		scratch->mount = mount;
		scratch->file_mount = mount;

		int result = climb_to_top(scratch_id);

		barrier();
		if (result == CLIMB_TOO_LONG)
			return REASON_TOO_LONG;
		/* a tree that is unmounted during the climb ends early and must not pass for a short path */
		if (result != CLIMB_TOP || (!foreign && scratch->mount != namespace->root))
			return REASON_UNRESOLVED;
	}
	/* `denied` trusts the path of a deleted file, but a foreign mount could have chosen that path. */
	if (!linked)
		return foreign ? REASON_UNRESOLVED : REASON_UNLINKED;
	if (foreign)
		return REASON_FOREIGN_MOUNT;
	return PATH_ROOM - scratch->start > path_bytes_max ? REASON_TOO_LONG : REASON_NONE;
}

/* Like build_path, with checked reads only: slower, but its arguments are plain addresses. */
__attribute__((noinline)) int read_path(__u32 scratch_id, __u64 mount_address, __u64 dentry_address)
{
	struct scratch *scratch = scratch_by_id(scratch_id);
	struct task_struct *task = (void *)bpf_get_current_task();
	struct mnt_namespace *namespace = BPF_CORE_READ(task, nsproxy, mnt_ns);
	struct mount *mount = (void *)mount_address;
	struct dentry *dentry = (void *)dentry_address;
	bool is_mount_root = dentry == BPF_CORE_READ(mount, mnt.mnt_root);

	if (!scratch)
		return REASON_NO_SCRATCH;
	scratch->shortened = false;
	if (!is_mount_root && dentry == BPF_CORE_READ(dentry, d_parent)) {
		__u64 length = BPF_CORE_READ(dentry, d_name.len) & 255;
		__u64 start = PATH_ROOM - 1 - length;

		barrier_var(start);
		start &= PATH_ROOM - 1;
		scratch->start = start;
		scratch->text[PATH_START_MIN + start] = '/';
		bpf_probe_read_kernel(scratch->text + PATH_START_MIN + start + 1, length,
				      BPF_CORE_READ(dentry, d_name.name));
		return REASON_MEMFD;
	}
	scratch->start = PATH_ROOM;
	scratch->dentry = dentry;
	scratch->mount = mount;
	scratch->file_mount = mount;

	int result = climb_to_top(scratch_id);

	barrier();
	if (result == CLIMB_TOO_LONG || PATH_ROOM - scratch->start > path_bytes_max)
		return REASON_TOO_LONG;
	if (result != CLIMB_TOP)
		return REASON_UNRESOLVED;
	if (BPF_CORE_READ(mount, mnt_ns) != namespace)
		return REASON_FOREIGN_MOUNT;
	if (scratch->mount != BPF_CORE_READ(namespace, root))
		return REASON_UNRESOLVED;
	return is_mount_root || BPF_CORE_READ(dentry, d_hash.pprev) ? REASON_NONE : REASON_UNLINKED;
}

#endif
