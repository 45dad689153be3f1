/* Implements access_pattern.h: groups reads into runs, and predicts their
 * lengths. */

#include "core/policy/access_pattern.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/crc32c.h"
#include "base/mem.h"

#define MIB (UINT64_C(1) << 20)

/* Shorter reads are taken for headers and indexes. */
#define HEADER_MAX (MIB / 8)

/* Fetching a gap of GAP_MEAN takes less time than a round trip to an object
 * store.  GAP_MAX also bounds the distance of reordered reads. */
#define GAP_MEAN MIB
#define GAP_MAX  (8 * MIB)

/* A read follows a run if the odds against a coincidence are at least ODDS_MIN
 * to 1.  Each doubling of the odds is a point of evidence.  A run needs
 * EVIDENCE_ENOUGH to extend across a gap. */
#define ODDS_MIN          8
#define EVIDENCE_PER_READ 4
#define EVIDENCE_ENOUGH   16

/* A run of this length is no longer taken for a header or a small record. */
#define STREAM_MIN (2 * MIB)

/* A copy reaches the page fault at its end within this many reads. */
#define FAULT_READS 64

#define PRECEDENTS 6 /* runs whose median predicts a length */
#define ENDLESS    ((uint64_t)INT64_MAX)

/* After a loss, a run gets this fraction of what it has read since. */
#define LOSS_SHARE 8

/* Weights are being loaded after this many seeks, once 1/WHOLE_SHARE has been
 * read.  Copying one tensor causes up to three seeks, as memcpy() touches both
 * ends first. */
#define WHOLE_SEEKS 4
#define WHOLE_SHARE 64

struct access_run {
	uint64_t start, end;
	uint64_t read_at, began_at; /* the file's `reads` at those times */
	uint64_t id;
	uint64_t history_at; /* the history's `reads` when it began */
	uint64_t first_len;
	uint64_t reads, gaps;
	uint64_t speculative; /* that of its latest read */
	uint64_t skipped;     /* bytes within it that were not read */
	uint64_t announced; /* the length from access_pattern_expect(), or 0 */
	uint64_t lost_at;   /* 1 + its span at the last loss, or 0 */
	unsigned evidence;
	bool backward;
};

bool access_is_named_like_weights(const char *name)
{
	static const char *const suffixes[] = {
		".safetensors", ".gguf", ".pt", ".pth", ".ckpt",
	};
	const char *suffix = strrchr(name, '.'), *slash = strrchr(name, '/');

	if (suffix && strcmp(suffix, ".bin") == 0)
		return strstr(slash ? slash : name, "pytorch_model") != NULL;
	for (size_t i = 0; suffix && i < ARRAY_SIZE(suffixes); i++)
		if (strcmp(suffix, suffixes[i]) == 0)
			return true;
	return false;
}

bool access_is_named_like_footer_first(const char *name)
{
	static const char *const suffixes[] = { ".parquet", ".orc", ".zip" };
	const char *suffix = strrchr(name, '.');

	for (size_t i = 0; suffix && i < ARRAY_SIZE(suffixes); i++)
		if (strcmp(suffix, suffixes[i]) == 0)
			return true;
	return false;
}

uint32_t access_hash_directory(uint32_t hash, const char *path, size_t len)
{
	for (size_t i = 0; i < len; i++)
		if (path[i] < '0' || path[i] > '9')
			hash = crc32c(hash, path + i, 1);
	return hash;
}

void access_pattern_init(struct access_pattern *p,
			 struct access_history *history, const char *name,
			 uint64_t length, uint64_t block_size)
{
	*p = (struct access_pattern){
		.history = history,
		.length = length,
		.block_size = block_size ? block_size : UINT64_MAX,
		.is_weights = access_is_named_like_weights(name),
	};
}

void access_pattern_close(struct access_pattern *p)
{
	free(p->runs);
}

/* ---- grouping reads into runs ---- */

static uint64_t run_span(const struct access_run *r)
{
	return r->end - r->start;
}

static uint64_t run_gap(const struct access_run *r, uint64_t offset,
			uint64_t len)
{
	return excess(offset, r->end) + excess(r->start, offset + len);
}

/* Returns by how much the run has overtaken a read that lies within it. */
static uint64_t run_lag(const struct access_run *r, uint64_t offset,
			uint64_t len)
{
	if (offset < r->start || offset + len > r->end)
		return 0;
	return r->backward ? offset - r->start : r->end - offset - len;
}

