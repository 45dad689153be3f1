/*
 * Helpers for testing the store's drafts (the bytes of files being written):
 * synchronous requests, and random scripts that are checked against a model.
 */

#include "draft_fixture.h"

#include <errno.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "runtime/loop/loop_uv.h"

enum { DRAFTS = 64, EDITS = 256, AT_ONCE = 4 };

enum script_step_kind { STEP_WRITE, STEP_SYNC, STEP_CLOSE, STEP_DROP };

static struct {
	uint64_t random, bytes;
	char *noise; /* Writes take their data from this buffer. */
	struct model {
		struct store_draft_start start;
		struct store_edit edits[EDITS];
		uint64_t n_edits, length;
		bool in_order, dropped;
	} drafts[DRAFTS];
	unsigned n_drafts, n_steps;
	struct script_step {
		enum script_step_kind kind;
		uint64_t draft, edit_seq;
	} *steps;
} script;

static int n_replies, reply_code;

static void on_reply(struct store_draft_req *, int code)
{
	n_replies++;
	reply_code = code;
}

int draft_do(void (*verb)(struct store *, struct store_draft_req *,
			  store_draft_fn),
	     struct store_draft_req *req)
{
	n_replies = 0;
	verb(f.store, req, on_reply);
	assert_int_equal(n_replies, 0);
	if (!f.threads)
		sim_run(f.loop, 0);
	while (f.threads && !n_replies)
		loop_uv_run_once(f.loop);
	assert_int_equal(n_replies, 1);
	return reply_code;
}

static void abandon(uint64_t draft)
{
	struct store_draft_req req = { .draft = draft };

	assert_int_equal(draft_do(store_draft_abandon, &req), 0);
}

int draft_put(uint64_t draft, uint64_t number, uint64_t file, uint64_t offset,
	      size_t len, bool sync)
{
	const struct store_draft_start start = { .draft = draft, .ino = file };
	char *bytes = mem_alloc(len + 1);
	const struct store_edit edit = { STORE_WRITE, offset, len, bytes };
	struct store_draft_req req = { draft, &edit, 1, number, .sync = sync };
	int rv = number == 1 ? store_draft_begin(f.store, &start, NULL) : 0;

	pattern(file, offset, bytes, len);
	if (!rv && (rv = draft_do(store_draft_write, &req)) && number == 1)
		abandon(draft);
	free(bytes);
	return rv;
}

ssize_t draft_compare(uint64_t draft, uint64_t edit_seq, uint64_t file,
		      uint64_t offset, size_t len)
{
	struct store_draft_req req = { .draft = draft,
				       .edit_seq = edit_seq,
				       .offset = offset,
				       .buf = mem_alloc(len),
				       .len = len };
	const int rv = draft_do(store_draft_read, &req);
	char *want = mem_alloc(len);

	pattern(file, offset, want, len);
	assert_true(rv || memcmp(req.buf, want, req.len) == 0);
	free(req.buf);
	free(want);
	return rv ? rv : (ssize_t)req.len;
}

const char *draft_path(uint64_t draft, bool data)
{
	static char path[512];
	const char *name;
	bool found = false;
	glob_t all;
	size_t i;

	snprintf(path, sizeof(path), "%s/drafts-*/%016" PRIx64 ".*", f.dir,
		 draft);
	if (glob(path, 0, NULL, &all))
		return NULL;
	for (i = 0; i < all.gl_pathc && !found; i++) {
		name = strrchr(all.gl_pathv[i], '/');
		found = data == (strchr(name, '.') == strrchr(name, '.'));
		snprintf(path, sizeof(path), "%s", all.gl_pathv[i]);
	}
	globfree(&all);
	return found ? path : NULL;
}

/* ---- the model ---- */

/* Computes the content of a draft as of an edit, and returns its length. */
/* NOLINTNEXTLINE(misc-no-recursion): a base is an earlier draft. */
static uint64_t content(uint64_t draft, uint64_t edit_seq, char *buf)
{
	const struct model *m = &script.drafts[draft];
	uint64_t length = m->start.length;
	const struct store_edit *e;

	if (m->start.base)
		content(m->start.base, m->start.base_seq, buf);
	memset(buf + length, 0, script.bytes - length);
	for (e = m->edits; e < m->edits + edit_seq; e++) {
		if (e->kind == STORE_WRITE) {
			memcpy(buf + e->offset, e->bytes, e->len);
			if (e->len && e->offset + e->len > length)
				length = e->offset + e->len;
		} else if (e->kind == STORE_ZERO) {
			memset(buf + e->offset, 0, e->len);
		} else {
			length = e->offset;
			memset(buf + length, 0, script.bytes - length);
		}
	}
	return length;
}

static uint64_t below(uint64_t n)
{
	return next_random(&script.random) % n;
}

