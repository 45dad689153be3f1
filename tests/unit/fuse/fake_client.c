#include "fake_client.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "client/calls/certify.h"
#include "client/names/shared_names.h"
#include "client/operations.h"
#include "client/read/expect.h"
#include "client/read/granted.h"

struct client {
	struct loop *loop;
	int granted, broken;
	bool has_session;
};

bool fake_replaced;
static struct client_grant grants[2];
static uint64_t asked;

/* A request on its way: `private` of call, read and open. */
struct fake {
	struct client *client;
	struct timer timer;
	bool cancelled, held;
	void *of; /* what it is a part of */
	const struct rpc_method *method;
	uint64_t id, after;
	uint32_t next;
	char *text;
};

void fake_bytes(uint64_t id, uint64_t offset, void *buf, size_t len)
{
	uint8_t *out = buf;
	uint64_t x;
	size_t i;

	for (i = 0; i < len; i++, offset++) {
		x = (id << 40) + offset / 8 + 1;
		x *= UINT64_C(0x9e3779b97f4a7c15);
		x ^= x >> 29;
		x *= UINT64_C(0xbf58476d1ce4e5b9);
		out[i] = (uint8_t)(x >> (8 * (offset % 8)));
	}
}

static uint64_t length_of(uint64_t id)
{
	if (id >= FAKE_WIDE_FIRST)
		return 1;
	if (id >= FAKE_SMALL)
		return 10000 + id - FAKE_SMALL;
	return id == FAKE_BIG || id == FAKE_SLOW || id == FAKE_GRANTED ||
			       id == FAKE_BROKEN
		       ? FAKE_BIG_LEN
		       : 4096;
}

static struct attr attr_of(uint64_t id)
{
	struct attr a = {
		.id = id,
		.mode = S_IFREG | 0644,
		.length = length_of(id),
		.mtime_ns = UINT64_C(1700000000123456789),
		.uid = 12,
		.gid = 34,
	};

	if (id == FAKE_ASKED)
		a.length = asked;
	if (id == 1 || id == FAKE_SUB || id == FAKE_WIDE) {
		a.mode = S_IFDIR | 0755;
		a.length = 0;
	} else if (id == FAKE_LINK) {
		a.mode = S_IFLNK | 0777;
		a.target.ptr = "big";
		a.target.len = 3;
	}
	return a;
}

static const struct top {
	const char *name;
	uint64_t id;
} tops[] = {
	{ "big", FAKE_BIG },           { "held", FAKE_HELD },
	{ "link", FAKE_LINK },         { "gone", FAKE_GONE },
	{ "slow", FAKE_SLOW },         { "lost", FAKE_LOST },
	{ "granted", FAKE_GRANTED },   { "broken", FAKE_BROKEN },
	{ "stuck", FAKE_STUCK },       { "sub", FAKE_SUB },
	{ "wide", FAKE_WIDE },         { "asked", FAKE_ASKED },
	{ "replaced", FAKE_REPLACED },
};

/* Child `i` of a directory; 0 at the end. */
static uint64_t child(uint64_t dir, size_t i, char name[32])
{
	if (dir == 1 && i < ARRAY_SIZE(tops)) {
		strcpy(name, tops[i].name);
		return tops[i].id;
	}
	if (dir == FAKE_SUB && i < 7) {
		snprintf(name, 32, "%zu", i);
		return FAKE_SMALL + i;
	}
	if (dir == FAKE_WIDE && i < FAKE_WIDE_N) {
		snprintf(name, 32, "file-%05zu", i);
		return FAKE_WIDE_FIRST + i;
	}
	return 0;
}

static void list(struct cluster_call *call, struct fake *f)
{
	enum { PAGE = 700 }; /* the server's limit, less than was asked for */
	static struct dirent entries[PAGE];
	static char names[PAGE][32];
	struct list_reply p = { .id = f->id, .parent = 1, .change = 5 };
	struct {
		size_t i, n;
	} at = { 0, 0 };
	bool found = f->after == 0;
	char name[32];
	uint64_t id;

	for (; (id = child(f->id, at.i, name)); at.i++) {
		if (found && at.n == PAGE) {
			p.more = true;
			break;
		}
		if (found) {
			strcpy(names[at.n], name);
			entries[at.n] = (struct dirent){
				.name = { names[at.n], strlen(name) },
				.attr = attr_of(id),
			};
			at.n++;
		}
		found = found || id == f->after;
	}
	p.entries.at = entries;
	p.entries.n = at.n;
	call->done(call, found ? 0 : -ESTALE, found ? &p : NULL);
}

