/*
 * Makes the lookups and reads of one node's share of a shuffled epoch, with the
 * caches and in the order of the fuse process.  The files are those of the
 * bucket in lib/scale_cluster.py.
 */

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "client/names/name_prefetch.h"
#include "client/names/shared_names.h"
#include "emulator.h"

enum { ROOT = 1, DIR_FILES = 1000, NEXT = 16, RUNNING_MAX = 16 };

struct reader {
	struct list link; /* while it waits for its turn */
	struct client *client;
	struct leases *leases;
	uint64_t session;
	struct names names;
	struct name_prefetch *prefetch;
	struct shared_names *shared;

	struct epoch epoch;
	uint64_t next; /* the place of its next file in the order of all */
	char path[64];
	const char *rest; /* of the path */
	uint64_t dir;     /* the part that is resolved */
	struct cluster_call call;
	bool must_read;
	struct client_read read;
	char bytes[EMULATED_FILE_BYTES];
};

/* One process cannot keep up with all its nodes at once. */
static struct list waiting = { &waiting, &waiting };
static unsigned running;

struct reader *reader_new(struct client *client, struct leases *leases,
			  uint64_t session)
{
	struct reader *r = mem_alloc(sizeof(*r));

	r->client = client;
	r->leases = leases;
	r->session = session;
	names_init(&r->names,
		   &(struct region_options){ .memory = NAMES_MEMORY });
	r->prefetch = name_prefetch_new(&(struct name_prefetch_options){
		.client = client,
		.leases = leases,
		.session = session,
		.names = &r->names,
	});
	r->shared = shared_names_new(client, leases, &r->names);
	return r;
}

/* A permutation of the numbers below `files`. */
static uint64_t epoch_file(const struct epoch *e, uint64_t place)
{
	const unsigned bits = 64 - (unsigned)__builtin_clzll(e->files);

	do {
		for (unsigned round = 0; round < 4; round++) {
			place = (place + e->seed) *
				UINT64_C(0x9e3779b97f4a7c15);
			place &= (UINT64_C(1) << bits) - 1;
			place ^= place >> (bits + 1) / 2;
		}
	} while (place >= e->files);
	return place;
}

static bool reader_next_file(struct reader *r)
{
	uint64_t file;

	if (r->next >= r->epoch.to)
		return false;
	file = epoch_file(&r->epoch, r->next);
	r->next += r->epoch.nodes;
	snprintf(r->path, sizeof(r->path), "s3/%s/%05u/image-%06u.png",
		 r->epoch.tree, (unsigned)(file / DIR_FILES),
		 (unsigned)(file % DIR_FILES));
	r->rest = r->path;
	r->dir = ROOT;
	r->must_read = r->epoch.reads;
	command_count(1);
	return true;
}

static void reader_enter(struct reader *r, uint64_t id)
{
	r->dir = id;
	r->rest += strcspn(r->rest, "/");
	r->rest += *r->rest == '/';
}

static void on_lookup(struct cluster_call *call, int code, const void *reply);
static void on_read(struct client_read *read, ssize_t n);

static void reader_read(struct reader *r)
{
	r->must_read = false;
	r->read = (struct client_read){
		.id = r->dir,
		.length = sizeof(r->bytes),
		.buf = r->bytes,
		.len = sizeof(r->bytes),
		.opens = true,
	};
	client_read(r->client, &r->read, on_read);
}

/* Returns false at the end of its files, and true if it has made a call. */
static bool reader_run(struct reader *r)
{
	struct client_operation lookup;
	struct known_name k;
	size_t len;

	while (*r->rest || r->must_read || reader_next_file(r)) {
		if (!*r->rest) {
			reader_read(r);
			return true;
		}
		len = strcspn(r->rest, "/");
		if (names_get(&r->names, r->dir, r->rest, len, &k) &&
		    leases_is_valid(r->leases, k.attr.id, k.stamp)) {
			reader_enter(r, k.attr.id);
			continue;
		}
		lookup = client_lookup(r->dir, r->rest, len, NEXT, r->session);
		if (!shared_names_run(r->shared, &r->call, &lookup, on_lookup))
			client_run(r->client, &r->call, lookup, on_lookup);
		return true;
	}
	return false;
}

static void readers_take_turns(struct reader *last)
{
	struct list *l;

	list_push_back(&waiting, &last->link);
	while (running < RUNNING_MAX && (l = list_pop_front(&waiting))) {
		if (reader_run(list_entry(l, struct reader, link)))
			running++;
		else
			command_release();
	}
}

static void on_lookup(struct cluster_call *call, int code, const void *reply)
{
	struct reader *r = container_of(call, struct reader, call);
	const struct lookup_reply *p = reply;
	struct lease_stamp stamp;

	emulator_check(code, &call->err);
	emulator_check(p->attr.id ? 0 : -ENOENT, NULL);
	stamp = leases_stamp_entry(r->leases, r->dir, &p->attr, p->leased,
				   p->change != 0);
	for (size_t i = 0; i < p->next.n; i++)
		names_put_ahead(&r->names, r->dir, &p->next.at[i], stamp);
	names_put(&r->names, r->dir, r->rest, strcspn(r->rest, "/"), &p->attr,
		  stamp);
	if (!shared_names_answered(call))
		name_prefetch_note_lookup(r->prefetch, r->dir, p);
	reader_enter(r, p->attr.id);
	running--;
	readers_take_turns(r);
}

static void on_read(struct client_read *read, ssize_t n)
{
	emulator_check((int)n, &read->err);
	running--;
	readers_take_turns(container_of(read, struct reader, read));
}

void reader_start(struct reader *r, unsigned node, const struct epoch *e)
{
	r->epoch = *e;
	r->next = e->from + node;
	r->rest = "";
	command_hold();
	readers_take_turns(r);
}
