/*
 * The "load" job: preloads all files below some paths into the cache.
 *
 * Each block is loaded by its home worker, which hashing assigns to the block,
 * and further replicas by the next workers in its placement order.  If the job
 * names hosts, only their workers take part (load_targets.h).  The phases are:
 *
 * 1. Count the files, listing directories from the storage where needed.
 * 2. Load each file: first one replica, then the others, which copy from it.
 * 3. Check that the workers still have what they loaded.
 * 4. Wait for the block reports, so that a query after the job sees the files.
 *
 * If the files exceed the cache space, they are loaded in walk order as far as
 * they fit.  The rest are skipped, since they would only evict the earlier
 * ones.
 *
 * Failures: if a worker does not reply or keeps only part of a file, the file
 * is retried (job_file.h).  A file that the check finds missing, for example
 * after a worker crash, is loaded once more, unless so many are missing that
 * the cache must be too small.  If any file has failed, phase 3 is skipped, but
 * not phase 4.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/size.h"
#include "core/namespace/rules.h"
#include "master/jobs/job_file.h"
#include "master/jobs/job_walk.h"
#include "master/jobs/load_targets.h"
#include "master/jobs/unreported.h"

#define EXPLAIN_MS 30000
#define REPORTS_MS 10 /* polling interval for the block reports */
/* At most RELOADS_LEAST files, plus 1/RELOADS_SHARE of all, are loaded again.
 */
#define RELOADS_LEAST 256
#define RELOADS_SHARE 10

struct load_job {
	struct running_job job;
	struct job_walk walk;
	enum { COUNT, LOAD, CHECK, AWAIT_REPORTS } phase;
	struct load_targets targets;
	unsigned copies; /* replicas per block, at least 1 */
	uint64_t bandwidth;
	bool partial_listing, metadata_only;
	bool verify;    /* the check also verifies checksums */
	uint64_t begun; /* cache space for the files started so far, in bytes */
	uint64_t reloads;
	struct unreported unreported;
	struct timer reports_due;
};

/* A file that is being loaded or checked. */
struct load_file {
	struct job_file file;
	struct load_call *homes;
	unsigned n_homes, unanswered;
	bool copying;   /* the first replica is loaded */
	bool complete;  /* according to the replies so far */
	bool full;      /* a worker has no space for it */
	struct err err; /* the first error of this attempt */
	bool reloading; /* the check found it missing */
	bool reloaded;
};

/* A worker that should have some blocks of the file, and the call to it. */
struct load_call {
	struct load_file *of;
	uint32_t worker;
	bool asked; /* the call is in flight */
	struct rpc_pending pending;
};

static struct load_job *load_of(const struct load_file *f)
{
	return container_of(f->file.job, struct load_job, job);
}

static uint64_t block_size(const struct jobs *j)
{
	struct namespace_totals t;

	namespace_totals(journal_namespace(j->o.journal), &t);
	return t.block_size;
}

/* After all workers have replied. */

static void file_loaded(struct load_file *f)
{
	struct running_job *job = f->file.job;

	if (f->full && job->room) {
		job_file_end(&f->file, -ENOSPC, "the cache is full");
	} else if (!f->complete) {
		/* A file that has just changed is cached by the next attempt.
		 */
		job_file_try_later(&f->file, ERR_NOT_ADMITTED,
				   "a worker did not cache the whole file");
	} else if (!f->copying && load_of(f)->copies > 1) {
		f->copying = true;
		job_file_try(&f->file);
	} else if (f->reloading) {
		f->reloading = false;
		f->reloaded = true;
		job_file_try(&f->file); /* checks it */
	} else {
		job->files_done++;
		job->bytes_done += f->file.length;
		job_file_end(&f->file, 0, NULL);
	}
}

static void file_checked(struct load_file *f)
{
	struct load_job *l = load_of(f);
	const uint64_t most = RELOADS_LEAST + l->job.files / RELOADS_SHARE;

	if (f->complete) {
		job_file_end(&f->file, 0, NULL);
	} else if (f->reloaded || l->reloads >= most) {
		job_file_end(&f->file, -ENOSPC,
			     "a file that was loaded is no longer cached");
	} else {
		l->reloads++;
		f->reloading = true;
		job_file_try(&f->file); /* loads it */
	}
}

