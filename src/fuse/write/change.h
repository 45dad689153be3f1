/*
 * FUSE requests that modify the namespace.  Each is a request as in
 * fuse/view/request.h that also makes one modifying call to the master.
 *
 * The change is applied exactly once, even if the kernel resends the request to
 * a restarted fuse process.  The leases and the name cache (name_cache.h) are
 * updated before the success callback `answer` runs.  r->stamp is then the
 * lease stamp of the returned attributes, which shows whether they are still
 * valid (client/leases/leases.h).
 *
 * An interrupt cancels such a request only if the program is exiting; neither
 * `answer` nor `fail` is called then.  While the change is in flight to the
 * master, even that interrupt has no effect.  Otherwise the kernel would keep
 * names that the change has invalidated, and would let the next program proceed
 * before it is applied.  Such a change does not wait long for a leader.
 */
#pragma once

#include "fuse/view/request.h"

/* Like request_new().  Call it inside the handler, then request_start(). */
struct request *change_new(fuse_req_t req, const struct request_ops *ops,
			   fuse_ino_t node, const char *text);

/* Replaces request_call(), at most once per request, for a create, link,
 * rename, remove, set_attr or set_xattr of client/operations.h. */
void change_call(struct request *r, struct client_operation change);

/* Sends a further change after the first was refused.  The next process may
 * repeat it, so it must be idempotent. */
void change_call_again(struct request *r, struct client_operation change);

/* Addresses the entry of the request's node, whatever its current version. */
struct client_at change_at(const struct request *r);

/* Whether the caller is in the group.  If its supplementary groups cannot be
 * determined, it is in none of them. */
bool change_is_by_member(const struct request *r, uint32_t gid);
/* Whether the caller is root or a member of that group, so that its changes
 * leave a file of the group set-group-ID. */
bool change_may_keep_group_id(const struct request *r, uint32_t gid);
