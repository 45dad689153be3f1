/*
 * Journals the claims of the steps that are being cut, and notes for the next
 * leader (steps.h).
 *
 * One *batch* is in flight at a time.  Its records are submitted together, so
 * no other record comes between them.
 *
 * A note has the step of a change, its wave, its unit, and its staged upload.
 * The next leader restores only steps that were publishing or stranded.  It
 * groups all other changes anew, by their writers and directories.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/metadata/precheck.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/stranded.h"

enum {
	RETRY_MS = 500,
	RENAME_CLAIMS = 100000,   /* Further files follow the move. */
	RECORD_BYTES = 256 << 10, /* of receipts, after which a record ends */
};

struct step_record {
	struct steps *all;
	struct journal_req req;
	bool in_batch;
	uint64_t last_claim; /* an ino, or 0 */
};

void change_note(struct step_change *c)
{
	struct steps *all = c->step->all;

	if (c->kind == KIND_TOMBSTONE)
		return;
	list_remove(&c->note_link);
	list_push_back(&all->unnoted, &c->note_link);
	c->step->noted_by = all->batches + 1;
	all->has_notes = true;
	persister_wake(all->p);
}

void step_note(struct step *s)
{
	for (unsigned i = 0; i < CHANGE_STATES; i++)
		FOR_EACH_CHANGE (c, s, i)
			change_note(c);
}

static struct persist_note note_of(const struct step_change *c)
{
	const struct step *s = c->step;
	struct persist_note note = {
		.id = c->op ? c->op->number : c->ino,
		.of_op = c->op != NULL,
		.seen = steps_position(s->all),
		.step = s->id,
		.unit = step_unit_above(s, c->dir),
		.wave = c->state == CHANGE_RELEASED ? 0 : c->wave,
		.flags = (c->state == CHANGE_LOST ? NOTE_LOST : 0) |
			 (c->destroys ? NOTE_DESTROYS : 0) |
			 (c->is_renamed ? NOTE_RENAMED : 0) |
			 (c->in_series ? NOTE_IN_SERIES : 0) |
			 (uint32_t)c->unit_len * NOTE_UNIT_LEN,
	};

	if (note.unit && mark_of_dir(s, note.unit)->is_partial)
		note.flags |= NOTE_PARTIAL;
	if (s->state == STEP_PUBLISHING && s->is_atomic && !s->is_spoilt &&
	    c->op)
		note.flags |= NOTE_PUBLISHING;
	if (s->state == STEP_STRANDED)
		note.flags |= NOTE_STRANDED |
			      (s->n_tombstones ? NOTE_ORPHANED : 0) |
			      (stranded_holds_marker(s, c) ? NOTE_MARKER : 0) |
			      (change_is_after_loss(c, s) ? NOTE_LATER : 0);
	if (c->op) {
		note.stage_dir = c->op->part->stage_dir;
		note.receipt = op_receipt(c->op);
	}
	return note;
}

/* ---- batches ---- */

static void batch_end(struct steps *all)
{
	struct list *link;

	while ((link = list_pop_front(&all->noting)))
		if (all->notes_failed)
			list_push_back(&all->unnoted, link);
	if (all->batch_error)
		all->next_batch_ms = steps_now_ms(all) + RETRY_MS;
	if (!all->notes_failed)
		all->applied_batch = all->batches;
	all->has_notes |= all->notes_failed;
	all->notes_failed = false;
	all->p->health.refusal = all->batch_error;
	while (!list_empty(&all->cutting))
		step_seal(list_entry(all->cutting.next, struct step, link));
	all->batch_error = 0;
	while ((link = list_pop_front(&all->awaiting_notes)))
		list_push_back(&all->woken, link);
	persister_wake(all->p);
}

static void on_record(struct journal_req *req,
		      const struct namespace_result *res)
{
	struct step_record *r = container_of(req, struct step_record, req);
	struct steps *all = r->all;
	struct backlog_view b;

	all->p->step_records--;
	if (r->in_batch && !all->p->stopped) {
		all->notes_failed |= res->code && !r->last_claim;
		if (res->code)
			all->batch_error = res->code;
		else if (backlog_get(steps_tree(all), r->last_claim, &b) &&
			 b.backlog == BACKLOG_QUEUED &&
			 backlog_below(steps_tree(all), b.ino).entries)
			all->batch_error = -ENOSPC;
		if (!--all->in_batch)
			batch_end(all);
	}
	free(r);
}

