/*
 * Changes drafts: begins, writes, closes and drops them.
 *
 * When all goes well: a request becomes a job in the queue of its log, which
 * several drafts may share.  When it is the first, the loop makes a record of
 * it, a disk thread appends that (draft_log.c), and the loop puts it into the
 * tables.  So the tables only tell of what the files have, and need no lock.
 *
 * Jobs of different logs run side by side, on enough threads that the file
 * system can make one commit of many seals.
 *
 * What can fail: room and the disk; then the tables stay as they were.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "store/draft_table.h"

#define LOG_MODULE "store"
#include "runtime/log.h"

#define THREADS 16 /* of a directory; most of them wait for syncs */

/* A log is shared while it is not longer than twice the base and this. */
#define SHARED_SLACK (UINT64_C(1) << 20)

#define PIECES_MAX (UINT32_MAX / 2) /* of one log */

enum job_kind { JOB_FILL, JOB_WRITE, JOB_CLOSE, JOB_DROP, JOB_ABANDON };

struct job {
	struct list link; /* in its log's jobs */
	struct task task;
	enum job_kind kind;
	struct store *store;
	struct store_draft_req *req;
	struct stored_draft *draft;
	struct branch *branch;

	struct draft_record record;
	const void **bytes; /* of each piece */
	uint32_t room;      /* for so many pieces */
	uint64_t length;    /* of the content with them */

	/* Of the drop of a log's last branch that stays as a cached file. */
	uint32_t *sums;
	bool apart, verified;
};

static void job_start(struct job *job);
static void on_job_done(struct task *t);

/* ---- the beginning ---- */

/* The fastest directory that drafts would not half fill; else the emptiest. */
static bool is_better_locked(const struct dir *d, const struct dir *than,
			     uint64_t length)
{
	const bool roomy = d->draft_bytes + length < d->capacity / 2;

	if (d->service != than->service)
		return d->service < than->service;
	if (roomy != (than->draft_bytes + length < than->capacity / 2))
		return roomy;
	if (roomy && d->tier != than->tier)
		return d->tier < than->tier;
	return d->capacity + than->draft_bytes >
	       than->capacity + d->draft_bytes;
}

static int choose_shelf(struct store *s, const struct store_draft_start *start,
			struct shelf **out, struct err *err)
{
	const struct branch *own =
		stored_branch_at(s, start->draft, start->mark);
	uint64_t least = start->dense ? start->length : 0;
	struct dir *d, *best = NULL;
	bool any = false;

	if (start->outgrown && own)
		least = own->log->named.shelf->dir->capacity + 1;
	mutex_lock(&s->mutex);
	for (d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		if (d->service == OUT_OF_SERVICE || !dir_takes_drafts(d))
			continue;
		any = true;
		if (d->capacity >= least &&
		    (!best || is_better_locked(d, best, start->length)))
			best = d;
	}
	mutex_unlock(&s->mutex);
	if (!any)
		return err_set(err, -EIO,
			       "no disk of the worker is in service: see its "
			       "log");
	if (!best)
		return err_set(err, -ENOSPC,
			       "the file is larger than each directory of the "
			       "worker: see worker.dirs");
	if (best->in_memory && !s->drafts->told_of_memory) {
		s->drafts->told_of_memory = true;
		log_warn("no disk: what is written is lost with the power "
			 "until it is persisted",
			 "dir=%s", best->path);
	}
	*out = best->shelf;
	return 0;
}

/* A branch in the log of the base; NULL: that is not here, or too much of the
 * log is out of date, which a copy leaves behind. */
static struct branch *share_base(struct store *s,
				 const struct store_draft_start *start)
{
	const struct branch *base =
		stored_branch_at(s, start->base, start->base_mark);
	struct draft_log *log = base ? base->log : NULL;
	uint64_t live = start->length;
	struct branch *b;
	struct view view;

	if (!log || log->failed || log->damaged || log->leaving ||
	    start->base == start->draft ||
	    start->length > branch_length(base, start->base_mark))
		return NULL;
	view = branch_view(base, start->base_mark);
	while (view.runs[view.n_runs - 1].from >= view.end)
		view.n_runs--;
	if (live > pieces_most_bytes(&log->pieces))
		live = pieces_most_bytes(&log->pieces);
	if (view.n_runs > RUNS_MAX || log->bytes > 2 * live + SHARED_SLACK)
		return NULL;
	b = branch_new(log, start->draft, view.runs, view.n_runs);
	b->runs[b->n_runs - 1].to = view.end;
	return b;
}

