/*
 * The page /metrics of a CSI process: its own metrics, plus those of the
 * mountpoints that it lists, with the label volume="KEY".
 *
 * The page needs no authentication, so it has no path or name of a tenant.
 */
#pragma once

#include "runtime/loop/loop.h"

struct http_admin;
struct volume_metrics;

/* Runs on the role's loop, and calls volume_metrics_ask() for each mountpoint.
 */
typedef void (*volume_metrics_list_fn)(struct volume_metrics *v);

/* Sets the page of `admin`, which must not have been started yet.  The role's
 * `loop` needs transport_real_init().  It lasts until the process exits. */
void volume_metrics_init(struct http_admin *admin, struct loop *loop,
			 volume_metrics_list_fn list);

/* `role_dir` is the directory of the mountpoint's fuse role. */
void volume_metrics_ask(struct volume_metrics *v, const char *key,
			const char *role_dir);
