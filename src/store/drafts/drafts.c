/*
 * Creates, writes, closes and drops drafts (the bytes of files being written).
 *
 * Each request becomes a job in the queue of the draft's log, which several
 * drafts may share.  When the job reaches the head of the queue, the event loop
 * builds a record, a disk thread appends it (draft_log.c), and the loop applies
 * it to the in-memory tables.  So the tables describe only data that is in the
 * files, and need no lock.
 *
 * Jobs of different logs run in parallel.  There are enough threads for the
 * file system to combine many syncs into one group commit.  Closes, and drops
 * of small drafts, arrive in groups and sync nothing.  A batch of them shares
 * one thread, as several would mostly wait for the lock of the folder.
 *
 * Failures: a lack of space or a disk error leaves the tables unchanged.
 */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/threads/workpool_growing.h"
#include "store/drafts/draft_table.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

#define THREADS 16 /* per directory; most of them wait for syncs */
/* Jobs per batch.  A further write to one of the logs waits for them all. */
#define BATCH_JOBS 32
/* Removing a larger log could delay the rest of a batch. */
#define BATCH_LOG_BYTES (UINT64_C(1) << 20)

/* A new draft shares the log of its base only if that log is at most twice as
 * large as the base, plus this many bytes. */
#define SHARED_SLACK (UINT64_C(1) << 20)

#define PIECES_MAX (UINT32_MAX / 2) /* per log */

enum job_kind {
	JOB_FILL,
	JOB_LINK,
	JOB_WRITE,
	JOB_CLOSE,
	JOB_DROP,
	JOB_ABANDON
};

struct draft_job {
	struct list link; /* in its log's jobs */
	struct task task;
	enum job_kind kind;
	struct store *store;
	struct store_draft_req *req;
	struct stored_draft *draft;
	struct branch *branch;

	struct draft_record record;
	const void **bytes;  /* the data of each piece */
	uint32_t allocated;  /* allocated length of record.pieces and `bytes` */
	uint64_t length;     /* of the content after these pieces */
	char part[LOG_PATH]; /* see record.link */

	/* Set if dropping a log's last branch turns it into a cached file. */
	uint32_t *sums;
	bool in_data_file, verified;
};

/* The short jobs in one folder that were started in one turn of the loop. */
struct job_batch {
	struct task task;
	struct draft_folder *folder;
	unsigned n;
	struct draft_job *jobs[BATCH_JOBS];
};

static void job_start(struct draft_job *job);
static void on_job_done(struct task *t);

/* ---- starting a draft ---- */

/* Rendezvous hashing of a group over the directories. */
static uint64_t group_rank(const struct dir *d, uint64_t group)
{
	uint64_t x = group + (uint64_t)(d - d->store->dirs);

	x *= UINT64_C(0x9e3779b97f4a7c15);
	return (x ^ x >> 32) * UINT64_C(0x9e3779b97f4a7c15);
}

/* Prefers the fastest directory in which drafts would take less than half the
 * capacity, and otherwise the one with the most space left for drafts. */
static bool is_better_locked(const struct dir *d, const struct dir *than,
			     const struct store_draft_start *start)
{
	const uint64_t length = start->length;
	const bool has_space = d->draft_bytes + length < d->capacity / 2;

	if (d->service != than->service)
		return d->service < than->service;
	if (has_space != (than->draft_bytes + length < than->capacity / 2))
		return has_space;
	if (has_space && d->tier != than->tier)
		return d->tier < than->tier;
	if (has_space && start->group)
		return group_rank(d, start->group) >
		       group_rank(than, start->group);
	return d->capacity + than->draft_bytes >
	       than->capacity + d->draft_bytes;
}

static int choose_folder(struct store *s, const struct store_draft_start *start,
			 struct draft_folder **out, struct err *err)
{
	const struct branch *own =
		stored_draft_branch_at(s, start->draft, start->edit_seq);
	uint64_t least = start->dense ? start->length : 0;
	struct dir *d, *best = NULL;
	bool any = false;

