/* Keeps the latest notes of jobs and listings, and drops those that later
 * records have made unsafe (resume_notes.h). */
#include "master/metadata/resume_notes.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* The last note of a listing can arrive after its job has ended. */
#define LISTINGS_MAX 4096

SCHEMA_STRUCT_DEFINE(resume_note, RESUME_NOTE)
SCHEMA_MESSAGE(resume_note)
SCHEMA_MESSAGE_DEFINE(resume_note)

void resume_notes_init(struct resume_notes *n)
{
	map_init(&n->jobs);
	map_init(&n->listings);
}

static void notes_free(struct map *notes)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(notes, &at)))
		free(slot->value);
	map_close(notes);
}

void resume_notes_close(struct resume_notes *n)
{
	notes_free(&n->jobs);
	notes_free(&n->listings);
}

static void notes_drop_listings(struct resume_notes *n)
{
	if (!n->listings.used)
		return;
	notes_free(&n->listings);
	map_init(&n->listings);
}

/* Drops the listings of `job`, or with 0 those of writable mounts. */
static void notes_drop_some_listings(struct resume_notes *n, uint64_t job)
{
	struct map_slot *slot;
	struct map kept;
	size_t at = 0;

	if (!n->listings.used)
		return;
	map_init(&kept);
	while ((slot = map_next(&n->listings, &at))) {
		struct resume_note *note = slot->value;

		if (job ? note->job == job : note->writable)
			free(note);
		else
			map_put(&kept, note->dir, note);
	}
	map_close(&n->listings);
	n->listings = kept;
}

static void notes_put(struct resume_notes *n, const struct resume_note *note)
{
	struct resume_note *copy = mem_alloc(sizeof(*copy) + note->state.len);

	*copy = *note;
	copy->state.ptr = memcpy(copy + 1, note->state.ptr, note->state.len);
	if (n->listings.used >= LISTINGS_MAX)
		notes_drop_listings(n);
	free(note->dir ? map_put(&n->listings, note->dir, copy)
		       : map_put(&n->jobs, note->job, copy));
}

static void notes_take(struct resume_notes *n, schema_bytes encoded)
{
	struct resume_note note;
	msgpack_zone zone;
	struct err err;

	if (!msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE))
		return;
	if (!resume_note_decode(&note, encoded.ptr, encoded.len, &zone, &err) &&
	    note.job)
		notes_put(n, &note);
	msgpack_zone_destroy(&zone);
}

/*
 * The note of a listing says that the names of its earlier pages are in the
 * namespace, and count as seen.  Another listing of the directory ends that,
 * and so may forgetting.  After a `settle`, the listing could take a file that
 * was persisted behind its position for one that the storage has lost.
 */
void resume_notes_applied(struct resume_notes *n,
			  const struct journal_record *r)
{
	switch (r->type) {
	case JOURNAL_job:
		if (!r->job.kind.len && !r->stamp.client)
			notes_take(n, r->job.path);
		break;
	case JOURNAL_job_end:
		free(map_remove(&n->jobs, r->job_end.job));
		notes_drop_some_listings(n, r->job_end.job);
		break;
	case JOURNAL_learn:
		if (r->learn.first || r->learn.last || r->learn.whole)
			resume_notes_drop_listing(n, r->learn.dir);
		break;
	case JOURNAL_forget:
		if (r->forget.uncompared)
			notes_drop_listings(n);
		break;
	case JOURNAL_settle:
		notes_drop_some_listings(n, 0);
		break;
	case JOURNAL_forget_ids:
	case JOURNAL_mount:
	case JOURNAL_unmount:
	case JOURNAL_recover:
	case JOURNAL_reset:
		notes_drop_listings(n);
		break;
	default:
		break;
	}
}

/* An older note of a job is still true, and only repeats more work. */
void resume_notes_lead(struct resume_notes *n, uint64_t installs)
{
	if (installs != n->installs)
		notes_drop_listings(n);
	n->installs = installs;
}

static void on_note_applied(struct journal_req *req,
			    const struct namespace_result *res)
{
	assert(res->code); /* It must not change the namespace. */
	free(req);
}

void resume_note_submit(struct journal *j, const struct resume_note *note)
{
	struct journal_record r = { .type = JOURNAL_job };
	struct journal_req *req;
	msgpack_sbuffer encoded;
	msgpack_packer packer;

	assert(note->job);
	if (note->state.len > RESUME_NOTE_BYTES)
		return;
	msgpack_sbuffer_init(&encoded);
	msgpack_packer_init(&packer, &encoded, msgpack_sbuffer_write);
	resume_note_encode(note, &packer);
	r.job.path = (schema_bytes){ encoded.data, encoded.size };
	req = mem_alloc(sizeof(*req));
	journal_submit(j, &r, req, on_note_applied);
	msgpack_sbuffer_destroy(&encoded);
}

const struct resume_note *resume_notes_find(const struct resume_notes *n,
					    uint64_t job, uint64_t dir)
{
	const struct resume_note *note =
		dir ? map_get(&n->listings, dir) : map_get(&n->jobs, job);

	return note && note->job == job ? note : NULL;
}

void resume_notes_drop_listing(struct resume_notes *n, uint64_t dir)
{
	free(map_remove(&n->listings, dir));
}
