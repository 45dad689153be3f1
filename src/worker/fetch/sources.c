/*
 * Finds the bytes of a range that this worker is fetching.
 *
 * The workers that may cache the range are tried one after another, then those
 * that may cache a duplicate (duplicates.h), then other jobs (pool_source.h),
 * and then the storage.  Bytes from the storage reach readers as they arrive,
 * and a peer's only when complete.  A file that several hosts read at once
 * tries a chain broadcast first (broadcast_fetch.h).  For an unpersisted file,
 * its draft replaces the storage, and is tried first if it is on this worker.
 *
 * Failures:
 * - A peer fails: the next peer is tried, and then the storage.
 * - The credentials are rejected: newer ones are requested from the master,
 *   for a retry.
 * - The storage fails or is silent, but only for this worker: it is read
 * through another worker (common/storage_watch.h).
 * - The bytes are not found, because the draft is gone or unreachable, or the
 *   storage has no file or another version: the master is asked whether they
 *   have a new location, or are about to get one.  If not, the file has
 *   changed.  All its fetches fail with ESTALE, and the master revalidates it.
 *   If no master answers, the fetch fails with that error instead.
 * - The storage refuses the path: the master is asked likewise.
 * - Any other error from the storage fails the fetch.
 *
 * Up to three peers are asked: the home, the holders that the master names, and
 * for a minute after a change of the workers the previous home.  So a new
 * worker gets its share from its peers.  For large files, see former_homes.h.
 */

#include "worker/fetch/sources.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/server_time.h"
#include "runtime/loop/timeout.h"
#include "store/drafts/drafts.h"
#include "worker/fetch/draft_reader.h"
#include "worker/fetch/duplicates.h"
#include "worker/fetch/former_homes.h"

#define LOG_MODULE "worker"
#include "runtime/report/log_job.h"

#define PEER_MS timeout_scaled(5000)

/* After this many misses the fetch fails, and its readers retry. */
#define MISSES_MAX 8

/* How long a miss of an old version is not final: after its home was declared
 * lost, and while the storage moves it. */
#define RETURN_MS 5000
#define MOVE_MS   5000

/* The steps of a fetch, in order. */
static void on_holders(struct file_wait *wait, int code, const struct err *err);
static void source_next(struct fetch *fetch);
static void on_peer(struct rpc_pending *p, int code, const void *reply);
static bool source_read_store(struct fetch *fetch, uint64_t id);
static void on_mount(struct mount_wait *wait, struct open_mount *m, int code,
		     const struct err *err);
static void on_ufs_progress(struct ufs_req *req, size_t n);
static void on_ufs(struct ufs_req *req, ssize_t n);
static void on_relayed(struct rpc_pending *p, int code, const void *reply);
static void on_rerouted(struct storage_use *use);
static void source_storage_done(struct fetch *fetch, int code);
static void source_read_storage(struct fetch *fetch);
static void source_read_draft(struct fetch *fetch);
static void source_missed(struct fetch *fetch, const struct err *err);

void source_start(struct fetch *fetch)
{
	fetch->holders.done = on_holders;
	if (file_await_holders(fetch->file, fetch_is_background(fetch),
			       &fetch->holders))
		source_next(fetch);
}

/* If the lookup has failed, the holders already known are used. */
static void on_holders(struct file_wait *wait, int code ATTR_UNUSED,
		       const struct err *err ATTR_UNUSED)
{
	source_next(container_of(wait, struct fetch, holders));
}

static struct peer *reachable_peer(const struct fetcher *fetcher,
				   const struct fetch *fetch, uint32_t id)
{
	struct peer *p = peer_set_get_live(&fetcher->cluster->set, id);

	if (!p || id == fetcher->env->id || id == fetch->instead_of ||
	    p->away || !peer_has_address(p))
		return NULL;
	return p;
}

/* Returns the peer if this fetch may try it, or else NULL. */
static struct peer *usable_peer(const struct fetcher *fetcher,
				const struct fetch *fetch, uint32_t id)
{
	for (unsigned i = 0; i < fetch->n_asked; i++)
		if (fetch->asked[i] == id)
			return NULL;
	return reachable_peer(fetcher, fetch, id);
}

/* Returns the next worker that may have the range, or NULL.  The order is: the
 * source named for a replica, the block's home, the holders that the master
 * lists, the previous home. */
