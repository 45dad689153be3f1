/*
 * Answers requests for a node that the master no longer has: its entry was
 * removed or renamed over, or its file has a later version.
 *
 * ESTALE is only a way to make the kernel look a name up again
 * (estale_retry.h).  When that cannot help, the answer is that of a local disk:
 * an unlinked file can be opened, read and examined, and has no links; an
 * unlinked directory is empty, and takes no new names.
 *
 * Files of read-only mounts are left out.  Only their storage replaces them,
 * and nothing keeps their old bytes.
 */
#pragma once

#include "fuse/request.h"

/* The version `id` has just ended, or is about to.  If it is open here, its
 * workers are told now: they may not have heard of that open yet, and the
 * storage keeps the version only for readers that they know. */
void gone_announce_readers(struct fs *fs, uint64_t id);

/* Whether an OPEN for reading is to be answered with ESTALE, because the
 * version has ended since the lookup and may not be kept. */
bool gone_refuses_open(fuse_req_t req, fuse_ino_t node);

/* Whether `code` is the master's answer that a node of the request has ended.
 */
bool gone_is_reported(const struct request *r, int code);

/* Whether a request for the ended node has to be served from the attributes
 * that it had last.  If not, the caller answers ESTALE. */
bool gone_must_serve(fuse_req_t req, fuse_ino_t node);

/* Answers a GETATTR after gone_is_reported().  False: the node is not of a kind
 * that is handled here, and the request is not answered. */
bool gone_getattr(struct request *r);

/* Marks the node as removed on a writable mountpoint, with an entry in nodes.h
 * that keeps further changes.  NULL: it is not known, or there is no room. */
struct node *gone_unlinked_node(struct fs *fs, fuse_ino_t node);

/* Fails a request about a name in the directory `dir`. */
void gone_fail_in(struct request *r, fuse_ino_t dir, int code);