static void make_edit(struct model *m)
{
	static const uint64_t longest[] = { 3, 5000, 40000, 300000 };
	struct store_edit *e = &m->edits[m->n_edits++];
	const uint64_t dice = m->in_order ? 9 : below(10);

	e->kind = dice == 0   ? STORE_RESIZE
		  : dice == 1 ? STORE_ZERO
			      : STORE_WRITE;
	e->offset = dice >= 8  ? m->length
		    : below(2) ? below(script.bytes)
			       : below(m->length + 1);
	e->len = e->kind == STORE_RESIZE ? 0
		 : e->kind == STORE_ZERO ? below(script.bytes)
					 : below(longest[below(4)]);
	if (e->len > script.bytes - e->offset)
		e->len = script.bytes - e->offset;
	e->bytes = script.noise + below(100000);
	if (e->kind == STORE_RESIZE)
		m->length = e->offset;
	else if (e->kind == STORE_WRITE && e->len &&
		 e->offset + e->len > m->length)
		m->length = e->offset + e->len;
}

static uint64_t make_draft(uint64_t base, char *buf)
{
	struct model *m = &script.drafts[++script.n_drafts];
	struct store_draft_start *start = &m->start;

	*m = (struct model){ .start = { .draft = script.n_drafts, .ino = 7 },
			     .in_order = below(3) == 0 };
	if (base && below(3)) {
		start->base = base;
		start->base_seq = script.drafts[base].n_edits;
		start->base_seq -= below(2) ? 0 : below(start->base_seq);
		start->length = content(base, start->base_seq, buf);
		start->length -= below(3) ? 0 : below(start->length + 1);
	}
	m->length = start->length;
	return script.n_drafts;
}

void script_make(uint64_t seed, unsigned steps, uint64_t bytes)
{
	uint64_t live[AT_ONCE] = { 0 }, *draft, dice, n;
	char *buf = mem_alloc(bytes);
	struct script_step *step;
	struct model *m;

	script.random = seed + 1;
	script.bytes = bytes;
	script.n_drafts = 0;
	script.n_steps = steps;
	script.noise = mem_alloc(400000);
	pattern(seed, 0, script.noise, 400000);
	script.steps = mem_array(steps, sizeof(*script.steps));
	for (step = script.steps; step < script.steps + steps; step++) {
		draft = &live[below(AT_ONCE)];
		dice = *draft ? below(12) : below(10);
		if (!*draft)
			*draft = make_draft(live[below(AT_ONCE)], buf);
		m = &script.drafts[*draft];
		step->draft = *draft;
		step->kind = dice < 6 ? STEP_WRITE : STEP_SYNC;
		if (dice == 10 || m->n_edits > EDITS - 8)
			step->kind = STEP_CLOSE;
		else if (dice == 11 && script.n_drafts < DRAFTS - AT_ONCE - 1)
			step->kind = STEP_DROP;
		n = step->kind > STEP_SYNC ? 0 : below(6) + !m->n_edits;
		while (n--)
			make_edit(m);
		step->edit_seq = m->n_edits;
		*draft = step->kind == STEP_DROP ? 0 : *draft;
	}
	free(buf);
}

void script_free(void)
{
	free(script.noise);
	free(script.steps);
}

/* ---- running a script ---- */

static int fill_base(const struct store_draft_start *start)
{
	char *buf = mem_alloc(script.bytes);
	struct store_edit edit = { .kind = STORE_WRITE };
	struct store_draft_req req = { start->draft, &edit, .n_edits = 1 };
	int rv = 0;

	content(start->base, start->base_seq, buf);
	for (; !rv && edit.offset < start->length; edit.offset += edit.len) {
		edit.len = start->length - edit.offset;
		edit.len = edit.len < MIB ? edit.len : MIB;
		edit.bytes = buf + edit.offset;
		rv = draft_do(store_draft_fill, &req);
	}
	free(buf);
	return rv;
}

int script_step(unsigned number)
{
	const struct script_step *step = &script.steps[number];
	struct model *m = &script.drafts[step->draft];
	struct store_draft_req req = {
		.draft = step->draft,
		.edits = m->edits,
		.n_edits = step->edit_seq,
		.first = 1,
		.sync = step->kind == STEP_SYNC,
		.edit_seq = step->edit_seq,
		.file = step->draft,
	};
	struct store_draft_state st;
	const bool is_new = !store_draft_state(f.store, step->draft, &st);
	int rv = 0;

	if (step->kind > STEP_SYNC)
		return is_new ? 0
			      : draft_do(step->kind == STEP_CLOSE
						 ? store_draft_close
						 : store_draft_drop,
					 &req);
	if (is_new && (rv = store_draft_begin(f.store, &m->start, NULL)) < 0)
		return rv;
	if (rv)
		rv = fill_base(&m->start);
	if (!rv)
		rv = draft_do(store_draft_write, &req);
	if (rv && is_new)
		abandon(step->draft);
	assert_true(rv || req.edit_seq >= step->edit_seq);
	return rv;
}