static struct peer *next_peer(const struct fetcher *fetcher,
			      struct fetch *fetch)
{
	const struct peer_set *set = &fetcher->cluster->set;
	const struct block_id block = fetch_block(fetch);
	struct file *f = fetch->file;
	const unsigned more = former_homes_are_needed(f) ? FORMER_HOMES : 0;
	uint32_t former[FORMER_HOMES];
	struct peer *p;
	unsigned i, n;

	if (!fetcher->env->id || fetch->n_asked >= PEERS_ASKED + more)
		return NULL;
	p = usable_peer(fetcher, fetch, f->replicate_from);
	if (!p)
		p = usable_peer(fetcher, fetch, peer_set_home(set, block));
	n = p ? 0 : former_homes_guess(f, block, former);
	for (i = 0; i < n && !p; i++)
		p = usable_peer(fetcher, fetch, former[i]);
	if (n && !p)
		f->former_homes_lack = block.index + 1;
	for (i = 0; i < f->n_holders && !p; i++)
		if (f->holders[i].lacks != block.index + 1)
			p = usable_peer(fetcher, fetch, f->holders[i].worker);
	if (!p)
		p = usable_peer(fetcher, fetch,
				peer_set_home_before(set, block));
	if (p)
		fetch->asked[fetch->n_asked++] = p->id;
	return p;
}

/* `id` is the file's, or a duplicate's. */
static void source_read_peer(struct fetch *fetch, struct peer *peer,
			     uint64_t id)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	const struct read_request req = {
		.id = id,
		.offset = fetch->offset + fetch->got,
		.len = (uint32_t)(fetch->len - fetch->got),
		.epoch = fetcher->cluster->set.live.epoch,
		.if_present = true,
		.copy_for = id == fetch->file->id ? 0 : fetch->file->id,
	};

	fetch->state = FETCH_FROM_PEER;
	fetch->asking = peer->id;
	fetch->source = SOURCE_PEER;
	fetch->peer = (struct rpc_pending){
		.deadline_ms = loop_now_ms(fetcher->loop) + PEER_MS,
		.data = fetch->buf + fetch->kept,
		.data_len = req.len,
		.lane = (uint32_t)(req.id + req.offset / FETCH_UNIT),
	};
	rpc_call(peer_rpc(peer), RPC_WORKER_METHOD(read), &fetch->peer, &req,
		 on_peer);
}

/* Returns false if no duplicate is left to try. */
static bool source_read_duplicate(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct duplicate_place at;
	struct peer *peer;

	while (!fetch->cancelled && duplicates_next(fetch, &at)) {
		if (at.worker == fetcher->env->id) {
			duplicates_note_request(fetcher, at.id,
						fetch->file->id);
			if (source_read_store(fetch, at.id))
				return true;
		} else if ((peer = reachable_peer(fetcher, fetch, at.worker))) {
			source_read_peer(fetch, peer, at.id);
			return true;
		}
	}
	return false;
}

/* Tries the next worker that may have the range.  If there is none, reads the
 * draft or the storage. */
static void source_next(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	const struct file *f = fetch->file;
	struct store_draft_state st;
	const bool is_here =
		f->staged.draft &&
		store_draft_state_at(fetcher->store, f->staged.draft,
				     f->staged.mark, &st) &&
		!st.damaged;
	struct peer *peer;

	if (!is_here && broadcast_fetch_start(fetch))
		return;
	fetch->kept = fetch->got;
	peer = fetch->cancelled || is_here ? NULL : next_peer(fetcher, fetch);
	if (!peer && f->staged.draft) {
		fetch->source = is_here ? SOURCE_LOCAL : SOURCE_PEER;
		source_read_draft(fetch);
		return;
	}
	if (!peer && source_read_duplicate(fetch))
		return;
	if (peer)
		source_read_peer(fetch, peer, f->id);
	else
		pool_source_start(fetch);
}

void source_use_storage(struct fetch *fetch)
{
	fetch->source = SOURCE_UFS;
	fetch->needs_storage = true;
	source_read_storage(fetch);
}

void source_continue(struct fetch *fetch)
{
	source_next(fetch);
}

