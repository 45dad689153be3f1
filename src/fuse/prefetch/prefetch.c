/*
 * When all goes well: a line is read from the pipe when there is room for a
 * file more.  The master says what the path is; then the worker of the file
 * fetches it, and keeps it until we cancel that call: when it has been read.
 *
 * What can fail: everything, and then the read of the file says so.
 */

#include "fuse/prefetch/prefetch.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"
#include "client/operations.h"
#include "runtime/watch.h"
#include "wire/prefetch_list.h"

#define LOG_MODULE "fuse"
#include "runtime/log.h"

/* What a list may have fetched and not read yet: enough for loaders with
 * several processes, each with a batch of its own.  Workers have limits of
 * their own. */
#define BYTES (UINT64_C(256) << 20)
/* Of each file, the beginning: from there on reading in order goes ahead. */
#define ONE (UINT64_C(16) << 20)

enum {
	FILES = 1024,
	CALLS = 2048,   /* of all lists; a worker takes 4,096 of one client */
	NAMING = 64,    /* files that the master is being asked for */
	OPENED = 16384, /* remembered; a power of two */
	STRAYS = 32,    /* opens of other files, until a full list moves on */
	WARM = 256,     /* files in turn that were cached, and then only ... */
	LOOK = 16,      /* ... one of so many is looked at, until one was not */
	TICK_MS = 500,
	CONNECT_MS = 2000,  /* for a program that has looked up the file */
	READING_MS = 10000, /* from open to close; then it is no more kept */
	IDLE_MS = 60000,    /* without an open, and a complete list is over */
	LINE = 4096,
};

struct prefetch {
	struct loop *loop;
	struct prefetch_options o;
	struct list orders;
	struct map by_id;    /* struct ahead */
	struct list reading; /* those that were opened, first ones first */
	unsigned calls;      /* that keep files */
	struct timer tick;
	bool ticking;
	/* Files that were opened last, by id, and when. */
	struct opened {
		uint64_t id, ms;
	} * opened;
};

/* One list. */
struct order {
	struct prefetch *p;
	struct list link;
	unsigned pipe;
	int fd;
	struct watch *watch;
	uint64_t begun_ms, read_ms; /* a file of it was opened last */
	bool connected;             /* there is, or was, a program */
	bool complete;
	bool over;

	char buf[LINE]; /* read from the pipe, and not looked at */
	size_t len;
	bool too_long; /* the line that `buf` begins with */

	struct list files; /* not opened yet, in order */
	unsigned n, naming;
	uint64_t bytes;
	unsigned warm;              /* the last so many were cached */
	unsigned strays;            /* other files opened while it was full */
	unsigned named, read, lost; /* lines; files opened; no such file */
};

/* A file of a list. */
struct ahead {
	struct prefetch *p;
	struct order *order; /* NULL: it was opened, or the list is over */
	struct list link;    /* in order->files, or reading */
	uint64_t opened_ms;
	uint64_t len;
	enum {
		AHEAD_NAMING,   /* the master is being asked */
		AHEAD_FETCHING, /* the worker fetches or keeps it */
		AHEAD_THERE,    /* it is cached, or cannot be fetched */
	} state;
	bool gone; /* freed when the call is over */
	struct cluster_call name;
	struct client_ahead fetch;
};

static void order_go_on(struct order *o);

/* ---- the files of a list ---- */

static void ahead_leave_order(struct ahead *a)
{
	struct order *o = a->order;

	list_remove(&a->link);
	if (!o)
		return;
	o->n--;
	o->bytes -= a->len;
	o->naming -= a->state == AHEAD_NAMING;
	a->order = NULL;
}

/* Forgets it; the worker lets go of what it keeps. */
static void ahead_drop(struct ahead *a)
{
	struct prefetch *p = a->p;

	ahead_leave_order(a);
	if (map_get(&p->by_id, a->fetch.id) == a)
		map_remove(&p->by_id, a->fetch.id);
	a->gone = true;
	if (a->state == AHEAD_NAMING)
		client_cancel(&a->name);
	else if (a->state == AHEAD_FETCHING)
		client_ahead_cancel(&a->fetch);
	else
		free(a);
}