	if (start->outgrown && own)
		least = own->log->named.folder->dir->capacity + 1;
	mutex_lock(&s->mutex);
	for (d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		if (d->service == OUT_OF_SERVICE || !dir_takes_drafts(d))
			continue;
		any = true;
		if ((d->capacity >= least ||
		     (!start->outgrown &&
		      free_space_overdraft_locked(d) >= least)) &&
		    (!best || is_better_locked(d, best, start)))
			best = d;
	}
	mutex_unlock(&s->mutex);
	if (!any)
		return err_set(err, -EIO,
			       "all cache directories for written data are out "
			       "of service on this worker: see its log");
	if (!best)
		return err_set(err, -ENOSPC,
			       "the file is larger than every cache directory "
			       "of the worker: raise a capacity in "
			       "worker.dirs");
	if (best->in_memory && !s->drafts->warned_memory_only) {
		s->drafts->warned_memory_only = true;
		log_warn("no cache directory on disk: a power cut loses "
			 "written data that is not persisted yet",
			 "dir=%s", best->path);
	}
	*out = best->folder;
	return 0;
}

/* Creates a branch in the log of the base.  Returns NULL if the base is not
 * usable here, or if too much of its log is obsolete.  The base is then copied
 * to a new log, which leaves the obsolete data behind. */
static struct branch *share_base(struct store *s,
				 const struct store_draft_start *start)
{
	const struct branch *base =
		stored_draft_branch_at(s, start->base, start->base_seq);
	struct draft_log *log = base ? base->log : NULL;
	uint64_t live = start->length;
	struct branch *b;
	struct view view;

	if (!log || log->failed || log->damaged || log->leaving ||
	    dir_is_out_of_service(log->named.folder->dir) ||
	    log->named.folder->inherited || start->base == start->draft ||
	    start->length > branch_length(base, start->base_seq))
		return NULL;
	view = branch_view(base, start->base_seq);
	while (view.runs[view.n_runs - 1].from >= view.end)
		view.n_runs--;
	if (live > pieces_max_bytes(&log->pieces))
		live = pieces_max_bytes(&log->pieces);
	if (view.n_runs > RUNS_MAX || log->bytes > 2 * live + SHARED_SLACK)
		return NULL;
	b = branch_new(log, start->draft, view.runs, view.n_runs);
	b->runs[b->n_runs - 1].to = view.end;
	return b;
}

static struct branch *branch_in_new_log(struct store *s,
					struct draft_folder *folder,
					uint64_t draft)
{
	return branch_new(draft_log_new(folder, draft, s->drafts->next_seq++),
			  draft, NULL, 0);
}

static void set_pending(struct store *s, struct branch *b,
			const struct store_draft_start *start)
{
	b->ino = start->ino;
	b->first = start->edit_seq;
	b->first_length = start->length;
	stored_draft_get(s, start->draft)->pending = b;
}

int store_draft_begin(struct store *s, const struct store_draft_start *start,
		      struct err *err)
{
	struct branch *b = start->length ? share_base(s, start) : NULL;
	const bool needs_bytes = start->length && !b;
	struct draft_folder *folder = NULL;
	int rv;

	if (!b) {
		rv = choose_folder(s, start, &folder, err);
		if (rv)
			return rv;
		b = branch_in_new_log(s, folder, start->draft);
	}
	set_pending(s, b, start);
	return needs_bytes;
}

void store_draft_begin_join(struct store *s,
			    const struct store_draft_start *start)
{
	const struct branch *first =
		stored_draft_branch_at(s, start->base, start->base_seq);

	set_pending(
		s, branch_in_new_log(s, first->log->named.folder, start->draft),
		start);
}

/* ---- building the record of a job ---- */

