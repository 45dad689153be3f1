/*
 * Jobs "load": have all files below some paths cached, each block by the worker
 * that is its home, or by the first ones in its order if there shall be copies;
 * with hosts named, only their workers count (load_where.h).
 *
 * When all goes well, files are counted first, for which directories that are
 * not known are listed; then the workers load every file, the first ones before
 * those that take a copy from them; then each is asked whether it has what it
 * loaded; and at last the job waits until the workers' reports name it all, so
 * that who asks the master then is told so.
 *
 * Files that take more than the workers have room for are loaded as far as they
 * fit, in the order of the walk: the others are left out, since they would only
 * come in the place of those.
 *
 * What can fail: a worker does not answer, or keeps only a part: it is asked
 * again (job_file.h).  The check finds a file lost, which a crash of its worker
 * may do: it is loaded once more, unless so many are lost that the cache must
 * be too small for them.  After a file that failed there is no check, but
 * the reports of the others are awaited all the same.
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

#define EXPLAIN_MS    30000
#define REPORTS_MS    10  /* between two looks at the workers' reports */
#define RELOADS_LEAST 256 /* files that are loaded once more, */
#define RELOADS_SHARE 10  /* and this part of all files */

struct load {
	struct job job;
	struct job_walk walk;
	enum { COUNT, LOAD, CHECK, AWAIT_REPORTS } phase;
	struct load_where where;
	unsigned copies; /* of each block, one at least */
	uint64_t bandwidth;
	bool partial_listing, metadata_only;
	bool verify;    /* the check compares with checksums */
	uint64_t begun; /* bytes that the files take whose turn it was */
	uint64_t reloads;
	struct unreported unreported;
	struct timer reports_due;
};

/* A file that is being loaded or checked. */
struct load_file {
	struct job_file file;
	struct home *homes;
	unsigned n_homes, unanswered;
	bool copying;   /* the first copy is there */
	bool complete;  /* as far as they have answered */
	bool full;      /* one of them has no room for it */
	struct err err; /* their first failure in this try */
	bool reloading; /* the check has found it lost */
	bool reloaded;
};

/* A worker that is to have some blocks of the file, and the call to it. */
struct home {
	struct load_file *of;
	uint32_t worker;
	bool asked; /* and has not answered yet */
	struct rpc_pending pending;
};

static struct load *load_of(const struct load_file *f)
{
	return container_of(f->file.job, struct load, job);
}

static uint64_t block_size(const struct jobs *j)
{
	struct namespace_totals t;

	namespace_totals(journal_namespace(j->o.journal), &t);
	return t.block_size;
}

/* When all homes have answered. */

