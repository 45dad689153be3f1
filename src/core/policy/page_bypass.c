/* Implements page_bypass.h. */
#include "core/policy/page_bypass.h"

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
};

static struct bypass_job *bypass_job_of(struct page_bypass *b,
					const struct bypass_open *o)
{
	struct bypass_job *j = b->jobs;

	for (size_t i = 1; i < ARRAY_SIZE(b->jobs) && j->key != o->job; i++)
		if (b->jobs[i].key == o->job || b->jobs[i].used_ms < j->used_ms)
			j = &b->jobs[i];
	if (j->key != o->job || o->now_ms > j->used_ms + IDLE_MS)
		j->streamed = 0;
	j->key = o->job;
	j->memory = o->memory;
	j->used_ms = o->now_ms;
	return j;
}

/* If files share a slot, each seems as recent as the other, and is cached. */
bool page_bypass_open(struct page_bypass *b, const struct bypass_open *o)
{
	struct bypass_file *f = &b->files[o->id % ARRAY_SIZE(b->files)];
	struct bypass_job *j = bypass_job_of(b, o);
	const bool is_recent =
		f->reader &&
		f->reader->clock - f->used_at + o->length <= f->reader->memory;

	f->id = o->id;
	f->opener = j;
	if (is_recent) /* Its reads may all be hits, which we do not see. */
		f->used_at = f->reader->clock;
	return !is_recent && j->streamed + o->length > j->memory &&
	       j->streamed >= j->memory / EVIDENCE_SHARE;
}

void page_bypass_note_read(struct page_bypass *b, const struct bypass_read *r)
{
	struct bypass_file *f = &b->files[r->id % ARRAY_SIZE(b->files)];
	struct bypass_job *j = f->opener;
	int64_t gain = r->in_order ? (int64_t)r->len : -(int64_t)r->len;

	if (!j || f->id != r->id)
		return;
	j->clock += r->len;
	j->used_ms = r->now_ms;
	f->reader = j;
	f->used_at = j->clock;
	if (r->direct)
		gain = DIRECT_WEIGHT * (gain - BREAK_EVEN);
	if (gain < 0 && (uint64_t)-gain > j->streamed)
		j->streamed = 0;
	else if (gain < 0 || j->streamed / 2 < j->memory)
		j->streamed += (uint64_t)gain;
}