static struct piece *add_piece(struct draft_job *job, enum store_edit_kind kind,
			       uint64_t offset, uint64_t len)
{
	struct draft_record *r = &job->record;
	const uint32_t n = r->head.n_pieces++;

	if (n == job->allocated) {
		job->allocated = job->allocated * 2 + 8;
		r->pieces = mem_resize(r->pieces, job->allocated,
				       sizeof(*r->pieces));
		job->bytes = mem_resize(job->bytes, job->allocated,
					sizeof(*job->bytes));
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

/* `flags` selects whether the edit's first piece gets PIECE_FIRST, and whether
 * its last piece gets PIECE_LAST. */
static void add_edit(struct draft_job *job, const struct store_edit *e,
		     uint8_t flags)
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

static int check_memory(struct draft_job *job)
{
	const struct draft_table *all = job->store->drafts;
	const uint64_t more = job->record.head.n_pieces;
	const uint64_t own = job->branch->log->pieces.n + more;

	if (!more || (all->memory + more * PIECE_MEMORY <= all->max_memory &&
		      own < PIECES_MAX))
		return 0;
	job->req->never_fits =
		own >= PIECES_MAX || own * PIECE_MEMORY > all->max_memory;
	return err_set(&job->req->err, -ENOSPC,
		       "the worker's index of unpersisted data has reached its "
		       "memory limit (%" PRIu64 " MiB in use): wait for files "
		       "to be persisted, or give the worker more memory",
		       all->memory >> 20);
}

/* Returns 1 if the files already contain everything that was requested. */
static int plan_write(struct draft_job *job)
{
	const struct store_draft_req *req = job->req;
	const struct branch *b = job->branch;
	const uint64_t edit_seq = b->ends.n ? branch_last_seq(b) : b->first;
	const struct store_edit cut = { STORE_RESIZE, b->first_length, 0,
					NULL };
	const struct log_files *f = &b->log->files;
	uint64_t i = edit_seq + 1 - req->first;

	if (job->kind == JOB_FILL) {
		for (i = 0; i < req->n_edits; i++)
			add_edit(job, &req->edits[i], 0);
		return check_memory(job);
	}
	if (req->first > edit_seq + 1)
		return err_set(&job->req->err, -ENODATA,
			       "draft %016" PRIx64 " is missing edits: this "
			       "worker has %" PRIu64 ", but the write follows "
			       "edit %" PRIu64,
			       b->draft, edit_seq, req->first - 1);
	if (req->sync && b->log->damaged)
		return err_set(&job->req->err, -EIO,
			       "%s: the file's unpersisted data is damaged on "
			       "this disk",
			       f->folder->dir->path);
	if (req->sync && dir_is_out_of_service(f->folder->dir))
		return err_set(&job->req->err, -EIO,
			       "%s: the cache directory is out of service: see "
			       "the worker's log",
			       f->folder->dir->path);
	if (!b->ends.n)
		add_edit(job, &cut, PIECE_LAST);
	for (; i < req->n_edits; i++)
		add_edit(job, &req->edits[i], PIECE_FIRST | PIECE_LAST);
	if (req->sync)
		job->record.head.flags |= RECORD_REQUESTS_SYNC;
	if (!job->record.head.n_pieces && !f->failed && !b->closed &&
	    (!req->sync ||
	     (b->synced_seq == edit_seq && f->synced.log == f->end.log)))
		return 1;
	return check_memory(job);
}

/* Adds the part's pieces, with their checksums, after the content so far. */
static void add_part(struct draft_job *job, const struct pieces *all,
		     const struct view *view)
{
	const uint64_t start = job->length;
	const struct piece *from;
	struct piece *to;

	for (const struct run *run = view->runs;
	     run < view->runs + view->n_runs; run++)
		for (uint32_t i = run->from; i < run->to && i < view->end;
		     i++) {
			from = &all->at[i];
			if (from->kind != STORE_WRITE || !from->len)
				continue;
			to = add_piece(job, STORE_WRITE, start + from->offset,
				       from->len);
			to->at = from->at;
			to->seed = from->seed;
			to->sum = from->sum;
		}
}

static int plan_link(struct draft_job *job)
{
	struct store_draft_req *req = job->req;
	const struct branch *b = job->branch;
	const struct branch *part =
		stored_draft_branch_at(job->store, req->part, req->part_seq);
	const struct store_edit cut = { .kind = STORE_RESIZE,
					.offset = b->first_length };
	bool in_data_file = false;
	struct store_draft_state st;
	struct view view = { 0 };

	if (part)
		view = branch_view(part, req->part_seq);
	if (!part || part->log->named.folder != b->log->named.folder ||
	    !store_draft_state_at(job->store, req->part, req->part_seq, &st) ||
	    st.synced_seq < req->part_seq || st.damaged || part->log->failed ||
	    part->log->leaving ||
	    !pieces_are_contiguous(&part->log->pieces, &view, &in_data_file,
				   NULL))
		return err_set(&req->err, -EXDEV,
			       "a part is in another cache directory, or is "
			       "not one synced and intact file");
	draft_log_path(&part->log->named, in_data_file, job->part);
	job->record.link = job->part;
	add_part(job, &part->log->pieces, &view);
	if (req->sync) {
		add_edit(job, &cut, PIECE_LAST);
		job->record.head.flags |= RECORD_REQUESTS_SYNC;
	}
	return check_memory(job);
}

/* Dropping the last branch of a log also removes the log's files. */
static int plan_drop(struct draft_job *job)
{
	struct store_draft_req *req = job->req;
	struct branch *b = job->branch;
	struct draft_log *log = b->log;
	const bool inherited = log->named.folder->inherited;
	struct view view;

	if (inherited && (!req->file || req->edit_seq < branch_last_seq(b)))
		log->stays = true;
	if (log->branches.next != log->branches.prev) {
		job->record.head.flags = RECORD_DROPS;
		return !b->begun || inherited;
	}
	log->leaving = true;
	if (job->kind != JOB_DROP || !req->file || log->damaged || log->stays ||
	    stored_draft_branch_at(job->store, b->draft, req->edit_seq) != b)
		return 0;
	view = branch_view(b, req->edit_seq);
	if (!pieces_are_contiguous(&log->pieces, &view, &job->in_data_file,
				   NULL))
		return 0;
	req->length = branch_length(b, req->edit_seq);
	job->sums = mem_array(entry_pages(req->length), sizeof(*job->sums));
	job->verified = !log->loaded;
	pieces_are_contiguous(&log->pieces, &view, &job->in_data_file,
			      job->sums);
	return 0;
}

/* Prepares a job.  Returns 0 if it needs a disk thread, 1 if there is nothing
 * to write, or an error. */
static int plan(struct draft_job *job)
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
	if (b->log->named.folder->inherited)
		return err_set(&job->req->err, -EIO,
			       "draft %016" PRIx64 " is from before a restore, "
			       "and cannot be changed",
			       b->draft);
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
	return job->kind == JOB_LINK ? plan_link(job) : plan_write(job);
}

/* ---- running a job ---- */

static ssize_t job_work(struct task *t)
{
	struct draft_job *job = container_of(t, struct draft_job, task);
	struct draft_log *log = job->branch->log;
	struct store_draft_req *req = job->req;
	const char *dir = log->files.folder->dir->path;
	int rv;

	/* Only a removal takes the files away, and nothing is written then. */
	assert(!job->sums || log->leaving);
	assert(!log->leaving || job->kind == JOB_DROP ||
	       job->kind == JOB_ABANDON);
	if (job->sums) {
		draft_log_to_cache(&log->files, req, job->in_data_file,
				   job->sums, job->verified);
		return 0;
	}
	if (log->leaving && log->stays) {
		log->files.end = (struct log_ends){ 0 };
		draft_log_charge(&log->files);
		return 0;
	}
	if (log->leaving) {
		draft_log_remove(&log->files);
		return 0;
	}
	rv = draft_log_append(&log->files, &job->record, job->bytes,
			      req->evicts_pins, &req->never_fits);
	if (rv == -ENOSPC && req->never_fits)
		return err_set(
			&req->err, rv,
			"%s: the file is larger than the space available "
			"in this cache directory: raise its capacity in "
			"worker.dirs",
			dir);
	if (rv == -ENOSPC || rv == -EDQUOT)
		return err_set(&req->err, -ENOSPC,
			       "%s: the cache directory or its disk is full",
			       dir);
	if (rv == -ENOENT || (rv && log->removed))
		return err_set(&req->err, -EIO,
			       "%s: another program has removed the file's "
			       "unpersisted data: write the file again",
			       dir);
	/* Report -EIO, since a writer would misinterpret EROFS, ESTALE and
	 * ENODATA. */
	return rv ? err_set(&req->err, -EIO, "%s: write: %s%s", dir,
			    err_text(rv),
			    rv == -EFBIG ? "; raise `ulimit -f`" : "")
		  : 0;
}

static struct workpool *pool_of(struct dir *d)
{
	const unsigned threads = d->store->threads ? THREADS : 0;

	if (!d->drafting &&
	    workpool_new_growing(&d->drafting, "draft", threads > 0, threads))
		return d->pool;
	return d->drafting;
}

static ssize_t job_batch_work(struct task *t)
{
	struct job_batch *b = container_of(t, struct job_batch, task);

	for (unsigned i = 0; i < b->n; i++)
		b->jobs[i]->task.status = job_work(&b->jobs[i]->task);
	return 0;
}

static void on_job_batch_done(struct task *t)
{
	struct job_batch *b = container_of(t, struct job_batch, task);

	for (unsigned i = 0; i < b->n; i++) {
		if (t->status) /* The pool has cancelled the batch. */
			b->jobs[i]->task.status = t->status;
		on_job_done(&b->jobs[i]->task);
	}
	free(b);
}

static void on_job_batch_due(struct task *t)
{
	struct job_batch *b = container_of(t, struct job_batch, task);
	struct dir *d = b->folder->dir;

	if (b->folder->batch == b)
		b->folder->batch = NULL;
	workpool_submit(pool_of(d), d->store->loop, t, job_batch_work,
			on_job_batch_done);
}

static void job_batch_add(struct draft_folder *folder, struct draft_job *job)
{
	struct job_batch *b = folder->batch;

	if (!b || b->n == BATCH_JOBS) {
		b = folder->batch = mem_alloc(sizeof(*b));
		b->folder = folder;
		loop_post(job->store->loop, &b->task, on_job_batch_due);
	}
	b->jobs[b->n++] = job;
}

static bool job_is_short(const struct draft_job *job)
{
	return job->kind == JOB_CLOSE ||
	       (job->kind == JOB_DROP &&
		job->branch->log->bytes <= BATCH_LOG_BYTES);
}

static void job_start(struct draft_job *job)
{
	const int rv = plan(job);
	struct draft_folder *folder = job->branch->log->named.folder;
	struct loop *loop = job->store->loop;

	if (rv) {
		job->task.status = rv;
		loop_post(loop, &job->task, on_job_done);
	} else if (job_is_short(job)) {
		job_batch_add(folder, job);
	} else {
		workpool_submit(pool_of(folder->dir), loop, &job->task,
				job_work, on_job_done);
	}
}

static void job_submit(struct store *s, struct store_draft_req *req,
		       enum job_kind kind, struct stored_draft *d,
		       struct branch *b)
{
	struct draft_job *job = mem_alloc(sizeof(*job));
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

/* Frees the job's branch.  Returns true if a drop has more branches to remove.
 */
static bool end_removal(struct draft_job *job)
{
	struct stored_draft *d = job->draft;

	if (job->branch == d->pending)
		d->pending = NULL;
	branch_free(job->branch);
	if (!first_branch(d))
		stored_draft_free(job->store, d);
	else if (job->kind == JOB_DROP)
		return true;
	return false;
}

static void end_write(struct draft_job *job, bool appended)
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
	assert(job->kind != JOB_WRITE || !job->req->sync ||
	       b->synced_seq == branch_last_seq(b));
	job->req->edit_seq = branch_last_seq(b);
	job->req->length = branch_length(b, job->req->edit_seq);
}

static void on_job_done(struct task *t)
{
	struct draft_job *job = container_of(t, struct draft_job, task);
	struct draft_log *log = job->branch->log;
	struct store_draft_req *req = job->req;
	int code = t->status < 0 ? (int)t->status : 0;
	bool continues = false;

	assert(log->jobs.next == &job->link); /* One job runs at a time. */
	if (log->files.failed && !log->failed)
		log_error("disk failed, draft accepts no more writes",
			  "draft=%016" PRIx64 " error=\"%s\"", req->draft,
			  req->err.msg);
	log->failed = log->files.failed;
	log->bytes = log->files.charged;
	log->named.head = log->files.head;
	log->users++;
	list_remove(&job->link);
	if (job->kind == JOB_DROP || job->kind == JOB_ABANDON) {
		continues = end_removal(job);
		code = 0; /* At worst, the draft reappears after a restart. */
	} else if (!code) {
		end_write(job, t->status == 0);
	}
	if (!list_empty(&log->jobs))
		job_start(list_entry(log->jobs.next, struct draft_job, link));
	draft_log_put(log);
	if (continues)
		job_submit(job->store, req, JOB_DROP, job->draft,
			   first_branch(job->draft));
	free(job->record.pieces);
	free(job->bytes);
	free(job->sums);
	free(job);
	if (!continues)
		req->done(req, code);
}

/* ---- requests ---- */

static void on_missing(struct task *t)
{
	struct store_draft_req *req =
		container_of(t, struct store_draft_req, task);

	req->done(req, err_set(&req->err, -ENODATA,
			       "this worker does not have draft %016" PRIx64,
			       req->draft));
}

static void request(struct store *s, struct store_draft_req *req,
		    enum job_kind kind, store_draft_fn done)
{
	struct stored_draft *d = map_get(&s->drafts->by_id, req->draft);
	struct branch *b = NULL;

	if (d && kind != JOB_CLOSE && kind != JOB_DROP)
		b = d->pending;
	if (!b && kind != JOB_FILL && kind != JOB_LINK && kind != JOB_ABANDON)
		b = stored_draft_top(d);
	req->done = done;
	req->never_fits = false;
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

void store_draft_link(struct store *s, struct store_draft_req *req,
		      store_draft_fn done)
{
	request(s, req, JOB_LINK, done);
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
