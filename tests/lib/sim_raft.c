#include "lib/sim_raft.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/sim.h"

#define KEPT       2
#define IMAGES_MAX 64 /* crashes leave some behind */
#define SYNC_MS    100
#define META_SYNCS 3 /* for a term or a vote */

struct image {
	uint64_t index;
	void *data;
	size_t len;
};

struct sim_disk {
	struct checkpoints checkpoints;
	raft_term term;
	raft_id vote;
	raft_index first; /* of entries[0] */
	struct raft_entry *entries;
	size_t n, room;
	struct raft_snapshot *snapshot;  /* of one buffer */
	struct image images[IMAGES_MAX]; /* oldest first */
	unsigned n_images;
	struct image coming; /* from another master */
	uint64_t delay_ms, sync_ms;
	unsigned failing, failing_appends, failing_terms;
	enum sim_disk_lie lie;
	raft_index synced; /* a disk that lies: what is behind gets lost */
	uint64_t synced_ms;
};

struct sim_io {
	struct raft_io io;
	struct sim_disk *disk;
	struct loop *loop;
	struct timer tick;
	unsigned every_ms;
	raft_io_tick_cb ticked;
	raft_io_close_cb closed;
	struct task closing;
	bool is_closing, crashed;
	struct list writes; /* are done in this order */
	struct timer written;
	uint64_t random;
};

/* A write under way, of one kind. */
struct sim_write {
	struct list link;
	uint64_t at_ms;      /* when it is done */
	raft_index truncate; /* from there on; or 0 */
	struct raft_io_append *append;
	raft_io_append_cb appended;
	const struct raft_entry *entries;
	unsigned n;
	struct raft_io_snapshot_put *put;
	raft_io_snapshot_put_cb done;
	const struct raft_snapshot *snapshot;
	unsigned trailing;
};

static struct sim_io *to_sim(const struct raft_io *io)
{
	return io->impl;
}

/* The disk. */

static void copy_configuration(struct raft_configuration *to,
			       const struct raft_configuration *from)
{
	unsigned i;

	raft_configuration_init(to);
	for (i = 0; i < from->n; i++)
		assert(raft_configuration_add(to, from->servers[i].id,
					      from->servers[i].address,
					      from->servers[i].role) == 0);
}

static struct raft_snapshot *copy_snapshot(const struct raft_snapshot *from)
{
	struct raft_snapshot *s = raft_malloc(sizeof(*s));

	*s = *from;
	copy_configuration(&s->configuration, &from->configuration);
	s->bufs = raft_malloc(sizeof(*s->bufs));
	s->n_bufs = 1;
	s->bufs[0].len = from->bufs[0].len;
	s->bufs[0].base = raft_malloc(s->bufs[0].len);
	memcpy(s->bufs[0].base, from->bufs[0].base, s->bufs[0].len);
	return s;
}

static void free_snapshot(struct raft_snapshot *s)
{
	if (!s)
		return;
	raft_configuration_close(&s->configuration);
	raft_free(s->bufs[0].base);
	raft_free(s->bufs);
	raft_free(s);
}

static struct raft_entry copy_entry(const struct raft_entry *from)
{
	struct raft_entry e = *from;

	e.batch = NULL;
	e.buf.base = raft_malloc(e.buf.len ? e.buf.len : 1);
	memcpy(e.buf.base, from->buf.base, e.buf.len);
	return e;
}

static void disk_append(struct sim_disk *d, const struct raft_entry *entry)
{
	if (d->n == d->room) {
		d->room = d->room ? 2 * d->room : 64;
		d->entries =
			mem_resize(d->entries, d->room, sizeof(*d->entries));
	}
	d->entries[d->n++] = copy_entry(entry);
}

/* Removes what comes before `index`. */
static void disk_cut(struct sim_disk *d, raft_index index)
{
	size_t i, n;

	if (index <= d->first)
		return;
	n = index - d->first < d->n ? (size_t)(index - d->first) : d->n;
	for (i = 0; i < n; i++)
		raft_free(d->entries[i].buf.base);
	if (n < d->n)
		memmove(d->entries, d->entries + n,
			(d->n - n) * sizeof(*d->entries));
	d->n -= n;
	d->first = index;
}

