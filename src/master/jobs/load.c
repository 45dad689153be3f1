/*
 * The "load" job: preloads all files below some paths into the cache.
 *
 * Each block is loaded by its home worker, which hashing assigns to the block,
 * and further replicas by the next workers in its placement order.  If the job
 * names hosts, only their workers take part (load_targets.h).  The dispatcher
 * sends the files to the workers, and decides how many the job may have in
 * progress (master/workers/load_dispatcher.h).  The phases are:
 *
 * 1. Count the files, listing directories from the storage where needed.  A
 *    sync lists the known ones too.
 * 2. Load each file: first one replica, then the others, which copy from it.
 *    Before that, rebalancing may have to make room (replicator.h).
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
 * not phase 4.  The next leader continues phases 2 to 4 only with the same
 * worker processes, because others may not have the earlier files.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/amount.h"
#include "base/mem.h"
#include "base/size.h"
#include "core/namespace/policy/rules.h"
#include "master/jobs/job_file.h"
#include "master/jobs/job_owner.h"
#include "master/jobs/job_walk.h"
#include "master/jobs/load_targets.h"
#include "master/jobs/unreported.h"
#include "master/policy/pin_space.h"

#define POLL_MS 10 /* for room, and for the block reports */
/* At most RELOADS_LEAST files, plus 1/RELOADS_SHARE of all, are loaded again.
 */
#define RELOADS_LEAST  256
#define RELOADS_SHARE  10
#define RETRYING_FILES (256u << 10) /* of all jobs */
/* Placing the blocks of a larger file is enough work for one loop iteration. */
#define LARGE_FILE (UINT64_C(1) << 30)

struct load_job {
	struct running_job job;
	struct job_walk walk;
	enum { COUNT, LOAD, CHECK, AWAIT_REPORTS } phase;
	struct load_targets targets;
	struct load_stream stream;
	unsigned copies; /* replicas per block, at least 1 */
	bool partial_listing, metadata_only, sync;
	bool verify;    /* the check also verifies checksums */
	uint64_t begun; /* cache space for the files started so far, in bytes */
	uint64_t wanted; /* cache space that the counted files still lack */
	uint64_t reloads;
	uint64_t largest; /* the length of the largest file so far */
	uint64_t unmet;   /* files that were counted, but not met for loading */
	uint64_t lives;   /* targets_lives() when the loading began */
	struct unreported unreported;
	struct timer poll;
	uint64_t path_id; /* of the job's path when it began, or 0 */
};

/* A file that is being loaded or checked. */
struct load_file {
	struct job_file file;
	struct file_load load;
	bool copying;   /* the first replica is loaded */
	bool reloading; /* the check found it missing */
	bool reloaded;
	bool was_unmet; /* so it is not in `files_done` yet */
};

static struct load_job *load_of(const struct load_file *f)
{
	return container_of(f->file.job, struct load_job, job);
}

/* After all workers have replied. */

/* Puts the file's path before `text`, unless a rename has hidden it from the
 * job's owner.  Only the job's first error is worth that. */
static const char *file_message(const struct load_file *f, const char *text,
				struct err *room)
{
	const struct load_job *l = load_of(f);
	const struct namespace *ns = journal_namespace(l->job.jobs->o.journal);
	char path[ACCESS_PATH_BYTES];
	ssize_t len;

	if (l->job.err.code)
		return text;
	len = namespace_path(ns, f->file.entry, path, sizeof(path));
	if (len <= 0 ||
	    job_owner_check_path(l->walk.owner, ns,
				 (schema_bytes){ path, (size_t)len }))
		strcpy(path, "a file");
	err_set(room, ERR_NOT_ADMITTED, "%s: %s", path, text);
	return room->msg;
}

static void file_refused(struct load_file *f, const struct load_outcome *o)
{
	struct err room;
	const char *text = file_message(f, o->message, &room);

	if (o->full && f->file.job->room)
		job_file_end(&f->file, ERR_NOT_ADMITTED, text);
	else
		job_file_try_later(&f->file, ERR_NOT_ADMITTED, text);
}

