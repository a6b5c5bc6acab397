/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Is a file the image's own? It is if it lies on the container's root overlay, has no copy in the upper
 * layer, and none of its directories was renamed. The overlay is identified by its device, because a
 * container can mount overlays of its own.
 *
 * overlayfs is usually a module, whose types CO-RE cannot rely on. Its struct ovl_inode embeds the inode
 * between the fields of struct ovl_fields and `__upperdentry`.
 */
#ifndef RUNTIME_ENFORCER_IMAGE_H
#define RUNTIME_ENFORCER_IMAGE_H

#include "abi.h"
#include "kernel_types.h"

#define OVERLAYFS_SUPER_MAGIC 0x794c7630
#define OVL_UPPERDATA 0x08 /* the content was copied */
#define OVL_CONST_INO 0x10 /* the file has an origin in a lower layer */

#define DIRECTORIES_MAX 64

struct ovl_fields {
	const char *redirect; /* of a renamed directory: its path in the image */
	__u64 version;
	unsigned long flags;
};

/*
 * The pointers that lead from an open file to its file system.
 *
 * Newer kernels treat the arguments of an LSM hook, the current task and some of their fields as "trusted".
 * When a program loads a pointer through a trusted one, the verifier searches all types of the kernel by
 * name, up to four times, and does so again for every branch that leads to the load. Each search delays the
 * agent's start by more than a million instructions. So a program reads these pointers before it branches.
 */
struct file_pointers {
	struct file *file;
	struct inode *inode;
	struct super_block *super_block;
};

/* The verifier must know the type of `file`. */
static __always_inline struct file_pointers read_file_pointers(struct file *file)
{
	return (struct file_pointers){file, file->f_inode, file->f_inode->i_sb};
}

static __always_inline __u32 root_device(__u32 container_flags)
{
	return container_flags >> CONTAINER_DEVICE_SHIFT;
}

/* Returns false if the fields cannot be read. */
static __always_inline bool read_ovl_fields(struct ovl_fields *fields, struct inode *inode)
{
	return !bpf_probe_read_kernel(fields, sizeof(*fields), (void *)inode - sizeof(*fields));
}

/* `inode` must be an overlay's. A failed read counts as a copy. */
static __always_inline bool has_upper_copy(struct inode *inode, bool use_cast)
{
	void *after = (void *)inode + bpf_core_type_size(struct inode);
	void *upper;

	/* struct path only serves to load a pointer: its first field is one. */
	if (use_cast)
		return TYPED(path, after)->mnt;
	return bpf_probe_read_kernel(&upper, sizeof(upper), after) || upper;
}

/*
 * With `redirect_dir` or `metacopy`, an overlay renames a directory without copying its files. It sets the
 * redirect before the name changes and never clears it, so the answer covers every path that was built
 * earlier. What cannot be read, or lies too deep, counts as renamed.
 */
__attribute__((noinline)) int is_in_renamed_directory(__u64 dentry_address)
{
	struct dentry *dentry = (void *)dentry_address;

#pragma clang loop unroll(disable)
	for (int i = 0; i <= DIRECTORIES_MAX; i++) {
		struct dentry *parent = BPF_CORE_READ(dentry, d_parent);
		struct ovl_fields fields;

		if (parent == dentry)
			return false;
		if (!read_ovl_fields(&fields, BPF_CORE_READ(parent, d_inode)) || fields.redirect)
			return true;
		dentry = parent;
	}
	return true;
}

/* The fast path. */
static __always_inline bool is_image_file(struct file_pointers pointers, __u32 container_flags, bool use_cast)
{
	struct file *file = pointers.file;

	return pointers.super_block->s_dev == root_device(container_flags) &&
	       !has_upper_copy(pointers.inode, use_cast) &&
	       (container_flags & CONTAINER_FIXED_DIRECTORIES ||
		!is_in_renamed_directory((__u64)BPF_CORE_READ(file, f_path.dentry)));
}

/* Returns an enum file_state. The overlay's flags only choose the message, never the decision. */
__attribute__((noinline)) int read_file_state(__u64 dentry_address, __u32 container_flags)
{
	struct dentry *dentry = (void *)dentry_address;
	struct inode *inode = BPF_CORE_READ(dentry, d_inode);
	struct ovl_fields fields;

	if (!root_device(container_flags))
		return FILE_UNKNOWN;
	if (BPF_CORE_READ(inode, i_sb, s_dev) != root_device(container_flags))
		return FILE_VOLUME;
	if (!has_upper_copy(inode, false))
		return container_flags & CONTAINER_FIXED_DIRECTORIES ||
			       !is_in_renamed_directory(dentry_address)
			   ? FILE_IMAGE
			   : FILE_METADATA;
	if (!read_ovl_fields(&fields, inode) || !(fields.flags & OVL_UPPERDATA))
		return FILE_METADATA;
	return fields.flags & OVL_CONST_INO ? FILE_MODIFIED : FILE_CREATED;
}

#endif