static void on_peer(struct rpc_pending *p, int code, const void *reply)
{
	struct fetch *fetch = container_of(p, struct fetch, peer);
	const struct read_reply *r = reply;
	const uint32_t worker = fetch->asking;
	struct file *f = fetch->file;
	struct peer *peer = peer_set_get(&f->fetcher->cluster->set, worker);
	unsigned i;

	fetch->state = FETCH_LOCATING;
	if (!code && p->data_got == p->data_len) {
		fetch->needs_storage |= r->source == SOURCE_UFS;
		if (!fetch->duplicate_step && !fetch->kept)
			peer_pools_take_key(fetch, r);
		fetch_arrived(fetch);
		return;
	}
	if (p->answered) {
		/* A holder may have only some blocks of the file. */
		for (i = 0; i < f->n_holders && !fetch->duplicate_step; i++)
			if (f->holders[i].worker == worker)
				f->holders[i].lacks =
					fetch_block(fetch).index + 1;
	} else if (peer && code != -ECANCELED && code != -ETIMEDOUT) {
		peer_unreached(peer, p, code);
	}
	source_next(fetch);
}

void sources_peer_unreachable(struct fetcher *fetcher, uint32_t peer)
{
	struct fetch *fetch;
	struct list *l;

	for (l = fetcher->fetches.active.next; l != &fetcher->fetches.active;
	     l = l->next) {
		fetch = list_entry(l, struct fetch, queue);
		if ((fetch->state == FETCH_FROM_PEER ||
		     fetch->state == FETCH_FROM_RELAY) &&
		    fetch->asking == peer)
			rpc_cancel(&fetch->peer);
	}
}

/* Sets up fetch->ufs, also for a read through the relay. */
static void source_prepare_read(struct fetch *fetch)
{
	const struct file *f = fetch->file;

	fetch->tried.at_next &= f->next_path != NULL;
	free(fetch->tried.path);
	fetch->tried.path =
		mem_str(fetch->tried.at_next ? f->next_path : f->path);
	fetch->tried.version = f->version;
	fetch->tried.server_time = f->server_time;
	fetch->tried.moves = f->moves;
	fetch->tried.staged = false;
	fetch->ufs = (struct ufs_req){
		.path = fetch->tried.path,
		.offset = fetch->offset + fetch->kept,
		.buf = fetch->buf + fetch->kept,
		.len = fetch_gap(fetch),
		.version = &fetch->tried.version,
		.whole = fetch_gap(fetch) == f->length,
		.background = fetch_is_background(fetch),
		.awaited = &fetch->awaited,
		.progress = on_ufs_progress,
	};
	fetch->storage.read = &fetch->ufs;
	fetch->storage.rerouted = on_rerouted;
	storage_use_begin(f->fetcher->mounts, &fetch->storage, f->mount);
}

static void source_call_relay(struct fetch *fetch)
{
	const struct file *f = fetch->file;
	const struct ufs_req *u = &fetch->ufs;
	const struct storage_read_request req = {
		.mount = f->mount,
		.path = { u->path, strlen(u->path) },
		.version = { u->version->bytes, u->version->len },
		.offset = u->offset,
		.len = (uint32_t)u->len,
		.whole = u->whole,
		.background = u->background,
	};

	fetch->state = FETCH_FROM_RELAY;
	fetch->asking = fetch->storage.relay;
	fetch->peer = (struct rpc_pending){
		.data = u->buf,
		.data_len = u->len,
		.lane = (uint32_t)(f->id + req.offset / FETCH_UNIT),
	};
	rpc_call(peer_rpc(peer_set_get(&f->fetcher->cluster->set,
				       fetch->asking)),
		 RPC_WORKER_METHOD(storage_read), &fetch->peer, &req,
		 on_relayed);
}

static void on_admitted(struct limited_read *r)
{
	struct fetch *fetch = container_of(r, struct fetch, limited);

	fetch->state = FETCH_LOCATING;
	fetch->admitted = true;
	source_read_storage(fetch);
}

/* Returns true if the read has to wait for the mount's limit. */
static bool source_await_limit(struct fetch *fetch)
{
	const struct file *f = fetch->file;

	if (fetch->admitted || fetch->cancelled) {
		fetch->admitted = false;
		return false;
	}
	fetch->limited = (struct limited_read){ .len = fetch_gap(fetch),
						.awaited = &fetch->awaited,
						.admitted = on_admitted };
	if (!read_limits_wait(&f->fetcher->mounts->limits, f->mount,
			      &fetch->limited))
		return false;
	fetch->state = FETCH_LIMITED;
	return true;
}

