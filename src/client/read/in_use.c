/*
 * Reports to workers which files programs have open, or have used recently.
 *
 * A worker keeps an old version of a file while it is reported as open, and
 * counts all use to decide what to evict.  Each file is reported only to the
 * workers that serve its blocks or a copy on this host, in one batch per
 * worker.  The workers of an open file are remembered from one report to the
 * next.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/read/granted.h"

#define IDS_MAX       4096 /* file ids per call */
#define REPORT_MIN_MS 50

enum report_kind { REPORT_OPENED, REPORT_IN_USE, REPORT_USED, REPORT_WRITING };

struct file_report {
	uint32_t worker;
	bool is_copy; /* The worker is not one of the file's homes. */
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
	all->at[all->n++] =
		(struct file_report){ .worker = worker, .file = file };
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

static void free_values(struct map *files)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(files, &at)))
		free(slot->value);
	map_close(files);
	map_init(files);
}

void in_use_reports_init(struct client *c)
{
	map_init(&c->in_use.recent);
	map_init(&c->in_use.older);
	map_init(&c->in_use.used);
	list_init(&c->in_use.timer.link);
	c->in_use.report_ms = CLIENT_IN_USE_MS;
}

void in_use_reports_close(struct client *c)
{
	free_values(&c->in_use.used);
	free_values(&c->in_use.recent);
	free_values(&c->in_use.older);
}

/* Forgets the files that were not reported during the last period. */
static void age_file_workers(struct client *c)
{
	const uint64_t now_ms = loop_now_ms(c->loop);

	if (now_ms - c->in_use.aged_ms < 2 * CLIENT_IN_USE_MS)
		return;
	free_values(&c->in_use.older);
	c->in_use.older = c->in_use.recent;
	map_init(&c->in_use.recent);
	c->in_use.aged_ms = now_ms;
}

/* Adds the worker on this host, if the file is read from its copy.  The file's
 * homes begin at `from`. */
static void add_copy(struct client *c, struct file_reports *all, size_t from,
		     uint64_t file)
{
	const struct client_grant *g = map_get(&c->grants, file);
	uint32_t worker = g ? g->worker : 0;

	if (!g && client_reads_locally(c, file))
		worker = peer_set_near(&c->cluster.set);
	if (!worker || has_worker(all, from, worker))
		return;
	add_report(all, worker, file);
	all->at[all->n - 1].is_copy = true;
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
	add_copy(c, all, before, f->id);
}

/* ---- reports ---- */

static int by_worker(const void *a, const void *b)
{
	const struct file_report *x = a, *y = b;

	return (x->worker > y->worker) - (x->worker < y->worker);
}

/* Sends one call, for reports to the same worker.  Only a home retains a
 * replaced version, so a copy is reported as `used`. */
static void send_reports(struct client *c, const struct file_report *reports,
			 size_t n, enum report_kind kind)
{
	struct release_request req = { 0 };
	schema_u64_array *list = kind == REPORT_OPENED   ? &req.opened
				 : kind == REPORT_IN_USE ? &req.in_use
							 : &req.writing;
	uint64_t ids[IDS_MAX];

	for (size_t i = 0; i < n; i++)
		if (kind == REPORT_USED || reports[i].is_copy)
			ids[n - ++req.used.n] = reports[i].file;
		else
			ids[list->n++] = reports[i].file;
	list->at = ids;
	req.used.at = ids + list->n;
	grants_tell(c, reports->worker, &req);
}

static void report_files(struct client *c, const struct client_file *files,
			 size_t n, enum report_kind kind)
{
	const struct peer_set *set = &c->cluster.set;
	struct file_reports all = { 0 };
	struct routing routing;
	size_t i, first = 0;

	if (!set->live.workers) {
		cluster_refresh(&c->cluster);
		return;
	}
	routing = routing_now(set);
	age_file_workers(c);
	for (i = 0; i < n; i++)
		if (kind == REPORT_IN_USE || kind == REPORT_USED)
			add_open_file(c, &all, &files[i], routing);
		else
			add_workers(set, &all, &files[i], routing.n_workers);
	if (all.n)
		qsort(all.at, all.n, sizeof(*all.at), by_worker);
	for (i = 1; i <= all.n; i++) {
		if (i < all.n && all.at[i].worker == all.at[first].worker &&
		    i - first < IDS_MAX)
			continue;
		send_reports(c, all.at + first, i - first, kind);
		first = i;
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

/* ---- use that a file's workers do not see ---- */

static void report_used(struct timer *t)
{
	struct client *c = container_of(t, struct client, in_use.timer);
	struct client_file *files =
		mem_array(c->in_use.used.used, sizeof(*files));
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	while ((slot = map_next(&c->in_use.used, &at)))
		files[n++] = *(const struct client_file *)slot->value;
	free_values(&c->in_use.used);
	report_files(c, files, n, REPORT_USED);
	free(files);
}

void client_note_use(struct client *c, struct client_file file)
{
	if (c->closed || !file.id || map_get(&c->in_use.used, file.id))
		return;
	/* An unknown length would make every worker a home. */
	if (file.length == UINT64_MAX)
		file.length = 0;
	if (!c->in_use.used.used)
		loop_timer_start(c->loop, &c->in_use.timer, client_in_use_ms(c),
				 report_used);
	map_put(&c->in_use.used, file.id, mem_copy(&file, sizeof(file)));
}

void in_use_note_opened_at(struct client *c, struct client_file file,
			   uint32_t worker)
{
	const struct peer_set *set = &c->cluster.set;
	const struct block_id first = { .file = file.id };

	if (set->live.n > 1 &&
	    (file.length > set->block_size ||
	     (worker && worker != peer_set_home(set, first))))
		client_note_use(c, file);
}

void client_set_open_files(struct client *c,
			   bool (*is_open)(void *owner, uint64_t id),
			   void *owner)
{
	c->in_use.is_open = is_open;
	c->in_use.owner = owner;
}

static bool is_in_use(const struct client *c, uint64_t id)
{
	return map_get(&c->in_use.used, id) ||
	       (c->in_use.is_open && c->in_use.is_open(c->in_use.owner, id));
}

void in_use_report_recalled(struct client *c, uint32_t worker,
			    schema_u64_array ids)
{
	uint64_t used[IDS_MAX];
	struct release_request req = { .used = { used, 0 } };

	for (size_t i = 0; i < ids.n && req.used.n < IDS_MAX; i++)
		if (is_in_use(c, ids.at[i]))
			used[req.used.n++] = ids.at[i];
	if (req.used.n)
		grants_tell(c, worker, &req);
}

/* ---- the interval ---- */

uint64_t client_in_use_ms(const struct client *c)
{
	return c->in_use.report_ms;
}

void in_use_set_interval(struct client *c, uint32_t worker, uint32_t ms)
{
	if (!ms || ms > CLIENT_IN_USE_MS)
		ms = CLIENT_IN_USE_MS;
	if (ms > c->in_use.report_ms && worker != c->in_use.report_worker &&
	    peer_set_get_live(&c->cluster.set, c->in_use.report_worker))
		return;
	c->in_use.report_ms = ms < REPORT_MIN_MS ? REPORT_MIN_MS : ms;
	c->in_use.report_worker = worker;
}
