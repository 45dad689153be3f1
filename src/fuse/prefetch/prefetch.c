/*
 * Reads prefetch lists from their pipes, and follows their readers.
 *
 * A line is read whenever the list is below its limits.  files.c prefetches its
 * file until the program has read it, or seems to have skipped it.
 */

#include "fuse/prefetch/prefetch.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"
#include "fuse/prefetch/lists.h"
#include "runtime/loop/watch.h"
#include "runtime/system/syscalls.h"
#include "wire/prefetch_list.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

/* Limit on a list's prefetched but unread bytes.  It is enough for
 * multi-process data loaders with one batch per process.  Workers have their
 * own limits. */
#define BYTES (UINT64_C(256) << 20)
enum {
	FILES = 1024,   /* prefetched but unread, per list */
	CALLS = 2048,   /* for all lists; a worker accepts 4,096 per client */
	READS_MAX = 16, /* of a pipe, in one go */
	RESOLVING_MAX = 64, /* path lookups in flight, per list */
	STRAYS = 32, /* opens of unlisted files before a full list advances */
	/* After WARM consecutive files were already cached, only one file in
	 * SAMPLE is checked, until one is not cached.  If as many needed no
	 * pull either, the other lines are skipped. */
	WARM = 256,
	SAMPLE = 16,
	/* A counted list skips none of its first paths, and none after a
	   missing one. */
	COUNTED = 10000,
	TICK_MS = 500,
	CONNECT_MS = 2000,  /* timeout from the pipe's lookup to its open */
	READING_MS = 10000, /* An opened file is held for at most this long. */
	IDLE_MS = 60000,    /* A complete list ends if no file is opened. */
	KEEP_MS = 5000,     /* A successor has reopened the pipes by then. */
};

/* ---- the lines of a list ---- */

/* Returns `line` relative to the mountpoint, or NULL if it contains "..". */
static const char *relative_path(const struct prefetch *p, const char *line)
{
	const char *mountpoint = p->env->o.mountpoint;
	const size_t len = strlen(mountpoint);
	const char *at;

	if (strncmp(line, mountpoint, len) == 0 && line[len] == '/')
		line += len;
	for (at = line; *at; at += strcspn(at, "/")) {
		at += strspn(at, "/");
		if (strncmp(at, "..", 2) == 0 && (!at[2] || at[2] == '/'))
			return NULL;
	}
	return line + strspn(line, "/");
}

void prefetch_list_note_missing(struct prefetch_list *o, unsigned line)
{
	o->lost++;
	if (o->status &&
	    (!o->status->missing++ || line < o->status->first_line))
		o->status->first_line = line;
}

static void take_line(struct prefetch_list *o, const char *line)
{
	const struct prefetch *p = o->p;
	const char *name = relative_path(p, line);
	bool warm;

	if (!o->line && strcmp(line, PREFETCH_COUNT) == 0) {
		o->status = &o->p->statuses[o->pipe];
		return;
	}
	o->line++;
	if (line[0] == PREFETCH_END && !line[1])
		o->complete = true;
	if (o->complete || !*line)
		return;
	o->named++;
	warm = o->warm >= WARM && o->named % SAMPLE;
	if (warm && o->near >= WARM &&
	    (!o->status || (o->named > COUNTED && !o->lost))) {
		if (o->status)
			o->status->is_sampled = true;
		return;
	}
	if (!name)
		prefetch_list_note_missing(o, o->line);
	else
		prefetch_file_add(o, name, warm);
}

/* ---- a list ---- */

/* Whether the list has reached a prefetch limit. */
static bool is_full(const struct prefetch_list *o)
{
	return o->n >= FILES || o->bytes >= BYTES || o->p->calls >= CALLS;
}

static bool can_take_more(const struct prefetch_list *o)
{
	return !o->complete && o->resolving < RESOLVING_MAX && !is_full(o);
}

static void prefetch_list_end(struct prefetch_list *o)
{
	struct prefetch *p = o->p;

	if (o->connected)
		log_info("prefetch list ended",
			 "files=%u read=%u unread=%u unknown=%u", o->named,
			 o->read, o->n, o->lost);
	while (!list_empty(&o->files))
		prefetch_file_drop(
			list_entry(o->files.next, struct prefetch_file, link));
	list_remove(&o->link);
	p->n_lists--;
	watch_free(o->watch);
	close(o->fd);
	control_closed(p->control, o->pipe);
	free(o->dir);
	free(o);
}

