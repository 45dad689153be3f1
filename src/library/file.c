/*
 * Open files of libacached: acached_open(), acached_read() and acached_close().
 *
 * A file that is cached on this host is read from a grant, a descriptor passed
 * by its worker.  Any number of threads can read it at once, without the engine
 * (the library's background thread).  An idle grant is returned, because the
 * worker cannot reuse the space while it is held; the next read requests it
 * again.  In a container, such a file is read through the mountpoint instead.
 *
 * All other reads go through the engine.  Small sequential reads are served
 * from a read-ahead window, which is filled by one read and grows each time.
 * acached_open() itself fills the first window.  If the file turns out to have
 * changed, the open can still switch to the current version, which a later read
 * could not.
 */

#include "library/file.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "client/read/granted.h"
#include "library/fetch.h"
#include "library/library.h"
#include "library/memory.h"
#include "runtime/threads/lock.h"

#define WINDOW_MAX (4u << 20)

struct acached_file {
	struct acached *cluster;
	struct library_route route;
	struct attr attr;
	struct mountpoint_file *local; /* or NULL; a forked child keeps it */

	/* engine_process() of `engine`.  After a fork, the fields below still
	 * describe the parent until file_adopt() resets them. */
	atomic_uint process;
	struct engine *engine;
	struct list link; /* in engine->open */

	/* Until the close, only the engine's thread sets and clears `grant`. It
	 * clears it only when no thread is reading, and sets `readers` to -1
	 * meanwhile. */
	_Atomic(struct client_grant *) grant;
	atomic_int readers;
	atomic_bool used; /* read since the last files_report_open() */

	/* The read-ahead window, owned by the holder of `window_taken`. */
	atomic_flag window_taken;
	char *window;
	uint64_t window_at;
	size_t window_len, window_size;
};

/* ---- the open files of an engine ---- */

/* Protects each engine's list, so that opening and closing need not wake the
 * engine for it. */
static struct mutex open_lock = { PTHREAD_MUTEX_INITIALIZER };

void files_lock(void)
{
	mutex_lock(&open_lock);
}

void files_unlock(void)
{
	mutex_unlock(&open_lock);
}

static void file_register(struct acached_file *f)
{
	files_lock();
	list_push_back(&f->engine->open, &f->link);
	files_unlock();
}

/* A forked child starts without tickets, and takes this one from the file. */
static void keep_ticket(struct acached_file *f)
{
	if (f->attr.ticket)
		f->attr.ticket = client_keep_ticket(f->engine->client,
						    f->attr.id, f->attr.ticket);
}

static void drop_grant(struct acached_file *f)
{
	struct client_grant *g = atomic_exchange(&f->grant, NULL);

	if (g)
		client_grant_put(g);
}

/* After a fork: abandons the window if a thread of the parent was using it. */
static void inherit_window(struct acached_file *f)
{
	if (atomic_flag_test_and_set(&f->window_taken)) {
		f->window = NULL;
		f->window_len = 0;
	}
	atomic_flag_clear(&f->window_taken);
}

static void file_free(struct acached_file *f)
{
	memory_put(f->window);
	library_route_close(&f->route);
	free(f);
}

static void release_idle_grant(struct acached_file *f)
{
	int no_readers = 0;

	if (atomic_exchange(&f->used, false) ||
	    !atomic_compare_exchange_strong(&f->readers, &no_readers, -1))
		return;
	drop_grant(f);
	atomic_store(&f->readers, 0);
}

void files_report_open(struct engine *e)
{
	struct client_file *files;
	struct acached_file *f;
	struct list *at;
	size_t n = 0;

	files_lock();
	for (at = e->open.next; at != &e->open; at = at->next)
		n++;
	files = mem_array(n + 1, sizeof(*files));
	for (at = e->open.next, n = 0; at != &e->open; at = at->next) {
		f = list_entry(at, struct acached_file, link);
		files[n++] = (struct client_file){ f->attr.id, f->attr.length };
		keep_ticket(f);
		release_idle_grant(f);
	}
	files_unlock();
	if (n)
		client_in_use(e->client, files, n);
	free(files);
}

