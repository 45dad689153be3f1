/*
 * Implements storage.h.
 *
 * A read opens the mount, waits for the mount's limit on reads, and then reads
 * exactly the file's version.
 *
 * Failures:
 * - The credentials are rejected: newer ones are requested from the master,
 *   for a retry.
 * - The storage fails or is silent, but only for this worker: it is read
 *   through another worker, the relay (common/storage_watch.h).
 * - The storage has no such file, has another version, or refuses the path:
 *   this is a miss with an error, since the file may have moved.
 * - Any other error fails the fetch.
 */

#include "worker/fetch/sources/storage.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/server_time.h"
#include "worker/fetch/fetcher.h"

#define LOG_MODULE "worker"
#include "runtime/report/log_job.h"

/* The steps of a read, in order. */
enum { GUESS_ATTEMPTS = 2 };

static void storage_source_read(struct fetch *fetch);
static void on_mount(struct mount_wait *wait, struct open_mount *m, int code,
		     const struct err *err);
static void on_ufs_progress(struct ufs_req *req, size_t n);
static void on_ufs(struct ufs_req *req, ssize_t n);
static void on_relayed(struct rpc_pending *p, int code, const void *reply);
static void on_rerouted(struct storage_use *use);
static void storage_source_done(struct fetch *fetch, int code);

static bool storage_source_choose(struct fetch *)
{
	return true;
}

static void storage_source_start(struct fetch *fetch)
{
	assert(fetch->storage.step == STORAGE_IDLE);
	fetch->source = SOURCE_UFS;
	fetch->needs_storage = true;
	storage_source_read(fetch);
}

static bool is_unwanted_guess(const struct fetch *fetch)
{
	return fetch_is_guess(fetch) && !fetch_is_read(fetch);
}

/* Sets up the request, also for a read through the relay. */
static void storage_source_prepare(struct fetch *fetch)
{
	struct storage_source *s = &fetch->storage;
	const struct file *f = fetch->file;

	fetch->tried.at_next &= f->next_path != NULL;
	free(s->path);
	s->path = mem_str(fetch->tried.at_next ? f->next_path : f->path);
	s->version = f->version;
	s->server_time = f->server_time;
	fetch->tried.moves = f->moves;
	fetch->tried.staged = false;
	s->ufs = (struct ufs_req){
		.path = s->path,
		.offset = fetch->offset + fetch->kept,
		.buf = fetch->buf + fetch->kept,
		.len = fetch_gap(fetch),
		.version = &s->version,
		.whole = fetch_gap(fetch) == f->length,
		.background = fetch_is_background(fetch),
		.attempts = is_unwanted_guess(fetch) ? GUESS_ATTEMPTS : 0,
		.awaited = &fetch->awaited,
		.progress = on_ufs_progress,
	};
	s->use.read = &s->ufs;
	s->use.rerouted = on_rerouted;
	storage_use_begin(f->fetcher->mounts, &s->use, f->mount);
}

static void storage_source_call_relay(struct fetch *fetch)
{
	const struct file *f = fetch->file;
	const struct ufs_req *u = &fetch->storage.ufs;
	const struct storage_read_request req = {
		.mount = f->mount,
		.path = { u->path, strlen(u->path) },
		.version = { u->version->bytes, u->version->len },
		.offset = u->offset,
		.len = (uint32_t)u->len,
		.whole = u->whole,
		.background = u->background,
	};

	fetch->storage.step = STORAGE_RELAYED;
	source_call_begin(fetch, fetch->storage.use.relay);
	fetch->call.pending = (struct rpc_pending){
		.data = u->buf,
		.data_len = u->len,
		.lane = (uint32_t)(f->id + req.offset / FETCH_UNIT),
	};
	rpc_call(peer_rpc(peer_set_get(&f->fetcher->cluster->set,
				       fetch->call.worker)),
		 RPC_WORKER_METHOD(storage_read), &fetch->call.pending, &req,
		 on_relayed);
}

static void on_admitted(struct limited_read *r)
{
	struct fetch *fetch = container_of(r, struct fetch, storage.limited);

	fetch->storage.step = STORAGE_IDLE;
	fetch->storage.admitted = true;
	storage_source_read(fetch);
}