/* Consumes the next line of `buf`.  Returns false if it has no
 * complete line. */
static bool next_line(struct prefetch_list *o)
{
	char *end = memchr(o->buf, '\n', o->len);
	size_t len;

	if (!end) {
		o->too_long |= o->len == sizeof(o->buf);
		if (o->too_long)
			o->len = 0;
		return false;
	}
	*end = '\0';
	if (o->too_long)
		prefetch_list_note_missing(o, ++o->line);
	else
		take_line(o, o->buf);
	o->too_long = false;
	len = (size_t)(end + 1 - o->buf);
	o->len -= len;
	memmove(o->buf, end + 1, o->len);
	return true;
}

/* Returns whether any bytes were read. */
static bool read_more(struct prefetch_list *o)
{
	const ssize_t n = read(o->fd, o->buf + o->len, sizeof(o->buf) - o->len);

	if (n > 0)
		o->len += (size_t)n;
	o->over |= n == 0 && o->connected;
	o->connected |= n > 0 || (n < 0 && errno == EAGAIN);
	return n > 0;
}

/* Processes lines until a limit is reached. */
void prefetch_list_advance(struct prefetch_list *o)
{
	unsigned reads = 0;

	while (!o->over && can_take_more(o) &&
	       (next_line(o) || (reads++ < READS_MAX && read_more(o))))
		;
	if (o->status)
		o->status->is_final = o->complete && !o->resolving;
	watch_set(o->watch, !o->over && can_take_more(o) ? WATCH_READ : 0);
}

static void on_readable(void *owner, int, unsigned)
{
	struct prefetch_list *o = owner;

	o->connected = true;
	prefetch_list_advance(o);
	if (o->over)
		prefetch_list_end(o);
}

/* The pipe of a full list is not read, so poll it to detect a hangup. */
static bool is_over(struct prefetch_list *o, uint64_t now_ms)
{
	struct pollfd p = { .fd = o->fd };

	if (!o->connected) {
		(void)read_more(o);
		return !o->connected && now_ms - o->begun_ms >= CONNECT_MS;
	}
	if (o->complete && (!o->n || now_ms - o->read_ms >= IDLE_MS))
		return true;
	return o->over || (poll(&p, 1, 0) > 0 && p.revents & POLLHUP);
}

static void on_tick(struct timer *t)
{
	struct prefetch *p = container_of(t, struct prefetch, tick);
	const uint64_t now_ms = loop_now_ms(p->loop);
	struct list *l, *next;
	struct prefetch_file *a;
	struct prefetch_list *o;

	while (!list_empty(&p->reading)) {
		a = list_entry(p->reading.next, struct prefetch_file, link);
		if (now_ms - a->opened_ms < READING_MS)
			break;
		prefetch_file_drop(a);
	}
	for (l = p->lists.next; l != &p->lists; l = next) {
		next = l->next;
		o = list_entry(l, struct prefetch_list, link);
		if (is_over(o, now_ms))
			prefetch_list_end(o);
		else
			prefetch_list_advance(o);
	}
	p->ticking = !list_empty(&p->lists) || !list_empty(&p->reading);
	if (p->ticking)
		loop_timer_start(p->loop, t, TICK_MS, on_tick);
}

/* Starts to read a list; see control_fn. */
static void prefetch_on_pipe(void *owner, unsigned pipe, int fd,
			     const char *dir, bool new)
{
	struct prefetch *p = owner;
	struct prefetch_list *o = mem_alloc(sizeof(*o));

	o->p = p;
	p->statuses[pipe] = (struct prefetch_status){ 0 };
	o->pipe = pipe;
	o->fd = fd;
	o->dir = mem_str(dir[0] ? dir : p->env->o.path);
	o->watch = watch_new(p->loop, fd, on_readable, o);
	o->begun_ms = o->read_ms = loop_now_ms(p->loop);
	list_init(&o->files);
	list_init(&o->unpulled);
	list_push_back(&p->lists, &o->link);
	p->n_lists++;
	if (!new && !read_more(o) && !o->connected) {
		prefetch_list_end(o);
		return;
	}
	prefetch_list_advance(o);
	if (!p->ticking)
		loop_timer_start(p->loop, &p->tick, TICK_MS, on_tick);
	p->ticking = true;
}

/* The lowest descriptor of a pipe from `least` on, or -1. */
static int prefetch_next_fd(const struct prefetch *p, int least)
{
	const struct list *l;
	int fd, next = -1;

	for (l = p->lists.next; l != &p->lists; l = l->next) {
		fd = list_entry(l, struct prefetch_list, link)->fd;
		if (fd >= least && (next < 0 || fd < next))
			next = fd;
	}
	return next;
}

