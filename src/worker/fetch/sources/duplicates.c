/*
 * Implements duplicates.h.
 *
 * The leader names duplicates in up to 16 mounts.  Their holders fetch nothing,
 * and count no use.  If a request reveals a duplicate that a worker's cached
 * info lacks, the worker asks the leader again at its next miss.  So copying
 * also works in the other direction.
 */

#include "worker/fetch/sources/duplicates.h"

#include "worker/fetch/fetcher.h"
#include "worker/fetch/sources/own_store.h"

/* Where each duplicate is sought, in order.  Its home may have cached it since
 * the master named the holders. */
enum { AT_SELF, AT_HOME, AT_HOLDER, AT_FORMER_HOME, N_PLACES };

static struct duplicate_place duplicates_place(const struct fetch *fetch,
					       unsigned step)
{
	const struct fetcher *fetcher = fetch->file->fetcher;
	const struct peer_set *set = &fetcher->cluster->set;
	const struct duplicate *d = &fetch->file->duplicates[step / N_PLACES];
	const struct block_id block = { .file = d->id,
					.index = fetch_block(fetch).index };
	struct duplicate_place place = { d->id, d->holder };

	if (step % N_PLACES == AT_SELF)
		place.worker = fetcher->env->id;
	else if (step % N_PLACES == AT_HOME)
		place.worker = peer_set_home(set, block);
	else if (step % N_PLACES == AT_FORMER_HOME)
		place.worker = peer_set_home_before(set, block);
	return place;
}

/* Gets the next place for a fetch to try.  Returns false if there is none. */
static bool duplicates_next(struct fetch *fetch, struct duplicate_place *out)
{
	const struct file *f = fetch->file;
	struct duplicate_place earlier;
	bool is_new = false;

	/* In another cluster, the same ids would be other files. */
	if (f->dropped || !f->fetcher->env->id)
		return false;
	while (!is_new && fetch->duplicates.step < f->n_duplicates * N_PLACES) {
		*out = duplicates_place(fetch, fetch->duplicates.step);
		is_new = out->worker != 0;
		for (unsigned i = 0; is_new && i < fetch->duplicates.step;
		     i++) {
			earlier = duplicates_place(fetch, i);
			is_new = earlier.id != out->id ||
				 earlier.worker != out->worker;
		}
		fetch->duplicates.step++;
	}
	return is_new;
}

static bool duplicates_choose(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct duplicate_place *at = &fetch->duplicates.place;

	while (!fetch->cancelled && duplicates_next(fetch, at)) {
		if (at->worker == fetcher->env->id) {
			duplicates_note_request(fetcher, at->id,
						fetch->file->id);
			if (own_store_has(fetch, at->id))
				return true;
		} else if (peer_source_reachable(fetcher, fetch, at->worker)) {
			return true;
		}
	}
	return false;
}

static void duplicates_start(struct fetch *fetch)
{
	const struct duplicate_place *at = &fetch->duplicates.place;

	if (at->worker == fetch->file->fetcher->env->id)
		own_store_read(fetch, at->id);
	else
		peer_source_read(fetch, at->worker, at->id);
}

const struct source source_duplicates = {
	.choose = duplicates_choose,
	.start = duplicates_start,
	.cancel = source_call_cancel,
};

static bool duplicates_have(const struct duplicate *at, size_t n, uint64_t id)
{
	for (size_t i = 0; i < n; i++)
		if (at[i].id == id)
			return true;
	return false;
}

void duplicates_note_request(struct fetcher *fetcher, uint64_t id,
			     uint64_t other)
{
	struct file *f = file_find(fetcher, id);
	struct cached_info c;

	if (f && !duplicates_have(f->duplicates, f->n_duplicates, other))
		f->lacks_duplicate = true;
	if (info_cache_get(&fetcher->infos, id, &c) &&
	    !duplicates_have(c.file.duplicates.at, c.file.duplicates.n, other))
		info_cache_invalidate(&fetcher->infos, id);
}
