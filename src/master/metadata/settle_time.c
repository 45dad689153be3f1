/* Implements settle_time.h, one listing or journal record at a time. */
#include "master/metadata/settle_time.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/metadata/listing.h"

enum {
	/* Twice as many as a time needs.  A program that goes on to read a
	 * large directory then finds its listing still running. */
	PAGES = 20,
	POLL_MS = 20, /* for the time of a large directory */
	MAX_STEPS = 64,
};

/* A wait cannot be withdrawn, so it may outlive its settling. */
struct settling_wait {
	struct loader_wait wait;
	struct settling *s; /* NULL once that has gone on without it */
	bool is_hidden;     /* The directory is being moved or removed. */
};

struct settling {
	struct loader *l;
	uint64_t dir;
	uint32_t flags;
	uint64_t listed; /* `dir` or one below it */
	unsigned steps, pages;
	struct settling_wait *wait; /* while `poll` runs */
	struct timer poll;
	struct journal_req journal;
	void (*done)(void *owner, int code);
	void *owner;
};

static void settling_step(struct settling *s);

static struct namespace *tree(const struct settling *s)
{
	return journal_namespace(s->l->o.journal);
}

static void settling_end(struct settling *s, int code)
{
	s->done(s->owner, code);
	free(s);
}

static bool is_unlisted(const struct settling *s)
{
	struct inode_view v;

	return !namespace_get(tree(s), s->listed, &v) &&
	       (v.flags & ATTR_TIME_UNLISTED);
}

static void on_listed(struct loader_wait *w, int code,
		      const struct err *err ATTR_UNUSED)
{
	struct settling_wait *wait =
		container_of(w, struct settling_wait, wait);
	struct settling *s = wait->s;

	/* Another listing of a hidden directory would achieve no more. */
	if (!code && wait->is_hidden)
		code = -EAGAIN;
	free(wait);
	if (!s)
		return;
	loop_timer_stop(&s->poll);
	/* Some storages have small pages. */
	if (code == -ECANCELED && s->pages < UINT16_MAX)
		s->pages *= 4;
	if (code && code != -ECANCELED && is_unlisted(s))
		settling_end(s, code);
	else
		settling_step(s);
}

static void on_poll(struct timer *t)
{
	struct settling *s = container_of(t, struct settling, poll);

	if (is_unlisted(s)) {
		loop_timer_start(s->l->o.loop, t, POLL_MS, on_poll);
		return;
	}
	s->wait->s = NULL;
	settling_step(s);
}

static void settling_list(struct settling *s, const struct inode_view *dir)
{
	struct settling_wait *w = mem_alloc(sizeof(*w));
	struct loader *l = s->l;

	w->wait.done = on_listed;
	w->s = s;
	s->wait = w;
	if (s->listed != dir->id)
		speculation_note_use(l, dir->id, USED_BY_LISTING);
	s->listed = dir->id;
	w->is_hidden = hidden_intercept(l, dir->id, NULL, 0, &w->wait);
	if (w->is_hidden || (list_groups_cover(l, dir->id) &&
			     list_groups_await(l, dir, &w->wait)))
		return;
	loop_timer_start(l->o.loop, &s->poll, POLL_MS, on_poll);
	listing_await_pages(l, dir->id, s->pages, &w->wait);
}

static void on_inherited(struct journal_req *req,
			 const struct namespace_result *res)
{
	struct settling *s = container_of(req, struct settling, journal);

	if (res->code)
		settling_end(s, res->code);
	else
		settling_step(s);
}

/* The subdirectory got its time in another way than by a listing, or before the
 * upgrade was finalized.  Any learn record passes that time on. */
static void settling_inherit(struct settling *s, uint64_t dir)
{
	struct journal_record r = { .type = JOURNAL_learn };

	r.learn.dir = dir;
	journal_submit(s->l->o.journal, &r, &s->journal, on_inherited);
}

static void settling_step(struct settling *s)
{
	struct inode_view v, first;
	const int rv =
		s->l->stopped ? -ESHUTDOWN : namespace_get(tree(s), s->dir, &v);

	if (rv || !(v.flags & s->flags)) {
		settling_end(s, rv);
		return;
	}
	while ((v.flags & ATTR_TIME_NESTED) &&
	       !namespace_next(tree(s), v.id, 0, &first) &&
	       (first.flags & ATTR_TIME_PENDING))
		v = first;
	if (++s->steps > MAX_STEPS || outage_is_active(s->l, v.mount))
		settling_end(s, -EAGAIN);
	else if (v.flags & ATTR_TIME_NESTED)
		settling_inherit(s, v.id);
	else
		settling_list(s, &v);
}

void settle_time(struct loader *l, uint64_t dir, uint32_t flags,
		 void (*done)(void *owner, int code), void *owner)
{
	struct settling *s = mem_alloc(sizeof(*s));

	*s = (struct settling){ .l = l,
				.dir = dir,
				.flags = flags & ATTR_TIME_PENDING,
				.pages = PAGES,
				.done = done,
				.owner = owner };
	list_init(&s->poll.link);
	settling_step(s);
}