static void source_read_storage(struct fetch *fetch)
{
	const struct file *f = fetch->file;
	const uint32_t relay =
		storage_watch_relay(f->fetcher->mounts, f->mount);

	if (relay && !fetch->cancelled &&
	    peer_set_get(&f->fetcher->cluster->set, relay)) {
		if (source_await_limit(fetch))
			return;
		source_prepare_read(fetch);
		source_call_relay(fetch);
	} else {
		fetch->mount_wait.done = on_mount;
		mount_get(f->fetcher->mounts, &fetch->mount_wait, f->mount);
	}
}

static void on_mount(struct mount_wait *wait, struct open_mount *m, int code,
		     const struct err *err)
{
	struct fetch *fetch = container_of(wait, struct fetch, mount_wait);

	if (!m && code != -ENODEV) {
		fetch_failed(fetch, code, err);
		return;
	}
	if (m && source_await_limit(fetch)) {
		mount_put(m);
		return;
	}
	source_prepare_read(fetch);
	fetch->storage.relay = 0;
	if (!m) {
		fetch->ufs.err = *err;
		source_storage_done(fetch, code);
		return;
	}
	fetch->state = FETCH_FROM_UFS;
	fetch->mount = m;
	ufs_spread_read(m->spread, &fetch->ufs, on_ufs);
	if (fetch->cancelled)
		ufs_spread_cancel(m->spread, &fetch->ufs);
}

/* Returns false if the storage reports a length other than the master's. */
static bool has_expected_length(const struct fetch *fetch,
				const struct ufs_req *req)
{
	return !req->stat.version.len || req->stat.size == fetch->file->length;
}

static bool has_expected_time(const struct fetch *fetch)
{
	return !server_time_differs(fetch->tried.server_time,
				    fetch->ufs.stat.server_time);
}

static void on_ufs_progress(struct ufs_req *req, size_t n)
{
	struct fetch *fetch = container_of(req, struct fetch, ufs);

	if (fetch->state == FETCH_ENDED)
		return;
	storage_use_progress(&fetch->storage);
	fetch->unsettled |= req->stat.unsettled;
	/* Otherwise on_ufs() reports the error. */
	if (has_expected_length(fetch, req) && has_expected_time(fetch))
		fetch_progress(fetch, fetch->kept + n);
}

void source_cancel(struct fetch *fetch)
{
	fetch->cancelled = true;
	if (fetch->state == FETCH_FROM_UFS)
		ufs_spread_cancel(fetch->mount->spread, &fetch->ufs);
	else if (fetch->state == FETCH_LIMITED)
		read_limits_cancel(&fetch->limited);
	else if (fetch->state == FETCH_FROM_PEER ||
		 fetch->state == FETCH_FROM_RELAY)
		rpc_cancel(&fetch->peer);
}

/* The storage no longer has this version.  Its cached bytes stay for clients
 * that have it open.  Other storage reads of the file are cancelled: their
 * readers ask the master first, and would then start a duplicate fetch. */
static void source_changed(struct fetch *changed)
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
		if (fetch != changed && (fetch->state == FETCH_FROM_UFS ||
					 fetch->state == FETCH_LIMITED))
			source_cancel(fetch);
	}
}

static bool is_miss(int code)
{
	return code == ERR_CHANGED || code == -ENOENT || code == -ENOTDIR;
}

/* After a rename, the old path may lead to a symbolic link, or to another entry
 * that we cannot open. */
static bool may_have_moved(int code)
{
	return is_miss(code) || code == -ELOOP || code == -EACCES ||
	       code == -EPERM || code == -EISDIR || code == -ENXIO;
}

