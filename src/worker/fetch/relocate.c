/*
 * Implements relocate.h.
 *
 * - The master names a new location: the search starts again.
 * - A rename is pending: the storage is read at the rename's target.
 * - The bytes may soon be reachable: the fetch fails, and clients retry.
 * - No master answers: the fetch fails with that error.
 * - Otherwise the miss is final.  If the file has changed, all its fetches fail
 *   with ESTALE, and the master revalidates it.
 */

#include "worker/fetch/relocate.h"

#include <errno.h>

#include "worker/fetch/fetcher.h"
#include "worker/fetch/sources.h"
#include "worker/fetch/sources/draft.h"

/* How long a miss of an old version is not final: after its home was declared
 * lost, and while the storage moves it. */
#define RETURN_MS 5000
#define MOVE_MS   5000

/* Whether the block's home is out of reach, but may soon be back. */
static bool relocate_awaits_home(const struct fetch *fetch)
{
	const struct fetcher *fetcher = fetch->file->fetcher;
	const struct peer_set *set = &fetcher->cluster->set;
	const struct block_id block = fetch_block(fetch);
	uint32_t home = peer_set_lasting_home(set, block);

	if (!env_is_lasting_home(fetcher->env, block) &&
	    (fetch->wants_caching || fetch->instead_of ||
	     !peer_set_get_live(set, home)))
		return true;
	home = placement_home(&set->before, block);
	return home && !peer_set_get_live(set, home) &&
	       loop_now_ms(fetcher->loop) < set->changed_ms + RETURN_MS;
}

/* Whether the master may be about to learn where an old version has been moved.
 * It may also never learn that. */
static bool relocate_awaits_move(struct file *f)
{
	const uint64_t now_ms = loop_now_ms(f->fetcher->loop);

	if (!f->missed_ms)
		f->missed_ms = now_ms;
	return f->changing && now_ms < f->missed_ms + MOVE_MS;
}

/* Fails with -ESHUTDOWN, which makes clients retry for as long as they would
 * wait for a worker. */
static void relocate_defer(const struct fetch *fetch, const char *why,
			   struct relocation *r)
{
	r->code = err_set(&r->err, -ESHUTDOWN, "%s: %s: %s", fetch->file->path,
			  why, fetch->tried.missed->msg);
}

/* The master has confirmed the location that was tried, so the miss is real. */
static void relocate_accept_miss(struct fetch *fetch, struct relocation *r)
{
	struct file *f = fetch->file;
	struct err *err = &r->err;

	*err = *fetch->tried.missed;
	if (f->replaced && relocate_awaits_home(fetch)) {
		relocate_defer(fetch,
			       "the worker that caches this old version "
			       "is not reachable",
			       r);
	} else if (!fetch->tried.staged) {
		r->code = storage_source_note_failure(fetch, err->code, err);
	} else if (err->code == -EHOSTUNREACH && f->gone) {
		r->code = draft_source_note_loss(f, err);
	} else if (err->code == -EHOSTUNREACH) {
		relocate_defer(fetch,
			       "the file is not persisted yet, and no "
			       "worker that holds it is reachable",
			       r);
	} else if (f->replaced) {
		r->code = storage_source_note_failure(fetch, -ESTALE, err);
	} else {
		err_wrap(err, -EIO, "%s: lost before it was persisted",
			 f->path);
		r->code = storage_source_note_failure(fetch, -EIO, err);
	}
}

/* If the failed attempt delivered bytes, they may be being sent to readers.
 * The buffer cannot be refilled then. */
struct relocation relocate(struct fetch *fetch, int code, const struct err *err)
{
	struct tried_location *tried = &fetch->tried;
	struct file *f = fetch->file;
	const bool may_continue = fetch->got == fetch->kept &&
				  !fetch->cancelled &&
				  tried->misses < SOURCE_MISSES_MAX;
	const bool has_moved = f->moves != tried->moves;
	const bool still_refused = !tried->staged && !has_moved &&
				   !storage_source_is_miss(tried->missed->code);
	struct relocation r = { 0 };

	if (still_refused || (code == -ESTALE && !tried->staged)) {
		relocate_accept_miss(fetch, &r);
	} else if (code) {
		r.code = code;
		r.err = *err;
	} else if (has_moved && may_continue) {
		tried->at_next = false;
		r.source = sources_restart(fetch);
	} else if (has_moved) {
		relocate_defer(fetch, "the file has just been moved", &r);
	} else if (tried->staged || (!f->changing && !tried->at_next)) {
		relocate_accept_miss(fetch, &r);
	} else if (may_continue && f->next_path && f->version.len &&
		   !tried->at_next) {
		tried->at_next = true;
		r.source = &source_storage;
	} else if (f->replaced && may_continue && !relocate_awaits_move(f)) {
		relocate_accept_miss(fetch, &r);
	} else {
		relocate_defer(
			fetch,
			"the file is being moved or changed in its storage",
			&r);
	}
	return r;
}
