/*
 * Spreads the reads of a storage over several event loops, so that HTTP, TLS,
 * signing and checksums are not limited to one core.
 *
 * The storage is opened on the caller's loop: that is its primary instance.
 * Each loop of the pool that gets a read opens a secondary instance, with its
 * own connections and credentials.  All instances share one limit on requests,
 * and one queue.  A storage that does not use HTTP has its own threads, and is
 * never spread.
 *
 * Call all functions on the caller's loop.  All callbacks run there too.
 */
#pragma once

#include "runtime/loop/loop_pool.h"
#include "ufs/ufs.h"

struct ufs_spread;

struct ufs_spread_options {
	struct loop_pool *loops; /* NULL: only the primary instance reads */
	/* Like ufs_open(), which NULL stands for.  It runs on any loop. */
	int (*open)(struct ufs **out, const struct ufs_env *env,
		    const char *uri, struct err *err);
};

/* Opens the primary instance.  `uri` and the mount's options are copied. */
int ufs_spread_open(struct ufs_spread **out, const struct ufs_env *env,
		    const char *uri, const struct ufs_spread_options *o,
		    struct err *err) MUST_CHECK;
/* No request may be in flight, and the pool must still be running. */
void ufs_spread_close(struct ufs_spread *s);

/* For all operations other than reads. */
struct ufs *ufs_spread_primary(const struct ufs_spread *s);

/* Like read() and cancel() of struct ufs_ops. */
void ufs_spread_read(struct ufs_spread *s, struct ufs_req *req,
		     ufs_done_fn done);
void ufs_spread_cancel(struct ufs_spread *s, struct ufs_req *req);
