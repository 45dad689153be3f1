/*
 * The ioctl(2) calls with which the library in a container reads files that are
 * cached on its host through the mountpoint (library/mountpoint_file.h).
 * Libraries and mountpoints of different releases meet here, so the layouts are
 * fixed.
 */
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

/* On a directory. */
struct local_host {
	char name[256];        /* the mountpoint's host.name */
	uint32_t is_read_only; /* for all programs */
	uint32_t reserved;
};

#define LOCAL_HOST_IOCTL _IOR('A', 3, struct local_host)

/* On a file: the version that the descriptor reads. */
struct local_version {
	uint64_t id; /* 0 while the file is being written or replaced here */
	uint64_t unchanged_us; /* It has read that version for so long. */
	uint32_t is_final;     /* and will do so until it is closed */
	uint32_t reserved;
};

#define LOCAL_VERSION_IOCTL _IOR('A', 4, struct local_version)