/* raft_io. */

static int io_init(struct raft_io *, raft_id, const char *)
{
	return 0;
}

/* Frees it, too. */
static void tell_written(struct sim_write *w, int status)
{
	const struct sim_write done = *w;

	free(w);
	if (done.append)
		done.appended(done.append, status);
	else if (done.put)
		done.done(done.put, status);
}

static void on_close(struct task *t)
{
	struct sim_io *s = container_of(t, struct sim_io, closing);
	struct sim_write *w;
	struct list *link;

	while ((link = list_pop_front(&s->writes))) {
		w = list_entry(link, struct sim_write, link);
		tell_written(w, RAFT_CANCELED);
	}
	s->closed(&s->io);
}

static void io_close(struct raft_io *io, raft_io_close_cb cb)
{
	struct sim_io *s = to_sim(io);

	s->closed = cb;
	s->is_closing = true;
	loop_timer_stop(&s->tick);
	loop_timer_stop(&s->written);
	loop_post(s->loop, &s->closing, on_close);
}

static int io_load(struct raft_io *io, raft_term *term, raft_id *voted_for,
		   struct raft_snapshot **snapshot, raft_index *start_index,
		   struct raft_entry *entries[], size_t *n_entries)
{
	struct sim_disk *d = to_sim(io)->disk;
	size_t i;

	*term = d->term;
	*voted_for = d->vote;
	*snapshot = d->snapshot ? copy_snapshot(d->snapshot) : NULL;
	*start_index = d->first;
	*n_entries = d->n;
	*entries = d->n ? raft_malloc(d->n * sizeof(**entries)) : NULL;
	for (i = 0; i < d->n; i++)
		(*entries)[i] = copy_entry(&d->entries[i]);
	return 0;
}

static void on_tick(struct timer *t)
{
	struct sim_io *s = container_of(t, struct sim_io, tick);

	loop_timer_start(s->loop, &s->tick, s->every_ms, on_tick);
	s->ticked(&s->io);
}

static int io_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick,
		    raft_io_recv_cb)
{
	struct sim_io *s = to_sim(io);

	s->every_ms = msecs;
	s->ticked = tick;
	loop_timer_start(s->loop, &s->tick, msecs, on_tick);
	return 0;
}

static int io_bootstrap(struct raft_io *io,
			const struct raft_configuration *conf)
{
	struct sim_disk *d = to_sim(io)->disk;
	struct raft_entry e = { .term = 1, .type = RAFT_CHANGE };
	int rv;

	if (d->term)
		return RAFT_CANTBOOTSTRAP;
	rv = raft_configuration_encode(conf, &e.buf);
	if (rv)
		return rv;
	d->term = 1;
	disk_append(d, &e);
	raft_free(e.buf.base);
	return 0;
}

static int io_recover(struct raft_io *, const struct raft_configuration *)
{
	return RAFT_INVALID;
}

static int io_set_term(struct raft_io *io, raft_term term)
{
	struct sim_disk *d = to_sim(io)->disk;

	if (to_sim(io)->crashed)
		return 0;
	if (d->failing_terms) {
		d->failing_terms--;
		return RAFT_IOERR;
	}
	sim_spend(to_sim(io)->loop, META_SYNCS * d->sync_ms);
	d->term = term;
	d->vote = 0;
	return 0;
}

static int io_set_vote(struct raft_io *io, raft_id id)
{
	struct sim_disk *d = to_sim(io)->disk;

	if (to_sim(io)->crashed)
		return 0;
	sim_spend(to_sim(io)->loop, META_SYNCS * d->sync_ms);
	d->vote = id;
	return 0;
}

static int io_send(struct raft_io *, struct raft_io_send *,
		   const struct raft_message *, raft_io_send_cb)
{
	return RAFT_NOCONNECTION;
}

static void on_written(struct timer *t);

