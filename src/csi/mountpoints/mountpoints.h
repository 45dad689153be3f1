/*
 * The FUSE mountpoints of a node's CSI volumes.
 *
 * There is one mountpoint for each combination of token, directory and options,
 * at STATE/mountpoints/KEY/mnt.  A volume is a bind mount of it.  This module
 * knows nothing of bind mounts: its user stops a mountpoint that has none.
 *
 * The driver and the standby each have one instance, and both hold the
 * descriptors of every mountpoint.  The driver serves them while it runs, and
 * the standby otherwise.  If both have died, the connections are lost.  The
 * next driver then removes those mountpoints by itself.  Their bind mounts stay
 * behind, with a device that no listed mountpoint has.
 *
 * Use it on the loop of the main thread only.  It lasts until the process
 * exits.  Each callback is called once, and never before its function returns.
 */
#pragma once

#include <sys/types.h>

#include "runtime/config/config.h"
#include "runtime/loop/loop.h"
#include "runtime/loop/timeout.h"

#define CSI_KEY_LEN 24 /* hexadecimal digits */

/* The time limits of the two requests. */
#define CSI_ENSURE_MS timeout_scaled(15000)
#define CSI_STOP_MS   timeout_scaled(25000)

struct csi_mountpoints;

struct csi_mountpoint {
	char key[CSI_KEY_LEN + 1];
	const char *point; /* absolute, without symbolic links */
	const char *path;  /* of the namespace */
	const char *options;
	dev_t device; /* of the mountpoint and of all its bind mounts */
};

enum csi_mountpoints_role { CSI_DRIVER, CSI_STANDBY };

/* The loop needs transport_real_init().  The configuration must stay valid. */
int csi_mountpoints_new(struct csi_mountpoints **out, struct loop *loop,
			enum csi_mountpoints_role role,
			const struct config *config, const char *state_dir,
			struct err *err) MUST_CHECK;

/* For /readyz.  A driver is ready when it serves all mountpoints, and a standby
 * when it could serve them in place of a running driver. */
int csi_mountpoints_check(const struct csi_mountpoints *m,
			  struct err *err) MUST_CHECK;

/* Call it once, on SIGTERM, and exit when `done` is called.  That happens when
 * the other process has all mountpoints.  It has no time limit, since exiting
 * earlier would break them. */
void csi_mountpoints_leave(struct csi_mountpoints *m, void (*done)(void *owner),
			   void *owner);

/* ---- for the driver only ---- */

struct csi_mountpoint_request;

/* `mountpoint` is NULL after a failure or a stop.  It is valid during the
 * callback, which may free the request. */
typedef void (*csi_mountpoint_fn)(struct csi_mountpoint_request *r, int code,
				  const struct csi_mountpoint *mountpoint);

/* The caller keeps it allocated until the callback.  It needs no setup. */
struct csi_mountpoint_request {
	struct err err; /* never contains the token */
	void *state;    /* private */
};

/* The strings are copied. */
struct csi_mountpoint_spec {
	const char *token;
	const char *path;    /* absolute and normalized */
	const char *options; /* as for -o, in a fixed order; may be "" */
	/* The pod's namespace, or NULL.  A new mountpoint counts towards its
	 * share of csi.max-mountpoints. */
	const char *tenant;
};

/*
 * Asks the cluster whether the token may access the path, and starts the
 * mountpoint unless it runs already.  Concurrent requests share one start.
 *
 *     -EINVAL            the token, path or options are malformed
 *     -EACCES            the token is refused, or does not cover the path
 *     -ENOENT, -ENOTDIR  the path is not a directory
 *     -ETIMEDOUT         the cluster is unreachable, or the start is too slow
 *     -EMFILE            csi.max-mountpoints, or the tenant's share, is reached
 *     -ESHUTDOWN         the driver is stopping
 *
 * Other codes are possible.  A failure leaves no new mountpoint behind.
 */
void csi_mountpoints_ensure(struct csi_mountpoints *m,
			    struct csi_mountpoint_request *r,
			    const struct csi_mountpoint_spec *spec,
			    csi_mountpoint_fn done);

/*
 * Commits what is dirty, unmounts the mountpoint and removes its directory.
 * Any bind mount that is left stops working.  It succeeds without the cluster,
 * and for an unknown key.  A later ensure waits, and starts a new mountpoint.
 *
 *     -EBUSY      an ensure for this key is in progress; nothing is stopped
 *     -ETIMEDOUT  the stop continues in the background
 *     -ESHUTDOWN  the driver is stopping; its successor lists the mountpoint
 */
void csi_mountpoints_stop(struct csi_mountpoints *m,
			  struct csi_mountpoint_request *r, const char *key,
			  csi_mountpoint_fn done);

/* Returns the next mountpoint that is neither being created nor being stopped,
 * or NULL.  Set *at to 0 first.  Those of the previous driver are listed from
 * the start.  The result is valid until the loop continues.  You may call the
 * other functions while you iterate. */
const struct csi_mountpoint *csi_mountpoints_next(
	const struct csi_mountpoints *m, size_t *at);
