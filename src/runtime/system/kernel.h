/*
 * Optional features of the kernel.  acached has a fallback for each, and a
 * switch that makes it use the fallback on any kernel, so that tests can run
 * it.  The switch of KERNEL_NAME is the variable ACACHED_TEST_NO_NAME in the
 * environment.
 */
#pragma once

enum kernel_feature {
	KERNEL_OPENAT2,      /* Linux 5.6 */
	KERNEL_PROC_SYSCALL, /* 5.7: /proc/PID/syscall is safe to read */
	KERNEL_KILLPRIV,     /* 5.11: FUSE_HANDLE_KILLPRIV_V2 */
	KERNEL_FDINFO_INO,   /* 5.14: /proc/PID/fdinfo shows the inode */
	KERNEL_POPULATE,     /* 5.14: MADV_POPULATE_WRITE */
	KERNEL_CACHESTAT,    /* 6.5 */
	KERNEL_DIRECT_MMAP,  /* 6.6: FUSE_DIRECT_IO_ALLOW_MMAP */
	KERNEL_RESEND,       /* 6.9: FUSE_NOTIFY_RESEND */
	KERNEL_PASSTHROUGH,  /* 6.9: FUSE_PASSTHROUGH */
};

/* Whether the feature's switch is set.  The environment is read at the first
 * call.  Any thread. */
bool kernel_is_disabled(enum kernel_feature feature);

/* The advice for madvise(2) on memory that should use huge pages of 2 MiB. With
 * pages of 16 or 64 KiB, a huge page has 32 or 512 MiB.  A single write would
 * allocate that much, so the advice is then to use none. */
int kernel_huge_page_advice(void);

/* Whether the running kernel is older than that release. */
bool kernel_is_before(unsigned major, unsigned minor);