static void wait_for_write(struct sim_io *s)
{
	const uint64_t now_ms = loop_now_ms(s->loop);
	const struct sim_write *first;

	if (list_empty(&s->writes) || s->crashed || s->is_closing)
		return;
	first = list_entry(s->writes.next, struct sim_write, link);
	loop_timer_stop(&s->written);
	loop_timer_start(s->loop, &s->written,
			 first->at_ms > now_ms ? first->at_ms - now_ms : 0,
			 on_written);
}

static struct sim_write *write_new(struct sim_io *s)
{
	struct sim_write *w = mem_alloc(sizeof(*w));
	const struct sim_write *last;

	w->at_ms = loop_now_ms(s->loop) + s->disk->delay_ms;
	if (!list_empty(&s->writes)) {
		last = list_entry(s->writes.prev, struct sim_write, link);
		if (w->at_ms < last->at_ms)
			w->at_ms = last->at_ms;
	}
	list_push_back(&s->writes, &w->link);
	if (s->writes.next == &w->link)
		wait_for_write(s);
	return w;
}

static void truncate_disk(struct sim_disk *d, raft_index index)
{
	while (d->n && d->first + d->n > index)
		raft_free(d->entries[--d->n].buf.base);
}

static void put_snapshot(struct sim_disk *d, const struct sim_write *w)
{
	free_snapshot(d->snapshot);
	d->snapshot = copy_snapshot(w->snapshot);
	if (w->trailing == 0) /* another's: our log is none any more */
		truncate_disk(d, d->first);
	if (d->snapshot->index > w->trailing)
		disk_cut(d, d->snapshot->index - w->trailing + 1);
}

static void write_now(struct sim_io *s, const struct sim_write *w)
{
	const uint64_t now_ms = loop_now_ms(s->loop);
	struct sim_disk *d = s->disk;
	unsigned i;

	if (w->truncate) {
		truncate_disk(d, w->truncate);
	} else if (w->snapshot) {
		put_snapshot(d, w);
	} else {
		for (i = 0; i < w->n; i++)
			disk_append(d, &w->entries[i]);
		if (now_ms - d->synced_ms >= SYNC_MS) {
			d->synced = d->first + d->n;
			d->synced_ms = now_ms;
		}
	}
}

static void on_written(struct timer *t)
{
	struct sim_io *s = container_of(t, struct sim_io, written);
	struct sim_write *w =
		list_entry(s->writes.next, struct sim_write, link);

	list_remove(&w->link);
	write_now(s, w);
	wait_for_write(s);
	tell_written(w, 0);
}

static int io_append(struct raft_io *io, struct raft_io_append *req,
		     const struct raft_entry entries[], unsigned n,
		     raft_io_append_cb cb)
{
	struct sim_disk *d = to_sim(io)->disk;
	struct sim_write *w;

	if (to_sim(io)->is_closing)
		return RAFT_CANCELED;
	if (d->failing_appends) {
		d->failing_appends--;
		return RAFT_IOERR;
	}
	w = write_new(to_sim(io));
	w->append = req;
	w->appended = cb;
	w->entries = entries;
	w->n = n;
	return 0;
}

static int io_truncate(struct raft_io *io, raft_index index)
{
	struct sim_io *s = to_sim(io);

	if (s->crashed)
		return 0;
	if (list_empty(&s->writes))
		truncate_disk(s->disk, index);
	else
		write_new(s)->truncate = index;
	return 0;
}

static int io_snapshot_put(struct raft_io *io, unsigned trailing,
			   struct raft_io_snapshot_put *req,
			   const struct raft_snapshot *snapshot,
			   raft_io_snapshot_put_cb cb)
{
	struct sim_write *w;

	if (to_sim(io)->is_closing)
		return RAFT_CANCELED;
	w = write_new(to_sim(io));
	w->put = req;
	w->done = cb;
	w->snapshot = snapshot;
	w->trailing = trailing;
	return 0;
}

/* Reads what raft asks for, a turn later. */
struct sim_get {
	struct task task;
	struct sim_io *io;
	struct raft_io_snapshot_get *req;
	raft_io_snapshot_get_cb cb;
};

static void on_get(struct task *t)
{
	struct sim_get *g = container_of(t, struct sim_get, task);
	struct sim_get got = *g;

	free(g);
	if (got.io->is_closing)
		got.cb(got.req, NULL, RAFT_CANCELED);
	else
		got.cb(got.req, copy_snapshot(got.io->disk->snapshot), 0);
}