void files_abandon(struct engine *e)
{
	const struct acached_file *f;
	struct list *at;

	for (at = e->open.next; at != &e->open; at = at->next) {
		f = list_entry(at, struct acached_file, link);
		if (f->grant)
			close(atomic_load(&f->grant)->fd);
	}
}

/* ---- opening and closing ---- */

int acached_open(struct acached *c, const char *path, struct acached_file **out)
{
	LIBRARY_DEFERS_CANCEL;
	struct mountpoint_snapshot *mounts = library_mounts(c);
	struct fetch_item item = { 0 };
	struct acached_file *f;
	struct engine *e;
	struct library_route route;
	struct err err;
	int rv = library_resolve(c, mounts, path, &e, &item.path);

	*out = NULL;
	if (!rv)
		library_route_init(&route, mounts, path, e);
	library_mounts_put(mounts);
	if (rv)
		return rv;
	fetch_all(e, FETCH_OPEN, &item, 1, &err);
	free(item.path);
	if (item.code) {
		library_route_close(&route);
		return library_fail(item.code, &err, NULL);
	}
	f = mem_alloc(sizeof(*f));
	f->cluster = c;
	f->route = route;
	f->attr = item.attr;
	f->process = engine_process();
	f->engine = e;
	f->grant = item.grant;
	f->local = item.local;
	f->window = item.buf;
	f->window_len = f->window_size = item.got;
	file_register(f);
	*out = f;
	return 0;
}

void acached_close(struct acached_file *f)
{
	LIBRARY_DEFERS_CANCEL;

	if (!f)
		return;
	mountpoint_file_close(f->local);
	if (f->process == engine_process()) {
		files_lock();
		list_remove(&f->link);
		drop_grant(f);
		files_unlock();
	} else {
		inherit_window(f);
	}
	file_free(f);
}

int acached_fstat(const struct acached_file *f, struct acached_stat *out,
		  size_t size)
{
	library_stat(&f->attr, out, size);
	return 0;
}

struct adopt_job {
	struct engine_job job;
	struct acached_file *file;
};

static void begin_adopting(struct engine_job *job)
{
	struct acached_file *f = container_of(job, struct adopt_job, job)->file;

	keep_ticket(f);
	engine_update_report_timer(f->engine);
	file_register(f);
	engine_job_done(job);
}

/* After a fork: attaches an inherited file to an engine of this process. */
static int file_adopt(struct acached_file *f)
{
	struct adopt_job adopt = { .job.begin = begin_adopting, .file = f };
	struct engine *e;
	int rv;

	if (atomic_load(&f->process) == engine_process())
		return 0;
	rv = library_engine(f->cluster, &f->route, &e);
	if (rv)
		return rv;
	engine_lock();
	if (f->process != engine_process()) {
		f->engine = e;
		f->grant = NULL;
		f->readers = 0;
		inherit_window(f);
		engine_job_run(e, &adopt.job);
		atomic_store(&f->process, engine_process());
	}
	engine_unlock();
	return 0;
}

/* ---- reading ---- */

/* Returns false if the file has no grant, or reading from it fails. */
static bool read_granted(struct acached_file *f, void *buf, size_t len,
			 uint64_t offset)
{
	int readers = atomic_load(&f->readers);
	struct client_grant *g;
	ssize_t n = -1;

	do {
		if (readers < 0)
			return false;
	} while (!atomic_compare_exchange_weak(&f->readers, &readers,
					       readers + 1));
	g = atomic_load(&f->grant);
	if (g)
		n = client_grant_read(g, buf, len, offset, f->attr.length);
	atomic_store(&f->used, true);
	atomic_fetch_sub(&f->readers, 1);
	return n == (ssize_t)len;
}

struct read_job {
	struct engine_job job;
	struct acached_file *file;
	bool got_grant; /* a grant was obtained, which the caller tries first */
	struct client_read read;
	ssize_t n;
};

static void on_read(struct client_read *read, ssize_t n)
{
	struct read_job *r = container_of(read, struct read_job, read);

	r->n = n;
	engine_job_done(&r->job);
}