static bool is_loading(const struct load_file *f)
{
	return load_of(f)->phase == LOAD || f->reloading;
}

/* The number of replicas that the current attempt requests. */
static unsigned copies_now(const struct load_file *f)
{
	return is_loading(f) && !f->copying ? 1 : load_of(f)->copies;
}

/* `blocks` is as in unreported_add(). */
static void home_answered(struct load_call *h, int code, bool complete,
			  uint32_t blocks)
{
	struct load_file *f = h->of;
	struct workers *w = f->file.job->jobs->o.workers;

	h->asked = false;
	if (!h->pending.answered)
		peer_unreached(&workers_get(w, h->worker)->peer, &h->pending,
			       code);
	if (code && !f->err.code)
		err_set(&f->err, code, "%s", h->pending.err.msg);
	if (complete && f->file.length)
		unreported_add(&load_of(f)->unreported, w, f->file.id,
			       h->worker, blocks);
	f->complete &= complete;
	if (--f->unanswered > 0)
		return;
	free(f->homes);
	f->homes = NULL;
	if (f->err.code)
		job_file_try_later(&f->file, f->err.code, f->err.msg);
	else if (is_loading(f))
		file_loaded(f);
	else
		file_checked(f);
}

/* Calls to the workers. */

static void on_loaded(struct rpc_pending *pending, int code, const void *reply)
{
	struct load_call *h = container_of(pending, struct load_call, pending);
	const struct load_reply *r = reply;

	h->of->full |= !code && r->full;
	home_answered(h, code, !code && r->complete, 0);
}

/* Finds the workers that should have the block, and returns their number. */
static unsigned find_block_workers(const struct load_file *f,
				   struct block_id block,
				   uint32_t out[LOAD_REPLICAS_MAX])
{
	return placement_order(load_targets_now(&load_of(f)->targets), block,
			       out, copies_now(f));
}

static bool should_have_block(const struct load_call *h, struct block_id block)
{
	uint32_t workers[LOAD_REPLICAS_MAX];
	unsigned n = find_block_workers(h->of, block, workers);

	while (n > 0)
		if (workers[--n] == h->worker)
			return true;
	return false;
}

/* Whether the reply lists all blocks that the worker should have. */
static bool has_its_blocks(const struct load_call *h,
			   const struct explain_reply *r)
{
	const struct jobs *j = h->of->file.job->jobs;
	const uint64_t size = block_size(j), length = h->of->file.length;
	struct block_id block = { .file = h->of->file.id };
	uint64_t at, want;

	for (at = 0; at < length; at += size, block.index++) {
		if (!should_have_block(h, block))
			continue;
		want = length - at < size ? length - at : size;
		if (block.index >= r->blocks.n ||
		    r->blocks.at[block.index] < want)
			return false;
	}
	return true;
}

static uint32_t count_whole_blocks(const struct load_file *f,
				   const struct explain_reply *r)
{
	const uint64_t size = block_size(f->file.job->jobs);
	uint32_t n = 0;

	for (size_t i = 0; i < r->blocks.n; i++)
		n += r->blocks.at[i] == size ||
		     i * size + r->blocks.at[i] == f->file.length;
	return n;
}

static void on_explained(struct rpc_pending *pending, int code,
			 const void *reply)
{
	struct load_call *h = container_of(pending, struct load_call, pending);
	const struct explain_reply *r = reply;
	const bool shared = h->of->n_homes > 1;

	home_answered(h, code,
		      !code &&
			      (r->complete || (shared && has_its_blocks(h, r))),
		      code ? 0 : count_whole_blocks(h->of, r));
}

/* Buffers for the strings of a struct file_info. */
struct info_buffers {
	char path[2048];
	char version[VERSION_MAX];
};

/* Describes the file in the request, which saves the worker a `file` call.  The
 * result is empty if some worker has the file cached: the call then returns the
 * workers to copy from. */
static struct file_info info_for_home(const struct load_file *f,
				      struct info_buffers *space)
{
	const struct jobs *j = f->file.job->jobs;
	const struct namespace *ns = journal_namespace(j->o.journal);
	struct file_info info = { 0 };
	struct inode_view v;
	uint32_t holder;
	ssize_t n;

