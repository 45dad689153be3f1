/*
 * Kerberos authentication for WebHDFS (SPNEGO): produces the value of the
 * "Authorization: Negotiate" header.
 *
 * GSSAPI blocks while it contacts the KDC, so it runs on the thread pool.  A
 * mount uses at most one thread, and one failure is reported to all waiters for
 * that URL.  An unreachable KDC therefore blocks neither the event loop nor
 * other mounts.  The functions below run on the storage's event loop.
 */
#pragma once

#include "ufs/hdfs/hdfs_config.h"

struct hdfs_spnego;

struct hdfs_spnego_wait {
	const char *url; /* The service principal is HTTP/<host of the URL>. */
	/* `field` is the header value for one request, valid during the
	 * callback.  If it is NULL, `err` has -EACCES, or -EIO if transient. */
	void (*done)(struct hdfs_spnego_wait *w, const char *field,
		     const struct err *err);
	/* The caller initializes it; list_remove() cancels the wait. */
	struct list link;
};

struct hdfs_spnego *hdfs_spnego_new(const struct ufs_env *env,
				    const struct hdfs_config *c);
/* There must be no waiters.  May be called from the last waiter's done(). */
void hdfs_spnego_free(struct hdfs_spnego *s);

/* done() is called exactly once, never before this function returns. */
void hdfs_spnego_request(struct hdfs_spnego *s, struct hdfs_spnego_wait *w);
/* If a ticket from `kinit` is in use, reads its end again
 * (runtime/secrets/validity.h).
 */
void hdfs_spnego_check_ticket(struct hdfs_spnego *s);