/* Records the failure in the file's state, and fails the fetch. */
static void ufs_failed(struct fetch *fetch, int code, struct err *err)
{
	struct file *f = fetch->file;

	if (is_miss(code) && mount_is_snapshot(f->fetcher->mounts, f->mount)) {
		/* Opening it again would find the same version. */
		code = err_set(err, -EIO,
			       "%s was changed or deleted after the snapshot, "
			       "and the storage no longer has that version; "
			       "`acached fs snapshot verify` lists such files",
			       f->path);
	} else if (is_miss(code)) {
		source_changed(fetch);
		code = -ESTALE;
	} else if (code == -ECANCELED && !f->fetcher->env->stopping) {
		code = -ESTALE; /* cancelled by source_changed() */
	}
	if (code != -ESTALE)
		history_note_file(f, OUTCOME_FAILED, code);
	if (code != -ECANCELED && code != -ESTALE)
		log_job_warn(LOG_JOB_CANNOT_READ, "fetch failed",
			     "file=%" PRIu64 " path=%s error=\"%s\"", f->id,
			     f->path, err->msg);
	if (code == -EIO && fetch_is_read(fetch))
		file_failed(f, code, err);
	fetch_failed(fetch, code, err);
}

/* Turns the bytes that fetch->ufs has read into a code. */
static int source_check_length(struct fetch *fetch, ssize_t n)
{
	struct ufs_req *req = &fetch->ufs;
	const struct file *f = fetch->file;

	fetch->state = FETCH_LOCATING;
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

static void on_ufs(struct ufs_req *req, ssize_t n)
{
	struct fetch *fetch = container_of(req, struct fetch, ufs);
	struct fetcher *fetcher = fetch->file->fetcher;
	struct open_mount *mount = fetch->mount;
	bool again = false;
	int code;

	ufs_req_close(req);
	fetch->mount = NULL;
	if (fetch->state == FETCH_ENDED) { /* by on_rerouted() */
		mount_put(mount);
		fetch_put(fetch);
		env_release(fetcher->env);
		return;
	}
	code = source_check_length(fetch, n);
	/* If access was denied, on_mount() runs again with the master's current
	 * credentials, unless that was just tried. */
	if ((code == -EACCES || code == -EPERM) && !fetch->cancelled) {
		storage_use_end(&fetch->storage, -ECANCELED);
		again = mount_refresh(fetcher->mounts, &fetch->mount_wait,
				      mount);
	}
	mount_put(mount);
	if (!again)
		source_storage_done(fetch, code);
}

static void on_relayed(struct rpc_pending *p, int code, const void *reply)
{
	struct fetch *fetch = container_of(p, struct fetch, peer);
	const struct storage_read_reply *r = reply;

	if (!code)
		fetch->ufs.stat =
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
	fetch->ufs.err = p->err;
	source_storage_done(
		fetch,
		source_check_length(fetch, code ? code : (ssize_t)p->data_got));
}

/* Readers retry after this error, with a new fetch. */
static void source_give_up(struct fetch *fetch)
{
	struct err err;

	err_set(&err, -ESHUTDOWN, "%s: the worker cannot reach the storage",
		fetch->file->path);
	fetch_failed(fetch, err.code, &err);
}

/* A system call that hangs cannot be cancelled, and keeps the buffer. */
static void on_rerouted(struct storage_use *use)
{
	struct fetch *fetch = container_of(use, struct fetch, storage);

	if (fetch->state == FETCH_FROM_RELAY) {
		rpc_cancel(&fetch->peer);
		return;
	}
	ufs_spread_cancel(fetch->mount->spread, &fetch->ufs);
	if (fetch->mount->local) {
		fetch_get(fetch);
		env_hold(fetch->file->fetcher->env);
		source_give_up(fetch);
	}
}

static void on_storage_checked(struct storage_use *use)
{
	struct fetch *fetch = container_of(use, struct fetch, storage);
	const struct file *f = fetch->file;
	struct err err = fetch->ufs.err;
	const bool again =
		!fetch->cancelled &&
		(use->relay !=
			 storage_watch_relay(f->fetcher->mounts, f->mount) ||
		 err.code == (use->relay ? -EHOSTUNREACH : -ECANCELED));

	if (again && fetch->got == fetch->kept &&
	    fetch->tried.misses++ < MISSES_MAX)
		source_read_storage(fetch);
	else if (again)
		source_give_up(fetch);
	else if (may_have_moved(err.code))
		source_missed(fetch, &err);
	else
		ufs_failed(fetch, err.code, &err);
}

static void source_storage_done(struct fetch *fetch, int code)
{
	fetch->ufs.err.code = code;
	fetch->storage.checked = on_storage_checked;
	storage_use_end(&fetch->storage, code);
	if (!code)
		fetch_arrived(fetch);
	else if (fetch->cancelled || !storage_use_await_check(&fetch->storage))
		on_storage_checked(&fetch->storage);
}

/* ---- drafts ---- */

struct draft_source {
	struct draft_range_read read;
	struct fetch *fetch;
};

static void on_draft(struct draft_range_read *read, int code)
{
	struct draft_source *s = container_of(read, struct draft_source, read);

	s->fetch->state = FETCH_LOCATING;
	if (code)
		source_missed(s->fetch, &read->err);
	else
		fetch_arrived(s->fetch);
	free(s);
}

/* The failure is not remembered, because a worker may still return. */
static void source_lost(struct fetch *fetch)
{
	struct err err;

	err_set(&err, -EIO,
		"%s: LOST before it was persisted, and no worker has its data: "
		"start its worker, or run `acached fs recover`",
		fetch->file->path);
	history_note_file(fetch->file, OUTCOME_FAILED, -EIO);
	fetch_failed(fetch, -EIO, &err);
}

static void on_loss_checked(struct file_wait *wait, int code,
			    const struct err *err ATTR_UNUSED)
{
	struct fetch *fetch = container_of(wait, struct fetch, holders);

	if (!code && fetch->file->gone)
		source_lost(fetch);
	else
		source_next(fetch);
}

static bool has_only_absent_workers(const struct file *f)
{
	for (unsigned i = 0; i < f->staged.n_workers; i++)
		if (peer_set_get_live(&f->fetcher->cluster->set,
				      f->staged.workers[i]))
			return false;
	return f->staged.n_workers > 0;
}

static void source_read_draft(struct fetch *fetch)
{
	const struct file *f = fetch->file;
	struct draft_source *s;

	/* A call to a host that has vanished would have to time out. */
	if (fetch->source != SOURCE_LOCAL && !fetch->tried.misses &&
	    has_only_absent_workers(f)) {
		fetch->tried.misses++;
		fetch->holders.done = on_loss_checked;
		file_refresh_info(fetch->file, &fetch->holders);
		return;
	}
	s = mem_alloc(sizeof(*s));
	s->fetch = fetch;
	s->read = (struct draft_range_read){
		.from = { f->staged.draft,
			  f->staged.mark,
			  { f->staged.workers, f->staged.n_workers } },
		.offset = fetch->offset + fetch->kept,
		.buf = fetch->buf + fetch->kept,
		.len = fetch->len - fetch->kept,
		.done = on_draft,
	};
	fetch->state = FETCH_FROM_DRAFT;
	fetch->tried.moves = f->moves;
	fetch->tried.staged = true;
	draft_reader_start(f->fetcher, &s->read);
}

/* ---- bytes that were not at the expected location ---- */

/* Fails with -ESHUTDOWN, which makes clients retry for as long as they would
 * wait for a worker. */
static void source_defer(struct fetch *fetch, const char *why)
{
	struct err err;

	err_set(&err, -ESHUTDOWN, "%s: %s: %s", fetch->file->path, why,
		fetch->tried.missed->msg);
	fetch_failed(fetch, err.code, &err);
}

static void on_own_store(struct store_req *req, ssize_t n)
{
	struct fetch *fetch = container_of(req, struct fetch, fill);

	fetch->state = FETCH_LOCATING;
	if (n != (ssize_t)req->len) {
		source_next(fetch);
		return;
	}
	if (req->file != fetch->file->id)
		store_note_copied(fetch->file->fetcher->store, req->file,
				  req->len);
	fetch_arrived(fetch);
}

/* Returns false unless this worker caches the range under `id`. */
static bool source_read_store(struct fetch *fetch, uint64_t id)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	fetch->fill = (struct store_req){
		.loop = fetcher->loop,
		.file = id,
		.offset = fetch->offset + fetch->kept,
		.buf = fetch->buf + fetch->kept,
		.len = fetch->len - fetch->kept,
	};
	if (store_present(fetcher->store, id, fetch->fill.offset,
			  fetch->fill.len) < fetch->fill.len)
		return false;
	fetch->state = FETCH_FROM_DRAFT;
	fetch->source = SOURCE_LOCAL;
	store_read(fetcher->store, &fetch->fill, on_own_store);
	return true;
}

