/*
 * Notes from which the next leader continues a job.
 *
 * A job notes its position (master/jobs/job_checkpoint.h), and so does each
 * long listing that it waits for (listing_resume.h).  A note travels in a `job`
 * record without a kind.  Every release refuses such a record, so notes never
 * affect the image, and need no format.  Each master keeps the latest notes in
 * this table, which is not part of a checkpoint.
 *
 * A note only saves work.  If it is missing, the job or the listing starts from
 * its beginning.
 */
#pragma once

#include "base/map.h"
#include "master/journal/journal.h"

#define RESUME_NOTE_MS    500 /* between two notes of a job or a listing */
#define RESUME_NOTE_BYTES (512u << 10)

/* `dir` is 0 in the note of the job itself.  `writable`: that directory is in a
 * writable mount.  Only the author of a note understands its `state`. */
#define RESUME_NOTE(F)    \
	F(u64, job)       \
	F(u64, dir)       \
	F(bool, writable) \
	F(bytes, state)

SCHEMA_STRUCT(resume_note, RESUME_NOTE)

struct resume_notes {
	struct map jobs;     /* struct resume_note, by job */
	struct map listings; /* the same, by directory */
	uint64_t installs;   /* when the last term began */
};

void resume_notes_init(struct resume_notes *n);
void resume_notes_close(struct resume_notes *n);
/* Each master calls this for each record, also for those that are refused. */
void resume_notes_applied(struct resume_notes *n,
			  const struct journal_record *r);
/* Call when a term begins.  `installs` is as in struct journal_numbers: a
 * master that has installed a checkpoint has missed records. */
void resume_notes_lead(struct resume_notes *n, uint64_t installs);

/* Journals a note after the records that were submitted before.  Nothing waits
 * for it.  One whose state exceeds RESUME_NOTE_BYTES is dropped. */
void resume_note_submit(struct journal *j, const struct resume_note *note);

/* Returns NULL if there is none.  The note is valid until the next record. */
const struct resume_note *resume_notes_find(const struct resume_notes *n,
					    uint64_t job, uint64_t dir);
/* Drops the note of a listing, on this master only. */
void resume_notes_drop_listing(struct resume_notes *n, uint64_t dir);
