/*
 * What the processes of the driver and the standby have in common: the event
 * loop, signals, the listener of csi.http, and the socket for commands.
 */
#pragma once

#include "csi/common/volume_metrics.h"
#include "launch/role.h"
#include "runtime/loop/loop.h"

struct csi_process_hooks {
	/* For /readyz: 0 if ready, or else an error that says why not. */
	int (*check)(struct err *err);
	/* Called once, for the first SIGTERM or SIGINT.  It must lead to
	 * csi_process_exit(). */
	void (*stop)(void);
	/* For /metrics.  NULL in the standby, so that nothing counts twice. */
	volume_metrics_list_fn list_volumes;
};

/* Call it before any thread starts.  Returns the loop, which has the transport
 * of rpc/.  The hooks must stay valid, and are not called before
 * csi_process_run().  Exits on failure. */
struct loop *csi_process_start(const struct role_env *env,
			       const struct csi_process_hooks *hooks);

/* Prints the `ready` line, with `addresses` ("KEY=ADDRESS ...", or ""), and
 * runs the loop. */
[[noreturn]] void csi_process_run(const char *addresses);

[[noreturn]] void csi_process_exit(void);
/* Logs why the process cannot start, and exits. */
[[noreturn]] void csi_process_fail(const struct err *err);
