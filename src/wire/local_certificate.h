/*
 * The ioctl(2) by which a program gets a certificate from a mountpoint.
 *
 * The program makes it on an open directory.  The certificate is for that
 * directory and its descendants, with the caller's uid and groups.  Libraries
 * and mountpoints of different releases meet here, so the layout is fixed.
 */
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

struct local_certificate {
	uint8_t public_key[32]; /* set by the program */
	/* 0, -EAGAIN if a later request may succeed, or -EACCES. */
	int32_t code;
	uint32_t len;       /* of `body` */
	char masters[1024]; /* TCP addresses, comma-separated */
	/* An encoded enroll_reply, or the error message.  An ioctl carries less
	 * than 16 KiB. */
	char body[15000];
};

#define LOCAL_CERTIFICATE_IOCTL _IOWR('A', 2, struct local_certificate)
