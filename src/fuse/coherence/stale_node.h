/*
 * Answers FUSE requests for a stale node: an inode that the kernel still uses
 * but the master no longer has, because its entry was removed or renamed over,
 * or its file has a later version.
 *
 * ESTALE serves only to make the kernel repeat the lookup (estale_retry.h).
 * When that cannot help, we behave like a local file system: an unlinked file
 * can be opened, read and examined, and has a link count of 0; an unlinked
 * directory is empty, and accepts no new names.
 *
 * This does not apply to files on read-only mounts.  They are replaced only in
 * their storage, and nothing retains their old bytes.
 */
#pragma once

#include "fuse/coherence/coherence.h"
#include "fuse/view/request.h"

/* Call when the version `id` has just been, or is about to be, replaced or
 * removed.  If it is open here, the open is reported to its workers at once:
 * they may not know of it yet, and a version is retained in the storage only
 * for readers that they know. */
void stale_announce_readers(struct coherence *coherence, uint64_t id);

/* Whether an OPEN for reading must fail with ESTALE, because the version was
 * replaced or removed after the lookup and may not be retained. */
bool stale_refuses_open(fuse_req_t req, fuse_ino_t node);

/* Leaves the node to those who have it open, and binds a new one to its file.
 * Returns whether the OPEN must fail with ESTALE, to find that one. */
bool stale_replace_node(fuse_req_t req, fuse_ino_t node);

/* Whether `code` is the master's reply that a node of the request is stale. */
bool stale_is_reported(const struct request *r, int code);

/* Whether a request for the stale node must be served from its last known
 * attributes.  If not, the caller replies ESTALE. */
bool stale_must_serve(fuse_req_t req, fuse_ino_t node);

/* Answers a GETATTR after stale_is_reported().  False: the node is not of a
 * kind that is handled here, and the request is not answered. */
bool stale_getattr(struct request *r);

/* Marks the node as removed on a writable mountpoint, and gives it an entry in
 * the node table to hold further changes.  Returns NULL if its attributes are
 * unknown or the table is full. */
struct node *stale_unlinked_node(struct coherence *coherence, fuse_ino_t node);

/* Fails a request for a name in the directory `dir`.  ESTALE becomes ENOENT if
 * the kernel would not retry. */
void stale_fail_in(struct request *r, fuse_ino_t dir, int code);
