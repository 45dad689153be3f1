/*
 * A request of the kernel that changes something: request.h, with one change at
 * the master.
 *
 * That is applied once, though the kernel may send the request to one process
 * after the other.  What it has done is in the leases and in what is known
 * (name_cache.h) before `answer` comes, with the stamp of its attributes in
 * r->stamp.
 *
 * Only the end of the program interrupts such a request: neither `answer` nor
 * `fail` comes then.  Not even that does while the master has the change.  The
 * kernel would keep names that it has made wrong, and let the next program in
 * before it has happened.
 */
#pragma once

#include "fuse/request.h"

/* As request_new(), while the handler runs; request_start() follows. */
struct request *change_new(fuse_req_t req, const struct request_ops *ops,
			   fuse_ino_t node, const char *text);

/* In the place of request_call(), once a request: a create, rename, remove,
 * set_attr or set_xattr of client/operations.h. */
void change_call(struct request *r, struct client_operation change);

/* A further change after the first was refused.  The next process may make it
 * once more, so it must be idempotent. */
void change_call_again(struct request *r, struct client_operation change);

/* The entry of the request's node, whichever version it has by now. */
struct client_at change_at(const struct request *r);

/* Whether the caller is in the group.  If its supplementary groups cannot be
 * found out, it is in none of them. */
bool change_is_by_member(const struct request *r, uint32_t gid);
/* Whether the caller is root or a member of that group, so that its changes
 * leave a file of the group set-group-ID. */
bool change_may_keep_group_id(const struct request *r, uint32_t gid);