/* memcpy() touches the end of its source first.  That page fault starts a run
 * of its own, which belongs to the run that reaches it. */
static bool run_may_be_fault(const struct access_run *r)
{
	return r->reads == 1 && run_span(r) <= 2 * HEADER_MAX;
}

static bool run_adjoins(const struct access_run *r, uint64_t offset,
			uint64_t len)
{
	return offset == r->end || offset + len == r->start;
}

/* Returns the odds against a random read coming this near to the run, this soon
 * after the run's last read.  Unproven runs are many, so that one of them is
 * easily met: only the latest gets the full odds. */
static uint64_t run_odds(const struct access_pattern *p,
			 const struct access_run *r, uint64_t offset,
			 uint64_t len)
{
	const uint64_t age = p->reads - r->read_at;
	const uint64_t distance =
		run_gap(r, offset, len) + run_lag(r, offset, len);
	const bool is_doubted = age > 1 && r->evidence < EVIDENCE_ENOUGH &&
				!run_adjoins(r, offset, len);

	return p->length / (distance + len) / age / (is_doubted ? 4 : 1);
}

/* Returns how well a read continues a run, or 0 if it does not. */
static uint64_t run_match(const struct access_pattern *p,
			  const struct access_run *r, uint64_t offset,
			  uint64_t len)
{
	const bool before = offset < r->start;
	const bool after = offset + len > r->end;
	const uint64_t gap = run_gap(r, offset, len);
	uint64_t odds;

	if (gap > GAP_MAX || (before && (after || !r->reads)))
		return 0;
	/* The first two reads may have been swapped, and give no direction. */
	if (r->reads > 2 && (r->backward ? after : before))
		return 0;
	if (run_adjoins(r, offset, len))
		return UINT64_MAX - (p->reads - r->read_at) -
		       (before && run_may_be_fault(r) ? 2 : 0);
	/* A read within the run is another reader's, unless it fills a gap. */
	if (!before && !after &&
	    (len > r->skipped || run_lag(r, offset, len) > GAP_MAX))
		return 0;
	if (r->skipped + gap >
	    (r->gaps + 1) * GAP_MEAN + (run_span(r) - r->skipped) / 2)
		return 0;
	odds = run_odds(p, r, offset, len);
	return odds >= ODDS_MIN ? odds : 0;
}

static struct access_run *run_find(const struct access_pattern *p,
				   uint64_t offset, uint64_t len)
{
	struct access_run *found = NULL;
	uint64_t best = 0, match;

	for (unsigned i = 0; i < p->n_runs; i++) {
		match = run_match(p, &p->runs[i], offset, len);
		if (match > best) {
			best = match;
			found = &p->runs[i];
		}
	}
	return found;
}

/* Starts an empty run, if necessary in place of the least recently read. */
static struct access_run *run_new(struct access_pattern *p, uint64_t offset)
{
	struct access_history *h = p->history;
	struct access_run *r = p->runs;

	if (p->n_runs < ACCESS_RUNS) {
		p->runs = mem_resize(p->runs, p->n_runs + 1, sizeof(*r));
		r = &p->runs[p->n_runs++];
	} else {
		for (unsigned i = 1; i < p->n_runs; i++)
			if (p->runs[i].read_at < r->read_at)
				r = &p->runs[i];
	}
	*r = (struct access_run){
		.start = offset,
		.end = offset,
		.read_at = p->reads,
		.began_at = p->reads,
		.id = ++h->runs,
		.history_at = h->reads,
	};
	h->samples[r->id % ACCESS_SAMPLES] = (struct access_sample){ 0 };
	return r;
}

/* Returns the run for a read.  After a gap that may still be a coincidence,
 * that is a new run, which inherits the evidence. */
static struct access_run *run_choose(struct access_pattern *p, uint64_t offset,
				     uint64_t len)
{
	struct access_run *r = run_find(p, offset, len);
	unsigned evidence;
	uint64_t odds;

	if (!r)
		return run_new(p, offset);
	evidence = r->evidence;
	odds = run_odds(p, r, offset, len);
	for (unsigned i = 0; i < EVIDENCE_PER_READ; i++)
		evidence += odds >> i >= ODDS_MIN && evidence < EVIDENCE_ENOUGH;
	if (evidence < EVIDENCE_ENOUGH &&
	    run_gap(r, offset, len) > run_span(r) / 16)
		r = run_new(p, offset);
	r->evidence = evidence;
	return r;
}

