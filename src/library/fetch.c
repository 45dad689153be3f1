/*
 * Looks up, opens and reads batches of files for libacached.
 *
 * The library's background thread (the engine) looks up the paths
 * (path_cache.h), with a limited number of lookups in flight, and then opens
 * each file at its worker.  For a file cached on this host the worker returns a
 * grant (a descriptor), which the calling thread reads.  In a container, that
 * thread opens the file on the mountpoint instead (mountpoint_file.h).  The
 * engine's thread reads all other files from their workers.
 *
 * Failures: if a file is replaced meanwhile, its path is revalidated against
 * the storage and the fetch restarts.  If a descriptor cannot be read, the data
 * is requested from the worker.  A signal cancels all unfinished items.
 *
 * An item belongs to one thread at a time: to the engine's while it has a
 * fetch_op, and to the caller's while it is in the list `granted`.
 *
 * The batch is on the caller's stack, and has a semaphore on which the caller
 * sleeps.  Whenever the engine's thread sets `wake_caller`, batch_advance()
 * runs afterwards and is the last to touch the batch.  The caller returns only
 * after that, and after it has consumed every post of the semaphore.
 */

#include "library/fetch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "client/read/granted.h"
#include "core/path_walk.h"
#include "library/library.h"
#include "library/memory.h"
#include "library/path_cache.h"
#include "runtime/threads/lock.h"

enum {
	MAX_FILES = 256,  /* in flight per batch */
	MAX_VERSIONS = 5, /* attempts for a file that turns out to be stale */
	/* The same on a writable mount, where an attempt fails only if another
	 * write has completed meanwhile. */
	MAX_CHANGES = 1000,
};
#define MAX_BYTES  (64u << 20) /* in flight per batch */
#define READ_BYTES (4u << 20)  /* per read */

/* The state of one call of fetch_all(). */
struct fetch_batch {
	struct engine *engine;
	enum fetch_what what;
	struct fetch_item *items;
	size_t n;

	/* Engine thread only. */
	size_t next;     /* the first item not yet started */
	uint64_t bytes;  /* being read from workers */
	struct list ops; /* in flight */
	bool stopped;
	size_t failed_at; /* the first failed item, which *err describes */
	struct err *err;
	struct task advance;

	/* Protected by `mutex`. */
	struct mutex mutex;
	size_t n_done;
	bool all_begun;
	struct list granted;       /* items for the caller to read */
	struct list failed_grants; /* items that the caller could not read */
	bool stop;                 /* the caller was interrupted */
	bool wake_caller;          /* batch_advance() must wake the caller */
	bool advance_wanted, advance_posted; /* of batch_advance() */
	unsigned n_woken;                    /* number of posts of `woken` */
	sem_t woken;
};

/* The state of one item while the engine's thread works on it. */
struct fetch_op {
	struct list link;
	struct fetch_batch *batch;
	struct fetch_item *item;
	unsigned versions, changes;
	uint64_t stale;        /* the id of the last version that was stale */
	struct path_walk walk; /* its path is item->path */
	bool name_by_name;     /* searching the path's directories for a link */
	uint64_t wanted;       /* bytes to read, from the start of the range */
	bool read_opens;       /* the next read takes the place of the open */
	bool owns_buf;         /* item->buf was allocated here */
	enum { OP_STAT, OP_OPEN, OP_READ } at;
	union {
		struct path_lookup stat;
		struct client_open open;
		struct client_read read;
	};
};

static bool is_stale(int code)
{
	return code == -ESTALE || code == ERR_CHANGED;
}

/* ---- handing items between the threads ---- */

static void batch_advance(struct task *t);

/* Schedules batch_advance() on the engine's thread. */
static void batch_schedule(struct fetch_batch *b)
{
	bool post;

	mutex_lock(&b->mutex);
	post = !b->advance_posted;
	b->advance_posted = b->advance_wanted = true;
	mutex_unlock(&b->mutex);
	if (post)
		loop_post(b->engine->loop, &b->advance, batch_advance);
}

static void op_free(struct fetch_op *op)
{
	list_remove(&op->link);
	list_push_back(op->batch->engine->idle.next, &op->link);
}