static void file_lost(struct load_file *f)
{
	const struct load_job *l = load_of(f);
	const char *text =
		"it was loaded, but is no longer cached, because it was "
		"evicted, freed or removed from its cache directory, or a "
		"worker was lost; load it again, and "
		"use `acached fs pin` if other jobs fill the cache";
	struct rules rules;
	struct err room;

	if (!namespace_rules(journal_namespace(l->job.jobs->o.journal),
			     f->file.entry, &rules) &&
	    rules.max && rules.max < l->copies)
		text = "its policy allows fewer replicas than the load has "
		       "made; lower --replication, or raise the limit with "
		       "`acached fs setReplication --max`";
	job_file_end(&f->file, ERR_NOT_ADMITTED, file_message(f, text, &room));
}

static void file_loaded(struct load_file *f, const struct load_outcome *o)
{
	if (!o->complete) {
		file_refused(f, o);
	} else if (!f->copying && load_of(f)->copies > 1) {
		f->copying = true;
		job_file_try(&f->file);
	} else if (f->reloading) {
		f->reloading = false;
		f->reloaded = true;
		if (f->was_unmet)
			job_file_count_done(&f->file);
		job_file_try(&f->file); /* checks it */
	} else {
		job_file_count_done(&f->file);
		job_file_end(&f->file, 0, NULL);
	}
}

static void file_checked(struct load_file *f, const struct load_outcome *o)
{
	struct load_job *l = load_of(f);
	const uint64_t limit = RELOADS_LEAST + l->job.files / RELOADS_SHARE;

	if (o->complete) {
		job_file_end(&f->file, 0, NULL);
	} else if (f->reloaded || (!l->unmet && l->reloads >= limit)) {
		file_lost(f);
	} else {
		f->was_unmet = l->unmet > 0;
		l->unmet -= f->was_unmet;
		l->reloads += !f->was_unmet;
		f->reloading = true;
		job_file_try(&f->file); /* loads it */
	}
}

static bool is_loading(const struct load_file *f)
{
	return load_of(f)->phase == LOAD || f->reloading;
}

static void on_file_done(struct load_stream *, struct file_load *load,
			 const struct load_outcome *o)
{
	struct load_file *f = container_of(load, struct load_file, load);

	if (o->code == ERR_NO_WORKER)
		job_file_try_later(&f->file, o->code, "no worker is available");
	else if (o->code)
		job_file_try_later(&f->file, o->code, o->message);
	else if (is_loading(f))
		file_loaded(f, o);
	else
		file_checked(f, o);
}

static void on_file_cached(struct load_stream *s, const struct file_load *load,
			   uint32_t worker, uint32_t blocks)
{
	struct load_job *l = container_of(s, struct load_job, stream);

	if (load->length)
		unreported_add(&l->unreported, l->job.jobs->o.workers, load->id,
			       worker, blocks);
}

static void on_hungry(struct load_stream *s)
{
	job_schedule(&container_of(s, struct load_job, stream)->job);
}

static const struct worker_set *stream_targets(struct load_stream *s,
					       schema_u32_array *ids)
{
	struct load_job *l = container_of(s, struct load_job, stream);
	const struct worker_set *set = load_targets_now(&l->targets);

	*ids = load_targets_ids(&l->targets);
	return set;
}

static void load_file_try(struct job_file *file)
{
	struct load_file *f = container_of(file, struct load_file, file);
	struct load_job *l = load_of(f);
	const enum load_action check = l->verify ? LOAD_VERIFY : LOAD_CHECK;

	f->load = (struct file_load){
		.id = file->id,
		.length = file->length,
		.mount = file->mount,
		.copies = is_loading(f) && !f->copying ? 1 : (uint8_t)l->copies,
		.action = is_loading(f) ? LOAD_FETCH : check,
	};
	load_stream_submit(&l->stream, &f->load);
}

/* Cache space. */