	if (workers_holders(j->o.workers, f->file.id, &holder, 1) ||
	    namespace_get(ns, f->file.id, &v) || !v.mount || !S_ISREG(v.mode))
		return info;
	n = namespace_ufs_path(ns, v.id, space->path, sizeof(space->path));
	if (n < 0 || namespace_rules(ns, v.id, &info.rules))
		return info;
	info.id = v.id;
	info.mount = v.mount;
	info.path = (schema_bytes){ space->path, (size_t)n };
	info.length = v.length;
	info.version = version_text(v.version, space->version);
	return info;
}

static void call_home(struct load_call *h)
{
	const struct load_file *f = h->of;
	const struct jobs *j = f->file.job->jobs;
	struct workers *w = j->o.workers;
	struct rpc_client *client = peer_rpc(&workers_get(w, h->worker)->peer);
	const struct load_job *l = load_of(f);
	struct info_buffers space;
	struct load_request load = {
		.id = f->file.id,
		.epoch = w->epoch,
		.copies = copies_now(f),
		.workers = load_targets_ids(&l->targets),
		.job = l->job.id,
		.bandwidth = l->bandwidth,
	};
	const struct explain_request explain = {
		.id = f->file.id,
		.verify = l->verify,
	};

	h->asked = true;
	h->pending = (struct rpc_pending){ .fd = -1 };
	if (is_loading(f)) {
		load.file = info_for_home(f, &space);
		rpc_call(client, RPC_WORKER_METHOD(load), &h->pending, &load,
			 on_loaded);
		return;
	}
	if (!explain.verify) /* verifying checksums has no time limit */
		h->pending.deadline_ms = loop_now_ms(j->o.loop) + EXPLAIN_MS;
	rpc_call(client, RPC_WORKER_METHOD(explain), &h->pending, &explain,
		 on_explained);
}

static void add_home(struct load_file *f, uint32_t worker)
{
	unsigned i;

	for (i = 0; i < f->n_homes; i++)
		if (f->homes[i].worker == worker)
			return;
	f->homes[f->n_homes++] =
		(struct load_call){ .of = f, .worker = worker };
}

/* Lists each worker that should have at least one block. */
static void find_homes(struct load_file *f)
{
	const unsigned n_workers = load_targets_now(&load_of(f)->targets)->n;
	struct block_id block = { .file = f->file.id };
	const uint64_t size = block_size(f->file.job->jobs);
	uint32_t workers[LOAD_REPLICAS_MAX];
	uint64_t at = 0;
	unsigned n;

	f->homes = mem_array(n_workers, sizeof(*f->homes));
	f->n_homes = 0;
	do {
		for (n = find_block_workers(f, block, workers); n > 0; n--)
			add_home(f, workers[n - 1]);
		at += size;
		block.index++;
	} while (at < f->file.length && f->n_homes < n_workers);
}

static void load_file_try(struct job_file *file)
{
	struct load_file *f = container_of(file, struct load_file, file);
	unsigned i;

	find_homes(f);
	if (!f->n_homes) {
		free(f->homes);
		f->homes = NULL;
		job_file_try_later(file, ERR_NO_WORKER,
				   "no worker is available");
		return;
	}
	f->unanswered = f->n_homes;
	f->complete = true;
	f->full = false;
	f->err.code = 0;
	for (i = 0; i < f->n_homes; i++)
		call_home(&f->homes[i]);
}

/* Cache space. */

/* Returns 0 if it is unknown. */
static uint64_t space_now(struct load_job *l)
{
	load_targets_now(&l->targets);
	return l->targets.room;
}

/* Records that the files exceed the cache space. */
static void report_full(struct load_job *l, uint64_t room)
{
	char takes[32], has[32], text[200];

	l->job.room = room;
	text_size(takes, sizeof(takes), l->job.bytes * l->copies);
	text_size(has, sizeof(has), room);
	snprintf(text, sizeof(text),
		 "the workers have space for %s, but the files need %s%s", has,
		 takes, l->partial_listing ? " or more" : "");
	job_keep_error(&l->job, -ENOSPC, text);
}