static int io_snapshot_get(struct raft_io *io, struct raft_io_snapshot_get *req,
			   raft_io_snapshot_get_cb cb)
{
	struct sim_io *s = to_sim(io);
	struct sim_get *g;

	if (!s->disk->snapshot)
		return RAFT_NOTFOUND;
	g = mem_alloc(sizeof(*g));
	*g = (struct sim_get){ .io = s, .req = req, .cb = cb };
	loop_post(s->loop, &g->task, on_get);
	return 0;
}

static raft_time io_time(struct raft_io *io)
{
	return loop_now_ms(to_sim(io)->loop);
}

static int io_random(struct raft_io *io, int min, int max)
{
	struct sim_io *s = to_sim(io);

	s->random ^= s->random << 13;
	s->random ^= s->random >> 7;
	s->random ^= s->random << 17;
	return min + (int)(s->random % (uint64_t)((int64_t)max - min + 1));
}

struct raft_io *sim_raft_open(struct sim_disk *d, struct loop *l, uint64_t seed)
{
	struct sim_io *s = mem_alloc(sizeof(*s));

	s->disk = d;
	s->loop = l;
	s->random = seed | 1;
	list_init(&s->writes);
	list_init(&s->written.link);
	list_init(&s->tick.link);
	s->io = (struct raft_io){
		.version = 2,
		.capacity = 0xffff,
		.impl = s,
		.init = io_init,
		.close = io_close,
		.load = io_load,
		.start = io_start,
		.bootstrap = io_bootstrap,
		.recover = io_recover,
		.set_term = io_set_term,
		.set_vote = io_set_vote,
		.send = io_send,
		.append = io_append,
		.truncate = io_truncate,
		.snapshot_put = io_snapshot_put,
		.snapshot_get = io_snapshot_get,
		.time = io_time,
		.random = io_random,
	};
	return &s->io;
}

/* What a disk forgets that says to have it. */
static void lie_shows(struct sim_disk *d)
{
	if (d->lie == SIM_DISK_FORGETS_VOTES)
		d->vote = 0;
	if (d->lie == SIM_DISK_FORGETS_ENTRIES && d->synced)
		truncate_disk(d, d->synced);
}

void sim_raft_crash(struct raft_io *io, unsigned written)
{
	struct sim_io *s = to_sim(io);
	struct list *link;

	for (link = s->writes.next; link != &s->writes && written; written--) {
		write_now(s, list_entry(link, struct sim_write, link));
		link = link->next;
	}
	s->crashed = true;
	loop_timer_stop(&s->written);
	lie_shows(s->disk);
}

void sim_raft_free(struct raft_io *io)
{
	struct sim_io *s = to_sim(io);
	struct list *link;

	while ((link = list_pop_front(&s->writes)))
		free(list_entry(link, struct sim_write, link));
	free(s);
}

/* Checkpoints. */

static struct sim_disk *of_checkpoints(struct checkpoints *c)
{
	return container_of(c, struct sim_disk, checkpoints);
}

static int mem_begin(struct checkpoints *c, uint64_t index, const void *image,
		     size_t len, struct err *)
{
	struct sim_disk *d = of_checkpoints(c);
	struct image *i;

	assert(d->n_images < IMAGES_MAX);
	i = &d->images[d->n_images++];
	i->index = index;
	i->len = len;
	i->data = mem_copy(image, len);
	return 0;
}

static int mem_wait(struct checkpoints *c)
{
	struct sim_disk *d = of_checkpoints(c);

	if (!d->failing)
		return 0;
	d->failing--;
	free(d->images[--d->n_images].data);
	return -ENOSPC;
}

static void mem_nothing(struct checkpoints *)
{
}

static void mem_trim(struct checkpoints *c)
{
	struct sim_disk *d = of_checkpoints(c);

	while (d->n_images > KEPT) {
		free(d->images[0].data);
		memmove(d->images, d->images + 1,
			--d->n_images * sizeof(*d->images));
	}
}

static struct image *find_image(struct sim_disk *d, uint64_t index)
{
	unsigned i;

