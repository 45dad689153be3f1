/*
 * The state of writing on a mountpoint.  Each part is private to the file of
 * the same name.  Use it on the event loop's thread.
 */
#pragma once

#include "fuse/coherence/coherence.h"

/* A call that is made for one FUSE request alone, and is not the request's own
 * `call`.  While it runs it is in `awaited_calls`, for writable_hurry(). */
struct awaited_call {
	struct list link;
	struct cluster_call *call;
	const void *waiter; /* the `arg` of the callback that gets the result */
};

struct fs_writes {
	const struct fs_env *env;
	struct fs_view *view;
	struct coherence *coherence;
	struct fs_reads *reads; /* serves files that are not being written */

	/* Set by writable_start(); zero on a read-only mountpoint. */
	struct write_handles *write_handles;
	struct deferred *deferred;
	struct late_errors *late_errors;
	struct locks *locks;
	struct warned *warned;     /* NULL except under `acached run` */
	struct list direct_writes; /* unanswered requests; see write.c */
	struct list awaited_calls;
	/* The nodes with uncommitted writes to a mapping (mappings.h), and the
	 * process that last had one of them mapped. */
	struct map mapped_nodes;
	pid_t mapper;
	struct list mapping_searches, mapping_commits; /* see mappings.c */
	struct workpool *slow; /* for work that may wait for our own replies */
};

static inline void awaited_call_add(struct fs_writes *writes,
				    struct awaited_call *a,
				    struct cluster_call *call,
				    const void *waiter)
{
	a->call = call;
	a->waiter = waiter;
	list_push_back(&writes->awaited_calls, &a->link);
}

static inline struct fs_writes *writes_of(fuse_req_t req)
{
	return modules_of(req)->writes;
}
