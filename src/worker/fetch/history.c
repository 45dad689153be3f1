/*
 * Why opens were hits or misses: the last of them.
 *
 * A version of a file takes the place of the one before it, which has the same
 * slot (doc/development/architecture.md, 4); since a slot may come to another
 * file too, the path is compared before it is called a change.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "worker/fetch/fetcher.h"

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
		*r = (struct history_entry){ 0 };
		h->next = (h->next + 1) % HISTORY_MAX;
		map_put(&h->by_slot, (uint32_t)file,
			(void *)(uintptr_t)(r - h->ring + 1));
	}
	if (r->file != file)
		*r = (struct history_entry){
			.file = file,
			.earlier = r->path ? r->path : r->earlier,
		};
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
	r->outcome_at_open = partly ? OUTCOME_CACHED : r->outcome;
	r->error_at_open = r->error;
}

void history_note(struct fetcher *fetcher, uint64_t file, enum outcome outcome)
{
	history_entry(&fetcher->history, file)->outcome = outcome;
}

void history_note_file(const struct file *f, enum outcome outcome, int error)
{
	struct history_entry *r = history_entry(&f->fetcher->history, f->id);

	r->outcome = outcome;
	r->error = error;
	r->path = path_sum(f);
}

const struct history_entry *history_get(const struct history *h, uint64_t file)
{
	const struct history_entry *r = find_slot(h, file);

	return r && r->file == file ? r : NULL;
}

/* The store tells what became of a file later than fetches do: it may be
 * something else by now. */
static void outcome_replace(struct fetcher *fetcher, uint64_t file,
			    enum outcome from, enum outcome to)
{
	const struct history_entry *r = history_get(&fetcher->history, file);

	if (r && r->outcome == from)
		history_note(fetcher, file, to);
}

void history_note_store_change(struct fetcher *fetcher, uint64_t file,
			       enum store_change what)
{
	switch (what) {
	case STORE_ADDED:
		outcome_replace(fetcher, file, OUTCOME_EVICTED, OUTCOME_CACHED);
		outcome_replace(fetcher, file, OUTCOME_DAMAGED, OUTCOME_CACHED);
		break;
	case STORE_COMPLETE:
		break;
	case STORE_DAMAGED:
		history_note(fetcher, file, OUTCOME_DAMAGED);
		break;
	case STORE_REMOVED:
		outcome_replace(fetcher, file, OUTCOME_CACHED, OUTCOME_EVICTED);
		break;
	}
}

/* These are the values of "why" and "last_open" in `fs explain --json`.
 * Scripts match them, so do not reword them.  doc/troubleshooting.md explains
 * them. */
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
};

static void say(char out[HISTORY_TEXT], const struct history_entry *r,
		const struct file *f, enum outcome outcome, int error)
{
	if (outcome == OUTCOME_NEW && r->earlier && f && f->has_info &&
	    path_sum(f) == r->earlier)
		outcome = OUTCOME_CHANGED;
	snprintf(out, HISTORY_TEXT, "%s%s%s", outcome_texts[outcome],
		 outcome == OUTCOME_FAILED ? ": " : "",
		 outcome == OUTCOME_FAILED ? err_text(error) : "");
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

void history_state(const struct fetcher *fetcher, uint64_t file,
		   char out[HISTORY_TEXT])
{
	static const struct history_entry unknown;
	const struct history_entry *r = history_get(&fetcher->history, file);

	if (!r)
		r = &unknown;
	say(out, r, map_get(&fetcher->files.by_id, file), r->outcome, r->error);
}

void history_close(struct history *h)
{
	map_close(&h->by_slot);
	free(h->ring);
}