int store_draft_begin(struct store *s, const struct store_draft_start *start,
		      struct err *err)
{
	struct branch *b = start->length ? share_base(s, start) : NULL;
	const bool needs_bytes = start->length && !b;
	struct shelf *shelf = NULL;
	int rv;

	if (!b) {
		rv = choose_shelf(s, start, &shelf, err);
		if (rv)
			return rv;
		b = branch_new(draft_log_new(shelf, start->draft,
					     s->drafts->next_seq++),
			       start->draft, NULL, 0);
	}
	b->ino = start->ino;
	b->first = start->mark;
	b->first_length = start->length;
	stored_get(s, start->draft)->pending = b;
	return needs_bytes;
}

/* ---- the record of a job ---- */

static struct piece *add_piece(struct job *job, enum store_edit_kind kind,
			       uint64_t offset, uint64_t len)
{
	struct draft_record *r = &job->record;
	const uint32_t n = r->head.n_pieces++;

	if (n == job->room) {
		job->room = job->room * 2 + 8;
		r->pieces =
			mem_resize(r->pieces, job->room, sizeof(*r->pieces));
		job->bytes =
			mem_resize(job->bytes, job->room, sizeof(*job->bytes));
	}
	if (kind == STORE_RESIZE ||
	    (kind == STORE_WRITE && len && offset + len > job->length))
		job->length = kind == STORE_RESIZE ? offset : offset + len;
	r->pieces[n] = (struct piece){
		.offset = offset,
		.len = len,
		.length = job->length,
		.kind = (uint8_t)kind,
	};
	job->bytes[n] = NULL;
	return &r->pieces[n];
}

/* `flags`: which of PIECE_FIRST and PIECE_LAST it has. */
static void add_edit(struct job *job, const struct store_edit *e, uint8_t flags)
{
	struct draft_record *r = &job->record;
	const uint32_t first = r->head.n_pieces;
	uint64_t done, len;

	if (e->kind == STORE_RESIZE)
		add_piece(job, e->kind, e->offset,
			  e->offset < job->length ? job->length - e->offset
						  : 0);
	else if (e->kind == STORE_ZERO || !e->len)
		add_piece(job, e->kind, e->offset, e->len);
	for (done = 0; e->kind == STORE_WRITE && done < e->len; done += len) {
		len = STORE_PAGE - (e->offset + done) % STORE_PAGE;
		len = len < e->len - done ? len : e->len - done;
		add_piece(job, e->kind, e->offset + done, len);
		job->bytes[r->head.n_pieces - 1] =
			(const char *)e->bytes + done;
	}
	r->pieces[first].flags |= flags & PIECE_FIRST;
	r->pieces[r->head.n_pieces - 1].flags |= flags & PIECE_LAST;
}

static int check_memory(struct job *job)
{
	const struct draft_table *all = job->store->drafts;
	const uint64_t more = job->record.head.n_pieces;
	const uint64_t own = job->branch->log->pieces.n + more;

	if (!more || (all->memory + more * PIECE_MEMORY <= all->max_memory &&
		      own < PIECES_MAX))
		return 0;
	job->req->hopeless =
		own >= PIECES_MAX || own * PIECE_MEMORY > all->max_memory;
	return err_set(&job->req->err, -ENOSPC,
		       "the worker's tables of what is not persisted take "
		       "%" PRIu64 " MiB, all the memory that they may",
		       all->memory >> 20);
}

/* 1: the files have all of it already. */
static int plan_write(struct job *job)
{
	const struct store_draft_req *req = job->req;
	const struct branch *b = job->branch;
	const uint64_t mark = b->ends.n ? branch_mark(b) : b->first;
	const struct store_edit cut = { STORE_RESIZE, b->first_length, 0,
					NULL };
	const struct log_files *f = &b->log->files;
	uint64_t i = mark + 1 - req->first;

	if (job->kind == JOB_FILL) {
		for (i = 0; i < req->n_edits; i++)
			add_edit(job, &req->edits[i], 0);
		return check_memory(job);
	}
	if (req->first > mark + 1)
		return err_set(&job->req->err, -ENODATA,
			       "draft %016" PRIx64 " has %" PRIu64
			       " edits, not %" PRIu64,
			       b->draft, mark, req->first - 1);
	if (req->seal && b->log->damaged)
		return err_set(&job->req->err, -EIO,
			       "%s: what was written is damaged on this disk",
			       f->shelf->dir->path);
	if (!b->ends.n)
		add_edit(job, &cut, PIECE_LAST);
	for (; i < req->n_edits; i++)
		add_edit(job, &req->edits[i], PIECE_FIRST | PIECE_LAST);
	if (req->seal)
		job->record.head.flags |= RECORD_SEALS;
	if (!job->record.head.n_pieces && !f->failed && !b->closed &&
	    (!req->seal || (b->sealed == mark && f->synced.log == f->end.log)))
		return 1;
	return check_memory(job);
}