/* Call before the caller gets a file that it keeps open. */
static void op_keep_open(struct fetch_op *op)
{
	struct engine *e = op->batch->engine;
	struct attr *a = &op->item->attr;

	if (op->batch->what != FETCH_OPEN)
		return;
	if (a->ticket)
		a->ticket = client_keep_ticket(e->client, a->id, a->ticket);
	engine_update_report_timer(e);
}

/* Completes the item with `code`.  `err` may point into `op`, or be NULL. */
static void op_end(struct fetch_op *op, int code, const struct err *err)
{
	struct fetch_item *item = op->item;
	struct fetch_batch *b = op->batch;
	size_t at = (size_t)(item - b->items);

	item->code = code;
	if (!code)
		op_keep_open(op);
	if (code && op->owns_buf) {
		memory_put(item->buf);
		item->buf = NULL;
	}
	if (code && at < b->failed_at) {
		b->failed_at = at;
		*b->err = err ? *err : (struct err){ 0 };
		err_wrap(b->err, code, "%s", item->path);
	}
	b->bytes -= op->at == OP_READ ? op->wanted : 0;
	op_free(op);
	mutex_lock(&b->mutex);
	b->n_done++;
	b->wake_caller = true;
	mutex_unlock(&b->mutex);
	batch_schedule(b);
}

/* Hands the item to the calling thread, which reads it from its grant, or else
 * through the mountpoint. */
static void op_hand_to_caller(struct fetch_op *op)
{
	struct fetch_batch *b = op->batch;

	op_keep_open(op);
	mutex_lock(&b->mutex);
	list_push_back(&b->granted, &op->item->link);
	b->wake_caller = true;
	mutex_unlock(&b->mutex);
	op_free(op);
	batch_schedule(b);
}

/* ---- reading from a worker ---- */

static void op_stat(struct fetch_op *op, bool refresh);
static void op_read(struct fetch_op *op);

/* The version is stale: looks up the path again, unless no retries are left. */
static void op_restart(struct fetch_op *op, int code, const struct err *err)
{
	const struct attr *a = &op->item->attr;
	const bool changed = (a->flags & ATTR_WRITABLE) && a->id != op->stale &&
			     code == -ESTALE;

	op->stale = a->id;
	if (changed ? ++op->changes == MAX_CHANGES
		    : ++op->versions == MAX_VERSIONS) {
		op_end(op, code, err);
		return;
	}
	if (op->at == OP_READ)
		op->batch->bytes -= op->wanted;
	if (op->owns_buf)
		memory_put(op->item->buf);
	if (op->owns_buf)
		op->item->buf = NULL;
	op->owns_buf = false;
	op_stat(op, true);
}

static void on_read(struct client_read *read, ssize_t n)
{
	struct fetch_op *op = container_of(read, struct fetch_op, read);

	if (is_stale((int)n)) {
		op_restart(op, (int)n, &read->err);
		return;
	}
	if (n <= 0) {
		op_end(op, n ? (int)n : -EIO, n ? &read->err : NULL);
		return;
	}
	op->item->got += (uint64_t)n;
	if (op->item->got < op->wanted)
		op_read(op);
	else
		op_end(op, 0, NULL);
}

static void op_read(struct fetch_op *op)
{
	const struct fetch_item *item = op->item;
	const uint64_t left = op->wanted - item->got;

	if (op->batch->stopped) {
		op_end(op, -ECANCELED, NULL);
		return;
	}
	op->read = (struct client_read){
		.id = item->attr.id,
		.length = item->attr.length,
		.offset = item->offset + item->got,
		.buf = (char *)item->buf + item->got,
		.len = left < READ_BYTES ? left : READ_BYTES,
		.opens = op->read_opens,
	};
	op->read_opens = false;
	client_read(op->batch->engine->client, &op->read, on_read);
}

static void op_read_first(struct fetch_op *op)
{
	struct fetch_item *item = op->item;

	op->at = OP_READ;
	op->wanted = item->len;
	if (op->batch->what == FETCH_OPEN && op->wanted > FETCH_FIRST)
		op->wanted = FETCH_FIRST;
	op->batch->bytes += op->wanted;
	item->got = 0;
	if (!item->buf) {
		item->buf = memory_get(op->wanted);
		op->owns_buf = true;
	}
	if (item->buf)
		op_read(op);
	else
		op_end(op, -ENOMEM, NULL);
}