	for (i = d->n_images; i-- > 0;)
		if (d->images[i].index == index)
			return &d->images[i];
	return NULL;
}

static ssize_t mem_load(struct checkpoints *c, uint64_t index, void *arena,
			size_t size, struct err *err)
{
	const struct image *i = find_image(of_checkpoints(c), index);

	if (!i)
		return err_set(err, -ENOENT, "no such checkpoint");
	assert(i->len <= size);
	memcpy(arena, i->data, i->len);
	return (ssize_t)i->len;
}

static ssize_t mem_read(struct checkpoints *c, uint64_t index, uint64_t offset,
			void *to, size_t len, uint64_t *size, struct err *err)
{
	const struct image *i = find_image(of_checkpoints(c), index);

	if (!i)
		return err_set(err, -ENOENT, "no such checkpoint");
	*size = i->len;
	if (len > i->len - offset)
		len = i->len - offset;
	memcpy(to, (const char *)i->data + offset, len);
	return (ssize_t)len;
}

static int mem_write(struct checkpoints *c, uint64_t index, uint64_t offset,
		     const void *from, size_t len, struct err *)
{
	struct image *i = &of_checkpoints(c)->coming;

	if (offset == 0)
		i->len = 0;
	assert(offset == i->len);
	i->index = index;
	i->data = mem_resize(i->data, i->len + len, 1);
	memcpy((char *)i->data + i->len, from, len);
	i->len += len;
	return 0;
}

static int mem_keep(struct checkpoints *c, uint64_t index, struct err *)
{
	struct sim_disk *d = of_checkpoints(c);

	assert(d->n_images < IMAGES_MAX && d->coming.index == index);
	d->images[d->n_images++] = d->coming;
	d->coming = (struct image){ 0 };
	return 0;
}

static const struct checkpoint_ops mem_ops = {
	.begin = mem_begin,
	.wait = mem_wait,
	.end = mem_nothing,
	.cancel = mem_nothing,
	.trim = mem_trim,
	.load = mem_load,
	.read = mem_read,
	.write = mem_write,
	.keep = mem_keep,
};

struct checkpoints *sim_disk_checkpoints(struct sim_disk *d)
{
	return &d->checkpoints;
}

struct sim_disk *sim_disk_new(void)
{
	struct sim_disk *d = mem_alloc(sizeof(*d));

	d->checkpoints.ops = &mem_ops;
	d->first = 1;
	return d;
}

void sim_disk_free(struct sim_disk *d)
{
	free_snapshot(d->snapshot);
	disk_cut(d, d->first + d->n);
	free(d->entries);
	while (d->n_images)
		free(d->images[--d->n_images].data);
	free(d->coming.data);
	free(d);
}

void sim_disk_delay(struct sim_disk *d, uint64_t ms)
{
	d->delay_ms = ms;
}

void sim_disk_fail_appends(struct sim_disk *d, unsigned n)
{
	d->failing_appends = n;
}

void sim_disk_add_terms(struct sim_disk *d, unsigned n)
{
	d->term += n;
	d->vote = 0;
}

void sim_disk_fail_terms(struct sim_disk *d, unsigned n)
{
	d->failing_terms = n;
}

void sim_disk_lies(struct sim_disk *d, enum sim_disk_lie lie)
{
	d->lie = lie;
}

void sim_disk_sync_time(struct sim_disk *d, uint64_t ms)
{
	d->sync_ms = ms;
}

void sim_disk_fail_checkpoints(struct sim_disk *d, unsigned n)
{
	d->failing = n;
}

bool sim_disk_empty(const struct sim_disk *d)
{
	return d->term == 0;
}

size_t sim_disk_entries(const struct sim_disk *d)
{
	return d->n;
}

uint64_t sim_disk_next(const struct sim_disk *d)
{
	return d->first + d->n;
}

void sim_disk_append(struct sim_disk *d, const void *data, size_t len)
{
	const struct raft_entry e = {
		.term = d->term,
		.type = RAFT_COMMAND,
		.buf = { .base = (void *)(uintptr_t)data, .len = len },
	};

	disk_append(d, &e);
}
