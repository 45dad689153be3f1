#include "runtime/report/log.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "runtime/report/log_job.h"
#include "runtime/report/log_writer.h"
#include "runtime/system/clock.h"
#include "runtime/threads/lock.h"

#define MAX_FILE ((off_t)16 << 20)

static const char *const level_names[] = { "error", "warn", "info", "debug" };

/* Of what writes a line; each may be changed while others read it. */
#define NO_LEVEL (-1)
static atomic_int all_level = LOG_LEVEL_INFO;
static struct {
	const char *name;
	atomic_int level; /* NO_LEVEL: as all */
} modules[] = {
	{ "api", NO_LEVEL },    { "audit", NO_LEVEL },
	{ "azure", NO_LEVEL },  { "client", NO_LEVEL },
	{ "csi", NO_LEVEL },    { "fuse", NO_LEVEL },
	{ "gs", NO_LEVEL },     { "hdfs", NO_LEVEL },
	{ "hf", NO_LEVEL },     { "http", NO_LEVEL },
	{ "master", NO_LEVEL }, { "raft", NO_LEVEL },
	{ "role", NO_LEVEL },   { "rpc", NO_LEVEL },
	{ "s3", NO_LEVEL },     { "start", NO_LEVEL },
	{ "store", NO_LEVEL },  { "supervisor", NO_LEVEL },
	{ "ufs", NO_LEVEL },    { "worker", NO_LEVEL },
};
static atomic_int max_level = LOG_LEVEL_INFO; /* the highest of them */
static atomic_bool by_module;                 /* any has its own */
static bool json;
static char role[32];
static const char *volume;
static atomic_int copy_fd = -1;

/* Held during I/O.  It protects the next two. */
static struct mutex file_mutex = { PTHREAD_MUTEX_INITIALIZER };
static char path[PATH_MAX];   /* of the file, or empty */
static bool cut;              /* the last line is not whole */
static _Atomic uint64_t lost; /* lines there was no room for */

static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
static char last_error[512]; /* protected by the mutex */

/* The last bytes that were logged, protected by the mutex.  Byte n of all that
 * there were lies at n modulo the size. */
static char ring[128 << 10];
static uint64_t ring_end;

/* See log_writer.h.  It is protected by the mutex. */
static struct {
	enum { WRITER_NONE, WRITER_PROMPT, WRITER_BEHIND } state;
	uint64_t written; /* the position in the ring */
	bool must_reopen;
	pthread_cond_t changed;
} writer;

enum { WRITER_WAIT_S = 1, WRITER_STACK_BYTES = 256 << 10 };

#define MAX_PAIRS  1024 /* bytes, of a line and of a format */
#define MAX_VOLUME 200  /* bytes; the rest is cut off */

/* A line as it grows, with room for every byte of the pairs escaped. */
struct line {
	char text[10 * MAX_PAIRS];
	size_t len;
};

bool log_enabled(enum log_level level)
{
	return (int)level <=
	       atomic_load_explicit(&max_level, memory_order_relaxed);
}

static int get(const atomic_int *level)
{
	return atomic_load_explicit(level, memory_order_relaxed);
}

static void find_max(void)
{
	int max = get(&all_level), level;
	bool any = false;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(modules); i++) {
		level = get(&modules[i].level);
		any |= level != NO_LEVEL;
		max = level > max ? level : max;
	}
	atomic_store(&by_module, any);
	atomic_store(&max_level, max);
}

void log_set_level(enum log_level level)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(modules); i++)
		atomic_store(&modules[i].level, NO_LEVEL);
	atomic_store(&all_level, (int)level);
	find_max();
}

static int level_of_name(const char *name)
{
	int i;

	for (i = 0; i < (int)ARRAY_SIZE(level_names); i++)
		if (strcmp(level_names[i], name) == 0)
			return i;
	return -EINVAL;
}

int log_set_module(const char *module, const char *name)
{
	const int level = level_of_name(name);
	size_t i;

	if (level < 0)
		return level;
	if (!*module) {
		log_set_level((enum log_level)level);
		return 0;
	}
	for (i = 0; i < ARRAY_SIZE(modules); i++)
		if (strcmp(modules[i].name, module) == 0)
			break;
	if (i == ARRAY_SIZE(modules))
		return -ENOENT;
	atomic_store(&modules[i].level, level);
	find_max();
	return 0;
}

