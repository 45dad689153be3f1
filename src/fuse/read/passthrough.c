/*
 * Registers cached files with the kernel as backing files for FUSE passthrough,
 * and keeps each file's grant (the descriptor that its worker passed) while the
 * file is open.
 */
#include "fuse/read/passthrough.h"

#include <errno.h>
#include <linux/fuse.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/read/granted.h"
#include "runtime/report/metrics.h"

/* The kernel's ABI 7.40, which is newer than the header of Debian 12. */
struct backing_map {
	int32_t fd;
	uint32_t flags;
	uint64_t padding;
};

struct open_out {
	uint64_t handle;
	uint32_t flags;
	int32_t backing;
};

#define OPEN_PASSTHROUGH (1u << 7)
#define BACKING_OPEN     _IOW(FUSE_DEV_IOC_MAGIC, 1, struct backing_map)
#define BACKING_CLOSE    _IOW(FUSE_DEV_IOC_MAGIC, 2, uint32_t)

static void backing_close(const struct passthrough *p, int32_t id)
{
	(void)ioctl(p->device, BACKING_CLOSE, &id);
}

static bool is_backing(const struct backing *b, const struct stat *st)
{
	return b->id && b->device == st->st_dev && b->inode == st->st_ino;
}

/* ---- renewing grants after a crash ---- */

/* Holds the client's grant if it is for the same file that the kernel reads. */
static void hold_again(struct passthrough *p, uint64_t id)
{
	const struct backing *b = open_files_backing(p->open, id);
	struct client_grant *g =
		b ? client_grant_share(p->client,
				       open_files_version(p->open, id))
		  : NULL;
	struct stat st;

	if (g && g != map_get(&p->held, id) && fstat(g->fd, &st) == 0 &&
	    is_backing(b, &st))
		g = map_put(&p->held, id, g);
	if (g)
		client_grant_put(g);
}

static void round_later(struct passthrough *p);

static void round_go_on(struct passthrough *p)
{
	const struct backing *b;

	while (p->n_round) {
		p->asked = p->round[--p->n_round];
		b = open_files_backing(p->open, p->asked);
		if (!b)
			continue;
		p->ask.id = open_files_version(p->open, p->asked);
		p->ask.worker = b->worker;
		if (client_grant_ask(p->client, &p->ask))
			return;
		hold_again(p, p->asked);
	}
	free(p->round);
	p->round = NULL;
	round_later(p);
}

static void on_asked(struct client_grant_ask *ask)
{
	struct passthrough *p = container_of(ask, struct passthrough, ask);

	hold_again(p, p->asked);
	round_go_on(p);
}

static void on_round(struct timer *t)
{
	struct passthrough *p = container_of(t, struct passthrough, next_round);

	p->round = open_files_backed(p->open, &p->n_round);
	round_go_on(p);
}

static void round_later(struct passthrough *p)
{
	if (p->open->by_id.used && !p->round && list_empty(&p->next_round.link))
		loop_timer_start(p->open->loop, &p->next_round,
				 CLIENT_IN_USE_MS, on_round);
}

/* ---- opening and closing ---- */

void passthrough_init(struct passthrough *p)
{
	const int32_t last = open_files_last_backing(p->open);
	const int32_t loose = open_files_loose_backing(p->open);

	map_init(&p->held);
	list_init(&p->next_round.link);
	p->ask.done = on_asked;
	round_later(p);
	if (!open_files_knows_all(p->open))
		return;
	if (loose)
		backing_close(p, loose);
	if (last < INT32_MAX)
		backing_close(p, last + 1); /* The kernel counts upwards. */
}

bool passthrough_is_likely(const struct passthrough *p, uint64_t length)
{
	return p->backing == BACKING_WORKS && length >= p->least;
}

/* Registers the granted file as the node's backing file, unless it already is.
 * Returns the metric that counts the outcome. */
static enum metric back_by(struct passthrough *p,
			   const struct passthrough_open *o,
			   const struct client_grant *g, struct backing *b)
{
	const struct backing_map map = { .fd = g->fd };
	struct stat st;
	int id;

	/* The kernel would end a read where the backing file ends. */
	if (fstat(g->fd, &st) || (uint64_t)st.st_size != o->attr.length)
		return METRIC_passthrough_not_local;
	if (is_backing(b, &st))
		return METRIC_passthrough_used;
	if (open_files_backing(p->open, o->node) || o->mode.not_first ||
	    !open_files_knows_all(p->open))
		return METRIC_passthrough_busy;
	id = ioctl(p->device, BACKING_OPEN, &map);
	if (id < 0 && errno == EPERM) {
		p->backing = BACKING_FORBIDDEN;
		return METRIC_passthrough_no_privilege;
	}
	p->backing = id > 0 ? BACKING_WORKS : BACKING_DOUBTFUL;
	if (id <= 0)
		return METRIC_passthrough_file_system;
	*b = (struct backing){ .id = id,
			       .worker = g->worker,
			       .device = st.st_dev,
			       .inode = st.st_ino };
	return METRIC_passthrough_used;
}