/* The last branch of a log takes the files with it. */
static int plan_drop(struct job *job)
{
	struct store_draft_req *req = job->req;
	struct branch *b = job->branch;
	struct draft_log *log = b->log;
	struct view view;

	if (log->branches.next != log->branches.prev) {
		job->record.head.flags = RECORD_DROPS;
		return !b->begun;
	}
	log->leaving = true;
	if (job->kind != JOB_DROP || !req->file || log->damaged ||
	    stored_branch_at(job->store, b->draft, req->mark) != b)
		return 0;
	view = branch_view(b, req->mark);
	if (!pieces_are_plain(&log->pieces, &view, &job->apart, NULL))
		return 0;
	req->length = branch_length(b, req->mark);
	job->sums = mem_array(entry_pages(req->length), sizeof(*job->sums));
	job->verified = !log->loaded;
	pieces_are_plain(&log->pieces, &view, &job->apart, job->sums);
	return 0;
}

/* 0: a disk thread has something to do. */
static int plan(struct job *job)
{
	const struct branch *b = job->branch;
	struct record_head *head = &job->record.head;

	head->draft = b->draft;
	if (job->kind == JOB_DROP || job->kind == JOB_ABANDON)
		return plan_drop(job);
	if (job->kind == JOB_CLOSE) {
		head->flags = RECORD_CLOSES;
		return b->closed;
	}
	if (!b->begun) {
		head->flags = RECORD_BEGINS;
		head->ino = b->ino;
		head->first = b->first;
		head->n_runs = (uint16_t)b->n_runs;
		if (b->n_runs)
			memcpy(job->record.runs, b->runs,
			       b->n_runs * sizeof(*b->runs));
	}
	if (b->n_runs)
		job->length =
			b->log->pieces.at[b->runs[b->n_runs - 1].to - 1].length;
	return plan_write(job);
}

/* ---- the way of a job ---- */

static ssize_t job_work(struct task *t)
{
	struct job *job = container_of(t, struct job, task);
	struct draft_log *log = job->branch->log;
	struct store_draft_req *req = job->req;
	const char *dir = log->files.shelf->dir->path;
	int rv;

	if (job->sums) {
		draft_log_keep(&log->files, req, job->apart, job->sums,
			       job->verified);
		return 0;
	}
	if (log->leaving) {
		draft_log_remove(&log->files);
		return 0;
	}
	rv = draft_log_append(&log->files, &job->record, job->bytes,
			      &req->hopeless);
	if (rv == -ENOSPC && req->hopeless)
		return err_set(&req->err, rv,
			       "%s: the file is larger than the room for it "
			       "there: see worker.dirs",
			       dir);
	if (rv == -ENOSPC || rv == -EDQUOT)
		return err_set(&req->err, -ENOSPC, "%s: is full", dir);
	/* To a writer EROFS, ESTALE and ENODATA would mean other things. */
	return rv ? err_set(&req->err, -EIO, "%s: write: %s", dir, err_text(rv))
		  : 0;
}

static struct workpool *pool_of(struct dir *d)
{
	if (!d->drafting && workpool_new(&d->drafting, "draft",
					 d->store->threads ? THREADS : 0))
		return d->pool;
	return d->drafting;
}

static void job_start(struct job *job)
{
	const int rv = plan(job);
	struct loop *loop = job->store->loop;

	if (!rv) {
		workpool_submit(pool_of(job->branch->log->named.shelf->dir),
				loop, &job->task, job_work, on_job_done);
		return;
	}
	job->task.status = rv;
	loop_post(loop, &job->task, on_job_done);
}

