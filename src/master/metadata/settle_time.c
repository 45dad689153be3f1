/* Implements settle_time.h.  All callers for one directory share its requests,
 * which go on when the callers have stopped waiting. */
#include "master/metadata/settle_time.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/tree/dir_time.h"
#include "master/metadata/dir_sample.h"
#include "master/metadata/listing.h"

enum { MAX_STEPS = 64, WAIT_MS = 10000, WAIT_AGAIN_MS = 500 };

enum way_state { WAY_UNTRIED, WAY_RUNNING, WAY_ENDED };

struct settling {
	struct loader *l;
	uint64_t dir;
	uint32_t mount;
	struct list callers;
	int code;     /* of the way that has failed last */
	bool overdue; /* Callers do not wait any more. */
	struct timer deadline;
	struct loader_wait outage, *watch;

	enum way_state listing;
	uint64_t listed; /* `dir` or one below it */
	unsigned steps;
	bool is_hidden; /* `listed` is being moved or removed. */
	struct loader_wait wait;
	struct journal_req inherit;
	struct timer patience;

	enum way_state sampling;
	struct dir_sample *sample; /* NULL once it has answered */
	struct journal_req learn;
};

struct settling_caller {
	struct list link;
	void (*done)(void *owner, int code);
	void *owner;
};

static void settling_update(struct settling *s);

static struct namespace *tree(const struct settling *s)
{
	return journal_namespace(s->l->o.journal);
}

static uint64_t now_ms(const struct settling *s)
{
	return loop_now_ms(s->l->o.loop);
}

static void settling_answer(struct settling *s, int code)
{
	struct list callers, *link;

	list_take(&callers, &s->callers);
	while ((link = list_pop_front(&callers))) {
		struct settling_caller *c =
			list_entry(link, struct settling_caller, link);

		c->done(c->owner, code);
		free(c);
	}
}

/* ---- by a sample ---- */

static void settling_on_learned(struct journal_req *req,
				const struct namespace_result *)
{
	struct settling *s = container_of(req, struct settling, learn);

	s->sampling = WAY_ENDED;
	settling_update(s);
}

static void settling_on_sampled(void *owner)
{
	struct settling *s = owner;
	struct journal_record r = {
		.type = JOURNAL_learn,
		.learn = { .dir = s->dir, .sampled_ns = s->sample->time_ns },
	};

	outage_note(s->l, s->mount, s->sample->answer);
	/* A storage that cannot list one key would not list a page either. */
	if (s->sample->is_away && s->listing == WAY_UNTRIED) {
		s->listing = WAY_ENDED;
		s->code = s->sample->answer->code;
	}
	dir_sample_end(s->sample, s->dir);
	s->sample = NULL;
	if (r.learn.sampled_ns && !s->l->stopped) {
		journal_submit(s->l->o.journal, &r, &s->learn,
			       settling_on_learned);
		return;
	}
	s->sampling = WAY_ENDED;
	settling_update(s);
}

static void settling_sample(struct settling *s)
{
	assert(s->sampling == WAY_UNTRIED);
	s->sample = dir_sample_start(s->l, s->dir, "", settling_on_sampled, s);
	s->l->n_stats += s->sample != NULL;
	s->sampling = s->sample ? WAY_RUNNING : WAY_ENDED;
}

/* ---- by listings ---- */

static void settling_list_next(struct settling *s);

static void settling_end_listing(struct settling *s, int code)
{
	loop_timer_stop(&s->patience);
	if (code == -ENOSPC)
		negative_add(&s->l->too_large, s->dir, "", 0, now_ms(s));
	s->listing = WAY_ENDED;
	s->code = code;
	settling_update(s);
}

static bool settling_is_unlisted(const struct settling *s)
{
	struct inode_view v;

	return !namespace_get(tree(s), s->listed, &v) &&
	       (v.flags & ATTR_TIME_UNLISTED);
}

static void settling_on_listed(struct loader_wait *w, int code,
			       const struct err *)
{
	struct settling *s = container_of(w, struct settling, wait);

	/* Another listing of a hidden directory would achieve no more. */
	if (!code && s->is_hidden)
		code = -EAGAIN;
	if (code && code != -ECANCELED && settling_is_unlisted(s))
		settling_end_listing(s, code);
	else
		settling_list_next(s);
}

static void settling_on_inherited(struct journal_req *req,
				  const struct namespace_result *res)
{
	struct settling *s = container_of(req, struct settling, inherit);

	if (res->code)
		settling_end_listing(s, res->code);
	else
		settling_list_next(s);
}

static void settling_list(struct settling *s, const struct inode_view *dir)
{
	struct loader *l = s->l;

	if (s->listed != dir->id && speculation_is_walked(l, s->dir))
		speculation_note_use(l, dir->id, USED_BY_STAT);
	s->listed = dir->id;
	s->is_hidden = hidden_intercept(l, dir->id, NULL, 0, &s->wait);
	if (!s->is_hidden && !(list_groups_cover(l, dir->id) &&
			       list_groups_await(l, dir, &s->wait)))
		listing_await_time(l, dir->id, &s->wait);
}

/* Follows the first subdirectories down to the one on which the time depends.
 * If that has its time already, any learn record passes it on. */
