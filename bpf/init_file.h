/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * Did an init container leave a file? It did if the file is on an emptyDir that the agent has listed, and was
 * last changed at a time when only init containers could write there. A process cannot choose the change time
 * of a file: a write, a link and a change of attributes all set it to the current time.
 */
#ifndef RUNTIME_ENFORCER_INIT_FILE_H
#define RUNTIME_ENFORCER_INIT_FILE_H

#include "image.h"
#include "maps.h"

#define NS_PER_SECOND 1000000000ULL
/* From 6.13 on, the top bit of the nanoseconds is a flag. */
#define CTIME_NS_MASK 0x7fffffff

/* In nanoseconds since 1970. */
static __always_inline __u64 read_change_time(struct inode *inode)
{
	struct inode___split *split = (void *)inode;
	struct inode___private *private = (void *)inode;
	struct inode___public *public = (void *)inode;

	if (bpf_core_field_exists(split->i_ctime_sec))
		return BPF_CORE_READ(split, i_ctime_sec) * NS_PER_SECOND +
		       (BPF_CORE_READ(split, i_ctime_nsec) & CTIME_NS_MASK);
	if (bpf_core_field_exists(private->__i_ctime))
		return BPF_CORE_READ(private, __i_ctime.tv_sec) * NS_PER_SECOND +
		       BPF_CORE_READ(private, __i_ctime.tv_nsec);
	if (bpf_core_field_exists(public->i_ctime))
		return BPF_CORE_READ(public, i_ctime.tv_sec) * NS_PER_SECOND +
		       BPF_CORE_READ(public, i_ctime.tv_nsec);
	return 0;
}

static __always_inline enum init_file date_file(struct init_volumes *volumes, __u32 i, struct inode *inode)
{
	/* With inodes of 128 bytes, ext4 rounds times down to the second, and so could date a change too
	 * early. */
	if (BPF_CORE_READ(inode, i_sb, s_time_gran) != 1)
		return INIT_FILE_UNKNOWN;

	__u64 changed = read_change_time(inode);

	if (changed >= volumes->first_from_ns[i] && changed < volumes->first_until_ns[i])
		return INIT_FILE_LEFT;
	if (changed >= volumes->latest_from_ns[i] && changed < volumes->latest_until_ns[i])
		return INIT_FILE_LEFT;
	return volumes->is_current && volumes->first_from_ns[i] && changed >= volumes->first_from_ns[i]
		   ? INIT_FILE_CHANGED
		   : INIT_FILE_UNKNOWN;
}

/* Returns an enum init_file. `slot` is the container's first. */
__attribute__((noinline)) int read_init_file(__u32 slot, __u64 mount_address, __u64 inode_address)
{
	struct container *container = bpf_map_lookup_elem(&containers, &slot);
	struct task_struct *task = (void *)bpf_get_current_task();
	struct mount *mount = (void *)mount_address;

	if (!container)
		return INIT_FILE_NONE;

	__u32 number = container->mount_namespace;
	struct init_volumes *volumes = bpf_map_lookup_elem(&init_volumes, &number);

	if (!volumes || volumes->namespace_serial != container->namespace_serial ||
	    BPF_CORE_READ(mount, mnt_ns) != BPF_CORE_READ(task, nsproxy, mnt_ns))
		return INIT_FILE_NONE;

	__u32 id = BPF_CORE_READ(mount, mnt_id);

	for (__u32 i = 0; i < INIT_MOUNTS_MAX && volumes->mounts[i]; i++)
		if (volumes->mounts[i] == id)
			return date_file(volumes, i, (void *)inode_address);
	return INIT_FILE_NONE;
}

#endif
