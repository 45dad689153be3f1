/*
 * Reports to workers which files programs have open, or have opened recently.
 *
 * A worker keeps an old version of a file while it is reported as open, and
 * counts opens to decide what to evict.  Each file is reported only to the
 * workers that serve its blocks, in one batch per worker.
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
	size_t i;

	/* Hashing may assign several blocks of a file to one worker. */
	for (i = all->n; i > 0 && all->at[i - 1].file == file; i--)
		if (all->at[i - 1].worker == worker)
			return;
	if (all->n == all->capacity) {
		all->capacity = all->capacity ? 2 * all->capacity : 64;
		all->at = mem_resize(all->at, all->capacity, sizeof(*all->at));
	}
	all->at[all->n++] = (struct file_report){ worker, file };
}

/* The number of workers that reads are currently sent to. */
static size_t count_workers(const struct peer_set *set)
{
	const struct placement_worker *w = set->live.workers;
	size_t reachable = 0, all = 0;

	for (; w < set->live.workers + set->live.n; w++) {
		if (!w->weight)
			continue;
		all++;
		reachable += !peer_set_get(set, w->id)->away;
	}
	return reachable ? reachable : all;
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
		if (p)
			add_report(all, p->id, f->id);
		block.index++;
		at += set->block_size;
	} while (at < f->length && all->n - before < n_workers);
}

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
	size_t i, n_workers;

	if (!set->live.workers) {
		cluster_refresh(&c->cluster);
		return;
	}
	n_workers = count_workers(set);
	for (i = 0; i < n; i++)
		add_workers(set, &all, &files[i], n_workers);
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