/* In "wide" with the name behind it, if that is wanted. */
static void lookup(struct cluster_call *call, struct fake *f)
{
	struct lookup_reply l = { .change = 5 };
	char name[32];
	struct dirent next = { .name = { name, 0 } };
	uint64_t id;
	size_t i = 0;

	while ((id = child(f->id, i++, name)) && strcmp(name, f->text) != 0)
		;
	l.attr = attr_of(id);
	if (id && f->next && f->id == FAKE_WIDE && child(f->id, i, name)) {
		next.attr = attr_of(child(f->id, i, name));
		next.name.len = strlen(name);
		l.next.at = &next;
		l.next.n = 1;
	}
	call->done(call, id ? 0 : -ENOENT, id ? &l : NULL);
}

static void answer(struct cluster_call *call, struct fake *f)
{
	struct getattr_reply g = { 0 };
	static const uint32_t holders[] = { 9 };
	struct stat_reply s = { 0 };
	struct file_reply file = { 0 };
	const struct mount_info infos[] = {
		{ .id = 3, .path = { "/mnt/one", 8 } },
		{ .id = 7, .path = { "/mnt/two", 8 } },
	};
	const struct mounts_reply mounts = { .mounts = { infos, 2 } };
	const struct space_reply space = { .capacity = 100 << 20,
					   .used = 30 << 20,
					   .inodes = 1234 };

	switch (f->method->number) {
	case MASTER_CALL_lookup:
		asked++;
		lookup(call, f);
		break;
	case MASTER_CALL_getattr:
		g.attr = attr_of(f->id);
		call->done(call,
			   f->id == FAKE_GONE || (f->id == FAKE_REPLACED &&
						  fake_replaced)
				   ? -ESTALE
				   : 0,
			   &g);
		break;
	case MASTER_CALL_list:
		list(call, f);
		break;
	case MASTER_CALL_stat:
		f->id = strcmp(f->text, "/sub") == 0             ? FAKE_SUB
			: strcmp(f->text, "/mnt/two/a/big") == 0 ? FAKE_BIG
								 : 0;
		s.attr = attr_of(f->id);
		s.attr.version.ptr = "\"etag\"";
		s.attr.version.len = 6;
		s.uri.ptr = "s3://b/a/big";
		s.uri.len = 12;
		s.holders.at = holders;
		s.holders.n = 1;
		call->done(call, f->id ? 0 : -ENOENT, &s);
		break;
	case MASTER_CALL_file:
		file.file.mount = 7;
		file.file.path.ptr = "a/big";
		file.file.path.len = 5;
		call->done(call, f->id == FAKE_SUB ? -EISDIR : 0, &file);
		break;
	case MASTER_CALL_space:
		call->done(call, 0, &space);
		break;
	case MASTER_CALL_renew: /* No reply has a lease, so each lasts a TTL. */
		call->done(call, 0, &(struct renew_reply){ 0 });
		break;
	case MASTER_CALL_mounts:
		call->done(call, 0, &mounts);
		break;
	default:
		abort();
	}
}

const char *client_host(const struct client *)
{
	return "here";
}

bool client_is_restricted(const struct client *)
{
	return false;
}

bool client_is_user(const struct client *)
{
	return false;
}

bool client_is_revoked(const struct client *)
{
	return false;
}

static struct fake *fake_new(struct client *c, void *of)
{
	struct fake *f = mem_alloc(sizeof(*f));

	f->client = c;
	f->of = of;
	list_init(&f->timer.link);
	return f;
}

static void fake_free(struct fake *f)
{
	free(f->text);
	free(f);
}

static void fake_cancel(struct fake *f, timer_fn fire)
{
	f->cancelled = true;
	loop_timer_stop(&f->timer);
	loop_timer_start(f->client->loop, &f->timer, 0, fire);
}