static void settling_list_next(struct settling *s)
{
	struct journal_record r = { .type = JOURNAL_learn };
	struct inode_view v, first;

	if (s->l->stopped || namespace_get(tree(s), s->dir, &v) ||
	    !(v.flags & ATTR_TIME_PENDING) || ++s->steps > MAX_STEPS) {
		settling_end_listing(s, -EAGAIN);
		return;
	}
	while ((v.flags & ATTR_TIME_NESTED) &&
	       !namespace_get(tree(s), dir_time_source(tree(s), v.id),
			      &first) &&
	       (first.flags & ATTR_TIME_PENDING))
		v = first;
	r.learn.dir = v.id;
	if (v.flags & ATTR_TIME_NESTED)
		journal_submit(s->l->o.journal, &r, &s->inherit,
			       settling_on_inherited);
	else
		settling_list(s, &v);
}

static void settling_on_patience(struct timer *t)
{
	struct settling *s = container_of(t, struct settling, patience);

	if (s->sampling == WAY_UNTRIED)
		settling_sample(s);
}

/* ---- both ---- */

/* Whether a listing of the directory is under way, or will be needed soon. */
static bool settling_prefers_listing(const struct settling *s)
{
	return speculation_is_walked(s->l, s->dir) ||
	       map_get(&s->l->listings, s->dir) ||
	       list_groups_cover(s->l, s->dir);
}

static void settling_end(struct settling *s, int code)
{
	struct err err = { 0 };

	map_remove(&s->l->settlings, s->dir);
	loop_timer_stop(&s->deadline);
	if (code)
		err_set(&err, code, "%s", err_text(code));
	settling_answer(s, code);
	if (s->watch)
		s->watch->done(s->watch, code, &err);
	free(s);
}

/* Starts the next way if none is running.  This may free `s`. */
static void settling_update(struct settling *s)
{
	struct inode_view v;
	const int rv =
		s->l->stopped ? -ESHUTDOWN : namespace_get(tree(s), s->dir, &v);
	const bool pending = !rv && (v.flags & ATTR_TIME_PENDING);

	if (!pending && s->sample) {
		dir_sample_end(s->sample, 0);
		s->sample = NULL;
		s->sampling = WAY_ENDED;
	}
	if (pending && s->listing != WAY_RUNNING &&
	    s->sampling == WAY_UNTRIED &&
	    (s->listing == WAY_ENDED || !settling_prefers_listing(s)))
		settling_sample(s);
	if (s->listing == WAY_RUNNING || s->sampling == WAY_RUNNING) {
		if (!pending)
			settling_answer(s, rv);
	} else if (pending && s->listing == WAY_UNTRIED) {
		s->listing = WAY_RUNNING;
		loop_timer_start(s->l->o.loop, &s->patience, SAMPLE_PATIENCE_MS,
				 settling_on_patience);
		settling_list_next(s);
	} else {
		settling_end(s, pending ? s->code : rv);
	}
}

static void settling_on_deadline(struct timer *t)
{
	struct settling *s = container_of(t, struct settling, deadline);

	negative_add(&s->l->untimed, s->dir, "", 0, now_ms(s));
	s->overdue = true;
	settling_answer(s, -EAGAIN);
}

static void settling_on_outage(struct loader_wait *w, int code,
			       const struct err *)
{
	if (code == OUTAGE_UNCHECKED)
		settling_answer(container_of(w, struct settling, outage),
				-EAGAIN);
}

static struct settling *settling_new(struct loader *l, uint64_t dir)
{
	struct settling *s = mem_alloc(sizeof(*s));

	*s = (struct settling){ .l = l,
				.dir = dir,
				.code = -EAGAIN,
				.outage.done = settling_on_outage,
				.wait.done = settling_on_listed };
	list_init(&s->callers);
	list_init(&s->deadline.link);
	list_init(&s->patience.link);
	map_put(&l->settlings, dir, s);
	return s;
}

static void settling_start(struct settling *s, const struct inode_view *dir)
{
	struct loader *l = s->l;
	const bool has_waited =
		negative_has(&l->untimed, s->dir, "", 0, now_ms(s));

	s->mount = dir->mount;
	s->watch = outage_watch(l, dir, &s->outage);
	if (!s->watch) {
		settling_end(s, -EAGAIN);
		return;
	}
	if (negative_has(&l->too_large, s->dir, "", 0, now_ms(s)) &&
	    !listing_has_spare_memory(l))
		s->listing = WAY_ENDED;
	loop_timer_start(l->o.loop, &s->deadline,
			 has_waited ? WAIT_AGAIN_MS : WAIT_MS,
			 settling_on_deadline);
	settling_update(s);
}

void settle_time(struct loader *l, uint64_t dir,
		 void (*done)(void *owner, int code), void *owner)
{
	struct settling *s = map_get(&l->settlings, dir);
	const bool begins = !s;
	struct settling_caller *c;
	struct inode_view v;
	const int rv = l->stopped
			       ? -ESHUTDOWN
			       : namespace_get(journal_namespace(l->o.journal),
					       dir, &v);

	if (rv || !(v.flags & ATTR_TIME_PENDING)) {
		done(owner, rv);
		return;
	}
	if (s && (s->overdue || outage_is_active(l, s->mount))) {
		done(owner, -EAGAIN);
		return;
	}
	if (begins)
		s = settling_new(l, dir);
	c = mem_alloc(sizeof(*c));
	*c = (struct settling_caller){ .done = done, .owner = owner };
	list_push_back(&s->callers, &c->link);
	if (begins)
		settling_start(s, &v);
}
