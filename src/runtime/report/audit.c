/*
 * Writes the audit log: one line of JSON per event, with rotation by size.
 *
 * Callers format lines into one buffer while the writer thread writes the other
 * buffer to disk.  The writer is woken by the first line of a batch, and again
 * when the buffer is half full.
 *
 * The file is reopened for each batch, so it may be moved or removed at any
 * time.  A failed write is truncated away, so the file has whole lines only.
 */
#include "runtime/report/audit.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "runtime/report/metrics.h"
#include "runtime/system/clock.h"
#include "runtime/system/io.h"
#include "runtime/threads/lock.h"

#define LOG_MODULE "audit"
#include "runtime/report/log.h"

enum {
	BATCH_MS = 100,
	BUFFER = 4 << 20,
	MAX_STRING = 4096,
	/* Fourteen strings at up to six bytes per escaped byte, plus the rest.
	 */
	MAX_LINE = 14 * 6 * MAX_STRING + 1024,
	/* Our access keys fit into this length, and our secrets do not. */
	MAX_CLAIMED = 20,
	DEFAULT_FILES = 8,
};

struct audit_lines {
	char *at;
	size_t len;
};

struct audit {
	char *dir, *path;
	uint64_t file_size;
	unsigned files;
	bool all;
	pthread_t thread;

	struct mutex mutex;
	pthread_cond_t changed;
	/* Protected by the mutex. */
	struct audit_lines pending;
	uint64_t dropped; /* lines that did not fit into `pending` */
	bool closing;

	/* Used only by the writer thread. */
	struct audit_lines batch;
	uint64_t unmarked; /* lost lines not yet reported in the file */
	bool failing;      /* The write failure has already been logged. */
};

/* ---- lines ---- */

static void put(struct audit_lines *l, const char *s)
{
	l->len = (size_t)(stpcpy(l->at + l->len, s) - l->at);
}

static void put_key(struct audit_lines *l, const char *key)
{
	put(l, ",\"");
	put(l, key);
	put(l, "\":");
}

static void put_number(struct audit_lines *l, const char *key, uint64_t n)
{
	put_key(l, key);
	l->len += (size_t)sprintf(l->at + l->len, "%" PRIu64, n);
}

/* In the form in which commands show the ids of tokens and identities. */
static void put_id(struct audit_lines *l, const char *key, uint64_t id)
{
	if (!id)
		return;
	put_key(l, key);
	l->len += (size_t)sprintf(l->at + l->len, "\"%016" PRIx64 "\"", id);
}

/* Escapes as the commands' JSON output does, and also escapes characters that
 * are unsafe on a terminal. */
static void put_escaped(struct audit_lines *l, const char *bytes, size_t n)
{
	char *valid = utf8_for_json(bytes, n);
	const char *s, *end = valid + strlen(valid);
	uint32_t harm;
	size_t len;

	for (s = valid; s < end; s += len) {
		len = utf8_length(s, (size_t)(end - s));
		harm = utf8_unsafe_code_point(s, len);
		if (harm) {
			l->len += (size_t)sprintf(l->at + l->len, "\\u%04x",
						  harm);
			continue;
		}
		if (*s == '"' || *s == '\\')
			l->at[l->len++] = '\\';
		memcpy(l->at + l->len, s, len);
		l->len += len;
	}
	free(valid);
}

static void put_string(struct audit_lines *l, const char *key, const char *s)
{
	size_t i, n;

	if (!s || !*s)
		return;
	n = strnlen(s, MAX_STRING);
	put_key(l, key);
	put(l, "\"");
	for (i = 0;
	     i < n && s[i] >= ' ' && s[i] <= '~' && s[i] != '"' && s[i] != '\\';
	     i++)
		l->at[l->len++] = s[i];
	if (i < n)
		put_escaped(l, s + i, n - i);
	put(l, s[n] ? "...\"" : "\"");
}

/* Truncates long names: users sometimes type a secret in place of a name. */
static void put_claimed(struct audit_lines *l, const char *name)
{
	char part[8];

	if (name && strlen(name) > MAX_CLAIMED) {
		snprintf(part, sizeof(part), "%.4s...", name);
		name = part;
	}
	put_string(l, "claimed", name);
}

static void begin_line(struct audit_lines *l)
{
	static thread_local time_t second;
	static thread_local char text[32];
	const struct timespec now = clock_deadline(CLOCK_REALTIME, 0);
	struct tm utc;

	if (now.tv_sec != second) {
		second = now.tv_sec;
		strftime(text, sizeof(text), "%Y-%m-%dT%H:%M:%S",
			 gmtime_r(&second, &utc));
	}
	l->len += (size_t)sprintf(l->at + l->len, "{\"time\":\"%s.%03dZ\"",
				  text, (int)(now.tv_nsec / 1000000));
}