static void on_call(struct timer *t)
{
	struct fake *f = container_of(t, struct fake, timer);
	struct cluster_call *call = f->of;

	if (f->cancelled)
		call->done(call, -ECANCELED, NULL);
	else
		answer(call, f);
	fake_free(f);
}

/* explain, of a worker that has a part. */
static void on_worker_call(struct timer *t)
{
	struct fake *f = container_of(t, struct fake, timer);
	struct cluster_call *call = f->of;
	const struct explain_reply p = { .present = 5 };

	call->done(call, 0, &p);
	fake_free(f);
}

void client_run(struct client *c, struct cluster_call *call,
		struct client_operation operation, cluster_done_fn done)
{
	struct fake *f = fake_new(c, call);
	uint64_t held_ms = 0;

	call->request = (void *)f; /* its private part is ours here */
	call->done = done;
	f->method = operation.method;
	if (operation.worker) {
		assert(operation.worker == 9 &&
		       f->method == RPC_WORKER_METHOD(explain));
		loop_timer_start(c->loop, &f->timer, 0, on_worker_call);
		return;
	}
	if (f->method->number == MASTER_CALL_lookup) {
		f->id = operation.request.lookup.parent;
		f->next = operation.request.lookup.next;
		f->text = mem_strn(operation.request.lookup.name.ptr,
				   operation.request.lookup.name.len);
	} else if (f->method->number == MASTER_CALL_getattr) {
		f->id = operation.request.getattr.id;
	} else if (f->method->number == MASTER_CALL_file) {
		f->id = operation.request.file.id;
	} else if (f->method->number == MASTER_CALL_list) {
		f->id = operation.request.list.id;
		f->after = operation.request.list.after;
	} else if (f->method->number == MASTER_CALL_stat) {
		f->text = mem_strn(operation.request.stat.path.ptr,
				   operation.request.stat.path.len);
	} else if (f->method->number == MASTER_CALL_renew) {
		if (c->has_session && !operation.request.renew.leave_ms)
			held_ms = LEASE_MS / 10;
		c->has_session = true;
	}
	loop_timer_start(c->loop, &f->timer, held_ms, on_call);
}

uint64_t client_in_use_ms(const struct client *)
{
	return CLIENT_IN_USE_MS;
}

void client_note_use(struct client *, struct client_file)
{
}

void client_in_use(struct client *, const struct client_file *, size_t)
{
}

void client_set_open_files(struct client *, bool (*)(void *, uint64_t), void *)
{
}

void client_keep_tree(struct client *, uint64_t)
{
}

void client_opened(struct client *, const struct client_file *, size_t)
{
}

void client_store_tickets(struct client *, void *, size_t)
{
}

uint64_t client_keep_ticket(struct client *, uint64_t, uint64_t saved)
{
	return saved;
}

void client_certify(struct client *, struct cluster_call *, schema_bytes,
		    const struct principal *, cluster_done_fn)
{
	abort(); /* No program of these tests asks for a certificate. */
}

void client_hurry(struct cluster_call *)
{
}

void client_cancel(struct cluster_call *call)
{
	fake_cancel((void *)call->request, on_call);
}

static ssize_t fill(struct client_read *read)
{
	uint64_t length = length_of(read->id);
	size_t n = read->len;

	if (read->id == FAKE_GONE)
		return ERR_CHANGED;
	if (read->id == FAKE_LOST)
		return -ETIMEDOUT;
	if (read->offset >= length)
		return 0;
	if (n > length - read->offset)
		n = length - read->offset;
	if (!read->buf)
		read->buf = read->get_buffer(read);
	fake_bytes(read->id, read->offset, read->buf, n);
	return (ssize_t)n;
}

static void on_read(struct timer *t)
{
	struct fake *f = container_of(t, struct fake, timer);
	struct client_read *read = f->of;

	read->done(read, f->cancelled ? -ECANCELED : fill(read));
	fake_free(f);
}

