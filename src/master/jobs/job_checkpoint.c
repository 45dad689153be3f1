/* Takes, journals and restores the checkpoints of a job (job_checkpoint.h). */
#include "master/jobs/job_checkpoint.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/jobs/job_walk.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

/* `words` are the kind's.  `walk` is empty if the phase starts anew. */
#define JOB_STATE(F)         \
	F(u64_array, words)  \
	F(bytes, walk)       \
	F(u64, files)        \
	F(u64, bytes)        \
	F(u64, files_done)   \
	F(u64, bytes_done)   \
	F(u64, files_failed) \
	F(u64, left_out)     \
	F(u32, error)        \
	F(str, message)

SCHEMA_STRUCT(job_state, JOB_STATE)
SCHEMA_STRUCT_DEFINE(job_state, JOB_STATE)
SCHEMA_MESSAGE(job_state)
SCHEMA_MESSAGE_DEFINE(job_state)

struct job_snapshot {
	uint64_t words[CHECKPOINT_WORDS];
	schema_bytes walk; /* owned */
	uint64_t files, bytes, left_out;
	struct job_results own; /* the counts that do not come from batches */
};

static void snapshot_free(struct job_snapshot *s)
{
	if (s)
		free((void *)(uintptr_t)s->walk.ptr);
	free(s);
}

static void results_add(struct job_results *to, struct job_results add)
{
	to->files += add.files;
	to->bytes += add.bytes;
	to->failed += add.failed;
}

/* Batches. */

static struct job_batch *batch_last(const struct job_checkpoints *c)
{
	return list_entry(c->batches.prev, struct job_batch, link);
}

static void batch_add(struct job_checkpoints *c)
{
	struct job_batch *b = mem_alloc(sizeof(*b));

	list_push_back(&c->batches, &b->link);
}

struct job_batch *job_batch_enter(struct running_job *job)
{
	struct job_batch *b = batch_last(&job->checkpoints);

	assert(!b->end);
	job->checkpoints.has_advanced = true;
	b->started++;
	b->running++;
	return b;
}

void job_batch_count(struct running_job *job, struct job_batch *b,
		     struct job_results add)
{
	assert(b->running);
	job->files_done += add.files;
	job->bytes_done += add.bytes;
	job->files_failed += add.failed;
	results_add(&b->results, add);
	results_add(&job->checkpoints.ended, add);
}

void job_batch_leave(struct job_batch *b)
{
	assert(b->running);
	b->running--;
}

/* Writing. */

static void checkpoint_take(struct running_job *job, bool begins_phase)
{
	struct job_checkpoints *c = &job->checkpoints;
	struct job_snapshot s = { 0 };
	const bool walks = !job->kind->save || job->kind->save(job, s.words);

	if (walks ? !job_walk_save(job->walk, &s.walk) : !begins_phase)
		return;
	s.files = job->files;
	s.bytes = job->bytes;
	s.left_out =
		job->left_out - (walks ? job_walk_missing_ahead(job->walk) : 0);
	s.own = (struct job_results){ job->files_done - c->ended.files,
				      job->bytes_done - c->ended.bytes,
				      job->files_failed - c->ended.failed };
	batch_last(c)->end = mem_copy(&s, sizeof(s));
	batch_add(c);
	c->has_advanced = false;
}

static void checkpoints_retire(struct job_checkpoints *c)
{
	for (;;) {
		struct job_batch *b =
			list_entry(c->batches.next, struct job_batch, link);

		if (!b->end || b->running)
			return;
		results_add(&c->complete, b->results);
		snapshot_free(c->latest);
		c->latest = b->end;
		list_pop_front(&c->batches);
		free(b);
	}
}

/* A kind that polls begins the same phase again and again, so a note is written
 * only if it differs from the last one. */
static void checkpoint_note(struct running_job *job, schema_bytes state)
{
	struct job_checkpoints *c = &job->checkpoints;

	if (state.len == c->noted.len &&
	    memcmp(state.ptr, c->noted.ptr, state.len) == 0)
		return;
	free((void *)(uintptr_t)c->noted.ptr);
	c->noted = (schema_bytes){ mem_copy(state.ptr, state.len), state.len };
	resume_note_submit(
		job->jobs->o.journal,
		&(struct resume_note){ .job = job->id, .state = state });
}

