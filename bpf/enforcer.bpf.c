// SPDX-License-Identifier: (GPL-2.0-only OR MIT)
/*
 * The exec check. One decision, attached where the kernel lets us deny an exec; the loader chooses:
 *
 *   lsm        where the BPF LSM is active. Not skipped on preemptible kernels from 6.2 on.
 *   fmod_ret   elsewhere, if the kernel does not preempt.
 *   + copies   on preemptible kernels without the BPF LSM: the kernel skips a tracing program while another
 *              task is preempted inside it on the same CPU, and allows that exec. Copies narrow this gap.
 */
#include <linux/bpf.h>
#include <linux/types.h>
#include <stdbool.h>
#include <bpf/bpf_helpers.h>
#include <bpf/bpf_core_read.h>
#include <bpf/bpf_tracing.h>

#include "decide.h"
#include "file_checks.h"

#ifndef BUILD_NUMBER
#define BUILD_NUMBER 1
#endif

char LICENSE[] SEC("license") = "Dual MIT/GPL";
/* Distinguishes two builds of the same sources, for the tests of replacement. */
const volatile __u32 build_number = BUILD_NUMBER;

SEC("?lsm/bprm_creds_for_exec")
int BPF_PROG(check_lsm, struct linux_binprm *bprm, int earlier)
{
	return earlier ? earlier : check_exec(bprm, ATTACHED_LSM, 0);
}

SEC("?fmod_ret/security_bprm_creds_for_exec")
int BPF_PROG(check_fmod_ret, struct linux_binprm *bprm, int earlier)
{
	return earlier ? earlier : check_exec(bprm, ATTACHED_FMOD_RET, 0);
}

SEC("?fmod_ret/security_bprm_creds_for_exec")
int BPF_PROG(check_copy, struct linux_binprm *bprm, int earlier)
{
	return earlier ? earlier : check_exec(bprm, ATTACHED_COPY, 1);
}

/* This hook runs again for the interpreter of a script. Only its call for the executed file counts. */
SEC("?fmod_ret/security_bprm_check")
int BPF_PROG(check_late_copy, struct linux_binprm *bprm, int earlier)
{
	if (earlier || bprm->interp != bprm->filename)
		return earlier;
	return check_exec(bprm, ATTACHED_COPY, 2);
}

/* The file checks. The agent attaches them only while a policy needs them. */

SEC("?lsm/bprm_check_security")
int BPF_PROG(interpreter_lsm, struct linux_binprm *bprm, int earlier)
{
	return earlier ? earlier : check_interpreter(bprm, ATTACHED_LSM);
}

SEC("?fmod_ret/security_bprm_check")
int BPF_PROG(interpreter_fmod_ret, struct linux_binprm *bprm, int earlier)
{
	return earlier ? earlier : check_interpreter(bprm, ATTACHED_FMOD_RET);
}

SEC("?lsm/mmap_file")
int BPF_PROG(mmap_lsm, struct file *file, unsigned long requested, unsigned long prot, unsigned long flags,
	     int earlier)
{
	return earlier || !(prot & PROT_EXEC) ? earlier : check_mmap(file, flags, ATTACHED_LSM);
}

SEC("?fmod_ret/security_mmap_file")
int BPF_PROG(mmap_fmod_ret, struct file *file, unsigned long prot, unsigned long flags, int earlier)
{
	if (earlier || !(prot & PROT_EXEC || (prot & PROT_READ && is_read_executable())))
		return earlier;
	return check_mmap(file, flags, ATTACHED_FMOD_RET);
}

SEC("?lsm/file_mprotect")
int BPF_PROG(mprotect_lsm, struct vm_area_struct *vma, unsigned long requested, unsigned long prot,
	     int earlier)
{
	return earlier || !(prot & PROT_EXEC) ? earlier : check_mprotect(vma, ATTACHED_LSM);
}

SEC("?fmod_ret/security_file_mprotect")
int BPF_PROG(mprotect_fmod_ret, struct vm_area_struct *vma, unsigned long requested, unsigned long prot,
	     int earlier)
{
	return earlier || !(prot & PROT_EXEC) ? earlier : check_mprotect(vma, ATTACHED_FMOD_RET);
}

SEC("?lsm/file_open")
int BPF_PROG(open_lsm, struct file *file, int earlier)
{
	return earlier ? earlier : report_script(file, ATTACHED_LSM);
}

SEC("?fmod_ret/security_file_open")
int BPF_PROG(open_fmod_ret, struct file *file, int earlier)
{
	return earlier ? earlier : report_script(file, ATTACHED_FMOD_RET);
}