/* ---- opening ---- */

/* `near` is that of struct client_open. */
static void op_opened(struct fetch_op *op, bool near)
{
	struct fetch_item *item = op->item;

	if (!item->by_worker)
		item->grant = client_grant_get(op->batch->engine->client,
					       item->attr.id);
	if (!item->grant && near && !item->by_worker &&
	    mountpoint_file_is_faster(op->batch->engine, &item->attr))
		op_hand_to_caller(op);
	else if (!item->grant)
		op_read_first(op);
	else if (op->batch->what == FETCH_OPEN)
		op_end(op, 0, NULL);
	else
		op_hand_to_caller(op);
}

static void on_open(struct client_open *open, int code)
{
	struct fetch_op *op = container_of(open, struct fetch_op, open);

	if (is_stale(code))
		op_restart(op, code, &open->err);
	else if (code)
		op_end(op, code, &open->err);
	else
		op_opened(op, open->near);
}

/* Only an `open` keeps an uncached version that is being replaced.  So a file
 * needs one if it has been stale before, or if more will be read later. */
static bool op_read_can_open(const struct fetch_op *op)
{
	const struct attr *a = &op->item->attr;

	return !op->stale &&
	       (op->batch->what == FETCH_BYTES || a->length <= FETCH_FIRST) &&
	       client_read_can_open(op->batch->engine->client, a->id,
				    a->length);
}

static void op_open(struct fetch_op *op)
{
	const struct fetch_item *item = op->item;
	struct client *c = op->batch->engine->client;

	if (client_grant_open(c, item->attr.id)) {
		op_opened(op, false);
		return;
	}
	if (op_read_can_open(op)) {
		client_opens_without_replica(c, item->attr.id,
					     item->attr.length);
		op->read_opens = true;
		op_read_first(op);
		return;
	}
	op->at = OP_OPEN;
	op->open = (struct client_open){
		.id = item->attr.id,
		.length = item->attr.length,
	};
	client_open(c, &op->open, on_open);
}

/* ---- resolving the path ---- */

static uint64_t clip_bound(int64_t bound, uint64_t length)
{
	const uint64_t far = bound < 0 ? -(uint64_t)bound : (uint64_t)bound;
	const uint64_t clipped = far < length ? far : length;

	return bound < 0 ? length - clipped : clipped;
}

static void item_set_attr(struct fetch_item *item, const struct attr *a)
{
	const struct acached_range *r = item->range;
	const uint64_t end = r ? clip_bound(r->end, a->length) : a->length;

	item->attr = *a;
	item->attr.version = (schema_bytes){ 0 };
	item->attr.target = (schema_bytes){ 0 };
	item->offset = r ? clip_bound(r->start, a->length) : 0;
	item->len = end > item->offset ? end - item->offset : 0;
}

/* A ticket or grant from an earlier open would outlast a chmod, so the new
 * attributes must have a ticket too. */
static void op_found(struct fetch_op *op)
{
	const struct fetch_item *item = op->item;
	const mode_t mode = item->attr.mode;

	if (op->batch->what == FETCH_STAT)
		op_end(op, 0, NULL);
	else if (!S_ISREG(mode))
		op_end(op, S_ISDIR(mode) ? -EISDIR : -EINVAL, NULL);
	else if (!item->attr.ticket &&
		 client_is_restricted(op->batch->engine->client))
		op_end(op, -EACCES, NULL);
	else if (item->buf && item->room < item->len)
		op_end(op, -ENOBUFS, NULL);
	else if (item->len == 0)
		op_end(op, 0, NULL);
	else
		op_open(op);
}

/* Continues after a step of op->walk that has returned `code`. */
static void op_walk_on(struct fetch_op *op, int code)
{
	struct err err;

	while (!code && path_walk_at_dotdot(&op->walk))
		code = path_walk_up(&op->walk);
	op->item->path = op->walk.path;
	if (!code) {
		op_stat(op, false);
		return;
	}
	if (code == -EXDEV)
		err_set(&err, code,
			"a symbolic link leads out of the namespace");
	op_end(op, code, code == -EXDEV ? &err : NULL);
}

