/*
 * Shows the rights that an ACL gives to this account (ufs_req.own_rights).
 *
 * At a mountpoint the kernel judges by the mode.  Only the owner's bits apply
 * to a single account, so the entry becomes the account's own.  The file system
 * is asked with access(2), which covers every kind of ACL.
 */
#pragma once

#include "ufs/local/local.h"

/* Adjusts the owner and mode in `sb`, which describes `name` in req->path, or
 * req->path itself if `name` is empty.  `limits` are those of its ACL.  May
 * block. */
void local_show_own_rights(const struct ufs_req *req, const char *name,
			   uint32_t limits, struct stat *sb);