static void file_loaded(struct load_file *f)
{
	struct job *job = f->file.job;

	if (f->full && job->room) {
		job_file_end(&f->file, -ENOSPC, "the cache is full");
	} else if (!f->complete) {
		/* A file that changed a moment ago is cached in the next. */
		job_file_try_later(&f->file, ERR_NOT_ADMITTED,
				   "the worker does not keep all of it");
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
	struct load *l = load_of(f);
	const uint64_t most = RELOADS_LEAST + l->job.files / RELOADS_SHARE;

	if (f->complete) {
		job_file_end(&f->file, 0, NULL);
	} else if (f->reloaded || l->reloads >= most) {
		job_file_end(&f->file, -ENOSPC,
			     "a file that was loaded is not cached any more");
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

/* That are asked for now. */
static unsigned copies_now(const struct load_file *f)
{
	return is_loading(f) && !f->copying ? 1 : load_of(f)->copies;
}

static void home_answered(struct home *h, int code, bool complete)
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
			       h->worker, f->n_homes <= copies_now(f));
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

/* Calls to the homes. */

static void on_loaded(struct rpc_pending *pending, int code, const void *reply)
{
	struct home *h = container_of(pending, struct home, pending);
	const struct load_reply *r = reply;

	h->of->full |= !code && r->full;
	home_answered(h, code, !code && r->complete);
}

/* The workers that are to have the block; how many. */
static unsigned find_keepers(const struct load_file *f, struct block_id block,
			     uint32_t out[COPIES_MOST])
{
	return placement_order(load_where_now(&load_of(f)->where), block, out,
			       copies_now(f));
}

static bool is_keeper(const struct home *h, struct block_id block)
{
	uint32_t keepers[COPIES_MOST];
	unsigned n = find_keepers(h->of, block, keepers);

	while (n > 0)
		if (keepers[--n] == h->worker)
			return true;
	return false;
}

/* Whether a worker that says so has all the blocks that it is to have. */
static bool has_its_blocks(const struct home *h, const struct explain_reply *r)
{
	const struct jobs *j = h->of->file.job->jobs;
	const uint64_t size = block_size(j), length = h->of->file.length;
	struct block_id block = { .file = h->of->file.id };
	uint64_t at, want;

	for (at = 0; at < length; at += size, block.index++) {
		if (!is_keeper(h, block))
			continue;
		want = length - at < size ? length - at : size;
		if (block.index >= r->blocks.n ||
		    r->blocks.at[block.index] < want)
			return false;
	}
	return true;
}

static void on_explained(struct rpc_pending *pending, int code,
			 const void *reply)
{
	struct home *h = container_of(pending, struct home, pending);
	const struct explain_reply *r = reply;
	const bool shared = h->of->n_homes > 1;

	home_answered(
		h, code,
		!code && (r->complete || (shared && has_its_blocks(h, r))));
}

/* What a file's info points to. */
struct info_space {
	char path[2048];
	char version[VERSION_MAX];
};

/* This saves the worker a call.  Where it is empty, the worker asks, and hears
 * of those who have some of the file too. */
static struct file_info info_for_home(const struct load_file *f,
				      struct info_space *space)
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

static void ask_home(struct home *h)
{
	const struct load_file *f = h->of;
	const struct jobs *j = f->file.job->jobs;
	struct workers *w = j->o.workers;
	struct rpc_client *client = peer_rpc(&workers_get(w, h->worker)->peer);
	const struct load *l = load_of(f);
	struct info_space space;
	struct load_request load = {
		.id = f->file.id,
		.epoch = w->epoch,
		.copies = copies_now(f),
		.workers = load_where_ids(&l->where),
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
	if (!explain.verify) /* that takes as long as it takes */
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
	f->homes[f->n_homes++] = (struct home){ .of = f, .worker = worker };
}

/* One for each worker that is to have a block. */
static void find_homes(struct load_file *f)
{
	const unsigned n_workers = load_where_now(&load_of(f)->where)->n;
	struct block_id block = { .file = f->file.id };
	const uint64_t size = block_size(f->file.job->jobs);
	uint32_t keepers[COPIES_MOST];
	uint64_t at = 0;
	unsigned n;

	f->homes = mem_array(n_workers, sizeof(*f->homes));
	f->n_homes = 0;
	do {
		for (n = find_keepers(f, block, keepers); n > 0; n--)
			add_home(f, keepers[n - 1]);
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
		job_file_try_later(file, ERR_NO_WORKER, "no worker is there");
		return;
	}
	f->unanswered = f->n_homes;
	f->complete = true;
	f->full = false;
	f->err.code = 0;
	for (i = 0; i < f->n_homes; i++)
		ask_home(&f->homes[i]);
}

/* Room. */

/* 0: it is not known. */
static uint64_t room_now(struct load *l)
{
	load_where_now(&l->where);
	return l->where.room;
}

/* The files take more than there is room for. */
static void tell_full(struct load *l, uint64_t room)
{
	char takes[32], has[32], text[200];

	l->job.room = room;
	text_size(takes, sizeof(takes), l->job.bytes * l->copies);
	text_size(has, sizeof(has), room);
	snprintf(text, sizeof(text),
		 "the workers have room for %s, and the files take %s%s", has,
		 takes, l->partial_listing ? " or more" : "");
	job_keep_error(&l->job, -ENOSPC, text);
}

/* Takes room for a file; false: it does not fit. */
static bool take_room(struct load *l, uint64_t length)
{
	const uint64_t room = room_now(l);

	if (room && l->begun + length * l->copies > room) {
		if (!l->job.room)
			tell_full(l, room);
		return false;
	}
	l->begun += length * l->copies;
	return true;
}

/* The phases. */

static int load_check(const struct jobs *jobs,
		      const struct submit_job_request *req, struct err *err)
{
	return load_where_check(jobs->o.workers, &req->load, err);
}

static void load_begin(struct job *job, const struct job_info *info)
{
	struct load *l = container_of(job, struct load, job);
	const struct job_walk_options o = { .recursive = true };

	l->verify = info->verify;
	l->copies = info->load.copies ? info->load.copies : 1;
	l->bandwidth = info->load.bandwidth;
	l->partial_listing = info->load.partial_listing;
	l->metadata_only = info->load.metadata_only;
	load_where_open(&l->where, job->jobs->o.workers, &info->load);
	if (l->partial_listing && !l->metadata_only)
		l->phase = LOAD;
	job_walk_open(&l->walk, job, info, &o);
}

static void on_reports_due(struct timer *t)
{
	job_work_end(&container_of(t, struct load, reports_due)->job);
}

static void begin_file(struct load *l, const struct inode_view *v)
{
	if (l->phase == LOAD && !take_room(l, v->length))
		l->job.files_failed++;
	else
		job_file_start(&l->job, v, sizeof(struct load_file),
			       load_file_try);
}

static int load_next(struct job *job)
{
	struct load *l = container_of(job, struct load, job);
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
		job->files_done++; /* there is nothing of it to cache */
	return rv;
}

/* Who waits for the load is told before it begins. */
static void compare_room(struct load *l)
{
	const uint64_t room = room_now(l);

	if (room && l->job.bytes * l->copies > room)
		tell_full(l, room);
}

static bool load_next_phase(struct job *job)
{
	struct load *l = container_of(job, struct load, job);

	if (l->metadata_only)
		return false;
	if (l->phase < CHECK && job->files && !job->files_failed) {
		if (l->phase == COUNT)
			compare_room(l);
		l->phase++;
		job->verifying = l->phase == CHECK;
		job_walk_restart(&l->walk);
		return true;
	}
	if (!unreported_prune(&l->unreported, job->jobs->o.workers))
		return false;
	l->phase = AWAIT_REPORTS;
	return true;
}

static void load_cancel(struct job *job)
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

static bool load_close(struct job *job)
{
	struct load *l = container_of(job, struct load, job);

	if (!job_walk_close(&l->walk))
		return false;
	load_where_close(&l->where);
	unreported_close(&l->unreported);
	return true;
}

const struct job_kind job_load = {
	.name = "load",
	.size = sizeof(struct load),
	.check = load_check,
	.begin = load_begin,
	.next = load_next,
	.next_phase = load_next_phase,
	.cancel = load_cancel,
	.close = load_close,
};