static void run_add(const struct access_pattern *p, struct access_run *r,
		    uint64_t offset, uint64_t len)
{
	const uint64_t gap = run_gap(r, offset, len);

	if (offset >= r->start && offset + len <= r->end) {
		assert(len <= r->skipped);
		r->skipped -= len;
	} else {
		r->backward = offset < r->start;
	}
	if (!r->reads++)
		r->first_len = len;
	r->skipped += gap;
	r->gaps += gap > 0;
	r->start = least(r->start, offset);
	r->end = most(r->end, offset + len);
	r->read_at = p->reads;
}

/* Joins a page fault that the run has reached.  Returns the run, which may have
 * moved. */
static struct access_run *run_join_fault(struct access_pattern *p,
					 struct access_run *r)
{
	struct access_history *h = p->history;

	if (r->backward || r->reads < 2)
		return r;
	for (struct access_run *next = p->runs; next < p->runs + p->n_runs;
	     next++) {
		if (next->start != r->end || next->id < r->id ||
		    p->reads - next->read_at > FAULT_READS ||
		    !run_may_be_fault(next))
			continue;
		r->end = next->end;
		if (h->runs - next->id < ACCESS_SAMPLES)
			h->samples[next->id % ACCESS_SAMPLES] =
				(struct access_sample){ 0 };
		*next = p->runs[--p->n_runs];
		return r == p->runs + p->n_runs ? next : r;
	}
	return r;
}

static enum access_kind run_kind(const struct access_run *r)
{
	if (r->reads == 1 && r->start && !r->announced)
		return ACCESS_RANDOM;
	if (r->backward)
		return ACCESS_BACKWARD;
	return r->skipped > run_span(r) / 4 ? ACCESS_GAPS : ACCESS_SEQUENTIAL;
}

/* Whether the program itself has read more than the head of the file. */
static bool run_streams_from_start(const struct access_run *r)
{
	return !r->start && excess(run_span(r), r->speculative) > STREAM_MIN;
}

/* ---- precedents ---- */

void access_history_set_key(struct access_history *h, uint64_t key)
{
	if (h->key == key)
		return;
	/* The runs of files that are still open become too old to record. */
	*h = (struct access_history){ .key = key,
				      .runs = h->runs + ACCESS_SAMPLES,
				      .reads = h->reads };
}

/* A stream from the start counts as endless.  Files differ in length, and the
 * caller may not see the reads of a file once it is cached.  In weights, a run
 * below half of the file or block may be only the first tensors. */
static void history_record(const struct access_pattern *p,
			   const struct access_run *r)
{
	struct access_history *h = p->history;
	struct access_sample *s = &h->samples[r->id % ACCESS_SAMPLES];
	uint64_t rest = run_span(r) - r->first_len;

	if (h->runs - r->id >= ACCESS_SAMPLES || r->announced)
		return;
	/* A footer says nothing about the length of records. */
	if (r->end == p->length && run_span(r) <= HEADER_MAX)
		return;
	if (r->backward)
		rest = 0;
	else if (run_streams_from_start(r) &&
		 (!p->is_weights ||
		  run_span(r) >= least(p->length, p->block_size) / 2))
		rest = ENDLESS;
	*s = (struct access_sample){
		.rest = rest,
		.first_len = r->first_len,
		.read_at = h->reads,
		.pause = s->read_at ? most(s->pause, h->reads - s->read_at - 1)
				    : 0,
		.from_start = !r->start,
	};
}

/* A precedent began like the run, got at least as far, and had been idle for
 * more than `pause` reads when the run began. */
static bool is_precedent(const struct access_sample *s,
			 const struct access_run *r, uint64_t pause)
{
	/* Equal records differ in how they are aligned to pages. */
	const uint64_t slack = least(run_span(r) / 16, HEADER_MAX / 2);

	return r->first_len + s->rest >= run_span(r) - slack &&
	       s->from_start == !r->start &&
	       (s->read_at + pause < r->history_at || s->rest == ENDLESS) &&
	       s->first_len <= 2 * r->first_len &&
	       r->first_len <= 2 * s->first_len;
}