static void on_fetched(struct client_ahead *fetch)
{
	struct ahead *a = container_of(fetch, struct ahead, fetch);
	struct order *o = a->order;

	a->p->calls--;
	a->state = AHEAD_THERE;
	if (o)
		o->warm = fetch->was_cached ? o->warm + 1 : 0;
	if (a->gone) {
		free(a);
	} else if (o && fetch->was_cached && a->p->o.reads_only) {
		ahead_drop(a);
		order_go_on(o);
	}
}

static struct opened *opened_slot(const struct prefetch *p, uint64_t id)
{
	return &p->opened[(id * UINT64_C(0x9e3779b97f4a7c15)) >> 50];
}

/* Whether it is a file that is still to be read, and not in a list already. */
static bool is_wanted(const struct order *o, const struct attr *a)
{
	const struct opened *last = opened_slot(o->p, a->id);

	return S_ISREG(a->mode) && a->length > 0 &&
	       (last->id != a->id || last->ms < o->begun_ms) &&
	       !map_get(&o->p->by_id, a->id);
}

static void on_named(struct cluster_call *call, int code, const void *reply)
{
	struct ahead *a = container_of(call, struct ahead, name);
	const struct stat_reply *r = reply;
	struct order *o = a->order;

	if (a->gone) {
		free(a);
		return;
	}
	o->naming--;
	a->state = AHEAD_THERE;
	if (code)
		o->lost++;
	if (code || !is_wanted(o, &r->attr)) {
		ahead_drop(a);
		order_go_on(o);
		return;
	}
	a->len = r->attr.length < ONE ? r->attr.length : ONE;
	o->bytes += a->len;
	a->fetch.id = r->attr.id;
	a->fetch.len = a->len;
	map_put(&a->p->by_id, r->attr.id, a);
	a->state = AHEAD_FETCHING;
	a->p->calls++;
	client_fetch_ahead(a->p->o.client, &a->fetch, on_fetched);
	order_go_on(o);
}

/* `line` from the mountpoint on, or NULL: it may lead out of it. */
static const char *inside(const struct prefetch *p, const char *line)
{
	const size_t len = strlen(p->o.mountpoint);
	const char *at;

	if (strncmp(line, p->o.mountpoint, len) == 0 && line[len] == '/')
		line += len;
	for (at = line; *at; at += strcspn(at, "/")) {
		at += strspn(at, "/");
		if (strncmp(at, "..", 2) == 0 && (!at[2] || at[2] == '/'))
			return NULL;
	}
	return line + strspn(line, "/");
}

static void take_line(struct order *o, const char *line)
{
	const struct prefetch *p = o->p;
	const char *name = inside(p, line);
	struct ahead *a;
	char *path;

	if (line[0] == PREFETCH_END && !line[1])
		o->complete = true;
	if (o->complete || !*line)
		return;
	o->named++;
	if (o->warm >= WARM && o->named % LOOK)
		return;
	if (!name) {
		o->lost++;
		return;
	}
	a = mem_alloc(sizeof(*a));
	a->p = o->p;
	a->order = o;
	list_push_back(&o->files, &a->link);
	o->n++;
	o->naming++;
	path = mem_printf("%s/%s", p->o.path[1] ? p->o.path : "", name);
	client_run(p->o.client, &a->name, client_stat(path, false), on_named);
	free(path);
}

/* ---- a list ---- */

/* It is as far ahead as it may be. */
static bool is_full(const struct order *o)
{
	return o->n >= FILES || o->bytes >= BYTES || o->p->calls >= CALLS;
}

static bool has_room(const struct order *o)
{
	return !o->complete && o->naming < NAMING && !is_full(o);
}

static void order_end(struct order *o)
{
	struct prefetch *p = o->p;

	if (o->connected)
		log_info("a list of files to prefetch has ended",
			 "files=%u read=%u unread=%u unknown=%u", o->named,
			 o->read, o->n, o->lost);
	while (!list_empty(&o->files))
		ahead_drop(list_entry(o->files.next, struct ahead, link));
	list_remove(&o->link);
	watch_free(o->watch);
	close(o->fd);
	p->o.closed(p->o.owner, o->pipe);
	free(o);
}

/* The next line, without its end, is taken out of `buf`; whether there was a
 * whole one. */
static bool next_line(struct order *o)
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
	if (!o->too_long)
		take_line(o, o->buf);
	o->too_long = false;
	len = (size_t)(end + 1 - o->buf);
	o->len -= len;
	memmove(o->buf, end + 1, o->len);
	return true;
}

