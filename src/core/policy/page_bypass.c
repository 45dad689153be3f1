/* Implements page_bypass.h. */
#include "core/policy/page_bypass.h"

#include "base/amount.h"
#include "base/defs.h"

enum {
	/* Each direct read is a request, so shorter ones cost more than the
	 * page cache does. */
	BREAK_EVEN = 24 << 10,
	/* Only direct reads show the sizes that a program uses.  With this
	 * weight, few files are opened to find that they are too short. */
	DIRECT_WEIGHT = 8,
	/* Even a huge file may be read at random, so a job must first have
	 * streamed this fraction of its memory. */
	EVIDENCE_SHARE = 16,
	IDLE_MS = 300000, /* ends a job */
	SAMPLES_PER_MEMORY = 4096,
	/* A hit saves as much as this many direct reads of small files. */
	HIT_WEIGHT = 4,
	/* A direct read of a part of a small file costs a round trip. */
	PART_COST = 8 << 20,
};

static struct bypass_job *bypass_job_of(struct page_bypass *b,
					const struct bypass_open *o)
{
	struct bypass_job *j = b->jobs;

	for (size_t i = 1; i < ARRAY_SIZE(b->jobs) && j->key != o->job; i++)
		if (b->jobs[i].key == o->job || b->jobs[i].used_ms < j->used_ms)
			j = &b->jobs[i];
	if (j->key != o->job || o->now_ms > j->used_ms + IDLE_MS)
		j->streamed = j->scanned = 0;
	j->key = o->job;
	j->memory = o->memory;
	j->used_ms = o->now_ms;
	return j;
}

/* Puts the file into a slot.  Returns whether its pages would have stayed. */
static bool bypass_file_open(struct bypass_file *f, struct bypass_job *j,
			     const struct bypass_open *o)
{
	const bool is_recent =
		f->reader &&
		f->reader->clock - f->used_at + o->length <= f->reader->memory;

	f->id = o->id;
	f->opener = j;
	if (is_recent) /* Its reads may all be hits, which we do not see. */
		f->used_at = f->reader->clock;
	return is_recent;
}

/* Returns the reading job, or NULL if the slot has another file. */
static struct bypass_job *bypass_file_read(struct bypass_file *f,
					   const struct bypass_read *r)
{
	struct bypass_job *j = f->opener;

	if (!j || f->id != r->id)
		return NULL;
	j->clock += r->len;
	j->used_ms = r->now_ms;
	f->reader = j;
	f->used_at = j->clock;
	return j;
}

/* ---- large files ---- */

/* If files share a slot, each seems as recent as the other, and is cached. */
bool page_bypass_open(struct page_bypass *b, const struct bypass_open *o)
{
	struct bypass_file *f = &b->files[o->id % ARRAY_SIZE(b->files)];
	struct bypass_job *j = bypass_job_of(b, o);

	return !bypass_file_open(f, j, o) &&
	       j->streamed + o->length > j->memory &&
	       j->streamed >= j->memory / EVIDENCE_SHARE;
}

void page_bypass_note_read(struct page_bypass *b, const struct bypass_read *r)
{
	struct bypass_file *f = &b->files[r->id % ARRAY_SIZE(b->files)];
	struct bypass_job *j = bypass_file_read(f, r);
	int64_t gain = r->in_order ? (int64_t)r->len : -(int64_t)r->len;

	if (!j)
		return;
	if (r->direct)
		gain = DIRECT_WEIGHT * (gain - BREAK_EVEN);
	if (gain < 0 && (uint64_t)-gain > j->streamed)
		j->streamed = 0;
	else if (gain < 0 || j->streamed / 2 < j->memory)
		j->streamed += (uint64_t)gain;
}

/* ---- small files ---- */

static uint64_t bypass_hash(uint64_t id)
{
	return id * UINT64_C(0x9e3779b97f4a7c15);
}

static struct bypass_file *bypass_sample_slot(struct page_bypass *b,
					      uint64_t id)
{
	return &b->sample[(bypass_hash(id) >> 20) % ARRAY_SIZE(b->sample)];
}

static bool bypass_small_open(struct bypass_file *f, struct bypass_job *j,
			      const struct bypass_open *o)
{
	if (f->id != o->id)
		f->reader = NULL;
	return bypass_file_open(f, j, o);
}

bool page_bypass_open_small(struct page_bypass *b, const struct bypass_open *o)
{
	const uint64_t one_in = o->memory / SAMPLES_PER_MEMORY / o->length + 1;
	struct bypass_file *f = &b->latest[o->id % ARRAY_SIZE(b->latest)];
	struct bypass_job *j = bypass_job_of(b, o);

	if (bypass_hash(o->id) <= UINT64_MAX / one_in &&
	    bypass_small_open(bypass_sample_slot(b, o->id), j, o))
		j->scanned =
			excess(j->scanned, HIT_WEIGHT * one_in * o->length);
	return !bypass_small_open(f, j, o) && j->scanned > j->memory;
}

void page_bypass_note_small_read(struct page_bypass *b,
				 const struct bypass_read *r)
{
	struct bypass_file *f = &b->latest[r->id % ARRAY_SIZE(b->latest)];
	struct bypass_file *sampled = bypass_sample_slot(b, r->id);
	struct bypass_job *j = bypass_file_read(f, r);

	if (!j)
		return;
	if (sampled->id == r->id)
		*sampled = *f;
	if (r->direct && !r->in_order)
		j->scanned = excess(j->scanned, PART_COST);
	else if (j->scanned < j->memory + j->memory / EVIDENCE_SHARE)
		j->scanned += r->len;
}