static void begin_reading(struct engine_job *job)
{
	struct read_job *r = container_of(job, struct read_job, job);
	struct acached_file *f = r->file;
	struct client *c = f->engine->client;

	if (!r->got_grant && !atomic_load(&f->grant)) {
		atomic_store(&f->grant, client_grant_get(c, f->attr.id));
		r->got_grant = atomic_load(&f->grant) != NULL;
		if (r->got_grant) {
			engine_job_done(job);
			return;
		}
	}
	client_read(c, &r->read, on_read);
}

static void cancel_reading(struct engine_job *job)
{
	client_read_cancel(&container_of(job, struct read_job, job)->read);
}

/* The program has not asked for the last `speculative` bytes. */
static int64_t read_by_engine(struct acached_file *f, void *buf, size_t len,
			      uint64_t offset, size_t speculative)
{
	struct read_job r = {
		.job = { .begin = begin_reading, .cancel = cancel_reading },
		.file = f,
		.read = {
			.id = f->attr.id,
			.length = f->attr.length,
			.offset = offset,
			.buf = buf,
			.len = len,
			.intent.speculative = speculative,
		},
	};

	engine_job_run(f->engine, &r.job);
	if (r.got_grant) {
		if (read_granted(f, buf, len, offset))
			return (int64_t)len;
		engine_job_run(f->engine, &r.job);
	}
	if (r.n == (ssize_t)len)
		return r.n;
	return library_fail(r.n < 0 ? (int)r.n : -EIO,
			    r.n < 0 ? &r.read.err : NULL, "read");
}

/* Reads a new window at `offset`, twice as large as the previous one. */
static int64_t fill_window(struct acached_file *f, uint64_t offset, size_t len)
{
	const uint64_t left = f->attr.length - offset;
	size_t size = f->window_size ? 2 * f->window_size : FETCH_FIRST;
	int64_t n;

	if (size > WINDOW_MAX)
		size = WINDOW_MAX;
	if (size < len)
		size = len;
	f->window_size = size;
	if (size > left)
		size = (size_t)left;
	memory_put(f->window);
	f->window = memory_get(size);
	n = f->window ? read_by_engine(f, f->window, size, offset, size - len)
		      : library_fail(-ENOMEM, NULL, "read");
	f->window_at = offset;
	f->window_len = n > 0 ? (size_t)n : 0;
	return n;
}

/* A read that continues at the end of the window triggers read-ahead.  Random
 * and large reads fetch only the requested bytes. */
static int64_t read_by_window(struct acached_file *f, char *buf, size_t len,
			      uint64_t offset)
{
	const uint64_t end = f->window_at + f->window_len;
	size_t have = 0;
	int64_t n;

	if (offset >= f->window_at && offset < end) {
		have = end - offset < len ? (size_t)(end - offset) : len;
		memcpy(buf, f->window + (offset - f->window_at), have);
	}
	if (have == len)
		return (int64_t)len;
	offset += have;
	if (offset == end && len - have < WINDOW_MAX) {
		n = fill_window(f, offset, len - have);
		if (n > 0)
			memcpy(buf + have, f->window, len - have);
	} else {
		n = read_by_engine(f, buf + have, len - have, offset, 0);
		f->window_size = f->window_len = 0;
		f->window_at = offset + (len - have);
	}
	return n < 0 ? n : (int64_t)len;
}

int64_t acached_read(struct acached_file *f, void *buf, size_t len,
		     uint64_t offset)
{
	LIBRARY_DEFERS_CANCEL;
	const uint64_t left =
		f->attr.length > offset ? f->attr.length - offset : 0;
	int64_t n = file_adopt(f);

	if (len > left)
		len = (size_t)left;
	if (n || len == 0)
		return n;
	if (read_granted(f, buf, len, offset) ||
	    (f->local && mountpoint_file_read(f->local, buf, len, offset)))
		return (int64_t)len;
	if (atomic_flag_test_and_set(&f->window_taken))
		return read_by_engine(f, buf, len, offset, 0);
	n = read_by_window(f, buf, len, offset);
	atomic_flag_clear(&f->window_taken);
	return n;
}