/* Whether something came. */
static bool read_more(struct order *o)
{
	const ssize_t n = read(o->fd, o->buf + o->len, sizeof(o->buf) - o->len);

	if (n > 0)
		o->len += (size_t)n;
	o->over |= n == 0 && o->connected;
	o->connected |= n > 0 || (n < 0 && errno == EAGAIN);
	return n > 0;
}

/* As far as there is room; may be called from within. */
static void order_go_on(struct order *o)
{
	while (!o->over && has_room(o) && (next_line(o) || read_more(o)))
		;
	watch_set(o->watch, !o->over && has_room(o) ? WATCH_READ : 0);
}

static void on_readable(void *owner, int fd ATTR_UNUSED,
			unsigned events ATTR_UNUSED)
{
	struct order *o = owner;

	o->connected = true;
	order_go_on(o);
	if (o->over)
		order_end(o);
}

/* While a list is full nothing is read from its pipe. */
static bool is_over(struct order *o, uint64_t now_ms)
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
	struct ahead *a;
	struct order *o;

	while (!list_empty(&p->reading)) {
		a = list_entry(p->reading.next, struct ahead, link);
		if (now_ms - a->opened_ms < READING_MS)
			break;
		ahead_drop(a);
	}
	for (l = p->orders.next; l != &p->orders; l = next) {
		next = l->next;
		o = list_entry(l, struct order, link);
		if (is_over(o, now_ms))
			order_end(o);
		else
			order_go_on(o);
	}
	p->ticking = !list_empty(&p->orders) || !list_empty(&p->reading);
	if (p->ticking)
		loop_timer_start(p->loop, t, TICK_MS, on_tick);
}

void prefetch_list(struct prefetch *p, unsigned pipe, int fd, bool new)
{
	struct order *o = mem_alloc(sizeof(*o));

	o->p = p;
	o->pipe = pipe;
	o->fd = fd;
	o->watch = watch_new(p->loop, fd, on_readable, o);
	o->begun_ms = o->read_ms = loop_now_ms(p->loop);
	list_init(&o->files);
	list_push_back(&p->orders, &o->link);
	if (!new && !read_more(o) && !o->connected) {
		order_end(o);
		return;
	}
	order_go_on(o);
	if (!p->ticking)
		loop_timer_start(p->loop, &p->tick, TICK_MS, on_tick);
	p->ticking = true;
}

/* ---- the reader ---- */

/* Files are opened that a full list does not have: he has left out what it has.
 * The older half makes room. */
static void order_stray(struct order *o)
{
	unsigned n;

	if (!is_full(o) || !o->n || ++o->strays < STRAYS)
		return;
	o->strays = 0;
	for (n = (o->n + 1) / 2; n > 0; n--)
		ahead_drop(list_entry(o->files.next, struct ahead, link));
	order_go_on(o);
}

void prefetch_opened(struct prefetch *p, uint64_t id)
{
	struct list *l;
	struct order *o;
	struct ahead *a;

	if (list_empty(&p->orders))
		return;
	*opened_slot(p, id) = (struct opened){ id, loop_now_ms(p->loop) };
	a = map_get(&p->by_id, id);
	if (!a) {
		for (l = p->orders.next; l != &p->orders; l = l->next)
			order_stray(list_entry(l, struct order, link));
		return;
	}
	o = a->order;
	if (!o) /* opened again */
		return;
	o->strays = 0;
	o->read++;
	o->read_ms = a->opened_ms = loop_now_ms(p->loop);
	ahead_leave_order(a);
	list_push_back(&p->reading, &a->link);
	order_go_on(o);
}

void prefetch_read(struct prefetch *p, uint64_t id, bool cached)
{
	if (!cached || map_get(&p->by_id, id))
		prefetch_opened(p, id);
}

void prefetch_released(struct prefetch *p, uint64_t id)
{
	struct ahead *a = map_get(&p->by_id, id);

	if (a && !a->order)
		ahead_drop(a);
}

struct prefetch *prefetch_new(struct loop *loop,
			      const struct prefetch_options *o)
{
	struct prefetch *p = mem_alloc(sizeof(*p));

	p->loop = loop;
	p->o = *o;
	p->opened = mem_array(OPENED, sizeof(*p->opened));
	list_init(&p->orders);
	list_init(&p->reading);
	list_init(&p->tick.link);
	map_init(&p->by_id);
	return p;
}
