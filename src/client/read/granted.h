/*
 * Reads a granted file: the descriptor of a complete, verified version that the
 * worker on this host has passed (client_grant_get()).
 *
 * Any number of threads may call these functions at once, as long as each has a
 * reference.  The bytes stay valid even if the worker recalls the grant, which
 * is returned after the last client_grant_put().
 *
 * Successful reads are counted in the metrics.  After a failure, use
 * client_read(), which falls back to the worker.
 */
#pragma once

#include <stdatomic.h>

#include "client/client.h"

struct client_grant {
	uint32_t worker;
	int fd;
	bool was_backing; /* for the passthrough of a mountpoint */

	/* private */
	atomic_uint refs;
	atomic_bool lacks_nowait; /* Its file system rejects RWF_NOWAIT. */

	/* private to grants.c, on the client's loop */
	uint64_t id, length;
	struct list link;   /* in c->lru, where the wanted ones come first */
	struct list opened; /* in c->opened */
	bool wanted;        /* by the worker, as soon as it is idle */
	bool doubted;       /* It is wanted for more than its room. */
	bool replica;       /* It is of a local replica. */
};

/* May wait for the disk.  `length` is that of the version, within which the
 * range must lie, or UINT64_MAX if it is unknown.  Only then can the result be
 * less than `len`; otherwise a file that ends early is damaged, and gives -EIO.
 */
ssize_t client_grant_read(const struct client_grant *g, void *buf, size_t len,
			  uint64_t offset, uint64_t length);
/* For event loops: fails unless the whole range is in the page cache. */
bool client_grant_try_read(struct client_grant *g, void *buf, size_t len,
			   uint64_t offset);
/* For sendfile(2) on an event loop: returns a descriptor, which the caller
 * closes, or -EAGAIN unless the range is in the page cache.  The range counts
 * as read, and must not be empty.  Keep the reference until it is sent. */
int client_grant_try_send(const struct client_grant *g, uint64_t len,
			  uint64_t offset);
/* Counts a read that the caller has made from the descriptor itself. */
void client_grant_count(uint64_t len);

/* For readers that hand the file to the kernel, and so see none of its errors.
 * Neither function waits for the disk. */
/* Whether the file system refuses all reads, as it does after a shutdown. */
bool client_grant_is_unreadable(const struct client_grant *g);
/* Whether a read of the first page has failed, or is still under way. */
bool client_grant_may_have_failed(const struct client_grant *g);

/* Opens the file again with O_DIRECT.  Returns a descriptor or -errno. */
int client_grant_open_direct(const struct client_grant *g);
/* Whether the first page cannot be read from the disk.  It waits for that. */
bool client_grant_has_failed(const struct client_grant *g);

/* These two are for the client's loop, and for a caller with a reference. */
/* Adds a reference, and returns `g`. */
struct client_grant *client_grant_ref(struct client_grant *g);
/* False once the worker is lost, or has recalled the file for any reason but
 * space. */
bool client_grant_is_trusted(const struct client *c,
			     const struct client_grant *g);