/* ---- comparing the store with the model ---- */

static void check_content(uint64_t draft, uint64_t edit_seq, bool is_promised,
			  char *want, char *got)
{
	const uint64_t length = content(draft, edit_seq, want);
	struct store_draft_req req = { .draft = draft,
				       .edit_seq = edit_seq,
				       .buf = got };
	uint64_t i, end;
	int rv;

	for (i = 0; i < 3; i++) {
		req.offset = i ? below(length + 2) : 0;
		req.len =
			i ? below(i == 1 ? 9000 : script.bytes) : script.bytes;
		end = req.offset + req.len < length ? req.offset + req.len
						    : length;
		memset(got, 0x55, req.len);
		rv = draft_do(store_draft_read, &req);
		if (rv && !is_promised)
			return;
		assert_int_equal(rv, 0);
		assert_int_equal(req.length, length);
		assert_int_equal(req.len,
				 end > req.offset ? end - req.offset : 0);
		assert_true(!req.len ||
			    memcmp(got, want + req.offset, req.len) == 0);
		assert_true(end + req.hole <= length);
		assert_true(!req.hole ||
			    (!want[end] && !memcmp(want + end, want + end + 1,
						   req.hole - 1)));
	}
}

static void check_edits(uint64_t draft, uint64_t edit_seq)
{
	const struct store_edit *want = script.drafts[draft].edits;
	const uint64_t after = below(edit_seq + 1);
	struct store_edit got[EDITS];
	uint64_t i;

	assert_int_equal(store_draft_edits(f.store, draft, after, got, EDITS),
			 edit_seq - after);
	for (i = after; i < edit_seq; i++) {
		assert_int_equal(got[i - after].kind, want[i].kind);
		assert_int_equal(got[i - after].offset, want[i].offset);
		assert_int_equal(got[i - after].len, want[i].len);
	}
}

static void check_cached(uint64_t draft, char *want, char *got)
{
	const uint64_t length =
		content(draft, script.drafts[draft].n_edits, want);
	const ssize_t n = read_into(got, draft, 0, script.bytes);

	assert_true(n == -ENOENT ||
		    (n == (ssize_t)length && memcmp(got, want, length) == 0));
}

void script_check(unsigned steps, enum script_promise promise)
{
	char *want = mem_alloc(script.bytes + 1),
	     *got = mem_alloc(script.bytes);
	uint64_t promised[DRAFTS] = { 0 }, synced_seq[DRAFTS] = { 0 }, draft;
	bool dropped[DRAFTS] = { false };
	struct store_draft_state st;
	const struct script_step *step;
	unsigned i;

	for (i = 0; i <= steps && i < script.n_steps; i++) {
		step = &script.steps[i];
		dropped[step->draft] |= step->kind == STEP_DROP;
		if (i < steps && step->kind == STEP_SYNC)
			promised[step->draft] = synced_seq[step->draft] =
				step->edit_seq;
		if (i < steps && step->kind == STEP_WRITE &&
		    promise == SCRIPT_ACKNOWLEDGED)
			promised[step->draft] = step->edit_seq;
	}
	for (draft = 1; draft <= script.n_drafts; draft++) {
		if (dropped[draft])
			check_cached(draft, want, got);
		if (!store_draft_state(f.store, draft, &st)) {
			assert_true(dropped[draft] || !promised[draft]);
			continue;
		}
		assert_true(dropped[draft] ||
			    (st.edit_seq >= promised[draft] &&
			     st.synced_seq >= synced_seq[draft]));
		check_edits(draft, st.edit_seq);
		check_content(draft, st.edit_seq,
			      !dropped[draft] && st.edit_seq == promised[draft],
			      want, got);
		if (!promised[draft] || dropped[draft])
			continue;
		check_content(draft, promised[draft], true, want, got);
		check_content(draft, below(promised[draft] + 1), true, want,
			      got);
	}
	free(want);
	free(got);
}

void script_repeat_drops(unsigned steps)
{
	const struct script_step *step;
	struct store_draft_state st;
	unsigned i;

	for (i = 0; i <= steps && i < script.n_steps; i++) {
		step = &script.steps[i];
		if (step->kind == STEP_DROP &&
		    store_draft_state(f.store, step->draft, &st) && st.damaged)
			assert_int_equal(script_step(i), 0);
	}
}

void script_drop_all(void)
{
	struct store_draft_req req = { 0 };
	struct store_draft_totals t;
	uint64_t *ids;
	size_t n = store_list_drafts(f.store, &ids);

	while (n--) {
		req.draft = ids[n];
		assert_int_equal(draft_do(store_draft_drop, &req), 0);
	}
	free(ids);
	for (n = 1; n <= script.n_drafts; n++)
		assert_true(!draft_path(n, false) && !draft_path(n, true));
	store_draft_totals(f.store, &t);
	assert_int_equal(t.drafts + t.bytes, 0);
}
