#include "client/internal.h"
#include "client/read/piece.h"

#include <errno.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "client/read/granted.h"

/* A read in flight: from a granted file, or in pieces from workers. */
struct read_state {
	struct client_read *read;
	struct client *client;
	struct client_grant *grant;
	struct task task;
	struct list link; /* in c->reads while a pool thread reads */
	bool cancelled;

	unsigned left; /* pieces that have not ended */
	int code;      /* the first failure */
	unsigned n;
	struct read_piece pieces[];
};

static void finish(struct read_state *s, ssize_t n)
{
	struct client_read *read = s->read;
	struct client *c = s->client;

	read->state = NULL;
	read->epoch = c->cluster.set.live.epoch;
	free(s);
	read->done(read, n);
	client_put(c);
}

static struct read_state *state_new(struct client_read *read, unsigned n)
{
	struct read_state *s = mem_alloc(sizeof(*s) + n * sizeof(s->pieces[0]));

	s->read = read;
	s->client = read->client;
	s->client->refs++;
	s->n = s->left = n;
	list_init(&s->link);
	read->state = s;
	return s;
}

static char *read_buffer(struct client_read *read)
{
	if (!read->buf)
		read->buf = read->get_buffer(read);
	return read->buf;
}

/* ---- from workers ---- */

static bool is_near(const struct peer *p)
{
	return p && peer_is_near(p);
}

bool client_is_far(struct client *c, uint64_t id)
{
	const struct peer_set *set = &c->cluster.set;
	const struct block_id first = { .file = id };
	uint32_t replicas[REPLICA_HINTS_MAX], home;
	const struct peer *p =
		set->live.n ? peer_set_choose(set, first, 0, &home) : NULL;
	unsigned n;

	if (!p || is_near(p))
		return false;
	n = replica_hints_get(&set->copies, first, loop_now_ms(c->loop),
			      replicas);
	while (n--)
		if (is_near(peer_set_get(set, replicas[n])))
			return false;
	return true;
}

bool client_home_is_near(struct client *c, uint64_t id, uint64_t offset)
{
	const struct peer_set *set = &c->cluster.set;
	struct block_id block = { .file = id };
	uint32_t home;

	if (!set->live.n)
		return false;
	block.index = (uint32_t)(offset / set->block_size);
	return is_near(peer_set_choose(set, block, 0, &home));
}

/* For a longer file the `open` call costs little, and its reply names the
 * replicas to read from. */
bool client_read_can_open(struct client *c, uint64_t id, uint64_t length)
{
	return length && length <= 1 << 20 && client_is_far(c, id) &&
	       !client_may_have_replica(c, id, length);
}

static char *piece_buffer(struct read_piece *p)
{
	const struct read_state *s = p->owner;

	return read_buffer(s->read) + (p->offset - s->read->offset);
}

/* Up to the first piece that is short. */
static ssize_t total(const struct read_state *s)
{
	size_t sum = 0;
	unsigned i;

	for (i = 0; i < s->n; i++) {
		sum += s->pieces[i].got;
		if (s->pieces[i].got < s->pieces[i].len)
			break;
	}
	return (ssize_t)sum;
}

static unsigned count_pieces(const struct client *c, uint64_t offset,
			     size_t len)
{
	unsigned n = 0;
	uint32_t one;

	for (; len > 0; len -= one, offset += one, n++)
		one = piece_len(c, offset, len);
	return n;
}

static void on_piece(struct read_piece *p, int code, const struct err *err)
{
	struct read_state *s = p->owner;

	if (code && !s->code) {
		s->code = code;
		s->read->err = *err;
	}
	s->read->missed |= p->missed;
	s->read->unsettled |= p->unsettled;
	if (p == s->pieces)
		s->read->hint = p->hint;
	if (p == &s->pieces[s->n - 1])
		s->read->cached_to = p->cached_to;
	if (p->cached_by) {
		s->read->cached_by = p->cached_by;
		client_grant_late(s->client, s->read);
	}
	if (--s->left > 0)
		return;
	if (!s->code && s->cancelled)
		s->code = err_set(&s->read->err, -ECANCELED, "%s",
				  err_text(-ECANCELED));
	finish(s, s->code ? s->code : total(s));
}