/* Length of the prefix of the path that the master is asked to stat. */
static size_t op_lookup_len(const struct fetch_op *op)
{
	return op->name_by_name ? path_walk_name_end(&op->walk)
				: path_walk_lookup_end(&op->walk);
}

/* The master follows no links, so -ENOTDIR may mean that a directory of the
 * path is a link.  The names are then looked up one by one, from the root. */
static void on_stat(struct path_lookup *l, int code, const struct attr *a)
{
	struct fetch_op *op = container_of(l, struct fetch_op, stat);
	const size_t end = op_lookup_len(op);

	if (code == -ENOTDIR && !op->name_by_name) {
		op->name_by_name = true;
		path_walk_rewind(&op->walk);
		op_stat(op, false);
	} else if (code) {
		op_end(op, code, &l->call.err);
	} else if (S_ISLNK(a->mode)) {
		op->name_by_name = false;
		op_walk_on(op, path_walk_follow(&op->walk, end, a->target.ptr,
						a->target.len));
	} else if ((code = path_walk_advance(&op->walk, end,
					     S_ISDIR(a->mode))) <= 0) {
		op_walk_on(op, code);
	} else {
		op->name_by_name = false;
		item_set_attr(op->item, a);
		op_found(op);
	}
}

static void op_stat(struct fetch_op *op, bool refresh)
{
	if (op->batch->stopped) {
		op_end(op, -ECANCELED, NULL);
		return;
	}
	op->at = OP_STAT;
	op->stat.path = op->item->path;
	op->stat.len = op_lookup_len(op);
	op->stat.refresh = refresh || op->item->refresh;
	op->stat.done = on_stat;
	path_cache_lookup(op->batch->engine->paths, &op->stat);
}

/* ---- the batch ---- */

static void op_cancel(struct fetch_op *op)
{
	switch (op->at) {
	case OP_STAT:
		path_cache_cancel(&op->stat);
		return;
	case OP_OPEN:
		client_open_cancel(&op->open);
		return;
	case OP_READ:
		client_read_cancel(&op->read);
	}
}

static struct fetch_op *op_new(struct fetch_batch *b, struct fetch_item *item)
{
	struct list *link = list_pop_front(&b->engine->idle);
	struct fetch_op *op = link ? list_entry(link, struct fetch_op, link)
				   : mem_alloc(sizeof(*op));

	op->batch = b;
	op->item = item;
	op->versions = op->changes = 0;
	op->stale = 0;
	path_walk_start(&op->walk, item->path);
	op->name_by_name = false;
	op->owns_buf = op->read_opens = false;
	op->at = OP_STAT;
	list_push_back(&b->ops, &op->link);
	return op;
}

static void cancel_all(struct fetch_batch *b)
{
	struct list ops, *link;

	b->stopped = true;
	list_take(&ops, &b->ops);
	while ((link = list_pop_front(&ops))) {
		list_push_back(&b->ops, link);
		op_cancel(list_entry(link, struct fetch_op, link));
	}
}

/* Takes over the items that the caller could not read, and starts new items
 * until the window is full. */
static void batch_start_items(struct fetch_batch *b, size_t in_flight,
			      struct list *failed_grants)
{
	struct fetch_item *item;
	struct list *link;

	while ((link = list_pop_front(failed_grants))) {
		item = list_entry(link, struct fetch_item, link);
		item->by_worker = true;
		op_read_first(op_new(b, item));
	}
	if (b->next == 0 && !engine_is_exiting())
		path_cache_expect(b->engine->paths, b->n);
	for (; b->next < b->n &&
	       (b->stopped || (in_flight < MAX_FILES && b->bytes < MAX_BYTES));
	     in_flight++)
		op_stat(op_new(b, &b->items[b->next++]), false);
}