/* The child must not keep /dev/fuse or the role's lock. */
void prefetch_keep_pipes(struct prefetch *p)
{
	int fd, least = 0;

	if (list_empty(&p->lists) || fork() != 0)
		return;
	for (; (fd = prefetch_next_fd(p, least)) >= 0; least = fd + 1)
		if (fd > least)
			sys_close_range((unsigned)least, (unsigned)fd - 1);
	sys_close_range((unsigned)least, ~0u);
	poll(NULL, 0, KEEP_MS);
	_exit(0);
}

/* ---- the reader ---- */

/* The program opens files that are not in the full list, so it has probably
 * skipped the prefetched ones.  Drops the older half to advance the list. */
static void prefetch_list_stray(struct prefetch_list *o)
{
	unsigned n;

	if (!is_full(o) || !o->n || ++o->strays < STRAYS)
		return;
	o->strays = 0;
	for (n = (o->n + 1) / 2; n > 0; n--)
		prefetch_file_drop(
			list_entry(o->files.next, struct prefetch_file, link));
	prefetch_list_advance(o);
}

void prefetch_opened(struct prefetch *p, uint64_t id)
{
	struct list *l;
	struct prefetch_list *o;
	struct prefetch_file *a;

	if (list_empty(&p->lists))
		return;
	*prefetch_opened_slot(p, id) =
		(struct opened){ id, loop_now_ms(p->loop) };
	a = map_get(&p->by_id, id);
	if (!a) {
		for (l = p->lists.next; l != &p->lists; l = l->next)
			prefetch_list_stray(
				list_entry(l, struct prefetch_list, link));
		return;
	}
	o = a->list;
	if (!o) /* opened again */
		return;
	o->strays = 0;
	o->read++;
	o->read_ms = a->opened_ms = loop_now_ms(p->loop);
	prefetch_file_opened(a);
	prefetch_list_advance(o);
}

void prefetch_read(struct prefetch *p, uint64_t id, bool cached)
{
	if (!cached || map_get(&p->by_id, id))
		prefetch_opened(p, id);
}

bool prefetch_is_listed(const struct prefetch *p, uint64_t id)
{
	return map_get(&p->by_id, id) != NULL;
}

void prefetch_released(struct prefetch *p, uint64_t id)
{
	struct prefetch_file *a = map_get(&p->by_id, id);

	if (a && !a->list)
		prefetch_file_drop(a);
}

struct prefetch *prefetch_new(struct fs_view *view,
			      const struct prefetch_options *o)
{
	struct prefetch *p = mem_alloc(sizeof(*p));
	const struct control_options control = {
		.client = view->env->client,
		.mountpoint = view->env->o.mountpoint,
		.memory = view->env->memory,
		.opened = prefetch_on_pipe,
		.owner = p,
	};

	p->env = view->env;
	p->view = view;
	p->loop = view->env->loop;
	p->max_pulled = o->memory;
	p->o = *o;
	p->opened = mem_array(PREFETCH_OPENED, sizeof(*p->opened));
	list_init(&p->lists);
	list_init(&p->reading);
	list_init(&p->tick.link);
	list_init(&p->pulled);
	list_init(&p->pull_timer.link);
	map_init(&p->by_id);
	if (control.mountpoint)
		p->control = control_new(p->loop, &control);
	return p;
}

struct control *prefetch_control(const struct prefetch *p)
{
	return p->control;
}

void prefetch_ioctl(const struct prefetch *p, fuse_req_t req, unsigned cmd,
		    const void *in, size_t in_size)
{
	struct prefetch_status asked = { 0 };
	unsigned pipe;

	if (cmd == (unsigned)PREFETCH_STATUS_IOCTL && in_size == sizeof(asked))
		memcpy(&asked, in, sizeof(asked));
	pipe = control_pipe_of(asked.pipe);
	if (pipe == CONTROL_PIPES)
		fuse_reply_err(req, ENOTTY);
	else
		fuse_reply_ioctl(req, 0, &p->statuses[pipe], sizeof(asked));
}

void prefetch_read_done(struct prefetch *p, uint64_t id, uint64_t end)
{
	if (!p->view->snapshot || end < view_length(p->view, id))
		return;
	view_keep_ticket(p->view, id); /* The read may have renewed it. */
	prefetch_released(p, id);
}
