/*
 * Notices drafts whose files another program has removed (verify/removals.h).
 *
 * Before each check of a disk, the loop picks some idle logs, or all of them
 * after a removal.  The check looks for their files on a disk thread.  Before
 * the next check, the loop marks the logs that lack a file as damaged.
 */

#include <stdlib.h>

#include "base/array.h"
#include "store/drafts/draft_table.h"
#include "store/verify/removals.h"

constexpr size_t SAMPLE_DRAFTS = 64; /* per check, while none is missing */

/* A log as it was when the loop picked it.  It may be freed meanwhile. */
struct log_probe {
	uint64_t owner; /* a draft that has a branch in it */
	struct draft_folder *folder;
	uint64_t draft, seq, head;
	uint16_t links;
	bool has_data, had_failed;
	bool lacks_log, lacks_data, lacks_link;
};

/* Only then does the loop own `log->files`. */
static bool log_is_idle(const struct draft_log *log)
{
	return list_empty(&log->jobs) && !log->leaving && !log->removed;
}

static void probes_add(struct dir *d, const struct stored_draft *draft)
{
	FOR_EACH (const struct branch, b, &draft->branches, link) {
		const struct log_files *f = &b->log->files;

		if (b->log->named.folder->dir != d || !log_is_idle(b->log))
			continue;

		/* A failed sync has cut off the rest. */
		const struct log_ends end = f->failed ? f->acked : f->end;
		const struct log_probe probe = {
			.owner = draft->id,
			.folder = f->folder,
			.draft = f->draft,
			.seq = f->seq,
			.head = f->head,
			.links = f->links,
			.has_data = end.data > 0,
			.had_failed = f->failed,
		};
		if (end.log)
			ARRAY_PUSH(&d->removals.probes, probe);
	}
}

static void probes_pick(struct dir *d)
{
	const struct map *all = &d->store->drafts->by_id;
	struct removals *r = &d->removals;

	mutex_lock(&d->store->mutex);
	const size_t n = r->checks_all_drafts || all->used < SAMPLE_DRAFTS
				 ? all->used
				 : SAMPLE_DRAFTS;
	r->checks_all_drafts = false;
	mutex_unlock(&d->store->mutex);
	for (size_t i = 0; i < n; i++) {
		const struct map_slot *slot;

		while (!(slot = map_next(all, &r->draft_at)))
			r->draft_at = 0;
		probes_add(d, slot->value);
	}
}

static void probe_look(const struct dir *d, struct log_probe *p)
{
	const struct log_files name = { .folder = p->folder,
					.draft = p->draft,
					.seq = p->seq,
					.head = p->head };
	char path[LOG_PATH], linked[LOG_PATH];

	draft_log_path(&name, false, path);
	p->lacks_log = removals_is_gone(d, path);
	draft_log_path(&name, true, path);
	p->lacks_data = p->has_data && removals_is_gone(d, path);
	for (unsigned i = 1; i <= p->links && !p->lacks_link; i++) {
		draft_link_path(path, i, linked);
		p->lacks_link = removals_is_gone(d, linked);
	}
}

void draft_removals_check(struct dir *d)
{
	for (size_t i = 0; i < d->removals.probes.n; i++)
		probe_look(d, &d->removals.probes.at[i]);
}

/* Returns the log, unless the store itself may have removed its files. */
static struct draft_log *probe_find_log(struct store *s,
					const struct log_probe *p)
{
	const struct stored_draft *draft = map_get(&s->drafts->by_id, p->owner);

	if (!draft)
		return nullptr;
	FOR_EACH (const struct branch, b, &draft->branches, link)
		if (b->log->named.folder == p->folder &&
		    b->log->named.seq == p->seq && log_is_idle(b->log) &&
		    b->log->files.failed == p->had_failed)
			return b->log;
	return nullptr;
}

/* The draft stays until the master releases it, but its space is free. */
static void probe_apply(struct dir *d, const struct log_probe *p)
{
	struct draft_log *log = probe_find_log(d->store, p);
	uint64_t drafts = 0;

	if (!log)
		return;
	struct log_files *f = &log->files;
	log->removed = log->damaged = log->failed = f->failed = f->torn = true;
	f->end = (struct log_ends){
		.log = p->lacks_log ? 0 : f->end.log,
		.data = p->lacks_data ? 0 : f->end.data,
		.linked = p->lacks_link ? 0 : f->end.linked,
	};
	draft_log_release(f);
	draft_log_charge(f);
	log->bytes = f->charged;
	FOR_EACH (const struct branch, b, &log->branches, in_log)
		drafts++;
	d->store->drafts->n_removed += drafts;
	mutex_lock(&d->store->mutex);
	removals_note_locked(d, 0, drafts);
	mutex_unlock(&d->store->mutex);
}

void draft_removals_prepare(struct dir *d)
{
	auto probes = &d->removals.probes;

	for (size_t i = 0; i < probes->n; i++)
		if (probes->at[i].lacks_log || probes->at[i].lacks_data ||
		    probes->at[i].lacks_link)
			probe_apply(d, &probes->at[i]);
	free(probes->at);
	*probes = (typeof(*probes)){};
	if (d->store->checks_disks)
		probes_pick(d);
}

uint64_t store_removed_drafts(struct store *s)
{
	return s->drafts->n_removed;
}