static void checkpoint_submit(struct running_job *job)
{
	struct job_checkpoints *c = &job->checkpoints;
	const struct job_snapshot *s = c->latest;
	struct job_state state = {
		.words = { s->words, CHECKPOINT_WORDS },
		.walk = s->walk,
		.files = s->files,
		.bytes = s->bytes,
		.files_done = s->own.files + c->complete.files,
		.bytes_done = s->own.bytes + c->complete.bytes,
		.files_failed = s->own.failed + c->complete.failed,
		.left_out = s->left_out,
	};
	msgpack_sbuffer encoded;
	msgpack_packer packer;

	/* Files that end because the job stops have not been handled. */
	assert(!job->cancelled && !job->jobs->stopping);
	if (state.files_failed || state.left_out) {
		state.error = (uint32_t)-job->err.code;
		state.message =
			(schema_str){ job->err.msg, strlen(job->err.msg) };
	}
	msgpack_sbuffer_init(&encoded);
	msgpack_packer_init(&packer, &encoded, msgpack_sbuffer_write);
	job_state_encode(&state, &packer);
	checkpoint_note(job, (schema_bytes){ encoded.data, encoded.size });
	msgpack_sbuffer_destroy(&encoded);
	snapshot_free(c->latest);
	c->latest = NULL;
}

static void on_note_due(struct timer *t)
{
	struct running_job *job =
		container_of(t, struct running_job, checkpoints.timer);
	struct job_checkpoints *c = &job->checkpoints;

	loop_timer_start(job->jobs->o.loop, t, RESUME_NOTE_MS, on_note_due);
	c->has_notes = c->is_due = true;
	job_schedule(job);
}

void job_checkpoints_turn(struct running_job *job)
{
	struct job_checkpoints *c = &job->checkpoints;

	if (c->is_due && c->has_advanced)
		checkpoint_take(job, false);
	checkpoints_retire(c);
	if (c->is_due && c->latest)
		checkpoint_submit(job);
	c->is_due = false;
}

void job_checkpoints_step(struct running_job *job, bool has_advanced)
{
	struct job_checkpoints *c = &job->checkpoints;

	c->has_advanced |= has_advanced;
	if (batch_last(c)->started >= CHECKPOINT_FILES)
		checkpoint_take(job, false);
}

/* The note precedes all records of the new phase, such as removals. */
void job_checkpoints_phase(struct running_job *job)
{
	struct job_checkpoints *c = &job->checkpoints;

	assert(!job->in_flight);
	checkpoint_take(job, true);
	checkpoints_retire(c);
	if (c->has_notes && c->latest)
		checkpoint_submit(job);
}

void job_checkpoints_listed(struct running_job *job, bool is_costly)
{
	struct job_checkpoints *c = &job->checkpoints;

	c->has_advanced = true;
	c->is_due |= is_costly && c->has_notes;
}

/* Reading. */

static bool checkpoint_restore(struct running_job *job,
			       const struct job_state *s)
{
	if (s->words.n < CHECKPOINT_WORDS ||
	    (job->kind->may_restore &&
	     !job->kind->may_restore(job, s->words.at)) ||
	    (s->walk.len && !job_walk_restore(job->walk, s->walk)))
		return false;
	job->files = s->files;
	job->bytes = s->bytes;
	job->files_done = s->files_done;
	job->bytes_done = s->bytes_done;
	job->files_failed = s->files_failed;
	job->left_out = s->left_out;
	if (s->error)
		err_set(&job->err, -(int)s->error, "%.*s", (int)s->message.len,
			s->message.ptr);
	if (job->kind->restore)
		job->kind->restore(job, s->words.at);
	log_info("job continues",
		 "job=%" PRIu64 " files=%" PRIu64 " done=%" PRIu64, job->id,
		 job->files, job->files_done);
	return true;
}

void job_checkpoints_open(struct running_job *job)
{
	const struct resume_note *note =
		resume_notes_find(job->jobs->o.loader->o.notes, job->id, 0);
	struct job_checkpoints *c = &job->checkpoints;
	struct job_state state;
	msgpack_zone zone;
	struct err err;

	list_init(&c->batches);
	batch_add(c);
	c->has_notes = note != NULL;
	loop_timer_start(job->jobs->o.loop, &c->timer, RESUME_NOTE_MS,
			 on_note_due);
	if (!note || !msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE))
		return;
	c->is_continued = !job_state_decode(&state, note->state.ptr,
					    note->state.len, &zone, &err) &&
			  checkpoint_restore(job, &state);
	msgpack_zone_destroy(&zone);
}

void job_checkpoints_close(struct running_job *job)
{
	struct job_checkpoints *c = &job->checkpoints;
	struct list *link;

	loop_timer_stop(&c->timer);
	free((void *)(uintptr_t)c->noted.ptr);
	snapshot_free(c->latest);
	while ((link = list_pop_front(&c->batches))) {
		struct job_batch *b = list_entry(link, struct job_batch, link);

		assert(!b->running);
		snapshot_free(b->end);
		free(b);
	}
}
