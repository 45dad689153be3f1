/*
 * Fetches files by their paths.
 *
 * When all goes well: the engine's thread asks the master for all paths at once
 * (window permitting), then tells the worker that each file is opened.  What
 * lies on this host is given to the caller as a descriptor, and the caller's
 * thread reads it; the bytes of the others are read by the engine's.
 *
 * What can fail: a file is replaced on the way; then under-storage is asked for
 * its name, and it begins anew.  A descriptor cannot be read; then its worker
 * is asked for the bytes.  A signal comes; then all that is not done is
 * cancelled.
 *
 * A fetch is on one side at a time: in an `op` on the engine's thread, or in
 * `given`, for the caller.
 *
 * The batch lies on the caller's stack.  Whatever the engine's thread says with
 * `news` is followed by a run of on_turn(), which is the last to touch it; the
 * caller leaves when that has run, and he has taken all that woke him.
 */

#include "library/fetch.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "client/operations.h"
#include "core/path_walk.h"
#include "library/memory.h"
#include "runtime/io.h"
#include "runtime/lock.h"

enum {
	MAX_FILES = 256, /* of one caller's, in flight */
	MAX_VERSIONS = 5,
	/* On a writable mount, where an attempt fails only if another change
	 * was made meanwhile. */
	MAX_CHANGES = 1000,
};
#define MAX_BYTES  (64u << 20) /* likewise */
#define READ_BYTES (4u << 20)  /* of a file at once */

/* What one caller waits for. */
struct batch {
	struct engine *engine;
	enum fetch_what what;
	struct fetch *items;
	size_t n;

	/* The engine's thread's. */
	size_t next;     /* the first item that was not begun */
	uint64_t bytes;  /* of the files that workers are asked for */
	struct list ops; /* in flight */
	bool stopped;
	size_t failed_at; /* the first item that failed, which *err is about */
	struct err *err;
	struct task turn;

	/* With the mutex. */
	struct mutex mutex;
	size_t n_done;
	bool all_begun;
	struct list given;             /* items that the caller shall read */
	struct list back;              /* those that he could not */
	bool stop;                     /* he has had enough */
	bool news;                     /* on_turn() will wake him */
	bool turn_wanted, turn_posted; /* on_turn() looks at all of this */
	unsigned n_woken;              /* how often `woken` was posted */
	sem_t woken;
};

/* A fetch on the engine's thread. */
struct op {
	struct list link;
	struct batch *batch;
	struct fetch *item;
	unsigned versions, changes;
	uint64_t stale;        /* the id of the last version that was stale */
	struct path_walk walk; /* its path is item->path */
	bool name_by_name;     /* searching the path's directories for a link */
	uint64_t wanted;       /* bytes from the file's beginning */
	bool made;             /* the buffer is ours */
	enum { OP_STAT, OP_OPEN, OP_READ } at;
	union {
		struct cluster_call stat;
		struct client_open open;
		struct client_read read;
	};
};

static bool is_stale(int code)
{
	return code == -ESTALE || code == ERR_CHANGED;
}

/* ---- between the two sides ---- */

static void on_turn(struct task *t);

/* Has on_turn() run soon. */
static void post_turn(struct batch *b)
{
	bool post;

	mutex_lock(&b->mutex);
	post = !b->turn_posted;
	b->turn_posted = b->turn_wanted = true;
	mutex_unlock(&b->mutex);
	if (post)
		loop_post(b->engine->loop, &b->turn, on_turn);
}

static void op_free(struct op *op)
{
	list_remove(&op->link);
	list_push_back(op->batch->engine->idle.next, &op->link);
}

/* It is over: by `code`, or with what was wanted.  `err` may lie in the op, or
 * be NULL. */
static void op_end(struct op *op, int code, const struct err *err)
{
	struct fetch *item = op->item;
	struct batch *b = op->batch;
	size_t at = (size_t)(item - b->items);

	item->code = code;
	if (code && op->made) {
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
	b->news = true;
	mutex_unlock(&b->mutex);
	post_turn(b);
}

/* The caller reads it. */
static void op_give(struct op *op)
{
	struct batch *b = op->batch;

	mutex_lock(&b->mutex);
	list_push_back(&b->given, &op->item->link);
	b->news = true;
	mutex_unlock(&b->mutex);
	op_free(op);
	post_turn(b);
}

/* ---- bytes, from a worker ---- */

static void op_stat(struct op *op, bool refresh);
static void op_read(struct op *op);

/* There is another version by now. */
static void op_begin_anew(struct op *op, int code, const struct err *err)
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
	if (op->made)
		memory_put(op->item->buf);
	if (op->made)
		op->item->buf = NULL;
	op->made = false;
	op_stat(op, true);
}