const char *log_get_module(unsigned i, const char **module)
{
	size_t at;

	*module = "";
	if (i == 0)
		return level_names[get(&all_level)];
	for (at = 0; at < ARRAY_SIZE(modules); at++) {
		if (get(&modules[at].level) == NO_LEVEL || --i)
			continue;
		*module = modules[at].name;
		return level_names[get(&modules[at].level)];
	}
	return NULL;
}

/* Whether a line that some module may write is of this one's level. */
static bool wanted(enum log_level level, const char *module)
{
	int own = NO_LEVEL;
	size_t i;

	if (!atomic_load_explicit(&by_module, memory_order_relaxed))
		return true;
	for (i = 0; i < ARRAY_SIZE(modules); i++)
		if (strcmp(modules[i].name, module) == 0)
			own = get(&modules[i].level);
	return (int)level <= (own == NO_LEVEL ? get(&all_level) : own);
}

void log_configure(const char *level, const char *format, const char *name)
{
	const int known = level_of_name(level);

	if (known >= 0)
		log_set_level((enum log_level)known);
	json = strcmp(format, "json") == 0;
	snprintf(role, sizeof(role), "%s", name ? name : "");
}

void log_set_volume(const char *its_path)
{
	volume = its_path;
}

static void put_n(struct line *l, const char *s, size_t n)
{
	/* Room for what ends a line stays. */
	if (n > sizeof(l->text) - 8 - l->len)
		n = sizeof(l->text) - 8 - l->len;
	memcpy(l->text + l->len, s, n);
	l->len += n;
}

static void put(struct line *l, const char *s)
{
	put_n(l, s, strlen(s));
}

/* Quoted, for both formats: a newline in a value never begins a line. */
static void put_quoted(struct line *l, const char *s, size_t n)
{
	char code[12];
	size_t i, len;

	put(l, "\"");
	for (i = 0; i < n; i += len ? len : 1) {
		len = utf8_length(s + i, n - i);
		if (len == 0) { /* as in the JSON of commands */
			snprintf(code, sizeof(code), "\\ufffd%02x",
				 (unsigned char)s[i]);
			put(l, code);
		} else if (utf8_unsafe_code_point(s + i, len)) {
			snprintf(code, sizeof(code), "\\u%04x",
				 utf8_unsafe_code_point(s + i, len));
			put(l, code);
		} else {
			if (s[i] == '"' || s[i] == '\\')
				put(l, "\\");
			put_n(l, s + i, len);
		}
	}
	put(l, "\"");
}

/* The length of a "key" before "=", 0 if that is not what stands there. */
static size_t key_length(const char *s)
{
	const size_t n = strspn(s, "abcdefghijklmnopqrstuvwxyz0123456789_");

	return s[n] == '=' ? n : 0;
}

/* The end of the pair at `fmt`, a format: where the next begins, or its end.
 * Only the format says that, since a value may look like a pair. */
static const char *pair_end(const char *fmt)
{
	const char *at = fmt + key_length(fmt);

	if (at > fmt && at[1] == '"') /* quoted in the format */
		at = strchrnul(at + 2, '"');
	for (at = strchrnul(at, ' '); *at; at = strchrnul(at + 1, ' '))
		if (key_length(at + 1))
			break;
	return at;
}

#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
/* How many bytes the first `n` of the format make. */
static size_t made_by(const char *fmt, size_t n, va_list values)
{
	char part[MAX_PAIRS];
	va_list ap;
	int len;

	snprintf(part, sizeof(part), "%.*s", (int)n, fmt);
	va_copy(ap, values);
	len = vsnprintf(NULL, 0, part, ap);
	va_end(ap);
	return len > 0 ? (size_t)len : 0;
}
#pragma GCC diagnostic pop

static bool is_number(const char *s, size_t n)
{
	return n > 0 && n < 16 && strspn(s, "0123456789") >= n &&
	       (s[0] != '0' || n == 1);
}

