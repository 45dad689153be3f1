/*
 * Hands reads to secondary instances of a storage on other loops.
 *
 * The other loop works on a copy of the request, and writes directly into the
 * caller's buffer.  It posts its progress at most once per loop iteration, and
 * then the result.
 *
 * Failures: a secondary instance opens later than the primary, so it may find a
 * key file gone or a token service down.  It may also decline a read.  The
 * primary then repeats the read, and takes all reads for a while.  Once an
 * instance has reached the storage, its errors are final.
 */
#include "ufs/ufs_spread.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "runtime/secrets/secret.h"
#include "ufs/ufs_attempts.h"

enum {
	PAUSE_MS = 60000,
	LONG_READ_BYTES = 2 << 20, /* Receiving them takes about 1 ms. */
};

struct secondary {
	struct loop *loop;
	struct ufs *ufs; /* belongs to `loop`; NULL until it is open */
	bool works;      /* It has reached the storage. */
	struct task close;
};

struct ufs_spread {
	/* Constant once the primary is open, so any loop may read these. */
	struct ufs_spread_options o;
	struct ufs_env env;
	struct ufs_option *options;
	char *uri;
	struct http_slots *slots;

	struct ufs *primary;
	struct map secondaries; /* by loop */
	uint64_t paused_until_ms;
};

struct spread_read {
	struct ufs_spread *spread;
	struct secondary *on;

	/* These belong to the caller's loop. */
	struct ufs_req *req;
	ufs_done_fn done;
	unsigned tasks_away; /* of `work` and `cancel` */
	bool cancelled, progressed;

	/* These belong to the other loop until `work` has returned. */
	struct ufs_req copy;
	size_t arrived;
	struct timer report;
	bool finished;
	ssize_t result;

	struct task work, cancel;
};

struct spread_progress {
	struct task task;
	struct spread_read *read;
	size_t arrived;
	struct ufs_stat stat;
};

static void on_progress_posted(struct task *t);
static void on_work_returned(struct task *t);
static void on_cancel_returned(struct task *t);

/* ---- on the other loop ---- */

static void on_report(struct timer *t)
{
	struct spread_read *r = container_of(t, struct spread_read, report);
	struct spread_progress *p = mem_alloc(sizeof(*p));

	p->read = r;
	p->arrived = r->arrived;
	p->stat = r->copy.stat;
	loop_post(r->spread->env.loop, &p->task, on_progress_posted);
}

static void on_progress(struct ufs_req *copy, size_t n)
{
	struct spread_read *r = container_of(copy, struct spread_read, copy);

	r->arrived = n;
	loop_timer_stop(&r->report);
	loop_timer_start(r->on->loop, &r->report, 0, on_report);
}

static void on_read(struct ufs_req *copy, ssize_t result)
{
	struct spread_read *r = container_of(copy, struct spread_read, copy);

	loop_timer_stop(&r->report);
	r->finished = true;
	r->result = result;
	loop_post(r->spread->env.loop, &r->work, on_work_returned);
}

static void on_work(struct task *t)
{
	struct spread_read *r = container_of(t, struct spread_read, work);
	const struct ufs_spread *s = r->spread;
	struct secondary *on = r->on;
	struct ufs_env env = s->env;

	env.loop = on->loop;
	env.loops = NULL;
	env.secondary = true;
	if (!on->ufs && s->o.open(&on->ufs, &env, s->uri, &r->copy.err))
		on_read(&r->copy, UFS_DECLINED);
	else
		on->ufs->ops->read(on->ufs, &r->copy, on_read);
}

static void on_cancel(struct task *t)
{
	struct spread_read *r = container_of(t, struct spread_read, cancel);

	if (!r->finished)
		r->on->ufs->ops->cancel(r->on->ufs, &r->copy);
	loop_post(r->spread->env.loop, t, on_cancel_returned);
}

static void on_close(struct task *t)
{
	struct secondary *on = container_of(t, struct secondary, close);

	if (on->ufs)
		on->ufs->ops->close(on->ufs);
	free(on);
}

/* ---- on the caller's loop ---- */

static struct secondary *spread_secondary(struct ufs_spread *s,
					  struct loop *loop)
{
	struct secondary *on = map_get(&s->secondaries, (uintptr_t)loop);

	if (!on) {
		on = mem_alloc(sizeof(*on));
		on->loop = loop;
		map_put(&s->secondaries, (uintptr_t)loop, on);
	}
	return on;
}

