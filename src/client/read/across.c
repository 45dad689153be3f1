/* Implements across.h. */

#include "client/read/across.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "client/internal.h"
#include "client/operations.h"
#include "client/read/expect.h"

struct across {
	struct across_options o;
	struct tree_ahead *policy;
	struct map guesses; /* unreleased ones whose call is open, by id */
	char *name;         /* of the last entry that was located */
	struct timer expiry;
};

struct across_page {
	struct cluster_call call;
	struct across *across;
	uint64_t number;
};

struct across_guess {
	struct client_ahead fetch;
	struct across *across;
};

static struct tree_entry entry_of(const struct attr *a, const char *name)
{
	const uint32_t all = S_ISDIR(a->mode) ? 0555 : 0444;
	const uint32_t readers[] = { a->uid, a->gid, a->mode & all };

	return (struct tree_entry){
		.id = a->id,
		.length = a->length,
		.name = name,
		.access = (a->mode & all) == all
				  ? 0
				  : crc32c(0, readers, sizeof(readers)) | 1,
		.is_dir = S_ISDIR(a->mode),
		.token = a->ticket,
	};
}

static bool across_locate(void *owner, uint64_t id, struct tree_entry *out,
			  uint64_t *dir)
{
	struct across *a = owner;
	struct attr attr;

	free(a->name);
	a->name = a->o.locate(a->o.owner, id, &attr, dir);
	if (a->name)
		*out = entry_of(&attr, a->name);
	return a->name != NULL;
}

/* ---- listing ---- */

static void across_take_page(const struct across_page *p,
			     const struct list_reply *r)
{
	const bool needs_ticket = client_is_restricted(p->across->o.client);
	struct tree_entry *entries =
		mem_array(r->entries.n + 1, sizeof(*entries));

	for (size_t i = 0; i < r->entries.n; i++) {
		const struct dirent *e = &r->entries.at[i];

		entries[i] =
			entry_of(&e->attr, mem_strn(e->name.ptr, e->name.len));
		entries[i].is_cached = e->cached == CACHED_ALL ||
				       e->attr.persistence != PERSISTED ||
				       !S_ISREG(e->attr.mode) ||
				       (needs_ticket && !e->attr.ticket);
	}
	tree_ahead_note_page(p->across->policy, p->number, entries,
			     r->entries.n, r->more);
	for (size_t i = 0; i < r->entries.n; i++)
		free((char *)entries[i].name);
	free(entries);
}

static void across_on_page(struct cluster_call *call, int code,
			   const void *reply)
{
	struct across_page *p = container_of(call, struct across_page, call);

	if (code)
		tree_ahead_note_page(p->across->policy, p->number, NULL, 0,
				     false);
	else
		across_take_page(p, reply);
	free(p);
}

static void across_list(void *owner, const struct tree_listing *l)
{
	struct across_page *p = mem_alloc(sizeof(*p));
	struct client_operation list = client_list(&(struct client_list){
		.id = l->dir,
		.after_name = l->after,
		.limit = l->limit,
		.entries = CLIENT_ENTRIES_KNOWN,
		.transient_dirs = true,
		.cache_state = true,
	});

	list.request.list.guess = l->is_expected ? GUESS_EXPECTED : GUESS_KNOWN;
	p->across = owner;
	p->number = l->number;
	client_run(p->across->o.client, &p->call, list, across_on_page);
}

/* ---- fetching ---- */

static void across_on_fetched(struct client_ahead *fetch)
{
	struct across_guess *g =
		container_of(fetch, struct across_guess, fetch);
	struct across *a = g->across;
	const bool is_wanted = map_get(&a->guesses, fetch->id) == g;

	if (is_wanted)
		map_remove(&a->guesses, fetch->id);
	tree_ahead_note_fetched(a->policy, fetch->id,
				is_wanted && fetch->has_failed);
	free(g);
}

static void across_release(void *owner, uint64_t id)
{
	struct across *a = owner;
	struct across_guess *g = map_remove(&a->guesses, id);

	if (g)
		client_ahead_cancel(&g->fetch);
}

static void across_fetch(void *owner, uint64_t id, uint64_t len,
			 uint64_t ticket)
{
	struct across_guess *g = mem_alloc(sizeof(*g));
	struct across *a = owner;

	across_release(a, id);
	g->across = a;
	g->fetch.id = id;
	g->fetch.len = len;
	g->fetch.is_guess = true;
	map_put(&a->guesses, id, g);
	client_keep_ticket(a->o.client, id, ticket);
	client_fetch_ahead(a->o.client, &g->fetch, across_on_fetched);
}

static void across_expect(void *owner, uint64_t id, uint64_t from, uint64_t to)
{
	client_expect_reads(((struct across *)owner)->o.client, id, from, to);
}

/* ---- the reader ---- */

struct across *across_new(const struct across_options *o)
{
	static const struct tree_ahead_ops ops = {
		.locate = across_locate,
		.list = across_list,
		.fetch = across_fetch,
		.release = across_release,
		.expect = across_expect,
	};
	struct across *a = mem_alloc(sizeof(*a));

	a->o = *o;
	a->policy = tree_ahead_new(&ops, a, TREE_AHEAD_SMALL);
	map_init(&a->guesses);
	list_init(&a->expiry.link);
	return a;
}

static void across_on_expiry(struct timer *t)
{
	struct across *a = container_of(t, struct across, expiry);

	if (tree_ahead_expire(a->policy))
		loop_timer_start(a->o.client->loop, t, TREE_AHEAD_PERIOD_MS,
				 across_on_expiry);
}

void across_note_open(struct across *a, uint64_t id, uint64_t reader)
{
	tree_ahead_note_open(a->policy, id, reader);
}

void across_note_miss(struct across *a, uint64_t id)
{
	tree_ahead_note_miss(a->policy, id);
	if (list_empty(&a->expiry.link))
		loop_timer_start(a->o.client->loop, &a->expiry,
				 TREE_AHEAD_PERIOD_MS, across_on_expiry);
}

void across_note_read(struct across *a, uint64_t id, uint64_t len)
{
	tree_ahead_note_read(a->policy, id, len);
}

bool across_awaits_reads(const struct across *a, uint64_t id)
{
	return tree_ahead_awaits_reads(a->policy, id);
}
