/*
 * Reports to workers which files programs have open, or have opened recently.
 *
 * A worker keeps an old version of a file while it is reported as open, and
 * counts opens to decide what to evict.  Each file is reported only to the
 * workers that serve its blocks, in one batch per worker.  The workers of an
 * open file are remembered from one report to the next.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"

#define IDS_MAX 4096 /* file ids per call */

enum report_kind { REPORT_OPENED, REPORT_IN_USE, REPORT_WRITING };

struct file_report {
	uint32_t worker;
	uint64_t file;
};

struct file_reports {
	struct file_report *at;
	size_t n, capacity;
};

static void add_report(struct file_reports *all, uint32_t worker, uint64_t file)
{
	if (all->n == all->capacity) {
		all->capacity = all->capacity ? 2 * all->capacity : 64;
		all->at = mem_resize(all->at, all->capacity, sizeof(*all->at));
	}
	all->at[all->n++] = (struct file_report){ worker, file };
}

/* Where reads are currently sent. */
struct routing {
	size_t n_workers;
	uint64_t version; /* changes when any block goes to another worker */
};

static struct routing routing_now(const struct peer_set *set)
{
	const struct placement_worker *w = set->live.workers;
	uint64_t version = set->live_version;
	size_t reachable = 0, all = 0;
	const struct peer *p;

	for (; w < set->live.workers + set->live.n; w++) {
		if (!w->weight)
			continue;
		p = peer_set_get(set, w->id);
		all++;
		reachable += !p->away;
		version += p->away ? p->hash : 0;
	}
	return (struct routing){ reachable ? reachable : all, version };
}

static bool has_worker(const struct file_reports *all, size_t from,
		       uint32_t worker)
{
	for (; from < all->n; from++)
		if (all->at[from].worker == worker)
			return true;
	return false;
}

/* Adds each worker that serves a block of `f`.  For a large file the loop stops
 * early, once all `n_workers` have been added. */
static void add_workers(const struct peer_set *set, struct file_reports *all,
			const struct client_file *f, size_t n_workers)
{
	const size_t before = all->n;
	struct block_id block = { .file = f->id };
	uint64_t at = 0;
	struct peer *p;
	uint32_t home;

	do {
		p = peer_set_choose(set, block, 0, &home);
		if (p && !has_worker(all, before, p->id))
			add_report(all, p->id, f->id);
		block.index++;
		at += set->block_size;
	} while (at < f->length && all->n - before < n_workers);
}

/* ---- the workers of open files ---- */

struct file_workers {
	uint64_t routing_version, length;
	size_t n;
	uint32_t at[];
};

static void free_file_workers(struct map *files)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(files, &at)))
		free(slot->value);
	map_close(files);
	map_init(files);
}

void in_use_free_placements(struct client *c)
{
	free_file_workers(&c->in_use.recent);
	free_file_workers(&c->in_use.older);
}

/* Forgets the files that were not reported during the last period. */
static void age_file_workers(struct client *c)
{
	const uint64_t now_ms = loop_now_ms(c->loop);

	if (now_ms - c->in_use.aged_ms < 2 * CLIENT_IN_USE_MS)
		return;
	free_file_workers(&c->in_use.older);
	c->in_use.older = c->in_use.recent;
	map_init(&c->in_use.recent);
	c->in_use.aged_ms = now_ms;
}

/* Like add_workers(), for a file that will be reported again. */
static void add_open_file(struct client *c, struct file_reports *all,
			  const struct client_file *f, struct routing routing)
{
	struct file_workers *known = map_get(&c->in_use.recent, f->id);
	const size_t before = all->n;
	size_t i;

	if (!known)
		known = map_remove(&c->in_use.older, f->id);
	if (known && known->routing_version == routing.version &&
	    known->length == f->length) {
		for (i = 0; i < known->n; i++)
			add_report(all, known->at[i], f->id);
	} else {
		free(known);
		add_workers(&c->cluster.set, all, f, routing.n_workers);
		known = mem_alloc(sizeof(*known) +
				  (all->n - before) * sizeof(uint32_t));
		known->routing_version = routing.version;
		known->length = f->length;
		for (i = before; i < all->n; i++)
			known->at[known->n++] = all->at[i].worker;
	}
	map_put(&c->in_use.recent, f->id, known);
}

/* ---- reports ---- */

static int by_worker(const void *a, const void *b)
{
	const struct file_report *x = a, *y = b;

	return (x->worker > y->worker) - (x->worker < y->worker);
}

static void report_files(struct client *c, const struct client_file *files,
			 size_t n, enum report_kind kind)
{
	const struct peer_set *set = &c->cluster.set;
	struct release_request req = { 0 };
	schema_u64_array *list = kind == REPORT_OPENED   ? &req.opened
				 : kind == REPORT_IN_USE ? &req.in_use
							 : &req.writing;
	struct file_reports all = { 0 };
	uint64_t ids[IDS_MAX];
	struct routing routing;
	size_t i;

	if (!set->live.workers) {
		cluster_refresh(&c->cluster);
		return;
	}
	routing = routing_now(set);
	age_file_workers(c);
	for (i = 0; i < n; i++)
		if (kind == REPORT_IN_USE)
			add_open_file(c, &all, &files[i], routing);
		else
			add_workers(set, &all, &files[i], routing.n_workers);
	if (all.n)
		qsort(all.at, all.n, sizeof(*all.at), by_worker);
	list->at = ids;
	for (i = 0; i < all.n; i++) {
		ids[list->n++] = all.at[i].file;
		if (i + 1 < all.n && all.at[i + 1].worker == all.at[i].worker &&
		    list->n < IDS_MAX)
			continue;
		grants_tell(c, all.at[i].worker, &req);
		list->n = 0;
	}
	free(all.at);
}

void client_in_use(struct client *c, const struct client_file *files, size_t n)
{
	report_files(c, files, n, REPORT_IN_USE);
	keep_entries_report(c, files, n);
}

void client_opened(struct client *c, const struct client_file *files, size_t n)
{
	report_files(c, files, n, REPORT_OPENED);
}

void in_use_report_writing(struct client *c, const struct client_file *files,
			   size_t n)
{
	report_files(c, files, n, REPORT_WRITING);
}