/* Retries at the new location.  A local draft may have become the cached file
 * meanwhile. */
static void source_retry(struct fetch *fetch)
{
	pool_source_end(fetch);
	fetch->key = (struct pool_key){ 0 };
	fetch->kept_tail = 0;
	fetch->n_asked = fetch->duplicate_step = 0;
	fetch->tried.at_next = false;
	if (!source_read_store(fetch, fetch->file->id))
		source_next(fetch);
}

/* Whether the block's home is out of reach, but may soon be back. */
static bool source_awaits_home(const struct fetch *fetch)
{
	const struct fetcher *fetcher = fetch->file->fetcher;
	const struct peer_set *set = &fetcher->cluster->set;
	const struct block_id block = fetch_block(fetch);
	uint32_t home = peer_set_lasting_home(set, block);

	if (!env_is_lasting_home(fetcher->env, block) &&
	    (fetch->is_home || fetch->instead_of ||
	     !peer_set_get_live(set, home)))
		return true;
	home = placement_home(&set->before, block);
	return home && !peer_set_get_live(set, home) &&
	       loop_now_ms(fetcher->loop) < set->changed_ms + RETURN_MS;
}

/* Whether the master may be about to learn where an old version has been moved.
 * It may also never learn that. */
static bool source_awaits_move(struct file *f)
{
	const uint64_t now_ms = loop_now_ms(f->fetcher->loop);

	if (!f->missed_ms)
		f->missed_ms = now_ms;
	return f->changing && now_ms < f->missed_ms + MOVE_MS;
}

