/*
 * Serves LOCAL_CERTIFICATE_IOCTL: gets a certificate for a program that has no
 * key, with the rights that the program has in this mountpoint.
 */
#pragma once

#include "fuse/fs.h"

/* `in` and `size` are the ioctl's input. */
void certifier_serve(fuse_req_t req, fuse_ino_t directory, const void *in,
		     size_t size);