/* Returns 0 if it is unknown.  A pin that fits may use the margin of other
 * loads, because its files have been measured and cannot evict each other. */
static uint64_t space_now(struct load_job *l)
{
	const struct jobs_options *o = &l->job.jobs->o;
	struct rules rules;

	load_targets_now(&l->targets);
	if (l->path_id && l->targets.room && !load_targets_ids(&l->targets).n &&
	    !namespace_rules(journal_namespace(o->journal), l->path_id,
			     &rules) &&
	    rules.pinned)
		return pin_capacity(o->workers, 0).usable;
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
		 "the workers have space for %s, but the files need %s%s%s",
		 has, takes, l->partial_listing ? " or more" : "",
		 l->largest > room ? ", and the largest fits into no single "
				     "cache directory"
				   : "");
	job_keep_error_with(
		&l->job, -ENOSPC, text,
		l->copies > 1 ? "lower --replication, load fewer files, or add "
				"cache space"
			      : "load fewer files, or add cache space");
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

/* Identifies the processes of the selected workers.  0: there are none. */
static uint64_t targets_lives(struct load_job *l)
{
	const struct worker_set *set = load_targets_now(&l->targets);
	uint64_t sum = 0;

	for (unsigned i = 0; i < set->n; i++) {
		const uint32_t id = set->workers[i].id;

		sum += workers_get(l->job.jobs->o.workers, id)->life ^ id;
	}
	return sum;
}

static int load_check(const struct jobs *jobs,
		      const struct submit_job_request *req, struct err *err)
{
	return load_targets_check(jobs->o.workers, &req->load, err);
}

static void load_begin(struct running_job *job, const struct job_info *info)
{
	struct load_job *l = container_of(job, struct load_job, job);
	const struct job_walk_options o = {
		.recursive = true, .sync = !info->recursive
	}; /* see JOB_RECORD */
	struct inode_view v;
	size_t rest;

	if (!namespace_find(journal_namespace(job->jobs->o.journal),
			    info->path.ptr, info->path.len, &v, &rest))
		l->path_id = v.id;
	l->sync = o.sync;
	l->verify = info->verify;
	l->copies = info->load.copies ? info->load.copies : 1;
	l->partial_listing = info->load.partial_listing;
	l->metadata_only = info->load.metadata_only;
	load_targets_open(&l->targets, job->jobs->o.workers, &info->load);
	l->stream = (struct load_stream){
		.done = on_file_done,
		.cached = on_file_cached,
		.hungry = on_hungry,
		.targets = stream_targets,
		.job = job->id,
		.bandwidth = info->load.bandwidth,
	};
	load_stream_open(&l->stream, job->jobs->o.dispatcher);
	if (l->partial_listing && !l->metadata_only)
		l->phase = LOAD;
	l->lives = targets_lives(l);
	job_walk_open(&l->walk, job, info, &o);
}

static bool load_save(struct running_job *job, uint64_t words[CHECKPOINT_WORDS])
{
	const struct load_job *l = container_of(job, struct load_job, job);

	words[0] = l->phase;
	words[1] = l->begun;
	words[2] = l->reloads;
	words[3] = l->unmet;
	words[4] = l->lives;
	return l->phase != AWAIT_REPORTS;
}

/* Notes are replayed from the log, so they also survive a restart of the whole
 * cluster, in which the workers may lose their caches. */
static bool load_may_restore(struct running_job *job,
			     const uint64_t words[CHECKPOINT_WORDS])
{
	const struct load_job *l = container_of(job, struct load_job, job);

	return words[0] == COUNT ||
	       (words[0] <= AWAIT_REPORTS && l->lives && words[4] == l->lives);
}

static void load_restore(struct running_job *job,
			 const uint64_t words[CHECKPOINT_WORDS])
{
	struct load_job *l = container_of(job, struct load_job, job);

	l->phase = words[0];
	l->begun = words[1];
	l->reloads = words[2];
	l->unmet = words[3];
	job->verifying = l->phase == CHECK;
	if (l->phase > (l->partial_listing ? LOAD : COUNT))
		job_walk_end_sync(&l->walk);
}