/* The kernel opens the backing file with the program's flags, and fails the
 * open with EIO if the cache's file system refuses them. */
static bool grant_allows_direct(const struct client_grant *g)
{
	const int fd = client_grant_open_direct(g);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

/* With other opens, the first page may well be on its way from the disk. */
static bool grant_seems_to_fail(const struct client_grant *g,
				const struct backing *others)
{
	return client_grant_is_unreadable(g) ||
	       (g->was_backing && !others->id &&
		client_grant_may_have_failed(g));
}

struct client_grant *passthrough_get_suspect(const struct passthrough *p,
					     uint64_t id)
{
	struct client_grant *g = map_get(&p->held, id);

	if (!g || (client_grant_is_trusted(p->client, g) &&
		   !client_grant_is_unreadable(g) &&
		   !client_grant_may_have_failed(g)))
		return NULL;
	return client_grant_ref(g);
}

/* Whether this open uses passthrough.  On entry *b is the backing file of the
 * other opens, or zeroed; it is set if a new one is registered. */
static bool passes(struct passthrough *p, fuse_req_t req,
		   const struct passthrough_open *o, struct backing *b)
{
	const struct attr *a = &o->attr;
	struct client_grant *g;
	enum metric outcome;

	if (!p->least || a->length < p->least)
		return false;
	g = b->id ? client_grant_share(p->client, a->id)
		  : client_grant_get(p->client, a->id);
	if (!session_has_passthrough(req))
		outcome = METRIC_passthrough_no_kernel;
	else if (!g || grant_seems_to_fail(g, b))
		outcome = METRIC_passthrough_not_local;
	else if (p->backing == BACKING_FORBIDDEN && !b->id)
		outcome = METRIC_passthrough_no_privilege;
	else if (o->o_direct && !grant_allows_direct(g))
		outcome = METRIC_passthrough_file_system;
	else
		outcome = back_by(p, o, g, b);
	metric_add(outcome, 1);
	if (outcome == METRIC_passthrough_used) {
		metric_add(METRIC_passthrough_bytes, a->length);
		g->was_backing = true;
		g = map_put(&p->held, o->node, g);
	}
	if (g)
		client_grant_put(g);
	return outcome == METRIC_passthrough_used;
}

void passthrough_reply_open(struct passthrough *p, fuse_req_t req,
			    const struct passthrough_open *o)
{
	const struct backing *others = open_files_backing(p->open, o->node);
	struct backing b = others ? *others : (struct backing){ 0 };
	struct open_out out = { .flags = FOPEN_NOFLUSH };
	const bool direct = o->mode.direct && session_direct_is_safe(req);
	struct attr a = o->attr;

	if (!o->mode.never && passes(p, req, o, &b))
		out.flags |= OPEN_PASSTHROUGH;
	else if (b.id) /* Name the backing file, but serve the reads here. */
		out.flags |= OPEN_PASSTHROUGH | FOPEN_DIRECT_IO;
	else if (direct)
		out.flags |= FOPEN_DIRECT_IO;
	if (!b.id && !o->mode.pages_outdated)
		out.flags |= FOPEN_KEEP_CACHE;
	out.backing = b.id;
	a.id = o->node;
	out.handle = open_files_add(p->open, &a, b, o->unique);
	if (direct)
		open_files_mark(p->open, out.handle, OPEN_DIRECT);
	if (b.id)
		round_later(p);
	/* A request that is replayed from the in-flight log may have two
	 * handles. The kernel takes only the first reply that reaches it. */
	if (fuse_reply_buf(req, (const char *)&out, sizeof(out)) == -ENOENT)
		passthrough_release(p, o->node, out.handle);
	else
		passthrough_release(p, o->node,
				    open_files_inherited(p->open, o->unique));
}

void passthrough_release(struct passthrough *p, uint64_t id, uint64_t handle)
{
	const int32_t unneeded = open_files_remove(p->open, handle);
	struct client_grant *g;

	if (!unneeded)
		return;
	backing_close(p, unneeded);
	g = map_remove(&p->held, id);
	if (g)
		client_grant_put(g);
}
