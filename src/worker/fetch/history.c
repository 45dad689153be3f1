/*
 * Implements history.h.
 *
 * A ring has the details of the latest files.  Of other files only the outcome
 * is kept, in the archive: a hash table in which a file replaces any other with
 * the same index.  So an empty cell proves that nothing is forgotten.
 *
 * A version of a file takes the place of the one before it, which has the same
 * slot (doc/development/architecture.md); since a slot may come to another
 * file too, the path is compared before it is called a change.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "worker/fetch/fetcher.h"

/* A cell of the archive has a fingerprint, and an outcome in its low bits. */
#define ARCHIVE_BITS 21
#define OUTCOME_MASK UINT32_C(31)
static_assert(OUTCOMES <= OUTCOME_MASK + 1, "an outcome fits into a cell");

static size_t archive_index(uint64_t file)
{
	return file * UINT64_C(0x9e3779b97f4a7c15) >> (64 - ARCHIVE_BITS);
}

static uint32_t archive_fingerprint(uint64_t file)
{
	return crc32c(0, &file, sizeof(file)) & ~OUTCOME_MASK;
}

static void archive_put(struct history *h, uint64_t file, enum outcome outcome)
{
	if (outcome == OUTCOME_NEW || outcome == OUTCOME_FORGOTTEN)
		return;
	if (!h->archive)
		h->archive = mem_array((size_t)1 << ARCHIVE_BITS,
				       sizeof(*h->archive));
	h->archive[archive_index(file)] = archive_fingerprint(file) | outcome;
}

static enum outcome archive_get(const struct history *h, uint64_t file)
{
	const uint32_t cell = h->archive ? h->archive[archive_index(file)] : 0;

	if (cell && (cell & ~OUTCOME_MASK) != archive_fingerprint(file))
		return OUTCOME_FORGOTTEN;
	return cell & OUTCOME_MASK;
}

static bool outcome_is_refusal(enum outcome o)
{
	return o == OUTCOME_NOT_ADMITTED || o == OUTCOME_NO_SPACE ||
	       o == OUTCOME_PINS || o == OUTCOME_QUOTA || o == OUTCOME_DRAFTS;
}

static bool outcome_is_drop(enum outcome o)
{
	return o == OUTCOME_FREED || o == OUTCOME_EXPIRED ||
	       o == OUTCOME_SURPLUS || o == OUTCOME_DAMAGED ||
	       o == OUTCOME_DISK;
}

/* The store reports an eviction only with the next heartbeat. */
static enum outcome outcome_if_absent(enum outcome o)
{
	return o == OUTCOME_CACHED ? OUTCOME_EVICTED : o;
}

static void entry_set(struct history_entry *r, enum outcome outcome)
{
	r->outcome = outcome;
	if (outcome != OUTCOME_CACHED)
		r->loss = outcome;
}

/* The entry of the file's slot: of this version, of another, or of another
 * file. */
static struct history_entry *find_slot(const struct history *h, uint64_t file)
{
	uintptr_t at = (uintptr_t)map_get(&h->by_slot, (uint32_t)file);

	return at ? &h->ring[at - 1] : NULL;
}

/* The file's entry, in the place of the version before it, or else of the slot
 * that was not heard of for longest. */
static struct history_entry *history_entry(struct history *h, uint64_t file)
{
	struct history_entry *r = find_slot(h, file);

	if (!r) {
		if (!h->ring)
			h->ring = mem_array(HISTORY_MAX, sizeof(*h->ring));
		r = &h->ring[h->next];
		if (find_slot(h, r->file) == r)
			map_remove(&h->by_slot, (uint32_t)r->file);
		archive_put(h, r->file, r->outcome);
		*r = (struct history_entry){ 0 };
		h->next = (h->next + 1) % HISTORY_MAX;
		map_put(&h->by_slot, (uint32_t)file,
			(void *)(uintptr_t)(r - h->ring + 1));
	}
	if (r->file != file) {
		*r = (struct history_entry){
			.file = file,
			.earlier = r->path ? r->path : r->earlier,
		};
		entry_set(r, archive_get(h, file));
	}
	return r;
}

/* Tells paths apart; never 0. */
static uint32_t path_sum(const struct file *f)
{
	uint32_t mount = crc32c(0, &f->mount, sizeof(f->mount));

	return crc32c(mount, f->path, strlen(f->path)) | 1;
}

