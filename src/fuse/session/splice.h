/*
 * Answers a READ with the pages of a file.  They pass through a pipe, so that
 * the kernel's copy to the reader is the only one.  Thread-safe.
 */
#pragma once

#include "fuse/session/session.h"

struct splice_reply {
	fuse_req_t req;
	uint64_t unique; /* of session_read_unique() */
	int fd;          /* Its bytes must not change. */
	uint64_t offset;
	size_t len;
};

/* May wait for the disk.  Returns false if the caller still has to answer, as
 * when no pipe is free or the range cannot be read in full. */
bool splice_reply(const struct splice_reply *r) MUST_CHECK;
