/*
 * Serves LOCAL_CERTIFICATE_IOCTL: gets a certificate for a program that has no
 * key, with the rights that the program has in this mountpoint.
 */
#pragma once

#include "fuse/view/view.h"

struct certifier;

/* `masters` must stay valid. */
struct certifier *certifier_new(struct fs_view *view,
				const char *const *masters);

/* `in` and `size` are the ioctl's input. */
void certifier_serve(struct certifier *certifier, fuse_req_t req,
		     fuse_ino_t directory, const void *in, size_t size);