/* Returns true if the read has to wait for the mount's limit. */
static bool storage_source_await_limit(struct fetch *fetch)
{
	struct storage_source *s = &fetch->storage;
	const struct file *f = fetch->file;

	if (s->admitted || fetch->cancelled) {
		s->admitted = false;
		return false;
	}
	s->limited = (struct limited_read){ .len = fetch_gap(fetch),
					    .awaited = &fetch->awaited,
					    .admitted = on_admitted };
	if (!read_limits_wait(&f->fetcher->mounts->limits, f->mount,
			      &s->limited))
		return false;
	s->step = STORAGE_LIMITED;
	return true;
}

/* Reads through the relay if this worker is cut off, or else directly. */
static void storage_source_read(struct fetch *fetch)
{
	const struct file *f = fetch->file;
	const uint32_t relay =
		storage_watch_relay(f->fetcher->mounts, f->mount);

	if (relay && !fetch->cancelled &&
	    peer_set_get(&f->fetcher->cluster->set, relay)) {
		if (storage_source_await_limit(fetch))
			return;
		storage_source_prepare(fetch);
		storage_source_call_relay(fetch);
	} else {
		fetch->storage.mount_wait.done = on_mount;
		mount_get(f->fetcher->mounts, &fetch->storage.mount_wait,
			  f->mount);
	}
}

static void on_mount(struct mount_wait *wait, struct open_mount *m, int code,
		     const struct err *err)
{
	struct fetch *fetch =
		container_of(wait, struct fetch, storage.mount_wait);
	struct storage_source *s = &fetch->storage;

	if (!m && code != -ENODEV) {
		fetch->report->failed(fetch, code, err);
		return;
	}
	if (m && storage_source_await_limit(fetch)) {
		mount_put(m);
		return;
	}
	storage_source_prepare(fetch);
	s->use.relay = 0;
	if (!m) {
		s->ufs.err = *err;
		storage_source_done(fetch, code);
		return;
	}
	s->step = STORAGE_READING;
	s->mount = m;
	ufs_spread_read(m->spread, &s->ufs, on_ufs);
	if (fetch->cancelled)
		ufs_spread_cancel(m->spread, &s->ufs);
}

/* Returns false if the storage reports a length other than the master's. */
static bool has_expected_length(const struct fetch *fetch,
				const struct ufs_req *req)
{
	return !req->stat.version.len || req->stat.size == fetch->file->length;
}

static bool has_expected_time(const struct fetch *fetch)
{
	return !server_time_differs(fetch->storage.server_time,
				    fetch->storage.ufs.stat.server_time);
}

static void on_ufs_progress(struct ufs_req *req, size_t n)
{
	struct fetch *fetch = container_of(req, struct fetch, storage.ufs);

	if (fetch->state == FETCH_ENDED) /* by on_rerouted() */
		return;
	storage_use_progress(&fetch->storage.use);
	fetch->unsettled |= req->stat.unsettled;
	/* Otherwise on_ufs() reports the error. */
	if (has_expected_length(fetch, req) && has_expected_time(fetch))
		fetch->report->progress(fetch, fetch->kept + n);
}

/* Takes the result `n` of a read.  Returns its error, or ERR_CHANGED if the
 * file's length or time is not the expected one. */
static int storage_source_verify(struct fetch *fetch, ssize_t n)
{
	struct ufs_req *req = &fetch->storage.ufs;
	const struct file *f = fetch->file;

	fetch->storage.step = STORAGE_IDLE;
	fetch->unsettled |= req->stat.unsettled;
	if (n < 0)
		return (int)n;
	if ((size_t)n < fetch_gap(fetch))
		return err_set(
			&req->err, ERR_CHANGED,
			"%s: the file in the storage ends at byte %" PRIu64
			", not %" PRIu64,
			f->path, fetch->offset + fetch->kept + (uint64_t)n,
			f->length);
	if (!has_expected_length(fetch, req))
		return err_set(&req->err, ERR_CHANGED,
			       "%s: has %" PRIu64 " bytes, not %" PRIu64,
			       f->path, req->stat.size, f->length);
	if (!has_expected_time(fetch))
		return err_set(&req->err, ERR_CHANGED,
			       "%s: has the same ETag but another "
			       "Last-Modified; if the server's times are "
			       "unreliable, set s3.trust-etags=true",
			       f->path);
	return 0;
}

/* Readers retry after this error, with a new fetch. */
static void storage_source_give_up(struct fetch *fetch, const char *cause)
{
	struct err err;

	err_set(&err, -ESHUTDOWN, "%s: %s", fetch->file->path, cause);
	fetch->report->failed(fetch, err.code, &err);
}