static void put_event(struct audit_lines *l, const struct audit_event *e)
{
	static const char *const results[] = { "ok", "refused", "failed" };

	begin_line(l);
	put_string(l, "via", e->via);
	put_string(l, "user", e->user);
	put_string(l, "role", e->role);
	put_string(l, "identity", e->identity);
	put_id(l, "identity_id", e->identity_id);
	put_id(l, "token_id", e->token_id);
	put_string(l, "caller", e->caller);
	put_claimed(l, e->user ? NULL : e->claimed);
	put_string(l, "agent", e->agent);
	put_string(l, "from", e->from);
	put_string(l, "operation", e->operation);
	put_string(l, "path", e->path);
	put_string(l, "to", e->to);
	put_string(l, "mountpoint", e->mountpoint);
	put_string(l, "detail", e->detail);
	put_string(l, "acl", e->acl);
	put_string(l, "result", results[e->result]);
	put_string(l, "error", e->code ? err_text(e->code) : NULL);
	if (e->status)
		put_number(l, "status", e->status);
	if (e->cut)
		put(l, ",\"cut\":true");
	if (e->bytes_in)
		put_number(l, "bytes_in", e->bytes_in);
	if (e->bytes_out)
		put_number(l, "bytes_out", e->bytes_out);
	put_number(l, "took_us", e->took_us);
	put(l, "}\n");
}

void audit_write(struct audit *a, const struct audit_event *e)
{
	size_t before;

	mutex_lock(&a->mutex);
	before = a->pending.len;
	if (before > BUFFER - MAX_LINE) {
		a->dropped++;
		metric_add(METRIC_audit_lost, 1);
	} else {
		put_event(&a->pending, e);
	}
	if (before == 0 ||
	    (before < BUFFER / 2 && a->pending.len >= BUFFER / 2))
		pthread_cond_signal(&a->changed);
	mutex_unlock(&a->mutex);
}

/* ---- files ---- */

static uint64_t count_lines(const char *at, size_t len)
{
	const char *end = at + len;
	uint64_t n = 0;

	for (; (at = memchr(at, '\n', (size_t)(end - at))); at++)
		n++;
	return n;
}

/* Returns a descriptor, or -errno. */
static int open_file(const struct audit *a, uint64_t *size)
{
	const int flags = O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC | O_NOFOLLOW;
	int fd = open(a->path, flags, 0600);
	struct stat st = { 0 };
	char last;

	if (fd < 0 && errno == ENOENT &&
	    (mkdir(a->dir, 0700) == 0 || errno == EEXIST))
		fd = open(a->path, flags, 0600);
	if (fd < 0)
		return -errno;
	if (fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && (st.st_mode & 077))
		fchmod(fd, 0600);
	*size = (uint64_t)st.st_size;
	/* A power cut may have left half a line. */
	if (*size && pread(fd, &last, 1, st.st_size - 1) == 1 && last != '\n')
		*size += io_write(fd, "\n", 1) == 0;
	return fd;
}

/* Renames FILE to FILE.1, FILE.1 to FILE.2, and so on.  Drops the oldest. */
static int rotate(const struct audit *a)
{
	char *to = mem_printf("%s.%u", a->path, a->files), *from;
	unsigned i;
	int rv = 0;

	for (i = a->files; i > 0 && !rv; i--) {
		from = i > 1 ? mem_printf("%s.%u", a->path, i - 1)
			     : mem_str(a->path);
		if (rename(from, to) < 0 && errno != ENOENT)
			rv = -errno;
		free(to);
		to = from;
	}
	free(to);
	return rv;
}

/* Writes whole lines, rotating the file as needed.  On return, `l` holds the
 * lines that were not written. */
static int append(const struct audit *a, struct audit_lines *l)
{
	uint64_t size = 0, space;
	const char *end;
	int fd, rv = 0;
	size_t n;

	while (l->len && !rv) {
		fd = open_file(a, &size);
		if (fd < 0)
			return fd;
		space = size < a->file_size ? a->file_size - size : 0;
		end = memrchr(l->at, '\n', space < l->len ? space : l->len);
		n = end ? (size_t)(end + 1 - l->at) : 0;
		rv = n ? io_write(fd, l->at, n) : rotate(a);
		if (!rv) {
			l->at += n;
			l->len -= n;
		} else if (n && ftruncate(fd, (off_t)size) < 0) {
			/* open_file() will terminate the partial line. */
		}
		close(fd);
	}
	return rv;
}

/* ---- the writer ---- */

static int mark_loss(struct audit *a)
{
	char text[128];
	struct audit_lines l = { text, 0 };
	int rv;

	if (!a->unmarked)
		return 0;
	begin_line(&l);
	put_string(&l, "operation", "lost");
	put_number(&l, "lines", a->unmarked);
	put(&l, "}\n");
	rv = append(a, &l);
	if (!rv) {
		log_warn("audit log lines were lost", "file=%s lines=%" PRIu64,
			 a->path, a->unmarked);
		a->unmarked = 0;
	}
	return rv;
}