/* The master has confirmed the location that was tried, so the miss is real. */
static void source_accept_miss(struct fetch *fetch)
{
	struct err *err = fetch->tried.missed;

	if (fetch->file->replaced && source_awaits_home(fetch)) {
		source_defer(fetch, "the worker that caches this old version "
				    "is not reachable");
	} else if (!fetch->tried.staged) {
		ufs_failed(fetch, err->code, err);
	} else if (err->code == -EHOSTUNREACH && fetch->file->gone) {
		source_lost(fetch);
	} else if (err->code == -EHOSTUNREACH) {
		source_defer(fetch, "the file is not persisted yet, and no "
				    "worker that holds it is reachable");
	} else if (fetch->file->replaced) {
		ufs_failed(fetch, -ESTALE, err);
	} else {
		err_wrap(err, -EIO, "%s: lost before it was persisted",
			 fetch->file->path);
		ufs_failed(fetch, -EIO, err);
	}
}

/* If the failed attempt delivered bytes, they may be being sent to readers.
 * The buffer cannot be refilled then. */
static void on_info_refreshed(struct file_wait *wait, int code,
			      const struct err *err)
{
	struct fetch *fetch = container_of(wait, struct fetch, holders);
	const bool may_continue = fetch->got == fetch->kept &&
				  !fetch->cancelled &&
				  fetch->tried.misses < MISSES_MAX;
	const struct file *f = fetch->file;
	const bool still_refused = !fetch->tried.staged &&
				   !is_miss(fetch->tried.missed->code) &&
				   f->moves == fetch->tried.moves;

	if (still_refused || (code == -ESTALE && !fetch->tried.staged)) {
		source_accept_miss(fetch);
	} else if (code) {
		fetch_failed(fetch, code, err);
	} else if (f->moves != fetch->tried.moves) {
		if (may_continue)
			source_retry(fetch);
		else
			source_defer(fetch, "the file has just been moved");
	} else if (fetch->tried.staged ||
		   (!f->changing && !fetch->tried.at_next)) {
		source_accept_miss(fetch);
	} else if (may_continue && f->next_path && f->version.len &&
		   !fetch->tried.at_next) {
		fetch->tried.at_next = true;
		source_read_storage(fetch);
	} else if (f->replaced && may_continue &&
		   !source_awaits_move(fetch->file)) {
		source_accept_miss(fetch);
	} else {
		source_defer(
			fetch,
			"the file is being moved or changed in its storage");
	}
}

static void source_missed(struct fetch *fetch, const struct err *err)
{
	free(fetch->tried.missed);
	fetch->tried.missed = mem_copy(err, sizeof(*err));
	fetch->tried.misses++;
	fetch->holders.done = on_info_refreshed;
	file_refresh_info(fetch->file, &fetch->holders);
}
