/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Is a file the image's own? It is if it lies on the container's root overlay and has no copy in the upper
 * layer. The overlay is identified by its device, because a container can mount overlays of its own.
 *
 * overlayfs is usually a module, whose types CO-RE cannot rely on. Its struct ovl_inode embeds the inode
 * between `flags` and `__upperdentry`.
 */
#ifndef RUNTIME_ENFORCER_IMAGE_H
#define RUNTIME_ENFORCER_IMAGE_H

#include "abi.h"
#include "kernel_types.h"

#define OVERLAYFS_SUPER_MAGIC 0x794c7630
#define OVL_UPPERDATA 0x08 /* the content was copied */
#define OVL_CONST_INO 0x10 /* the file has an origin in a lower layer */

static __always_inline __u32 root_device(struct container *container)
{
	return container->flags >> CONTAINER_DEVICE_SHIFT;
}

/* `inode` must be an overlay's. A failed read counts as a copy. */
static __always_inline bool has_upper_copy(struct inode *inode, bool use_cast)
{
	void *after = (void *)inode + bpf_core_type_size(struct inode);
	void *upper;

	/* any type that starts with a pointer would do */
	if (use_cast)
		return ((struct path *)bpf_rdonly_cast(after, bpf_core_type_id_kernel(struct path)))->mnt;
	return bpf_probe_read_kernel(&upper, sizeof(upper), after) || upper;
}

/* The fast path. The verifier must know the type of `inode`. */
static __always_inline bool is_image_file(struct inode *inode, __u32 device, bool use_cast)
{
	return inode->i_sb->s_dev == device && !has_upper_copy(inode, use_cast);
}

/* Returns an enum file_state. The flags only choose the message, never the decision. */
__attribute__((noinline)) int read_file_state(__u64 inode_address, __u32 device)
{
	struct inode *inode = (void *)inode_address;
	__u64 flags = 0;

	if (!device)
		return FILE_UNKNOWN;
	if (BPF_CORE_READ(inode, i_sb, s_dev) != device)
		return FILE_VOLUME;
	if (!has_upper_copy(inode, false))
		return FILE_IMAGE;
	bpf_probe_read_kernel(&flags, sizeof(flags), (void *)inode - sizeof(flags));
	if (!(flags & OVL_UPPERDATA))
		return FILE_METADATA;
	return flags & OVL_CONST_INO ? FILE_MODIFIED : FILE_CREATED;
}

#endif