static bool is_plain(const char *s, size_t n)
{
	size_t i;

	for (i = 0; i < n; i++)
		if ((unsigned char)s[i] <= ' ' || (unsigned char)s[i] >= 0x7f ||
		    s[i] == '"' || s[i] == '=')
			return false;
	return n > 0;
}

static void put_field(struct line *l, const char *key, size_t key_len,
		      const char *value, size_t value_len)
{
	if (key_len == 0) {
		key = "text";
		key_len = 4;
	}
	if (json) {
		put(l, l->len > 1 ? "," : "");
		put_quoted(l, key, key_len);
		put(l, ":");
	} else {
		put(l, l->len > 0 ? " " : "");
		put_n(l, key, key_len);
		put(l, "=");
	}
	if (json ? is_number(value, value_len) : is_plain(value, value_len))
		put_n(l, value, value_len);
	else
		put_quoted(l, value, value_len);
}

static void put_word(struct line *l, const char *key, const char *value)
{
	put_field(l, key, strlen(key), value, strlen(value));
}

static void put_time(struct line *l)
{
	char when[40], all[48];
	const struct timespec now = clock_deadline(CLOCK_REALTIME, 0);
	struct tm utc;

	gmtime_r(&now.tv_sec, &utc);
	strftime(when, sizeof(when), "%Y-%m-%dT%H:%M:%S", &utc);
	snprintf(all, sizeof(all), "%s.%03dZ", when,
		 (int)(now.tv_nsec / 1000000));
	put_word(l, "ts", all);
}

static void begin_line(struct line *l, enum log_level level, const char *module,
		       const char *event)
{
	l->len = 0;
	put(l, json ? "{" : "");
	put_time(l);
	put_word(l, "level", level_names[level]);
	if (role[0] != '\0')
		put_word(l, "role", role);
	if (volume)
		put_field(l, "volume", strlen("volume"), volume,
			  strnlen(volume, MAX_VOLUME));
	put_word(l, "module", module);
	put_word(l, "event", event);
}

static void put_count(struct line *l, const char *key, uint64_t n)
{
	char digits[24];

	snprintf(digits, sizeof(digits), "%" PRIu64, n);
	put_word(l, key, digits);
}

static void end_line(struct line *l)
{
	if (json)
		l->text[l->len++] = '}';
	l->text[l->len++] = '\n';
}

/* With file_mutex. */
static int open_file(void)
{
	int fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0640);
	struct stat st;

	if (fd < 0)
		return -errno;
	/* Older versions let others read it. */
	if (fstat(fd, &st) == 0 && st.st_size && (st.st_mode & 07777) == 0644)
		fchmod(fd, 0640);
	dup2(fd, STDERR_FILENO);
	close(fd);
	return 0;
}

/* With file_mutex. */
static void begin_anew(void)
{
	char old[PATH_MAX + 2];

	snprintf(old, sizeof(old), "%s.1", path);
	if (rename(path, old) == 0)
		open_file();
}

/* With file_mutex.  Several processes may share the file, and any of them, or
 * logrotate, may have renamed it. */
static void follow_path(void)
{
	struct stat named, ours;

	if (path[0] == '\0')
		return;
	if (stat(path, &named) || fstat(STDERR_FILENO, &ours) ||
	    named.st_ino != ours.st_ino)
		open_file();
	else if (named.st_size > MAX_FILE)
		begin_anew();
}

static void reopen_file(void)
{
	mutex_lock(&file_mutex);
	follow_path();
	mutex_unlock(&file_mutex);
}

void log_reopen(void)
{
	mutex_lock(&mutex);
	if (writer.state == WRITER_NONE) {
		reopen_file();
	} else {
		writer.must_reopen = true;
		pthread_cond_broadcast(&writer.changed);
	}
	mutex_unlock(&mutex);
}

int log_to_file(const char *file)
{
	int rv;

	mutex_lock(&file_mutex);
	snprintf(path, sizeof(path), "%s", file);
	rv = open_file();
	mutex_unlock(&file_mutex);
	return rv;
}