static void job_submit(struct store *s, struct store_draft_req *req,
		       enum job_kind kind, struct stored_draft *d,
		       struct branch *b)
{
	struct job *job = mem_alloc(sizeof(*job));
	const bool first = list_empty(&b->log->jobs);

	job->kind = kind;
	job->store = s;
	job->req = req;
	job->draft = d;
	job->branch = b;
	list_push_back(&b->log->jobs, &job->link);
	if (first)
		job_start(job);
}

static struct branch *first_branch(const struct stored_draft *d)
{
	return list_empty(&d->branches)
		       ? NULL
		       : list_entry(d->branches.next, struct branch, link);
}

/* A drop goes on with the next branch; whether it does. */
static bool end_removal(struct job *job)
{
	struct stored_draft *d = job->draft;

	if (job->branch == d->pending)
		d->pending = NULL;
	branch_free(job->branch);
	if (!first_branch(d))
		stored_free(job->store, d);
	else if (job->kind == JOB_DROP)
		return true;
	return false;
}

static void end_write(struct job *job, bool appended)
{
	struct branch *b = job->branch;

	if (appended)
		branch_apply(b, &job->record);
	if (!b->ends.n)
		return;
	if (b == job->draft->pending) {
		job->draft->pending = NULL;
		list_push_front(&job->draft->branches, &b->link);
	}
	job->req->mark = branch_mark(b);
	job->req->length = branch_length(b, job->req->mark);
}

static void on_job_done(struct task *t)
{
	struct job *job = container_of(t, struct job, task);
	struct draft_log *log = job->branch->log;
	struct store_draft_req *req = job->req;
	int code = t->status < 0 ? (int)t->status : 0;
	bool goes_on = false;

	if (log->files.failed && !log->failed)
		log_error("a draft takes no more, as its disk has failed",
			  "draft=%016" PRIx64 " error=\"%s\"", req->draft,
			  req->err.msg);
	log->failed = log->files.failed;
	log->bytes = log->files.charged;
	log->named.head = log->files.head;
	log->users++;
	list_remove(&job->link);
	if (job->kind == JOB_DROP || job->kind == JOB_ABANDON) {
		goes_on = end_removal(job);
		code = 0; /* At worst it is there again after a start. */
	} else if (!code) {
		end_write(job, t->status == 0);
	}
	if (!list_empty(&log->jobs))
		job_start(list_entry(log->jobs.next, struct job, link));
	draft_log_put(log);
	if (goes_on)
		job_submit(job->store, req, JOB_DROP, job->draft,
			   first_branch(job->draft));
	free(job->record.pieces);
	free(job->bytes);
	free(job->sums);
	free(job);
	if (!goes_on)
		req->done(req, code);
}

/* ---- requests ---- */

static void on_missing(struct task *t)
{
	struct store_draft_req *req =
		container_of(t, struct store_draft_req, task);

	req->done(req, err_set(&req->err, -ENODATA,
			       "draft %016" PRIx64 " is not at this worker",
			       req->draft));
}

static void request(struct store *s, struct store_draft_req *req,
		    enum job_kind kind, store_draft_fn done)
{
	struct stored_draft *d = map_get(&s->drafts->by_id, req->draft);
	struct branch *b = NULL;

	if (d && kind != JOB_CLOSE && kind != JOB_DROP)
		b = d->pending;
	if (!b && kind != JOB_FILL && kind != JOB_ABANDON)
		b = stored_top(d);
	req->done = done;
	req->hopeless = false;
	if (b)
		job_submit(s, req, kind, d, b);
	else
		loop_post(s->loop, &req->task, on_missing);
}

void store_draft_fill(struct store *s, struct store_draft_req *req,
		      store_draft_fn done)
{
	request(s, req, JOB_FILL, done);
}

void store_draft_abandon(struct store *s, struct store_draft_req *req,
			 store_draft_fn done)
{
	request(s, req, JOB_ABANDON, done);
}

void store_draft_write(struct store *s, struct store_draft_req *req,
		       store_draft_fn done)
{
	request(s, req, JOB_WRITE, done);
}

void store_draft_close(struct store *s, struct store_draft_req *req,
		       store_draft_fn done)
{
	request(s, req, JOB_CLOSE, done);
}

void store_draft_drop(struct store *s, struct store_draft_req *req,
		      store_draft_fn done)
{
	request(s, req, JOB_DROP, done);
}
