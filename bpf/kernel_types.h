/* SPDX-License-Identifier: (GPL-2.0-only OR MIT) */
/*
 * The kernel types and fields that the program reads, and nothing else. Offsets are relocated against the
 * running kernel (CO-RE), so only names and types count here. A suffix behind ___ marks an older or newer
 * form of the same type.
 */
#ifndef RUNTIME_ENFORCER_KERNEL_TYPES_H
#define RUNTIME_ENFORCER_KERNEL_TYPES_H

#include <linux/types.h>
#include <stdbool.h>

#pragma clang attribute push(__attribute__((preserve_access_index)), apply_to = record)

struct dentry;
struct cgroup;
struct binfmt_misc;

struct vfsmount {
	struct dentry *mnt_root;
	int mnt_flags;
};

struct path {
	struct vfsmount *mnt;
	struct dentry *dentry;
};

struct super_block {
	__u32 s_dev;
	unsigned long s_magic;
	__u32 s_time_gran;
};

struct hlist_node {
	struct hlist_node **pprev;
};

struct inode {
	unsigned short i_mode;
	unsigned int i_flags;
	unsigned int i_nlink;
	struct hlist_node i_hash;
	struct super_block *i_sb;
	void *i_private;
};

struct timespec64 {
	__s64 tv_sec;
	long tv_nsec;
};

/* up to 6.5 */
struct inode___public {
	struct timespec64 i_ctime;
};

/* from 6.6 to 6.10 */
struct inode___private {
	struct timespec64 __i_ctime;
};

/* from 6.11 on */
struct inode___split {
	__s64 i_ctime_sec;
	__u32 i_ctime_nsec;
};

struct user_namespace {
	int level;
	struct binfmt_misc *binfmt_misc; /* from 6.7 on */
};

struct cred {
	struct user_namespace *user_ns;
};

struct file {
	struct cred *f_cred;
	struct path f_path;
	struct inode *f_inode;
	unsigned int f_mode;
	unsigned int f_flags;
};

/* from 6.7 on: a file that an overlay has opened in one of its layers */
struct backing_file {
	struct path user_path;
};

struct vm_area_struct {
	struct file *vm_file;
	unsigned long vm_flags;
};

struct fdtable {
	unsigned int max_fds;
	struct file **fd;
};

struct files_struct {
	struct fdtable *fdt;
};

struct qstr {
	__u32 len;
	const unsigned char *name;
	__u32 hash;
};

struct hlist_bl_node {
	struct hlist_bl_node **pprev;
};

struct dentry {
	struct dentry *d_parent;
	struct inode *d_inode;
	struct qstr d_name;
	struct hlist_bl_node d_hash;
};

/* up to 6.13: the inline name is an array of bytes (32 of them until 6.8, then 40) */
struct dentry___bytes {
	unsigned char d_iname[32];
};

/* from 6.14 on: the same bytes as words */
union shortname_store___words {
	unsigned long words[4];
};

struct dentry___words {
	union shortname_store___words d_shortname;
};

struct ns_common {
	unsigned int inum;
	__u64 ns_id; /* from 6.18 on */
};

struct mount;

struct mnt_namespace {
	struct ns_common ns;
	struct mount *root;
};

/* up to 6.17 */
struct mnt_namespace___seq {
	__u64 seq;
};

struct mount {
	struct mount *mnt_parent;
	struct dentry *mnt_mountpoint;
	struct vfsmount mnt;
	struct mnt_namespace *mnt_ns;
	int mnt_id;
};

#define MNT_READONLY 0x40

struct nsproxy {
	struct {
		int counter;
	} count; /* an atomic_t, later a refcount_t */
	struct mnt_namespace *mnt_ns;
};

struct kernfs_node {
	__u64 id;
};

struct cgroup_subsys_state {
	struct cgroup *cgroup;
};

struct cgroup {
	struct kernfs_node *kn;
	int level;
};

/* up to 6.0: the ids of all ancestors, by level */
struct cgroup___ids {
	__u64 ancestor_ids[1];
};

/* from 6.1 on: the ancestors themselves */
struct cgroup___pointers {
	struct cgroup *ancestors[1];
};

/* The controllers that the kernel was built with, in the order of its sources: the value differs by kernel.
 */
enum cgroup_subsys_id {
	memory_cgrp_id = 4,
};

struct css_set {
	struct cgroup_subsys_state *subsys[16];
	struct cgroup *dfl_cgrp;
};

struct pid_namespace {
	struct ns_common ns;
};

struct upid {
	int nr;
	struct pid_namespace *ns;
};

/* A task's number in its own pid namespace and in each above it: numbers[0] is the machine's. */
struct pid {
	unsigned int level;
	struct upid numbers[1];
};

struct task_struct {
	struct css_set *cgroups;
	struct cred *cred;
	struct nsproxy *nsproxy;
	struct files_struct *files;
	struct task_struct *real_parent;
	struct mm_struct *mm;
	struct task_struct *group_leader;
	struct pid *thread_pid;
	unsigned int personality;
	char comm[16];
	void *stack;
};

union thread_union {
	unsigned long stack[1];
};

struct pt_regs___x86 {
	unsigned long dx, si, di, orig_ax;
};

struct pt_regs___arm64 {
	__u64 regs[3];
	__s32 syscallno;
};

struct mm_struct {
	struct task_struct *owner;
	struct file *exe_file;
	unsigned long arg_start;
	unsigned long arg_end;
};

struct linux_binprm {
	struct file *file;
	struct mm_struct *mm;
	const char *filename;
	const char *interp;
	int argc;
};

/* from 6.14 on: set by execveat(AT_EXECVE_CHECK) */
struct linux_binprm___check {
	unsigned int is_check : 1;
};

/* The way from a return probe to the cookie of its BPF program. */
struct bpf_prog_array_item {
	__u64 bpf_cookie;
};

struct bpf_prog_array {
	struct bpf_prog_array_item items[1];
};

struct trace_event_call {
	struct bpf_prog_array *prog_array;
};

struct trace_probe_event {
	struct trace_event_call call;
};

struct trace_probe {
	struct trace_probe_event *event;
};

struct kprobe {
	void *addr;
};

struct kretprobe {
	struct kprobe kp;
};

struct trace_kprobe {
	struct kretprobe rp;
	struct trace_probe tp;
};

#pragma clang attribute pop

/* Loads through its result are guarded, and return 0 where they fail. */
extern void *bpf_rdonly_cast(void *pointer, __u32 type) __ksym __weak;

/* Casts an address to a pointer to the kernel's struct TYPE. It needs Linux 6.2, see has_typed_cast. */
#define TYPED(TYPE, ADDRESS)                                                                                 \
	((struct TYPE *)bpf_rdonly_cast((void *)(ADDRESS), bpf_core_type_id_kernel(struct TYPE)))

#endif