static void on_poll(struct timer *t)
{
	job_work_end(&container_of(t, struct load_job, poll)->job);
}

static void load_poll(struct load_job *l)
{
	job_work_begin(&l->job);
	loop_timer_start(l->job.jobs->o.loop, &l->poll, POLL_MS, on_poll);
}

static void count_file(struct load_job *l, const struct inode_view *v)
{
	uint32_t holders[LOAD_REPLICAS_MAX];
	const unsigned n = workers_holders(l->job.jobs->o.workers, v->file_id,
					   holders, l->copies);

	l->job.files_done += l->metadata_only;
	l->wanted += v->length * (l->copies - n);
}

/* Rebalancing does not help a load that has chosen its workers. */
static bool awaits_room(struct load_job *l)
{
	struct replicator *r = l->job.jobs->o.replicator;

	if (l->phase != LOAD || !l->wanted)
		return false;
	if (load_targets_ids(&l->targets).n ||
	    !replicator_makes_room(r, l->wanted, l->stream.bandwidth))
		l->wanted = 0;
	else if (!l->job.in_flight)
		load_poll(l);
	l->job.unmoved = l->wanted ? replicator_state(r).move_bytes : 0;
	return l->wanted > 0;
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
		load_poll(l);
		return 0;
	}
	if (awaits_room(l))
		return -EAGAIN;
	if (l->phase != COUNT)
		load_stream_expect_files(&l->stream);
	rv = job_walk_next(&l->walk, &v);
	if (rv != 1 || !S_ISREG(v.mode))
		return rv;
	if (l->phase == COUNT || (l->phase == LOAD && l->partial_listing)) {
		job->files++;
		job->bytes += v.length;
		l->largest = most(l->largest, v.length);
	}
	if (l->phase == COUNT)
		count_file(l, &v);
	else if (v.length)
		begin_file(l, &v);
	else if (l->phase == LOAD)
		job->files_done++; /* an empty file needs no loading */
	if (l->phase == COUNT || v.length < LARGE_FILE)
		return 1;
	job_schedule(job);
	return -EAGAIN;
}

/* Files that wait for another attempt are not in the stream.  There may be
 * many, so that a dead worker does not stall the others.  Without any worker
 * there are few, because all of them fail in the end. */
static bool load_has_room(struct running_job *job)
{
	struct load_job *l = container_of(job, struct load_job, job);
	const unsigned retrying = job->in_flight - (unsigned)l->stream.n_files;

	if (!load_targets_now(&l->targets)->n)
		return job->in_flight < job_share(job, JOBS_PER_WORKER);
	return retrying < job_share(job, RETRYING_FILES) &&
	       load_stream_has_room(&l->stream);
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

	if (l->sync)
		job_keep_found(job);
	if (l->metadata_only)
		return false;
	if (l->phase < CHECK && job->files && !job->files_failed) {
		if (l->phase == COUNT) {
			check_space(l);
			l->lives = targets_lives(l);
		} else if (job->files_done < job->files) {
			l->unmet = job->files - job->files_done;
		}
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
	load_stream_cancel(&container_of(job, struct load_job, job)->stream);
}

static bool load_close(struct running_job *job)
{
	struct load_job *l = container_of(job, struct load_job, job);

	if (!job_walk_close(&l->walk))
		return false;
	load_stream_close(&l->stream);
	load_targets_close(&l->targets);
	unreported_close(&l->unreported);
	return true;
}

const struct job_kind job_load = {
	.name = "load",
	.size = sizeof(struct load_job),
	.check = load_check,
	.begin = load_begin,
	.save = load_save,
	.may_restore = load_may_restore,
	.restore = load_restore,
	.has_room = load_has_room,
	.next = load_next,
	.next_phase = load_next_phase,
	.cancel = load_cancel,
	.close = load_close,
};