static void read_remote(struct client *c, struct client_read *read, size_t len)
{
	unsigned i, n = count_pieces(c, read->offset, len);
	struct read_state *s = state_new(read, n);
	uint64_t offset = read->offset;
	/* Otherwise a read that reaches the end of the file counts in full. */
	const bool ends_early =
		read->intent.run.ends && read->intent.run.until < read->length;

	for (i = 0; i < n; i++) {
		s->pieces[i] = (struct read_piece){
			.client = c,
			.owner = s,
			.file = read->id,
			.offset = offset,
			.len = piece_len(c, offset, len),
			.opens = read->opens && i == 0,
			.intent = read->intent,
			.unawaited = &read->unawaited,
			.buffer = piece_buffer,
			.done = on_piece,
		};
		offset += s->pieces[i].len;
		len -= s->pieces[i].len;
		s->pieces[i].intent.speculative =
			offset < read->length || ends_early
				? excess(read->intent.speculative, len)
				: 0;
	}
	for (i = 0; i < n; i++)
		piece_start(&s->pieces[i]);
}

/* ---- from a granted file ---- */

/* What is left of the file from the read's offset, if that is known. */
static size_t clip(const struct client_read *read)
{
	uint64_t left =
		read->length > read->offset ? read->length - read->offset : 0;

	return read->len < left ? read->len : (size_t)left;
}

/* On a disk thread. */
static ssize_t granted_work(struct task *t)
{
	struct read_state *s = container_of(t, struct read_state, task);
	const struct client_read *read = s->read;

	return client_grant_read(s->grant, read->buf, clip(read), read->offset,
				 read->length);
}

static void on_granted(struct task *t)
{
	struct read_state *s = container_of(t, struct read_state, task);
	struct client_read *read = s->read;
	struct client *c = s->client;

	list_remove(&s->link);
	client_grant_put(s->grant);
	if (s->cancelled || c->closed) {
		finish(s, err_set(&read->err, -ECANCELED, "%s",
				  err_text(-ECANCELED)));
	} else if (t->status < 0) { /* perhaps the worker knows better */
		read_remote(c, read, clip(read));
		free(s);
		client_put(c);
	} else {
		finish(s, t->status);
	}
}

/* ---- both ---- */

static void on_nothing(struct task *t)
{
	finish(container_of(t, struct read_state, task), 0);
}

void client_read(struct client *c, struct client_read *read,
		 client_read_fn done)
{
	struct client_grant *grant;
	struct read_state *s;

	read->client = c;
	read->done = done;
	read->cached_by = 0;
	read->cached_to = 0;
	read->hint = 0;
	read->missed = read->unsettled = false;
	read->err.code = 0;
	read->err.msg[0] = '\0';
	if (clip(read) == 0) {
		s = state_new(read, 0);
		loop_post(c->loop, &s->task, on_nothing);
		return;
	}
	grant = c->disk ? client_grant_get(c, read->id) : NULL;
	/* For a small replica, the report of its open is enough. */
	if (grant || (read->length > LOCAL_FILES_SMALL &&
		      client_reads_locally(c, read->id)))
		client_note_use(c,
				(struct client_file){ read->id, read->length });
	if (!grant) {
		local_replica_note_read(c, read, clip(read));
		read_remote(c, read, clip(read));
		return;
	}
	s = state_new(read, 0);
	s->grant = grant;
	read_buffer(read);
	list_push_back(&c->reads, &s->link);
	workpool_submit(c->disk, c->loop, &s->task, granted_work, on_granted);
}

/* Asks a worker for the set, as the read would have done, so that no master is
 * needed. */
void client_follow_twin(struct client *c, const struct client_read *read)
{
	const struct peer_set *set = &c->cluster.set;
	const struct block_id first = { .file = read->id };
	const struct peer *p;
	uint32_t home;

	if (read->epoch <= set->live.epoch)
		return;
	p = set->live.n ? peer_set_choose(set, first, 0, &home) : NULL;
	if (p)
		cluster_refresh_from(&c->cluster, p->id);
	else
		cluster_refresh(&c->cluster);
}

void client_read_cancel(struct client_read *read)
{
	struct read_state *s = read->state;
	unsigned i;

	if (!s)
		return;
	s->cancelled = true;
	if (s->grant)
		workpool_cancel(s->client->disk, &s->task);
	for (i = 0; i < s->n; i++)
		piece_cancel(&s->pieces[i]);
}

void reads_cancel(struct client *c)
{
	struct list *at = c->reads.next;

	for (; at != &c->reads; at = at->next)
		client_read_cancel(
			list_entry(at, struct read_state, link)->read);
}