/* Returns the lower median of the latest precedents' lengths, or 0. */
static uint64_t history_median(const struct access_history *h,
			       const struct access_run *r, uint64_t pause)
{
	const struct access_sample *s;
	uint64_t sorted[PRECEDENTS];
	unsigned n = 0, at;

	for (unsigned i = 0; i < ACCESS_SAMPLES && n < PRECEDENTS; i++) {
		s = &h->samples[(h->runs - i) % ACCESS_SAMPLES];
		if (h->runs - i == r->id || !is_precedent(s, r, pause))
			continue;
		for (at = n++; at && sorted[at - 1] > s->rest; at--)
			sorted[at] = sorted[at - 1];
		sorted[at] = s->rest;
	}
	return n ? most(r->first_len + sorted[(n - 1) / 2], run_span(r)) : 0;
}

/* When a program reads several records by turns, such as the columns of a
 * table, the latest runs are still incomplete.  Such runs are precedents only
 * if there is no older one. */
static uint64_t history_predict(const struct access_history *h,
				const struct access_run *r)
{
	uint64_t pause = 0, length;

	for (unsigned i = 0; i < ACCESS_SAMPLES && r->start; i++)
		pause = most(pause, h->samples[i].pause);
	length = history_median(h, r, pause);
	return length || !pause ? length : history_median(h, r, 0);
}

/* The run is expected to begin as the latest one from a file's start did. */
struct read_prediction access_pattern_predict_start(
	const struct access_pattern *p)
{
	const struct access_history *h = p->history;
	struct access_run r = { .id = h->runs + 1, .history_at = h->reads + 1 };

	for (unsigned i = 0; i < ACCESS_SAMPLES && !r.end; i++) {
		const struct access_sample *s =
			&h->samples[(h->runs - i) % ACCESS_SAMPLES];

		if (s->from_start)
			r.end = r.first_len = s->first_len;
	}

	const uint64_t length = r.end ? history_predict(h, &r) : 0;

	return (struct read_prediction){ .until = least(length, p->length),
					 .ends = length >= p->length };
}

/* ---- advice ---- */

/* Sets the read-ahead that the run's own length justifies.  A reader that began
 * at the start of the file is the most likely to continue. */
static void advise_from_span(const struct access_pattern *p,
			     const struct access_run *r,
			     struct access_advice *a)
{
	const bool from_block = !r->backward && r->start % p->block_size == 0;

	if (run_streams_from_start(r) && a->continues)
		a->ahead = 4 * least(a->span, p->length / 4);
	else if (r->reads > 2 || (a->continues && a->span >= STREAM_MIN))
		a->ahead = a->span;
	if (!r->start && a->span <= HEADER_MAX)
		a->ahead = least(a->ahead, HEADER_MAX - a->span);
	if (a->ahead < 2 * ACCESS_UNIT && !(from_block && a->span > HEADER_MAX))
		return;
	a->ahead += ((r->backward ? a->edge : 0 - a->edge) - a->ahead) %
		    ACCESS_UNIT;
}

static void advise_from_precedents(const struct access_pattern *p,
				   const struct access_run *r,
				   struct access_advice *a)
{
	uint64_t length;

	if (r->backward)
		return;
	length = r->announced ? r->announced : history_predict(p->history, r);
	if (length < a->span)
		return;
	/* A run that seems to end with a block may go on unseen. */
	a->ends = r->start && length < p->length - r->start &&
		  (r->start + length) % p->block_size != 0;
	a->ahead = most(length - a->span, a->ends ? 0 : a->ahead);
}

/* Readers that share out a file each stop where the next one began. */
static void advise_from_neighbours(const struct access_pattern *p,
				   const struct access_run *r,
				   struct access_advice *a)
{
	const struct access_run *next;

	for (unsigned i = 0; i < p->n_runs && a->ahead && !r->backward; i++) {
		next = &p->runs[i];
		if (next->start < r->end || next->start - r->end > a->ahead ||
		    next->read_at <= r->began_at || next->backward ||
		    run_span(next) <= a->span / 4)
			continue;
		a->ahead = next->start - r->end;
		a->ends = true;
	}
}

