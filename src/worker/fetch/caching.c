/* Implements caching.h. */

#include "worker/fetch/caching.h"

#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "worker/fetch/fetcher.h"

/* A draft that is not persisted this long after its last edit may stay
 * unpersisted for a long time. */
#define PERSISTED_MS 30000

/* Returns whether the range came from a local draft that will soon become the
 * cached file.  Caching it now would waste disk time and space. */
static bool is_cached_soon(const struct fetch *fetch)
{
	const struct file *f = fetch->file;
	const struct fetcher *fetcher = f->fetcher;
	uint64_t touched_ms;

	return f->staged.draft && !f->must_cache && !fetch->load &&
	       fetch->source == SOURCE_LOCAL &&
	       fetcher->o.draft_touched(fetcher->o.owner, f->staged.draft,
					&touched_ms) &&
	       loop_now_ms(fetcher->loop) < touched_ms + PERSISTED_MS;
}

/* In a full cache, a miss evicts unread guesses, each of which then causes
 * another miss.  So a guess stays in memory unless there is room to spare. */
static bool has_room_for_guess(const struct fetch *fetch)
{
	const struct fetcher *fetcher = fetch->file->fetcher;
	struct store_totals t;

	store_totals(fetcher->store, &t);
	return store_preload_room(fetcher->store, &fetch->file->rules) >
	       fetcher->fetches.filling +
		       least(t.capacity / 4, fetcher->ahead.prefetch_max);
}

enum outcome caching_outcome(const struct fetch *fetch)
{
	const struct fetcher *fetcher = fetch->file->fetcher;

	if (fetch->file->dropped)
		return OUTCOME_FREED;
	/* Cache a replaced version anyway: the storage is about to lose it. */
	if (fetch->unsettled && !fetch->file->replaced)
		return OUTCOME_UNSETTLED;
	if (!fetch->wants_caching)
		return OUTCOME_NOT_HOME;
	if (fetch->file->rules.never)
		return OUTCOME_NEVER;
	if (is_cached_soon(fetch))
		return OUTCOME_UNPERSISTED;
	if (fetcher->env->stopping)
		return OUTCOME_NEW;
	if (fetch_is_guess(fetch) && !has_room_for_guess(fetch))
		return OUTCOME_NOT_ADMITTED;
	/* Pending writes occupy memory, and readers do not wait for them.  If
	 * the disk is slower than the source, the excess is not cached; pinned
	 * files get twice the allowance.  A load waits for the disk, unless the
	 * disks hang. */
	if (!fetch->load && !fetch->preload &&
	    fetcher->fetches.filling + fetch->len >
		    fetcher->fetches.max_filling *
			    (fetch->file->rules.pinned + 1))
		return OUTCOME_DISK_SLOW;
	if (fetch_memory_disks_hang(fetcher, fetch->load || fetch->preload ||
						     fetch->file->rules.pinned))
		return OUTCOME_DISK_SLOW;
	return OUTCOME_CACHED;
}

/* A period in which readers have come here because they cannot reach a home. */
struct home_outage {
	uint64_t began_ms, noted_ms;
};

/* Notes that a reader cannot reach this live worker.  Returns whether that has
 * lasted longer than a restart may. */
static bool note_unreachable_home(struct fetcher *fetcher, uint32_t home)
{
	const uint64_t now_ms = loop_now_ms(fetcher->loop);
	struct home_outage *o = map_get(&fetcher->fetches.outages, home);

	if (!o) {
		o = mem_alloc(sizeof(*o));
		o->began_ms = now_ms;
		map_put(&fetcher->fetches.outages, home, o);
	} else if (now_ms - o->noted_ms > fetcher->o.restart_ms) {
		o->began_ms = now_ms;
	}
	o->noted_ms = now_ms;
	return now_ms - o->began_ms >= fetcher->o.restart_ms;
}

/* Whether the range is cached only for a home that is expected back.  The cache
 * may soon have the only copy of a replaced version. */
static bool is_standing_in(const struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	const struct peer_set *set = &fetcher->cluster->set;
	const struct block_id block = fetch_block(fetch);
	uint32_t home;

	if (fetch->load || fetch->file->replaced ||
	    env_is_lasting_home(fetcher->env, block))
		return false;
	home = peer_set_lasting_home(set, block);
	return !peer_set_get_live(set, home) || home != fetch->instead_of ||
	       !note_unreachable_home(fetcher, home);
}

void caching_prepare_fill(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct store_file_state st;

	fetch->fill = (struct store_req){
		.loop = fetcher->loop,
		.file = fetch->file->id,
		.mount = fetch->file->mount,
		.place = fetch->file->place,
		.file_size = fetch->file->length,
		.offset = fetch->offset,
		.buf = fetch->buf,
		.len = fetch->len,
		.key = pool_source_key(fetch),
		.server_time = fetch->file->server_time,
		.load = fetch->load,
		.purpose = fetch->preload && !fetch->load && !fetch->use.read_ms
				   ? STORE_FOR_PRELOAD
				   : STORE_FOR_READ,
		.ahead = fetch_is_ahead(fetch),
		.rules = fetch->file->rules,
		.spare_space_only = is_standing_in(fetch),
	};
	fetch->is_stand_in_copy =
		fetch->fill.spare_space_only &&
		store_file_state(fetcher->store, fetch->file->id, &st) != 0;
}

void caching_close(struct fetcher *fetcher)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&fetcher->fetches.outages, &at)))
		free(slot->value);
	map_close(&fetcher->fetches.outages);
}