/* Reserves space for a file.  Returns false if it does not fit. */
static bool reserve_space(struct load_job *l, uint64_t length)
{
	const uint64_t room = space_now(l);

	if (room && l->begun + length * l->copies > room) {
		if (!l->job.room)
			report_full(l, room);
		return false;
	}
	l->begun += length * l->copies;
	return true;
}

/* The phases. */

static int load_check(const struct jobs *jobs,
		      const struct submit_job_request *req, struct err *err)
{
	return load_targets_check(jobs->o.workers, &req->load, err);
}

static void load_begin(struct running_job *job, const struct job_info *info)
{
	struct load_job *l = container_of(job, struct load_job, job);
	const struct job_walk_options o = { .recursive = true };

	l->verify = info->verify;
	l->copies = info->load.copies ? info->load.copies : 1;
	l->bandwidth = info->load.bandwidth;
	l->partial_listing = info->load.partial_listing;
	l->metadata_only = info->load.metadata_only;
	load_targets_open(&l->targets, job->jobs->o.workers, &info->load);
	if (l->partial_listing && !l->metadata_only)
		l->phase = LOAD;
	job_walk_open(&l->walk, job, info, &o);
}

static void on_reports_due(struct timer *t)
{
	job_work_end(&container_of(t, struct load_job, reports_due)->job);
}

static void begin_file(struct load_job *l, const struct inode_view *v)
{
	if (l->phase == LOAD && !reserve_space(l, v->length))
		l->job.files_failed++;
	else
		job_file_start(&l->job, v, sizeof(struct load_file),
			       load_file_try);
}

static int load_next(struct running_job *job)
{
	struct load_job *l = container_of(job, struct load_job, job);
	struct inode_view v;
	int rv;

	if (l->phase == AWAIT_REPORTS) {
		job_work_begin(job);
		loop_timer_start(job->jobs->o.loop, &l->reports_due, REPORTS_MS,
				 on_reports_due);
		return 0;
	}
	rv = job_walk_next(&l->walk, &v);
	if (rv != 1 || !S_ISREG(v.mode))
		return rv;
	if (l->phase == COUNT || (l->phase == LOAD && l->partial_listing)) {
		job->files++;
		job->bytes += v.length;
	}
	if (l->phase == COUNT)
		job->files_done += l->metadata_only;
	else if (v.length)
		begin_file(l, &v);
	else if (l->phase == LOAD)
		job->files_done++; /* an empty file needs no loading */
	return rv;
}

/* Reports a lack of space before loading starts, so a waiting client sees it
 * early. */
static void check_space(struct load_job *l)
{
	const uint64_t room = space_now(l);

	if (room && l->job.bytes * l->copies > room)
		report_full(l, room);
}

static bool load_next_phase(struct running_job *job)
{
	struct load_job *l = container_of(job, struct load_job, job);

	if (l->metadata_only)
		return false;
	if (l->phase < CHECK && job->files && !job->files_failed) {
		if (l->phase == COUNT)
			check_space(l);
		l->phase++;
		job->verifying = l->phase == CHECK;
		/* The check adds each file again, with its number of blocks. */
		unreported_clear(&l->unreported);
		job_walk_restart(&l->walk);
		return true;
	}
	if (!unreported_prune(&l->unreported, job->jobs->o.workers))
		return false;
	l->phase = AWAIT_REPORTS;
	return true;
}

static void load_cancel(struct running_job *job)
{
	const struct load_file *f;
	struct list *l;
	unsigned i;

	for (l = job->at_work.next; l != &job->at_work; l = l->next) {
		f = list_entry(l, struct load_file, file.link);
		for (i = 0; f->homes && i < f->n_homes; i++)
			if (f->homes[i].asked)
				rpc_cancel(&f->homes[i].pending);
	}
}

static bool load_close(struct running_job *job)
{
	struct load_job *l = container_of(job, struct load_job, job);

	if (!job_walk_close(&l->walk))
		return false;
	load_targets_close(&l->targets);
	unreported_close(&l->unreported);
	return true;
}

const struct job_kind job_load = {
	.name = "load",
	.size = sizeof(struct load_job),
	.check = load_check,
	.begin = load_begin,
	.next = load_next,
	.next_phase = load_next_phase,
	.cancel = load_cancel,
	.close = load_close,
};