void history_note_open(struct fetcher *fetcher, uint64_t file, bool complete,
		       bool partly)
{
	struct history_entry *r = history_entry(&fetcher->history, file);

	r->open_ms = env_wall_ms(fetcher->env);
	r->open_loop_ms = loop_now_ms(fetcher->loop);
	r->hit = complete;
	r->outcome_at_open =
		partly ? OUTCOME_CACHED : outcome_if_absent(r->outcome);
	r->error_at_open = r->error;
}

void history_note(struct fetcher *fetcher, uint64_t file, enum outcome outcome)
{
	entry_set(history_entry(&fetcher->history, file), outcome);
}

void history_note_drop(struct fetcher *fetcher, uint64_t file,
		       enum outcome outcome)
{
	struct history_entry *r = history_entry(&fetcher->history, file);

	entry_set(r, outcome);
	r->removal_is_explained = true;
}

enum outcome history_refine(enum outcome outcome, enum store_refusal refusal)
{
	if (!outcome_is_refusal(outcome))
		return outcome;
	switch (refusal) {
	case STORE_REFUSED_PINS:
		return OUTCOME_PINS;
	case STORE_REFUSED_QUOTA:
		return OUTCOME_QUOTA;
	case STORE_REFUSED_UNPERSISTED:
		return OUTCOME_DRAFTS;
	default:
		return outcome;
	}
}

void history_note_file(const struct file *f, enum outcome outcome, int error)
{
	struct history_entry *r = history_entry(&f->fetcher->history, f->id);

	entry_set(r, outcome);
	r->error = error;
	r->path = path_sum(f);
}

const struct history_entry *history_get(const struct history *h, uint64_t file)
{
	const struct history_entry *r = find_slot(h, file);

	return r && r->file == file ? r : NULL;
}

bool history_was_dropped(const struct history *h, uint64_t file)
{
	const struct history_entry *r = history_get(h, file);

	return outcome_is_drop(r ? r->loss : archive_get(h, file));
}

static unsigned history_dirs_failed(const struct fetcher *fetcher)
{
	struct store_totals t;

	store_totals(fetcher->store, &t);
	return t.dirs_failed;
}

void history_note_heartbeat(struct fetcher *fetcher)
{
	fetcher->history.dirs_failed = history_dirs_failed(fetcher);
}

/* The file may have been written here or cached before a restart, and so have
 * no entry.  It gets none: in_use.c needs the ring for recent opens. */
static void history_note_removal(struct fetcher *fetcher, uint64_t file)
{
	struct history *h = &fetcher->history;
	struct history_entry *r = find_slot(h, file);
	const enum outcome why = history_dirs_failed(fetcher) > h->dirs_failed
					 ? OUTCOME_DISK
					 : OUTCOME_EVICTED;

	if (!r || r->file != file) {
		if (!history_was_dropped(h, file))
			archive_put(h, file, why);
	} else if (r->removal_is_explained) {
		r->removal_is_explained = false;
	} else if (r->outcome != OUTCOME_CHANGED &&
		   !outcome_is_refusal(r->outcome)) {
		entry_set(r, why);
	}
}

/* Changes arrive later than the outcomes of fetches, but in their own order. */
void history_note_store_change(struct fetcher *fetcher, uint64_t file,
			       enum store_change what)
{
	const struct history_entry *r = history_get(&fetcher->history, file);

	if (what == STORE_DAMAGED)
		history_note_drop(fetcher, file, OUTCOME_DAMAGED);
	else if (what == STORE_REMOVED)
		history_note_removal(fetcher, file);
	else if (r && (r->outcome == OUTCOME_EVICTED ||
		       r->outcome == OUTCOME_DAMAGED))
		history_note(fetcher, file, OUTCOME_CACHED);
}

/* These are the values of "why" and "last_open" in `fs explain --json`.
 * Scripts match them, so do not reword them.  doc/reference/troubleshooting.md
 * explains those that need action. */