/* `given` is the reader's prediction, or NULL. */
static struct access_advice run_advise(const struct access_pattern *p,
				       const struct access_run *r,
				       const struct read_prediction *given,
				       bool is_tensor)
{
	struct access_advice a = {
		.kind = run_kind(r),
		.run = r->id,
		.span = run_span(r),
		.continues = r->reads > 1 || r->announced,
	};
	const bool backward = a.kind == ACCESS_BACKWARD;
	const uint64_t rest = backward ? r->start : p->length - r->end;

	a.edge = backward ? r->start : r->end;
	if (given) {
		a.ahead = backward ? excess(a.edge, given->until)
				   : excess(given->until, a.edge);
		a.ends = given->ends;
	} else if (is_tensor && r->start && a.kind != ACCESS_RANDOM) {
		a.ahead = backward || a.span > MIB ? rest
						   : (0 - a.edge) % ACCESS_UNIT;
	} else {
		advise_from_span(p, r, &a);
		advise_from_precedents(p, r, &a);
		advise_from_neighbours(p, r, &a);
	}
	if (a.ahead >= rest) {
		a.ahead = rest;
		a.ends = true;
	}
	a.prediction = (struct read_prediction){
		.span = a.span,
		.until = backward ? a.edge - a.ahead : a.edge + a.ahead,
		.ends = a.ends,
	};
	if (r->lost_at && a.ahead > excess(a.span, r->lost_at) / LOSS_SHARE) {
		a.ahead = excess(a.span, r->lost_at) / LOSS_SHARE;
		a.ends = false;
	}
	return a;
}

/* Model weights are read completely, but tensor by tensor in any order.
 * Returns whether that has begun. */
static bool note_tensor_read(struct access_pattern *p, uint64_t offset,
			     uint64_t len)
{
	p->tensor_seeks += offset > p->tensor_at + ACCESS_UNIT ||
			   offset + 2 * len + ACCESS_UNIT < p->tensor_at;
	p->tensor_at = offset + len;
	p->tensor_bytes += len;
	return p->tensor_seeks >= WHOLE_SEEKS &&
	       p->tensor_bytes >= p->length / WHOLE_SHARE;
}

struct access_advice access_pattern_note_read(struct access_pattern *p,
					      uint64_t offset, uint64_t len,
					      struct read_intent intent)
{
	const bool is_tensor = p->is_weights && len >= HEADER_MAX;
	struct access_advice a;
	struct access_run *r;

	assert(len && offset < p->length && len <= p->length - offset);
	p->reads++;
	p->history->reads++;
	r = run_choose(p, offset, len);
	run_add(p, r, offset, len);
	r = run_join_fault(p, r);
	r->speculative = intent.speculative;
	/* A client has seen only a small part of the run if hosts take turns,
	 * or if the program opens the file for each record. */
	if (intent.run.span > run_span(r) / 2) {
		a = run_advise(p, r, &intent.run, is_tensor);
	} else {
		history_record(p, r);
		a = run_advise(p, r, NULL, is_tensor);
	}
	a.whole = is_tensor && note_tensor_read(p, offset, len);
	return a;
}

void access_pattern_stop_at_read(const struct access_pattern *p,
				 struct access_advice *a)
{
	const bool backward = a->kind == ACCESS_BACKWARD;
	const struct access_run *r;
	uint64_t gap;

	for (unsigned i = 0; i < p->n_runs && a->ahead; i++) {
		r = &p->runs[i];
		if (backward ? r->end > a->edge : r->start < a->edge)
			continue;
		gap = run_gap(r, a->edge, 0);
		if (gap < a->ahead && run_span(r) > a->span / 16) {
			a->ahead = gap;
			a->ends = true;
		}
	}
}

struct access_advice access_pattern_expect(struct access_pattern *p,
					   uint64_t offset, uint64_t len)
{
	struct access_run *r = run_new(p, offset);

	assert(len && offset < p->length);
	r->announced = len;
	r->evidence = EVIDENCE_ENOUGH;
	return run_advise(p, r, NULL, false);
}

void access_pattern_note_loss(struct access_pattern *p, uint64_t run)
{
	for (unsigned i = 0; i < p->n_runs; i++)
		if (p->runs[i].id == run)
			p->runs[i].lost_at = 1 + run_span(&p->runs[i]);
}

void access_pattern_note_pause(struct access_pattern *p)
{
	p->tensor_bytes = p->tensor_seeks = p->tensor_at = 0;
}
