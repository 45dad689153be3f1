/* Implements version_check.h. */
#include "fuse/read/version_check.h"

#include <errno.h>
#include <fcntl.h>

#include "core/policy/access_pattern.h"
#include "fuse/read/kernel_window.h"
#include "fuse/read/reads.h"
#include "wire/file_cached.h"
#include "wire/version_check.h"

enum {
	/* How long an open waits.  A comparison gets little time, because the
	 * program may need only the cached part. */
	READ_LIMIT_MS = 10000,
	COMPARE_LIMIT_MS = 2000,
	PAUSE_MS = 10000,
	CACHED_MS = 60000, /* how long a file counts as fully cached */
};

static struct checked_version *check_slot(struct fs_reads *reads, uint64_t id)
{
	return &reads->version_checks.recent[id % CHECKED_VERSIONS];
}

/* Returns the time since the last check, or UINT64_MAX. */
static uint64_t check_age_ms(struct fs_reads *reads, uint64_t id)
{
	const struct checked_version *v = check_slot(reads, id);

	return v->id == id ? loop_now_ms(reads->env->loop) - v->at_ms
			   : UINT64_MAX;
}

/* A small file is fetched whole, so each open that misses is its own check. */
static void check_remember(const struct version_check *c, uint64_t valid_ms)
{
	if (c->head.length > ACCESS_UNIT)
		*check_slot(c->reads, c->id) = (struct checked_version){
			c->id, loop_now_ms(c->reads->env->loop), valid_ms
		};
}

static bool check_applies(const struct fs_reads *reads, uint64_t id)
{
	struct attr a;

	return view_known(reads->view, id, &a) && a.length &&
	       (a.flags & ATTR_REPLACEABLE);
}

bool version_check_is_due(struct fs_reads *reads, uint64_t id)
{
	return check_applies(reads, id) &&
	       check_age_ms(reads, id) >= check_slot(reads, id)->valid_ms;
}

bool version_check_fetches_all(const struct fs_reads *reads, uint64_t id,
			       int flags)
{
	return !(flags & (O_DIRECT | FILE_OPEN_UNCHECKED)) &&
	       check_applies(reads, id) &&
	       view_length(reads->view, id) <= ACCESS_UNIT;
}

bool version_check_doubts(const struct fs_reads *reads, uint64_t id)
{
	FOR_EACH (struct version_check, c, &reads->version_checks.ahead, link)
		if (c->id == id)
			return true;
	return false;
}

/* ---- asking the leader ---- */

static void check_on_compared(struct cluster_call *call, int code,
			      const void *reply)
{
	struct version_check *c =
		container_of(call, struct version_check, call);
	const struct getattr_reply *r = reply;

	loop_timer_stop(&c->limit);
	list_remove(&c->link);
	if (!code)
		check_remember(c, r->attr.flags & ATTR_REPLACEABLE
					  ? VERSION_CHECK_MS
					  : CACHED_MS);
	c->done(c, code == -ESTALE);
}

static void check_on_compare_late(struct timer *t)
{
	struct version_check *c = container_of(t, struct version_check, limit);

	c->reads->version_checks.paused_until_ms =
		loop_now_ms(c->reads->env->loop) + PAUSE_MS;
	client_cancel(&c->call);
}

static bool check_compare(struct version_check *c, bool refused)
{
	const struct fs_env *env = c->reads->env;

	if (!refused &&
	    loop_now_ms(env->loop) < c->reads->version_checks.paused_until_ms)
		return false;
	c->is_calling = true;
	list_init(&c->link);
	if (c->is_ahead)
		list_push_back(&c->reads->version_checks.ahead, &c->link);
	loop_timer_start(env->loop, &c->limit,
			 refused ? READ_LIMIT_MS : COMPARE_LIMIT_MS,
			 check_on_compare_late);
	client_run(env->client, &c->call,
		   client_getattr_settled(
			   c->id, 0,
			   refused ? SETTLE_REFUSED
				   : ATTR_REPLACEABLE |
					     (c->is_ahead ? SETTLE_AHEAD : 0)),
		   check_on_compared);
	return true;
}

/* ---- reading the head ---- */

static void check_on_read(struct stream_read *r, enum stream_result result)
{
	struct version_check *c = container_of(r, struct version_check, head);
	const bool hit = result == STREAM_READY && !r->missed;
	const bool refused = r->code == -ESTALE;
	const bool rest_is_unproven =
		hit && r->len < r->length && r->hint != HINT_SKIP;

	loop_timer_stop(&c->limit);
	stream_read_end(r);
	if (c->opens)
		deferred_open_count(c->reads, c->id, hit);
	c->is_ahead |= r->hint == HINT_COMPARE;
	if ((refused || rest_is_unproven || c->is_ahead) &&
	    check_compare(c, refused))
		return;
	check_remember(c, 0);
	c->done(c, false);
}

/* The head stays in flight, so the first READ does not start over. */
static void check_on_read_late(struct timer *t)
{
	check_on_read(&container_of(t, struct version_check, limit)->head,
		      STREAM_DECLINED);
}

static char *check_copy_name(struct stream_read *r, uint64_t *at)
{
	const struct version_check *c =
		container_of(r, struct version_check, head);

	return names_copy_name(&c->reads->view->names, *at ? *at : r->id, at);
}

bool version_check_begin(struct version_check *c)
{
	struct fs_reads *reads = c->reads;
	struct attr a;

	if (c->step == CHECK_REFUSED || c->is_ahead
		    ? !check_applies(reads, c->id)
		    : !version_check_is_due(reads, c->id))
		return false;
	c->head = (struct stream_read){
		.id = c->id,
		.length = view_length(reads->view, c->id),
		.opens = c->opens,
		.has_large_window =
			view_known(reads->view, c->id, &a) &&
			kernel_window_will_be_large(reads->kernel_window, &a),
		.copy_name = check_copy_name,
		.done = check_on_read,
	};
	/* After a recent check, the worker would still have the head. */
	if (c->step == CHECK_READ && check_age_ms(reads, c->id) >= CACHED_MS &&
	    stream_read_head(reads->streams, &c->head) == STREAM_PENDING) {
		loop_timer_start(reads->env->loop, &c->limit, READ_LIMIT_MS,
				 check_on_read_late);
		return true;
	}
	return !c->opens && check_compare(c, c->step == CHECK_REFUSED);
}

void version_check_cancel(struct version_check *c)
{
	loop_timer_stop(&c->limit);
	if (c->is_calling)
		client_cancel(&c->call);
	else
		loop_timer_start(c->reads->env->loop, &c->limit, 0,
				 check_on_read_late);
}