static const char *const outcome_texts[] = {
	[OUTCOME_NEW] = "never cached since the worker started",
	[OUTCOME_CACHED] = "not complete",
	[OUTCOME_NOT_ADMITTED] = "not admitted, what is kept is read as often",
	[OUTCOME_NO_SPACE] = "no room, all that is cached is in use",
	[OUTCOME_DISK] = "the cache directory failed, see the log",
	[OUTCOME_DISK_SLOW] = "the disk was too slow for what was fetched",
	[OUTCOME_UNSETTLED] = "changed too lately to be cached",
	[OUTCOME_NOT_HOME] = "another worker is its home",
	[OUTCOME_UNPERSISTED] =
		"just written here, and cached once it is persisted",
	[OUTCOME_NEVER] = "never cached, as fs setReplication --max 0 says",
	[OUTCOME_EVICTED] = "evicted to make room",
	[OUTCOME_DAMAGED] = "its cached bytes were damaged",
	[OUTCOME_FREED] = "freed by a command",
	[OUTCOME_CHANGED] = "changed in under-storage",
	[OUTCOME_FAILED] = "its fetch failed",
	[OUTCOME_EXPIRED] = "freed because its TTL expired",
	[OUTCOME_SURPLUS] =
		"dropped by the replication policy, or moved to another worker",
	[OUTCOME_PINS] = "not admitted, pinned files hold the space",
	[OUTCOME_QUOTA] = "not admitted, its directory has reached its quota",
	[OUTCOME_DRAFTS] = "not admitted, unpersisted data holds the space",
	[OUTCOME_TOO_LARGE] =
		"not admitted, the file is too large for the cache",
	[OUTCOME_WAS_NEVER] =
		"not read since fs setReplication --max 0 was lifted",
	[OUTCOME_FORGOTTEN] =
		"unknown, the worker no longer remembers whether it was read",
};

static void say(char out[HISTORY_TEXT], const struct history_entry *r,
		const struct file *f, enum outcome outcome, int error)
{
	if (outcome == OUTCOME_NEW && r->earlier && f && f->has_info &&
	    path_sum(f) == r->earlier)
		outcome = OUTCOME_CHANGED;
	if (outcome == OUTCOME_FAILED && error)
		snprintf(out, HISTORY_TEXT, "%s: %s", outcome_texts[outcome],
			 err_text(error));
	else
		snprintf(out, HISTORY_TEXT, "%s", outcome_texts[outcome]);
}

void history_last_open(const struct fetcher *fetcher, uint64_t file,
		       char out[HISTORY_TEXT])
{
	const struct history_entry *r = history_get(&fetcher->history, file);
	char why[HISTORY_TEXT];

	out[0] = '\0';
	if (!r || !r->open_ms)
		return;
	if (r->hit) {
		snprintf(out, HISTORY_TEXT, "hit");
		return;
	}
	say(why, r, map_get(&fetcher->files.by_id, file), r->outcome_at_open,
	    r->error_at_open);
	snprintf(out, HISTORY_TEXT, "miss: %.*s", HISTORY_TEXT - 7, why);
}

static bool exceeds_cluster(const struct file *f)
{
	const struct worker_set *live = &f->fetcher->cluster->set.live;
	uint64_t capacity = 0;

	for (size_t i = 0; i < live->n; i++)
		capacity += live->workers[i].weight;
	return capacity && f->length > capacity;
}

/* The file's length and its current policy outrank what has happened to it. */
static enum outcome outcome_by_info(const struct file *f, enum outcome outcome)
{
	if (f->rule_changes == f->fetcher->files.rule_changes) {
		if (f->rules.never)
			return OUTCOME_NEVER;
		if (outcome == OUTCOME_NEVER)
			return OUTCOME_WAS_NEVER;
	}
	if (f->length > STORE_FILE_MAX ||
	    (outcome_is_refusal(outcome) && exceeds_cluster(f)))
		return OUTCOME_TOO_LARGE;
	return outcome;
}

void history_state(const struct fetcher *fetcher, uint64_t file, bool partly,
		   char out[HISTORY_TEXT])
{
	const struct history_entry archived = {
		.outcome = archive_get(&fetcher->history, file)
	};
	const struct history_entry *r = history_get(&fetcher->history, file);
	const struct file *f = file_find(fetcher, file);
	enum outcome outcome;

	if (!r)
		r = &archived;
	outcome = r->outcome;
	if (!partly)
		outcome = outcome_if_absent(outcome);
	else if (outcome == OUTCOME_NEW)
		outcome = OUTCOME_CACHED;
	else if (outcome == OUTCOME_CACHED &&
		 (outcome_is_refusal(r->loss) || r->loss == OUTCOME_DISK_SLOW))
		outcome = r->loss; /* of an earlier range */
	if (f && f->has_info)
		outcome = outcome_by_info(f, outcome);
	say(out, r, f, outcome, r->error);
}

void history_close(struct history *h)
{
	map_close(&h->by_slot);
	free(h->ring);
	free(h->archive);
	*h = (struct history){ 0 };
}
