/*
 * Asks a mountpoint for its statistics, without the risk of hanging.
 *
 * A thread that waits for a stalled FUSE file system cannot be killed.  It
 * would keep the driver's descriptors open after a `kill -9`, so that neither
 * the standby nor a new driver could take over.  Therefore a child process
 * without descriptors asks.  Each device has at most one such child, whose
 * result all its probes share.
 */
#pragma once

#include <sys/statfs.h>
#include <sys/types.h>

#include "runtime/loop/loop.h"

struct prober {
	struct loop *loop;
	struct list children;
};

struct probe;
/* `code` is 0, -ETIMEDOUT, or the error of statfs(2).  `st` is valid only for
 * 0. */
typedef void (*probe_fn)(struct probe *p, int code, const struct statfs *st);

/* The caller sets the first three fields, and keeps it until the callback. */
struct probe {
	const char *path;
	dev_t device; /* -EXDEV if `path` has another one by then */
	uint64_t timeout_ms;

	/* private */
	probe_fn done;
	struct prober *prober;
	bool started_child; /* and so the result is for its own path */
	int code;
	struct list link;
	struct timer timer;
};

void prober_init(struct prober *p, struct loop *loop);

/* Calls `done` once, and never before this function returns. */
void probe_start(struct prober *prober, struct probe *p, probe_fn done);

/* Whether the code means that the FUSE connection is lost for good. */
bool probe_is_disconnected(int code);