/* Bytes that readers may be sending must not be overwritten. */
static void on_refreshed(struct mount_wait *wait, struct open_mount *m,
			 int code, const struct err *err)
{
	struct fetch *fetch =
		container_of(wait, struct fetch, storage.mount_wait);

	if (!m || fetch->got == fetch->kept) {
		on_mount(wait, m, code, err);
		return;
	}
	mount_put(m);
	storage_source_give_up(fetch, "the storage denied access");
}

/* A guess has had few attempts, so its failure is no fault of the storage.  A
 * reader that has come meanwhile gets the usual ones. */
static void storage_source_end_guess(struct fetch *fetch, int code)
{
	struct err err = fetch->storage.ufs.err;

	storage_use_end(&fetch->storage.use, -ECANCELED);
	if (is_unwanted_guess(fetch))
		fetch->report->failed(
			fetch, storage_source_note_failure(fetch, code, &err),
			&err);
	else if (fetch->got == fetch->kept)
		storage_source_read(fetch);
	else
		storage_source_give_up(fetch, "read-ahead has failed");
}

static void on_ufs(struct ufs_req *req, ssize_t n)
{
	struct fetch *fetch = container_of(req, struct fetch, storage.ufs);
	struct storage_source *s = &fetch->storage;
	struct fetcher *fetcher = fetch->file->fetcher;
	struct open_mount *mount = s->mount;
	bool again = false;
	int code;

	ufs_req_close(req);
	s->mount = NULL;
	if (fetch->state == FETCH_ENDED) { /* by on_rerouted() */
		mount_put(mount);
		fetch->report->release(fetch);
		env_release(fetcher->env);
		return;
	}
	code = storage_source_verify(fetch, n);
	if (req->attempts && code && code != -ECANCELED && !fetch->cancelled &&
	    !storage_source_is_miss(code)) {
		mount_put(mount);
		storage_source_end_guess(fetch, code);
		return;
	}
	/* If access was denied, the read is repeated with the master's current
	 * credentials, unless that was just tried. */
	if ((code == -EACCES || code == -EPERM) && !fetch->cancelled) {
		storage_use_end(&s->use, -ECANCELED);
		s->mount_wait.done = on_refreshed;
		again = mount_refresh(fetcher->mounts, &s->mount_wait, mount);
	}
	mount_put(mount);
	if (!again)
		storage_source_done(fetch, code);
}

static void on_relayed(struct rpc_pending *p, int code, const void *reply)
{
	struct fetch *fetch = source_call_end(p);
	const struct storage_read_reply *r = reply;

	if (!code)
		fetch->storage.ufs.stat =
			(struct ufs_stat){ .size = r->length,
					   .version.len = r->has_length,
					   .unsettled = r->unsettled,
					   .server_time =
						   (uint32_t)r->server_time };
	else if (fetch->cancelled)
		code = -ECANCELED;
	else if (!p->answered || code == -ESHUTDOWN || code == -ECANCELED ||
		 code == -ENODEV)
		code = -EHOSTUNREACH;
	fetch->storage.ufs.err = p->err;
	code = storage_source_verify(fetch, code ? code : (ssize_t)p->data_got);
	storage_source_done(fetch, code);
}

/* A system call that hangs cannot be cancelled, and keeps the buffer. */
static void on_rerouted(struct storage_use *use)
{
	struct fetch *fetch = container_of(use, struct fetch, storage.use);
	struct storage_source *s = &fetch->storage;

	if (s->step == STORAGE_RELAYED) {
		source_call_cancel(fetch);
		return;
	}
	ufs_spread_cancel(s->mount->spread, &s->ufs);
	if (s->mount->local) {
		fetch_get(fetch);
		env_hold(fetch->file->fetcher->env);
		storage_source_give_up(fetch,
				       "the worker cannot reach the storage");
	}
}

bool storage_source_is_miss(int code)
{
	return code == ERR_CHANGED || code == -ENOENT || code == -ENOTDIR;
}

/* After a rename, the old path may lead to a symbolic link, or to another entry
 * that we cannot open. */
static bool may_have_moved(int code)
{
	return storage_source_is_miss(code) || code == -ELOOP ||
	       code == -EACCES || code == -EPERM || code == -EISDIR ||
	       code == -ENXIO;
}

/* The read has failed, and any check of the storage has ended.  The read is
 * repeated if the route has changed, unless it has delivered bytes. */