static void on_read(struct client_read *read, ssize_t n)
{
	struct op *op = container_of(read, struct op, read);

	if (is_stale((int)n)) {
		op_begin_anew(op, (int)n, &read->err);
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

static void op_read(struct op *op)
{
	const struct fetch *item = op->item;
	const uint64_t left = op->wanted - item->got;

	if (op->batch->stopped) {
		op_end(op, -ECANCELED, NULL);
		return;
	}
	op->read = (struct client_read){
		.id = item->attr.id,
		.length = item->attr.length,
		.offset = item->got,
		.buf = (char *)item->buf + item->got,
		.len = left < READ_BYTES ? left : READ_BYTES,
	};
	client_read(op->batch->engine->client, &op->read, on_read);
}

static void op_read_first(struct op *op)
{
	struct fetch *item = op->item;

	op->at = OP_READ;
	op->wanted = item->attr.length;
	if (op->batch->what == FETCH_OPEN && op->wanted > FETCH_FIRST)
		op->wanted = FETCH_FIRST;
	op->batch->bytes += op->wanted;
	item->got = 0;
	if (!item->buf) {
		item->buf = memory_get(op->wanted);
		op->made = true;
	}
	if (item->buf)
		op_read(op);
	else
		op_end(op, -ENOMEM, NULL);
}

/* ---- opening ---- */

static void op_opened(struct op *op)
{
	struct fetch *item = op->item;

	if (!item->by_worker)
		item->grant = client_grant_get(op->batch->engine->client,
					       item->attr.id);
	if (!item->grant)
		op_read_first(op);
	else if (op->batch->what == FETCH_OPEN)
		op_end(op, 0, NULL);
	else
		op_give(op);
}

static void on_open(struct client_open *open, int code)
{
	struct op *op = container_of(open, struct op, open);

	if (is_stale(code))
		op_begin_anew(op, code, &open->err);
	else if (code)
		op_end(op, code, &open->err);
	else
		op_opened(op);
}

static void op_open(struct op *op)
{
	const struct fetch *item = op->item;
	struct client *c = op->batch->engine->client;

	if (client_grant_open(c, item->attr.id)) {
		op_opened(op);
		return;
	}
	op->at = OP_OPEN;
	op->open.id = item->attr.id;
	op->open.length = item->attr.length;
	client_open(c, &op->open, on_open);
}

/* ---- the path ---- */

static void op_found(struct op *op)
{
	const struct fetch *item = op->item;
	const mode_t mode = item->attr.mode;

	if (op->batch->what == FETCH_STAT)
		op_end(op, 0, NULL);
	else if (!S_ISREG(mode))
		op_end(op, S_ISDIR(mode) ? -EISDIR : -EINVAL, NULL);
	else if (item->buf && item->room < item->attr.length)
		op_end(op, -ENOBUFS, NULL);
	else if (item->attr.length == 0)
		op_end(op, 0, NULL);
	else
		op_open(op);
}

/* Continues after a step of op->walk that has returned `code`. */
static void op_walk_on(struct op *op, int code)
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
static size_t op_asked(const struct op *op)
{
	return op->name_by_name ? path_walk_name_end(&op->walk)
				: path_walk_lookup_end(&op->walk);
}

/* The master follows no links, so -ENOTDIR may mean that a directory of the
 * path is a link.  The names are then looked up one by one, from the root. */
static void on_stat(struct cluster_call *call, int code, const void *reply)
{
	struct op *op = container_of(call, struct op, stat);
	const struct stat_reply *r = reply;
	struct fetch *item = op->item;
	const size_t end = op_asked(op);

	if (code == -ENOTDIR && !op->name_by_name) {
		op->name_by_name = true;
		path_walk_rewind(&op->walk);
		op_stat(op, false);
	} else if (code) {
		op_end(op, code, &call->err);
	} else if (S_ISLNK(r->attr.mode)) {
		op->name_by_name = false;
		op_walk_on(op,
			   path_walk_follow(&op->walk, end, r->attr.target.ptr,
					    r->attr.target.len));
	} else if ((code = path_walk_advance(&op->walk, end,
					     S_ISDIR(r->attr.mode))) <= 0) {
		op_walk_on(op, code);
	} else {
		op->name_by_name = false;
		item->attr = r->attr;
		item->attr.version = (schema_bytes){ 0 };
		item->attr.target = (schema_bytes){ 0 };
		op_found(op);
	}
}

static void op_stat(struct op *op, bool refresh)
{
	struct client *c = op->batch->engine->client;
	const size_t len = op_asked(op);
	char *dir;

	if (op->batch->stopped) {
		op_end(op, -ECANCELED, NULL);
		return;
	}
	dir = op->item->path[len] ? mem_strn(op->item->path, len) : NULL;
	op->at = OP_STAT;
	client_run(c, &op->stat,
		   client_stat(dir ? dir : op->item->path, refresh), on_stat);
	free(dir);
}

/* ---- all of them ---- */

static void op_cancel(struct op *op)
{
	switch (op->at) {
	case OP_STAT:
		client_cancel(&op->stat);
		return;
	case OP_OPEN:
		client_open_cancel(&op->open);
		return;
	case OP_READ:
		client_read_cancel(&op->read);
	}
}

static struct op *op_new(struct batch *b, struct fetch *item)
{
	struct list *link = list_pop_front(&b->engine->idle);
	struct op *op = link ? list_entry(link, struct op, link)
			     : mem_alloc(sizeof(*op));

	op->batch = b;
	op->item = item;
	op->versions = op->changes = 0;
	op->stale = 0;
	path_walk_start(&op->walk, item->path);
	op->name_by_name = false;
	op->made = false;
	op->at = OP_STAT;
	list_push_back(&b->ops, &op->link);
	return op;
}

static void cancel_all(struct batch *b)
{
	struct list ops, *link;

	b->stopped = true;
	list_take(&ops, &b->ops);
	while ((link = list_pop_front(&ops))) {
		list_push_back(&b->ops, link);
		op_cancel(list_entry(link, struct op, link));
	}
}

/* Takes up what the caller has left, and begins what there is room for. */
static void begin_some(struct batch *b, size_t in_flight, struct list *back)
{
	struct fetch *item;
	struct list *link;

	while ((link = list_pop_front(back))) {
		item = list_entry(link, struct fetch, link);
		item->by_worker = true;
		op_read_first(op_new(b, item));
	}
	for (; b->next < b->n &&
	       (b->stopped || (in_flight < MAX_FILES && b->bytes < MAX_BYTES));
	     in_flight++)
		op_stat(op_new(b, &b->items[b->next++]), false);
}

static void on_turn(struct task *t)
{
	struct batch *b = container_of(t, struct batch, turn);
	struct list back;
	size_t in_flight;
	bool stop, again, tell;

	mutex_lock(&b->mutex);
	b->turn_wanted = false;
	list_take(&back, &b->back);
	in_flight = b->next - b->n_done;
	stop = b->stop && !b->stopped;
	mutex_unlock(&b->mutex);

	if (stop)
		cancel_all(b);
	begin_some(b, in_flight, &back);

	/* With the last look at the batch the caller may free it. */
	mutex_lock(&b->mutex);
	b->all_begun = b->next == b->n;
	again = b->turn_posted = b->turn_wanted;
	tell = b->news || b->n_done == b->n;
	b->news = false;
	b->n_woken += tell;
	mutex_unlock(&b->mutex);
	if (again)
		loop_post(b->engine->loop, t, on_turn);
	if (tell)
		sem_post(&b->woken);
}

/* ---- the caller's side ---- */

/* False: its worker shall be asked. */
static bool read_granted(struct fetch *item)
{
	const size_t len = item->attr.length;
	void *buf = item->buf ? item->buf : memory_get(len);
	ssize_t n = buf ? io_read_at(client_grant_fd(item->grant), buf, len, 0)
			: -ENOMEM;

	client_grant_put(item->grant);
	item->grant = NULL;
	if (n == (ssize_t)len) {
		item->buf = buf;
		item->got = len;
		return true;
	}
	if (!item->buf)
		memory_put(buf);
	return false;
}

/* Reads what was given to us, in the order in which that came. */
static void read_given(struct batch *b)
{
	struct list given, back, *link;
	size_t n = 0;
	bool more;

	mutex_lock(&b->mutex);
	list_take(&given, &b->given);
	mutex_unlock(&b->mutex);
	if (list_empty(&given))
		return;
	list_init(&back);
	while ((link = list_pop_front(&given))) {
		if (read_granted(list_entry(link, struct fetch, link)))
			n++;
		else
			list_push_back(&back, link);
	}
	mutex_lock(&b->mutex);
	b->n_done += n;
	more = !b->all_begun || !list_empty(&back);
	while ((link = list_pop_front(&back)))
		list_push_back(&b->back, link);
	mutex_unlock(&b->mutex);
	if (more)
		post_turn(b);
}

static bool is_over(struct batch *b, unsigned n_woken)
{
	bool over;

	mutex_lock(&b->mutex);
	over = b->n_done == b->n && !b->news && !b->turn_posted &&
	       b->n_woken == n_woken;
	mutex_unlock(&b->mutex);
	return over;
}

void fetch_all(struct engine *e, enum fetch_what what, struct fetch *items,
	       size_t n, struct err *err)
{
	struct batch b = {
		.engine = e,
		.what = what,
		.items = items,
		.n = n,
		.failed_at = n,
		.err = err,
	};
	unsigned n_woken = 0;

	list_init(&b.ops);
	list_init(&b.given);
	list_init(&b.back);
	mutex_init(&b.mutex);
	sem_init(&b.woken, 0, 0);
	post_turn(&b);
	do {
		if (!b.stop && !engine_wait(&b.woken)) {
			mutex_lock(&b.mutex);
			b.stop = true;
			mutex_unlock(&b.mutex);
			post_turn(&b);
		}
		if (b.stop)
			engine_must_wait(&b.woken);
		n_woken++;
		read_given(&b);
	} while (!is_over(&b, n_woken));
	sem_destroy(&b.woken);
	mutex_close(&b.mutex);
}