/* The `dropped` lines came after those of the batch. */
static void write_batch(struct audit *a, uint64_t dropped)
{
	const uint64_t all = count_lines(a->batch.at, a->batch.len);
	struct audit_lines left = a->batch;
	int rv = mark_loss(a);
	uint64_t lost;

	if (!rv)
		rv = append(a, &left);
	lost = count_lines(left.at, left.len);
	a->unmarked += lost + dropped;
	if (!rv)
		rv = mark_loss(a);
	if (rv && !a->failing)
		log_warn("the audit log cannot be written", "file=%s why=%s",
			 a->path, err_text(rv));
	a->failing = rv != 0;
	a->batch.len = 0;
	metric_add(METRIC_audit_written, all - lost);
	metric_add(METRIC_audit_lost, lost);
}

static void *writer_main(void *arg)
{
	struct audit *a = arg;
	struct timespec due;
	struct audit_lines full;
	uint64_t dropped;
	bool last = false;

	while (!last) {
		mutex_lock(&a->mutex);
		while (!a->pending.len && !a->closing)
			pthread_cond_wait(&a->changed, &a->mutex.os);
		due = clock_deadline(CLOCK_MONOTONIC, BATCH_MS);
		if (!a->closing && a->pending.len < BUFFER / 2)
			pthread_cond_timedwait(&a->changed, &a->mutex.os, &due);
		full = a->pending;
		a->pending = a->batch;
		a->batch = full;
		dropped = a->dropped;
		a->dropped = 0;
		last = a->closing;
		mutex_unlock(&a->mutex);
		write_batch(a, dropped);
	}
	return NULL;
}

/* ---- opening and closing ---- */

static void audit_free(struct audit *a)
{
	lock_must(pthread_cond_destroy(&a->changed));
	mutex_close(&a->mutex);
	free(a->pending.at);
	free(a->batch.at);
	free(a->path);
	free(a->dir);
	free(a);
}

static void try_file(const struct audit *a, struct err *warning)
{
	uint64_t size;
	const int fd = open_file(a, &size);

	if (fd >= 0)
		close(fd);
	else
		err_set(warning, fd,
			"%s: %s; nothing is audited until audit.dir can be "
			"written",
			a->path, err_text(fd));
}

struct audit *audit_open(const struct config *c, const char *state_dir,
			 const char *name, struct err *warning)
{
	pthread_condattr_t monotonic;
	struct audit *a;
	int rv;

	if (strcmp(c->audit_level, "none") == 0)
		return NULL;
	a = mem_alloc(sizeof(*a));
	a->dir = c->audit_dir[0] ? mem_str(c->audit_dir)
				 : mem_printf("%s/audit", state_dir);
	a->path = mem_printf("%s/%s.jsonl", a->dir, name);
	a->file_size = c->audit_file_size.bytes;
	a->files = c->audit_files ? c->audit_files : DEFAULT_FILES;
	a->all = strcmp(c->audit_level, "all") == 0;
	a->pending.at = mem_resize(NULL, BUFFER, 1);
	a->batch.at = mem_resize(NULL, BUFFER, 1);
	mutex_init(&a->mutex);
	lock_must(pthread_condattr_init(&monotonic));
	lock_must(pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC));
	lock_must(pthread_cond_init(&a->changed, &monotonic));
	lock_must(pthread_condattr_destroy(&monotonic));
	if (c->audit_dir[0])
		try_file(a, warning);
	rv = -pthread_create(&a->thread, NULL, writer_main, a);
	if (rv) {
		err_set(warning, rv,
			"auditing is disabled: cannot start its thread: %s",
			err_text(rv));
		audit_free(a);
		return NULL;
	}
	pthread_setname_np(a->thread, "audit");
	return a;
}

bool audit_finish(struct audit *a, unsigned wait_ms)
{
	const struct timespec due = clock_deadline(CLOCK_REALTIME, wait_ms);

	if (!a)
		return false;
	mutex_lock(&a->mutex);
	a->closing = true;
	pthread_cond_signal(&a->changed);
	mutex_unlock(&a->mutex);
	if (pthread_timedjoin_np(a->thread, NULL, &due) == 0)
		return true;
	log_warn("the end of the audit log may be lost", "file=%s why=%s",
		 a->path, "timed out waiting for the disk");
	return false;
}

void audit_close(struct audit *a, unsigned wait_ms)
{
	if (audit_finish(a, wait_ms))
		audit_free(a);
}

bool audit_takes_all(const struct audit *a)
{
	return a->all;
}