static void on_storage_checked(struct storage_use *use)
{
	struct fetch *fetch = container_of(use, struct fetch, storage.use);
	const struct file *f = fetch->file;
	struct err err = fetch->storage.ufs.err;
	const bool again =
		!fetch->cancelled &&
		(use->relay !=
			 storage_watch_relay(f->fetcher->mounts, f->mount) ||
		 err.code == (use->relay ? -EHOSTUNREACH : -ECANCELED));

	if (again && fetch->got == fetch->kept &&
	    fetch->tried.misses++ < SOURCE_MISSES_MAX)
		storage_source_read(fetch);
	else if (again)
		storage_source_give_up(fetch,
				       "the route to the storage has changed");
	else if (may_have_moved(err.code))
		fetch->report->missed(fetch, &err);
	else
		fetch->report->failed(
			fetch,
			storage_source_note_failure(fetch, err.code, &err),
			&err);
}

static void storage_source_done(struct fetch *fetch, int code)
{
	struct storage_source *s = &fetch->storage;

	s->ufs.err.code = code;
	s->use.checked = on_storage_checked;
	storage_use_end(&s->use, code);
	if (!code) {
		fetch->file->from_storage_ms =
			loop_now_ms(fetch->file->fetcher->loop);
		fetch->report->arrived(fetch);
	} else if (fetch->cancelled || !storage_use_await_check(&s->use)) {
		on_storage_checked(&s->use);
	}
}

/* ---- cancellation and failures ---- */

static void storage_source_cancel(struct fetch *fetch)
{
	struct storage_source *s = &fetch->storage;

	if (s->step == STORAGE_READING)
		ufs_spread_cancel(s->mount->spread, &s->ufs);
	else if (s->step == STORAGE_LIMITED)
		read_limits_cancel(&s->limited);
	else
		source_call_cancel(fetch);
}

/* The storage no longer has this version.  Its cached bytes stay for clients
 * that have it open.  Other storage reads of the file are cancelled: their
 * readers ask the master first, and would then start a duplicate fetch. */
static void storage_source_changed(struct fetch *changed)
{
	struct file *f = changed->file;
	struct list *l, *next;
	struct fetch *fetch;

	if (f->dropped)
		return;
	history_note_file(f, OUTCOME_CHANGED, 0);
	in_use_suspect(f->fetcher, f->id);
	for (l = f->fetches.next; l != &f->fetches; l = next) {
		next = l->next;
		fetch = list_entry(l, struct fetch, link);
		if (fetch == changed || fetch->state != FETCH_READING ||
		    (fetch->storage.step != STORAGE_READING &&
		     fetch->storage.step != STORAGE_LIMITED))
			continue;
		fetch->cancelled = true;
		storage_source_cancel(fetch);
	}
}

int storage_source_note_failure(struct fetch *fetch, int code, struct err *err)
{
	struct file *f = fetch->file;

	if (storage_source_is_miss(code) &&
	    mount_is_snapshot(f->fetcher->mounts, f->mount)) {
		/* Opening it again would find the same version. */
		code = err_set(err, -EIO,
			       "%s was changed or deleted after the snapshot, "
			       "and the storage no longer has that version; "
			       "`acached fs snapshot verify` lists such files",
			       f->path);
	} else if (storage_source_is_miss(code)) {
		storage_source_changed(fetch);
		code = -ESTALE;
	} else if (code == -ECANCELED && !f->fetcher->env->stopping) {
		code = -ESTALE; /* cancelled by storage_source_changed() */
	}
	if (code != -ESTALE)
		history_note_file(f, OUTCOME_FAILED, code);
	if ((fetch_is_guess(fetch) || f->sweep.is_guess) && !fetch->awaited)
		log_info("guess failed",
			 "file=%" PRIu64 " path=%s error=\"%s\"", f->id,
			 f->path, err->msg);
	else if (code != -ECANCELED && code != -ESTALE)
		log_job_warn(LOG_JOB_CANNOT_READ, "fetch failed",
			     "file=%" PRIu64 " path=%s error=\"%s\"", f->id,
			     f->path, err->msg);
	if (code == -EIO && fetch_is_read(fetch))
		file_failed(f, code, err);
	return code;
}

const struct source source_storage = {
	.choose = storage_source_choose,
	.start = storage_source_start,
	.cancel = storage_source_cancel,
};