/* With file_mutex: as much as there is room for; whether that was all. */
static bool write_all(const struct line *l)
{
	ssize_t n = write(STDERR_FILENO, l->text, l->len);

	cut = n > 0 && n < (ssize_t)l->len;
	return n == (ssize_t)l->len;
}

/* With the mutex. */
static void keep_line(const struct line *l)
{
	size_t i;

	for (i = 0; i < l->len; i++)
		ring[ring_end++ % sizeof(ring)] = l->text[i];
}

char *log_last_lines(unsigned limit)
{
	uint64_t oldest, from, at;
	unsigned n = 0;
	char *text;

	mutex_lock(&mutex);
	oldest = ring_end > sizeof(ring) ? ring_end - sizeof(ring) : 0;
	from = ring_end;
	for (at = ring_end; at > oldest && (!limit || n < limit); at--) {
		/* A line begins at the first byte, and behind each newline. */
		if (at == 1 || (at - 1 > oldest &&
				ring[(at - 2) % sizeof(ring)] == '\n')) {
			from = at - 1;
			n++;
		}
	}
	text = mem_alloc(ring_end - from + 1);
	for (at = from; at < ring_end; at++)
		text[at - from] = ring[at % sizeof(ring)];
	mutex_unlock(&mutex);
	return text;
}

static void write_line(struct line *l)
{
	struct line said;

	mutex_lock(&file_mutex);
	follow_path();
	if (cut && write(STDERR_FILENO, "\n", 1) == 1)
		cut = false;
	/* Nobody can be told of a line that is lost, until there is room. */
	if (!write_all(l)) {
		lost++;
	} else if (lost) {
		const uint64_t n = lost;

		begin_line(&said, LOG_LEVEL_WARN, "log", "lines were lost");
		put_count(&said, "lines", n);
		end_line(&said);
		if (write_all(&said))
			lost -= n;
	}
	mutex_unlock(&file_mutex);
}

static void *writer_run(void *)
{
	struct line l;

	mutex_lock(&mutex);
	for (;;) {
		while (writer.written == ring_end && !writer.must_reopen) {
			writer.state = WRITER_PROMPT;
			pthread_cond_wait(&writer.changed, &mutex.os);
		}
		if (writer.must_reopen) {
			writer.must_reopen = false;
			mutex_unlock(&mutex);
			reopen_file();
			mutex_lock(&mutex);
			continue;
		}
		l.len = 0;
		do {
			assert(l.len < sizeof(l.text));
			l.text[l.len] =
				ring[(writer.written + l.len) % sizeof(ring)];
		} while (l.text[l.len++] != '\n');
		mutex_unlock(&mutex);
		write_line(&l);
		mutex_lock(&mutex);
		writer.written += l.len;
		pthread_cond_broadcast(&writer.changed);
	}
	return NULL;
}

/* With the mutex. */
static void writer_wait(void)
{
	const uint64_t end = ring_end;
	const struct timespec until =
		clock_deadline(CLOCK_MONOTONIC, WRITER_WAIT_S * 1000);

	while (writer.state == WRITER_PROMPT && writer.written < end)
		if (pthread_cond_timedwait(&writer.changed, &mutex.os,
					   &until) &&
		    writer.written < end)
			writer.state = WRITER_BEHIND;
}

/* With the mutex. */
static void writer_submit(const struct line *l)
{
	if (ring_end + l->len - writer.written > sizeof(ring)) {
		lost++;
		return;
	}
	keep_line(l);
	pthread_cond_broadcast(&writer.changed);
	writer_wait();
}

void log_drain(void)
{
	mutex_lock(&mutex);
	if (writer.state == WRITER_BEHIND)
		writer.state = WRITER_PROMPT;
	writer_wait();
	mutex_unlock(&mutex);
}