void ufs_spread_read(struct ufs_spread *s, struct ufs_req *req,
		     ufs_done_fn done)
{
	struct loop *loop = NULL;
	struct spread_read *r;

	if (s->o.loops && s->slots &&
	    loop_now_ms(s->env.loop) >= s->paused_until_ms)
		loop = loop_pool_begin_job(s->o.loops,
					   req->len >= LONG_READ_BYTES);
	if (!loop) {
		s->primary->ops->read(s->primary, req, done);
		return;
	}
	r = mem_alloc(sizeof(*r));
	r->spread = s;
	r->on = spread_secondary(s, loop);
	r->req = req;
	r->done = done;
	r->tasks_away = 1;
	r->copy = *req;
	/* The primary may do better, so it does the waiting. */
	if (!r->on->works && !req->attempts)
		r->copy.attempts = UFS_ATTEMPTS_USUAL;
	r->copy.progress = req->progress ? on_progress : NULL;
	list_init(&r->report.link);
	req->spread = r;
	loop_post(loop, &r->work, on_work);
}

void ufs_spread_cancel(struct ufs_spread *s, struct ufs_req *req)
{
	struct spread_read *r = req->spread;

	if (!r) {
		s->primary->ops->cancel(s->primary, req);
	} else if (!r->cancelled) {
		r->cancelled = true;
		r->tasks_away++;
		loop_post(r->on->loop, &r->cancel, on_cancel);
	}
}

/* It was posted before the result, so the read still exists. */
static void on_progress_posted(struct task *t)
{
	struct spread_progress *p =
		container_of(t, struct spread_progress, task);
	struct ufs_req *req = p->read->req;

	p->read->progressed = true;
	req->stat = p->stat;
	req->progress(req, p->arrived);
	free(p);
}

static void spread_read_end(struct spread_read *r)
{
	struct ufs_spread *s = r->spread;
	const ufs_done_fn done = r->done;
	struct ufs_req *req = r->req;
	ssize_t result = r->result;
	bool repeat;

	r->on->works |= result >= 0 || result == ERR_CHANGED ||
			result == -ENOENT || r->progressed;
	repeat = (!r->on->works || result == UFS_DECLINED) && !r->cancelled;
	/* The same bytes arrive again, and progress must not go backwards. */
	if (repeat && r->progressed)
		req->progress = NULL;
	if (!repeat) {
		req->stat = r->copy.stat;
		req->err = r->copy.err;
	}
	if (!repeat && result == UFS_DECLINED)
		result = req->err.code = -ECANCELED;
	loop_pool_end_job(s->o.loops, r->on->loop);
	req->spread = NULL;
	free(r);
	if (repeat) {
		s->paused_until_ms = loop_now_ms(s->env.loop) + PAUSE_MS;
		s->primary->ops->read(s->primary, req, done);
	} else {
		done(req, result);
	}
}

static void on_work_returned(struct task *t)
{
	struct spread_read *r = container_of(t, struct spread_read, work);

	if (--r->tasks_away == 0)
		spread_read_end(r);
}

static void on_cancel_returned(struct task *t)
{
	struct spread_read *r = container_of(t, struct spread_read, cancel);

	if (--r->tasks_away == 0)
		spread_read_end(r);
}

/* ---- opening and closing ---- */

static void spread_free(struct ufs_spread *s)
{
	char *value;

	for (unsigned i = 0; i < s->env.n_options; i++) {
		value = (char *)(uintptr_t)s->options[i].value;
		secret_wipe(value, strlen(value));
		free(value);
		free((char *)(uintptr_t)s->options[i].key);
	}
	free(s->options);
	free(s->uri);
	free(s);
}

int ufs_spread_open(struct ufs_spread **out, const struct ufs_env *env,
		    const char *uri, const struct ufs_spread_options *o,
		    struct err *err)
{
	struct ufs_spread *s = mem_alloc(sizeof(*s));
	int rv;

	s->o.loops = o->loops;
	s->o.open = o->open ? o->open : ufs_open;
	s->uri = mem_str(uri);
	s->options = mem_array(env->n_options, sizeof(*s->options));
	for (unsigned i = 0; i < env->n_options; i++)
		s->options[i] =
			(struct ufs_option){ mem_str(env->options[i].key),
					     mem_str(env->options[i].value) };
	s->env = *env;
	s->env.options = s->options;
	s->env.slots = &s->slots;
	s->env.loops = o->loops;
	rv = s->o.open(&s->primary, &s->env, uri, err);
	s->env.root_record = NULL; /* It is the caller's, and not for HTTP. */
	if (rv)
		spread_free(s);
	else
		*out = s;
	return rv;
}

struct ufs *ufs_spread_primary(const struct ufs_spread *s)
{
	return s->primary;
}

void ufs_spread_close(struct ufs_spread *s)
{
	const struct map_slot *slot;
	struct secondary *on;
	size_t at = 0;

	while ((slot = map_next(&s->secondaries, &at))) {
		on = slot->value;
		loop_post(on->loop, &on->close, on_close);
	}
	map_close(&s->secondaries);
	s->primary->ops->close(s->primary);
	spread_free(s);
}