static void batch_advance(struct task *t)
{
	struct fetch_batch *b = container_of(t, struct fetch_batch, advance);
	struct list failed_grants;
	size_t in_flight;
	bool stop, again, wake;

	mutex_lock(&b->mutex);
	b->advance_wanted = false;
	list_take(&failed_grants, &b->failed_grants);
	in_flight = b->next - b->n_done;
	stop = b->stop && !b->stopped;
	mutex_unlock(&b->mutex);

	if (stop)
		cancel_all(b);
	batch_start_items(b, in_flight, &failed_grants);

	/* Once the mutex is released, the caller may free the batch unless it
	 * is still due to be woken or this task is posted again. */
	mutex_lock(&b->mutex);
	b->all_begun = b->next == b->n;
	again = b->advance_posted = b->advance_wanted;
	wake = b->wake_caller || b->n_done == b->n;
	b->wake_caller = false;
	b->n_woken += wake;
	mutex_unlock(&b->mutex);
	if (again)
		loop_post(b->engine->loop, t, batch_advance);
	if (wake)
		sem_post(&b->woken);
}

/* ---- the calling thread ---- */

static bool read_by_mountpoint(const struct engine *e,
			       const struct fetch_item *item, void *buf)
{
	struct mountpoint_file *f;
	bool ok;

	if (item->len == item->attr.length)
		return mountpoint_file_read_whole(e, item->path, &item->attr,
						  buf);
	f = mountpoint_file_open(e, item->path, &item->attr);
	ok = f && mountpoint_file_read(f, buf, item->len, item->offset);
	mountpoint_file_close(f);
	return ok;
}

/* Returns false if the data has to be read from the worker instead. */
static bool read_granted(const struct fetch_batch *b, struct fetch_item *item)
{
	const size_t len = item->len;
	void *buf;
	bool ok;

	if (b->what == FETCH_OPEN) {
		item->local = mountpoint_file_open(b->engine, item->path,
						   &item->attr);
		return item->local != NULL;
	}
	buf = item->buf ? item->buf : memory_get(len);
	if (item->grant) {
		ok = buf &&
		     client_grant_read(item->grant, buf, len, item->offset,
				       item->attr.length) >= 0;
		client_grant_put(item->grant);
		item->grant = NULL;
	} else {
		ok = buf && read_by_mountpoint(b->engine, item, buf);
	}
	if (ok) {
		item->buf = buf;
		item->got = len;
		return true;
	}
	if (!item->buf)
		memory_put(buf);
	return false;
}

/* Reads the granted items, in the order in which they arrived. */
static void read_granted_items(struct fetch_batch *b)
{
	struct list granted, failed_grants, *link;
	size_t n = 0;
	bool more;

	mutex_lock(&b->mutex);
	list_take(&granted, &b->granted);
	mutex_unlock(&b->mutex);
	if (list_empty(&granted))
		return;
	list_init(&failed_grants);
	while ((link = list_pop_front(&granted))) {
		if (read_granted(b, list_entry(link, struct fetch_item, link)))
			n++;
		else
			list_push_back(&failed_grants, link);
	}
	mutex_lock(&b->mutex);
	b->n_done += n;
	more = !b->all_begun || !list_empty(&failed_grants);
	while ((link = list_pop_front(&failed_grants)))
		list_push_back(&b->failed_grants, link);
	mutex_unlock(&b->mutex);
	if (more)
		batch_schedule(b);
}

static bool is_over(struct fetch_batch *b, unsigned n_woken)
{
	bool over;

	mutex_lock(&b->mutex);
	over = b->n_done == b->n && !b->wake_caller && !b->advance_posted &&
	       b->n_woken == n_woken;
	mutex_unlock(&b->mutex);
	return over;
}

void fetch_all(struct engine *e, enum fetch_what what, struct fetch_item *items,
	       size_t n, struct err *err)
{
	struct fetch_batch b = {
		.engine = e,
		.what = what,
		.items = items,
		.n = n,
		.failed_at = n,
		.err = err,
	};
	unsigned n_woken = 0;

	list_init(&b.ops);
	list_init(&b.granted);
	list_init(&b.failed_grants);
	mutex_init(&b.mutex);
	sem_init(&b.woken, 0, 0);
	batch_schedule(&b);
	do {
		if (!b.stop && !engine_wait(&b.woken)) {
			mutex_lock(&b.mutex);
			b.stop = true;
			mutex_unlock(&b.mutex);
			batch_schedule(&b);
		}
		if (b.stop)
			engine_must_wait(&b.woken);
		n_woken++;
		read_granted_items(&b);
	} while (!is_over(&b, n_woken));
	sem_destroy(&b.woken);
	mutex_close(&b.mutex);
}