/* A role reads its signals from a signalfd, so the thread blocks them all. */
void log_start_writer(void)
{
	pthread_condattr_t clock;
	pthread_attr_t attr;
	pthread_t thread;
	sigset_t all, before;
	struct stat st;

	if (fstat(STDERR_FILENO, &st) || !S_ISREG(st.st_mode))
		return;
	pthread_condattr_init(&clock);
	pthread_condattr_setclock(&clock, CLOCK_MONOTONIC);
	pthread_cond_init(&writer.changed, &clock);
	pthread_attr_init(&attr);
	pthread_attr_setstacksize(&attr, WRITER_STACK_BYTES);
	sigfillset(&all);
	pthread_sigmask(SIG_BLOCK, &all, &before);
	mutex_lock(&mutex);
	assert(writer.state == WRITER_NONE);
	writer.written = ring_end;
	if (pthread_create(&thread, &attr, writer_run, NULL) == 0) {
		pthread_setname_np(thread, "log");
		writer.state = WRITER_PROMPT;
	}
	mutex_unlock(&mutex);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attr);
}

static void submit_line(struct line *l)
{
	mutex_lock(&mutex);
	if (writer.state == WRITER_NONE) {
		keep_line(l);
		write_line(l);
	} else {
		writer_submit(l);
	}
	mutex_unlock(&mutex);
}

static void keep_error(const char *event, const char *pairs)
{
	const int fd = atomic_load(&copy_fd);
	char packet[sizeof(last_error) + 1];

	snprintf(packet, sizeof(packet), "E%.100s%s%.400s", event,
		 *pairs ? ": " : "", pairs);
	mutex_lock(&mutex);
	memcpy(last_error, packet + 1, sizeof(last_error));
	mutex_unlock(&mutex);
	if (fd >= 0)
		send(fd, packet, strlen(packet), MSG_DONTWAIT | MSG_NOSIGNAL);
}

void log_last_error(char *out, size_t size)
{
	mutex_lock(&mutex);
	snprintf(out, size, "%s", last_error);
	mutex_unlock(&mutex);
}

void log_copy_errors(int fd)
{
	atomic_store(&copy_fd, fd);
}

/* A value that the format has in quotes, or not. */
static void put_pair(struct line *l, const char *key, size_t key_len,
		     const char *value, size_t len, bool quoted)
{
	if (quoted && len > 0) {
		value++;
		len--;
		len -= len > 0 && value[len - 1] == '"'; /* or it was cut off */
	}
	put_field(l, key, key_len, value, len);
}

/* Puts the pairs of `fmt`, which are `text` with their values. */
static void put_pairs(struct line *l, const char *fmt, va_list values,
		      const char *text)
{
	const size_t all = strlen(text);
	size_t begin = 0, end, key_len, value;
	const char *at, *next;

	for (at = fmt; *at && begin < all; at = next + (*next == ' ')) {
		next = pair_end(at);
		key_len = key_length(at);
		value = begin + key_len + (key_len > 0);
		end = made_by(fmt, (size_t)(next - fmt), values);
		if (end > all)
			end = all;
		put_pair(l, text + begin, key_len, text + value,
			 end > value ? end - value : 0,
			 key_len && at[key_len + 1] == '"');
		begin = end + 1;
	}
}

ATTR_PRINTF(6, 0)
static void log_event(enum log_level level, const char *module, const char *key,
		      const char *value, const char *event, const char *fmt,
		      va_list ap)
{
	struct line l;
	char pairs[MAX_PAIRS];
	va_list again;

	if (!wanted(level, module))
		return;
	va_copy(again, ap);
	vsnprintf(pairs, sizeof(pairs), fmt, again);
	va_end(again);
	begin_line(&l, level, module, event);
	put_pairs(&l, fmt, ap, pairs);
	if (value)
		put_word(&l, key, value);
	end_line(&l);
	submit_line(&l);
	if (level == LOG_LEVEL_ERROR)
		keep_error(event, pairs);
}

void log_write(enum log_level level, const char *module, const char *event,
	       const char *fmt, ...)
{
	va_list ap;

	va_start(ap, fmt);
	log_event(level, module, NULL, NULL, event, fmt, ap);
	va_end(ap);
}

void log_write_with(enum log_level level, const char *module, const char *key,
		    const char *value, const char *event, const char *fmt, ...)
{
	va_list ap;

	if (!log_enabled(level))
		return;
	va_start(ap, fmt);
	log_event(level, module, key, value, event, fmt, ap);
	va_end(ap);
}