static void record_submit(struct steps *all, struct persist_record fields,
			  bool in_batch)
{
	struct journal_record record = { .type = JOURNAL_persist,
					 .persist = fields };
	struct step_record *r = mem_alloc(sizeof(*r));

	r->all = all;
	r->in_batch = in_batch;
	if (fields.claimed.n)
		r->last_claim = fields.claimed.at[fields.claimed.n - 1];
	all->in_batch += in_batch;
	all->p->step_records++;
	journal_submit(all->p->o.journal, &record, &r->req, on_record);
}

void change_note_at_once(const struct step_change *c)
{
	const struct persist_note note = note_of(c);

	record_submit(c->step->all,
		      (struct persist_record){ .notes = { &note, 1 } }, false);
}

void step_note_removals_at_once(const struct step *s)
{
	struct persist_note *notes = mem_array(PERSIST_BATCH, sizeof(*notes));
	struct persist_record r = { .notes.at = notes };

	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		if (c->kind == KIND_REMOVAL)
			notes[r.notes.n++] = note_of(c);
		if (r.notes.n == PERSIST_BATCH) {
			record_submit(s->all, r, false);
			r.notes.n = 0;
		}
	}
	if (r.notes.n)
		record_submit(s->all, r, false);
	free(notes);
}

static void claims_submit(struct steps *all, const struct number_list *inos,
			  bool in_batch)
{
	for (size_t i = 0, n; i < inos->n; i += n) {
		n = inos->n - i < PERSIST_BATCH ? inos->n - i : PERSIST_BATCH;
		record_submit(all,
			      (struct persist_record){
				      .claimed = { inos->at + i, n } },
			      in_batch);
	}
}

static void notes_submit(struct steps *all)
{
	struct persist_note *notes = mem_array(PERSIST_BATCH, sizeof(*notes));
	size_t n = 0, bytes = 0;
	struct list *link;

	while (n < PERSIST_BATCH && bytes < RECORD_BYTES &&
	       (link = list_pop_front(&all->unnoted))) {
		notes[n] = note_of(
			list_entry(link, struct step_change, note_link));
		list_push_back(&all->noting, link);
		bytes += notes[n++].receipt.len;
	}
	record_submit(all, (struct persist_record){ .notes = { notes, n } },
		      true);
	free(notes);
}

bool step_journal_is_free(const struct steps *all)
{
	return !all->in_batch && steps_now_ms(all) >= all->next_batch_ms;
}

void step_journal_submit(struct steps *all)
{
	if (!step_journal_is_free(all) || (!all->claims.n && !all->has_notes))
		return;
	all->batches++;
	all->has_notes = false;
	while (!list_empty(&all->unnoted))
		notes_submit(all);
	claims_submit(all, &all->claims, true);
	all->claims.n = 0;
	if (!all->in_batch)
		batch_end(all);
}

/* ---- renames ---- */

static void collect_below(const struct step *s, uint64_t top,
			  struct number_list *inos)
{
	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		uint64_t dir = c->op ? 0 : c->dir;

		while (dir && dir != top)
			dir = dir_parent(s->all, dir);
		if (dir)
			number_add(inos, c->ino);
	}
}

/* A put that is claimed after the rename could only follow the move.  The
 * directory would then appear without that file. */
void steps_before_rename(struct persister *p, const struct rename_record *r)
{
	struct number_list inos = { 0 };
	const struct step_node *n;
	struct inode_view v;

	if (p->stopped ||
	    precheck_follow(persister_tree(p), &r->from, &v, NULL) ||
	    !(n = node_of_dir(p->steps, v.id)) ||
	    !persist_ops_may_be_stored(persister_tree(p), v.id))
		return;
	for (unsigned i = MARKS_STRANDED; i-- > 0;)
		FOR_EACH (struct step_mark, m, &n->marks[i], node_link)
			if (m->step->state == STEP_OPEN &&
			    inos.n < RENAME_CLAIMS)
				collect_below(m->step, v.id, &inos);
	claims_submit(p->steps, &inos, false);
	free(inos.at);
}
