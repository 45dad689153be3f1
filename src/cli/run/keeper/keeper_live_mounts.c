/*
 * Has the account's mounts on this node persist their changes before a job
 * begins.  Otherwise the job would not see them, and a delayed removal could
 * delete its save.
 *
 * All mounts are asked at once.  The first reply of each fixes the changes to
 * wait for, so a mount that keeps writing does not prolong the wait.
 *
 * Failures: a failed call is repeated, and counts as no progress.  The writes
 * of a mount that dies become leftovers.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/run/keeper/keeper.h"
#include "cli/run/mount/live_mounts.h"
#include "cli/text.h"
#include "launch/supervisor.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"
#include "wire/leftovers.h"

enum {
	TICK_MS = 100,
	RETRY_MS = 1000,
	FIRST_LINE_MS = 1500, /* The first reply takes a second. */
	LINE_MS = 5000,
	/* An upload shows progress only when a part is complete.  So one
	 * without an error gets at least this long. */
	FIRST_PART_MS = 5000,
};

/* A read-only job waits only to learn whether there are changes. */
#define ANSWER_MS timeout_scaled(500)

struct mount_wait {
	const struct live_mount *mount;
	const char *path; /* that of `mount`, or "/" */
	struct client *client;
	struct cluster_call call;
	enum {
		MOUNT_CHECKING,   /* whether it has any change at all */
		MOUNT_PERSISTING, /* A call is in flight. */
		MOUNT_PAUSED,     /* until call_ms */
		MOUNT_REFUSED,    /* Waiting would not help. */
		MOUNT_DONE,
	} state;
	uint64_t since, entries, bytes, moved; /* of the last reply */
	uint64_t call_ms, progress_ms, line_ms;
	struct err trouble; /* The code is 0 if the last reply had none. */
};

/* ---- the calls ---- */

static void mount_wait_note_progress(struct mount_wait *w,
				     const struct persist_reply *r)
{
	w->trouble = (struct err){ 0 };
	if (r->trouble)
		err_set(&w->trouble, -(int)r->trouble, "%.*s", (int)r->why.len,
			r->why.ptr);
	else if (r->stalled.len)
		err_set(&w->trouble, -ETIME, "%.*s", (int)r->stalled.len,
			r->stalled.ptr);
	/* Of very many changes, the reply also counts the later ones. */
	if (r->uploading || r->entries < w->entries || r->moved > w->moved ||
	    (w->since && r->entries > w->entries && !w->trouble.code))
		w->progress_ms = clock_now_ms();
	w->since = r->since;
	w->entries = r->entries;
	w->bytes = r->bytes;
	w->moved = r->moved;
}

/* A missing path fails only once the storage lacks it too. */
static void mount_wait_on_persist(struct cluster_call *call, int code,
				  const void *reply)
{
	struct mount_wait *w = container_of(call, struct mount_wait, call);
	const struct persist_reply *r = reply;

	if (w->state == MOUNT_DONE)
		return;
	w->state = MOUNT_PAUSED;
	if (code == -ENOENT || (!code && r->done)) {
		w->state = MOUNT_DONE;
	} else if (code == -ENOTDIR) {
		/* A file or link has replaced a parent, whose removal or
		 * rename may be pending. */
		w->path = "/";
		w->since = 0;
	} else if (!code) {
		mount_wait_note_progress(w, r);
	} else {
		err_set(&w->trouble, code, "%s",
			call->err.msg[0] ? call->err.msg : err_text(code));
		w->call_ms = clock_now_ms() + RETRY_MS;
		if (code == ERR_REFUSED)
			w->state = MOUNT_REFUSED;
	}
}

/* Without `all`, open files and must_cache files are left alone. */
static void mount_wait_persist(struct mount_wait *w)
{
	w->state = MOUNT_PERSISTING;
	client_run(w->client, &w->call,
		   client_persist(cli_at(w->path), false, w->since),
		   mount_wait_on_persist);
}

static void mount_wait_on_check(struct cluster_call *call, int code,
				const void *reply)
{
	struct mount_wait *w = container_of(call, struct mount_wait, call);
	const struct reset_reply *r = reply;

	if (w->state != MOUNT_DONE)
		w->state = !code && r->done ? MOUNT_DONE : MOUNT_PAUSED;
}

/* The check comes first, because a mount may need its storage to find the path,
 * and its credentials may have expired.  The master admits its own user. */
static void mount_wait_start(struct mount_wait *w, const struct live_mount *m,
			     struct loop *loop)
{
	char *address = mem_printf("unix:%s/master/sock", m->slot);
	const char *const masters[] = { address, NULL };
	const struct client_options o = { .masters = masters,
					  .identity.role = RPC_CLIENT };

	*w = (struct mount_wait){
		.mount = m,
		.path = m->path,
		.client = client_new(loop, &o),
		.state = MOUNT_CHECKING,
		.progress_ms = clock_now_ms(),
		.line_ms = clock_now_ms() + FIRST_LINE_MS,
	};
	free(address);
	client_run(w->client, &w->call, client_reset(RESET_CHECK_PERSISTED),
		   mount_wait_on_check);
}

/* ---- messages ---- */

static const char *mount_wait_cause(const struct mount_wait *w)
{
	if (w->state == MOUNT_REFUSED)
		return "its storage refuses a change";
	if (w->trouble.code)
		return w->trouble.msg;
	return w->since ? "its uploads do not advance" : "it does not answer";
}