void client_read(struct client *c, struct client_read *read,
		 client_read_fn done)
{
	struct fake *f = fake_new(c, read);

	read->done = done;
	read->state = f;
	if (read->id != FAKE_HELD)
		loop_timer_start(c->loop, &f->timer,
				 read->id == FAKE_SLOW ? 20 : 0, on_read);
}

bool client_is_far(struct client *, uint64_t)
{
	return false;
}

bool client_home_is_near(struct client *, uint64_t, uint64_t)
{
	return false;
}

bool client_read_can_open(struct client *, uint64_t, uint64_t)
{
	return false;
}

void client_opens_without_replica(struct client *, uint64_t, uint64_t)
{
}

bool client_reads_locally(const struct client *, uint64_t)
{
	return false;
}

void client_follow_twin(struct client *, const struct client_read *)
{
}

void client_read_cancel(struct client_read *read)
{
	fake_cancel(read->state, on_read);
}

static void on_open(struct timer *t)
{
	struct fake *f = container_of(t, struct fake, timer);
	struct client_open *open = f->of;

	open->done(open, f->cancelled            ? -ECANCELED
			 : open->id == FAKE_GONE ? -ESTALE
						 : 0);
	fake_free(f);
}

void client_open(struct client *c, struct client_open *open,
		 client_open_fn done)
{
	struct fake *f = fake_new(c, open);

	open->done = done;
	open->call.request = (void *)f;
	if (open->id != FAKE_STUCK)
		loop_timer_start(c->loop, &f->timer, 0, on_open);
}

static void on_ahead(struct task *t)
{
	struct client_ahead *a =
		container_of(t, struct client_ahead, call.task);

	a->done(a);
}

void client_fetch_ahead(struct client *c, struct client_ahead *ahead,
			client_ahead_fn done)
{
	ahead->done = done;
	loop_post(c->loop, &ahead->call.task, on_ahead);
}

void client_ahead_cancel(struct client_ahead *)
{
}

void client_expect_reads(struct client *, uint64_t, uint64_t, uint64_t)
{
}

void client_open_cancel(struct client_open *open)
{
	fake_cancel((void *)open->call.request, on_open);
}

struct client_grant *client_grant_get(struct client *, uint64_t id)
{
	struct client_grant *g = &grants[id == FAKE_BROKEN];

	if (id != FAKE_GRANTED && id != FAKE_BROKEN)
		return NULL;
	g->refs++;
	return g;
}

bool client_grant_open(struct client *c, uint64_t id)
{
	return client_grant_get(c, id) != NULL;
}

struct client_grant *client_grant_share(struct client *c, uint64_t id)
{
	return client_grant_get(c, id);
}

bool client_grant_is_trusted(const struct client *, const struct client_grant *)
{
	return true;
}

bool client_grant_ask(struct client *, struct client_grant_ask *)
{
	return false;
}

void client_grant_late(struct client *, const struct client_read *)
{
}

/* So a mountpoint over this double has one loop. */
bool client_knows_workers(struct client *)
{
	return false;
}

struct client *client_twin(const struct client *, struct loop *,
			   const char *const *)
{
	abort();
}

struct client *fake_client_new(struct loop *loop)
{
	struct client *c = mem_alloc(sizeof(*c));
	char *bytes = mem_alloc(FAKE_BIG_LEN);

	c->loop = loop;
	for (size_t i = 0; i < ARRAY_SIZE(grants); i++)
		grants[i] = (struct client_grant){
			.worker = 1,
			.fd = memfd_create("granted", MFD_CLOEXEC),
			.refs = 1,
		};
	fake_bytes(FAKE_GRANTED, 0, bytes, FAKE_BIG_LEN);
	if (write(grants[0].fd, bytes, FAKE_BIG_LEN) != FAKE_BIG_LEN)
		abort();
	free(bytes);
	return c;
}

/* This cluster has no workers that serve names, so the leader answers. */

struct shared_names *shared_names_new(struct client *, struct leases *,
				      struct names *)
{
	return NULL;
}

void shared_names_close(struct shared_names *)
{
}

bool shared_names_run(struct shared_names *, struct cluster_call *,
		      const struct client_operation *, cluster_done_fn)
{
	return false;
}

bool shared_names_answered(const struct cluster_call *)
{
	return false;
}