static void mount_wait_show(struct mount_wait *w, struct keeper *k)
{
	FILE *out = k->cli.errors;
	char bytes[32];

	w->line_ms = clock_now_ms() + LINE_MS;
	text_size(bytes, sizeof(bytes), w->bytes);
	fprintf(out, "acached: waiting until the mount %s has persisted ",
		TEXT_PATH(w->mount->folder));
	if (w->since)
		fprintf(out, "%" PRIu64 " %s and %s", w->entries,
			w->entries == 1 ? "entry" : "entries", bytes);
	else
		fputs("its changes", out);
	if (w->trouble.code)
		fprintf(out, ": %s", TEXT_PATH(w->trouble.msg));
	fputc('\n', out);
}

static int mount_wait_fail(const struct mount_wait *w, struct err *err)
{
	return err_set(
		err, -ETIMEDOUT,
		"the mount %s may have unpersisted changes, which this job "
		"would miss, and which could replace its files; remove the "
		"cause, or run `acached unmount` on it%s. The mount's cause: "
		"%s",
		w->mount->folder,
		w->state == MOUNT_REFUSED ? "" : ", or raise --persist-timeout",
		mount_wait_cause(w));
}

/* ---- the wait ---- */

static bool mount_wait_has_ended(const struct mount_wait *w, struct keeper *k)
{
	const enum live_mount_state state = live_mount_state(w->mount->slot);

	if (state == LIVE_MOUNT_ABANDONED)
		cli_warn(&k->cli,
			 "the mount %s has ended before it persisted its "
			 "changes; they are leftover writes in %s now",
			 TEXT_PATH(w->mount->folder), w->mount->slot);
	return state != LIVE_MOUNT_RUNS;
}

static bool mount_wait_is_stuck(const struct mount_wait *w, uint64_t idle_ms,
				uint64_t limit_ms)
{
	const bool may_upload = w->since && !w->trouble.code;

	return w->state == MOUNT_REFUSED ||
	       (limit_ms && idle_ms >= limit_ms &&
		(!may_upload || idle_ms >= FIRST_PART_MS));
}

static int mount_wait_advance(struct mount_wait *w, struct keeper *k,
			      struct err *err)
{
	const uint64_t now_ms = clock_now_ms();
	const uint64_t idle_ms = now_ms - w->progress_ms;

	if (w->state == MOUNT_DONE || mount_wait_has_ended(w, k)) {
		w->state = MOUNT_DONE;
		return 0;
	}
	if (!k->o->writable && !k->o->s3) {
		if (w->since || w->trouble.code || idle_ms >= ANSWER_MS) {
			cli_warn(&k->cli,
				 "the mount %s may have unpersisted changes, "
				 "which this read-only job does not see; run "
				 "`acached fs persist` on it before the job",
				 TEXT_PATH(w->mount->folder));
			w->state = MOUNT_DONE;
		}
	} else if (mount_wait_is_stuck(w, idle_ms, k->o->persist_ms)) {
		return mount_wait_fail(w, err);
	} else if (now_ms >= w->line_ms && !k->o->quiet) {
		mount_wait_show(w, k);
	}
	if (w->state == MOUNT_PAUSED && now_ms >= w->call_ms)
		mount_wait_persist(w);
	return 0;
}

static void keeper_on_tick(struct timer *)
{
}

static int keeper_run_waits(struct keeper *k, struct loop *loop,
			    struct mount_wait *waits, size_t n, struct err *err)
{
	struct timer tick = { 0 };
	bool is_done = false;
	int rv = 0;

	while (!rv && !is_done) {
		loop_timer_start(loop, &tick, TICK_MS, keeper_on_tick);
		loop_uv_run_once(loop);
		loop_timer_stop(&tick);
		is_done = true;
		for (size_t i = 0; !rv && i < n; i++) {
			rv = mount_wait_advance(&waits[i], k, err);
			is_done &= waits[i].state == MOUNT_DONE;
		}
		if (!rv && keeper_check_wanted(k))
			rv = err_set(err, -ECANCELED, "%s", k->cli.err.msg);
	}
	return rv;
}

static int keeper_await_each(struct keeper *k, const struct live_mount *mounts,
			     size_t n, struct err *err)
{
	struct mount_wait *waits = mem_array(n, sizeof(*waits));
	struct loop *loop = loop_uv_new();
	int rv;

	transport_real_init(loop);
	for (size_t i = 0; i < n; i++)
		mount_wait_start(&waits[i], &mounts[i], loop);
	rv = keeper_run_waits(k, loop, waits, n, err);
	for (size_t i = 0; i < n; i++) {
		waits[i].state = MOUNT_DONE;
		client_close(waits[i].client);
	}
	transport_real_close(loop);
	loop_uv_free(loop);
	free(waits);
	return rv;
}

int keeper_await_live_mounts(void *keeper, const char *root, struct err *err)
{
	struct keeper *k = keeper;
	struct live_mount *mounts = live_mounts_find(k->o, &k->settings, root);
	size_t n = 0;
	int rv;

	while (mounts[n].slot)
		n++;
	rv = n ? keeper_await_each(k, mounts, n, err) : 0;
	live_mounts_free(mounts);
	return rv;
}
