/*
 * Sends a lookup or a listing to the home of its page (shared_names.h).  The
 * `getattr` for a symbolic link's target becomes a lookup of the link's name.
 *
 * A reply is used only if it is *current*: this session has joined its share,
 * holds a valid lease, and has heard of no later change to the directory's
 * pages.  The entries are then true at the last position that the session has
 * heard of, and every later change will be reported.
 *
 * A query may take several calls: to join the share, to learn the splits, to
 * have an old page replaced, and to get a subdirectory's attributes.  All use
 * the caller's struct cluster_call, so the caller can cancel at any time.
 */
#include "client/names/shared_names.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "client/internal.h"
#include "client/names/shared_dirs.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "wire/name_order.h"

enum {
	/* In a small cluster, so many calls go to the leader first. */
	FIRST_CALLS = 8,
	/* Sharing costs one more round trip for each page.  So it starts with
	 * this many mountpoints, and only for lookups.  If they ask a worker in
	 * vain, their next CALLS_AFTER_DETOUR calls go to the leader. */
	FEW_MOUNTPOINTS = 3,
	CALLS_AFTER_DETOUR = 100,
	CALLS_MAX = 10,   /* for one query */
	LOADING_MAX = 60, /* further ones while the storage is listed */
	ANSWER_MS = 10000,

	/* How long the leader is asked after a refusal or a failure. */
	NOT_NOW_MS = 500,
	NEVER_MS = 600000,
	FAILED_MS = 5000,

	/* The lookups that earn a page.  Each of N nodes uses one name in N, so
	 * the price rises with their number. */
	PRICE_MIN = 3,
	PRICE_PER_NODE = 4,
	PRICE_MAX = 64,
	COUNTED_MS = 60000, /* At the highest price, lookups count this long. */
};

struct shared_names {
	struct client *client;
	struct leases *leases; /* NULL once it is closed */
	struct names *names;
	unsigned refs;
	unsigned leader_calls; /* that come before the next query */
	struct map joined;     /* struct joined, by mount */
	struct map failed; /* by worker: the time until which it is avoided */
	struct shared_dirs dirs;
};

struct joined {
	uint64_t share, since;
	uint64_t epoch; /* of struct lease_sharing */
};

/* What decides whether a page is current. */
struct page_origin {
	uint64_t dir, share, position;
	uint32_t mount;
};

struct query {
	struct shared_names *s;
	cluster_done_fn done;
	struct client_operation operation; /* its name is in `text` */
	uint64_t session, dir;
	schema_bytes name;
	enum names_wanted wanted;
	unsigned calls, loading;

	uint32_t mount;       /* of the last reply, or 0 */
	uint32_t part, parts; /* of the last call */
	uint64_t epoch;       /* when `join_share` was sent */
	/* With NAMES_NONE: the page in which the lookup has found `dir`. */
	struct page_origin parent;
	char text[PATH_NAME_MAX];
};

struct shared_names *shared_names_new(struct client *client,
				      struct leases *leases,
				      struct names *names)
{
	struct shared_names *s = mem_alloc(sizeof(*s));

	s->client = client;
	s->leases = leases;
	s->names = names;
	s->refs = 1;
	s->leader_calls = FIRST_CALLS;
	map_init(&s->joined);
	map_init(&s->failed);
	shared_dirs_init(&s->dirs);
	return s;
}

static void shared_names_put(struct shared_names *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	if (--s->refs)
		return;
	while ((slot = map_next(&s->joined, &at)))
		free(slot->value);
	map_close(&s->joined);
	map_close(&s->failed);
	shared_dirs_close(&s->dirs);
	free(s);
}

void shared_names_close(struct shared_names *s)
{
	if (!s)
		return;
	s->leases = NULL;
	shared_names_put(s);
}

static uint64_t now_ms(const struct shared_names *s)
{
	return loop_now_ms(s->client->loop);
}

static bool has_few_mountpoints(const struct shared_names *s)
{
	return leases_sharing(s->leases).mountpoints <= FEW_MOUNTPOINTS;
}

static bool reads_link(const struct query *q)
{
	return q->operation.method == RPC_MASTER_METHOD(getattr);
}

static const struct joined *joined_share(const struct shared_names *s,
					 uint32_t mount)
{
	const struct joined *j = map_get(&s->joined, mount);

	return j && j->epoch == leases_sharing(s->leases).epoch ? j : NULL;
}

static bool is_current(const struct shared_names *s, struct page_origin o)
{
	const struct joined *j = joined_share(s, o.mount);

	return j && j->share == o.share && o.position >= j->since &&
	       o.position >= leases_pages_changed(s->leases, o.dir);
}

/* ---- the end of a query ---- */

static void query_free(struct query *q)
{
	shared_names_put(q->s);
	free(q);
}

static void query_finish(struct cluster_call *call, struct query *q, int code,
			 const void *reply)
{
	q->done(call, code, reply);
	query_free(q);
}

static void query_ask_leader(struct cluster_call *call, struct query *q)
{
	if (q->calls && q->s->leases && has_few_mountpoints(q->s))
		q->s->leader_calls = CALLS_AFTER_DETOUR;
	client_run(q->s->client, call, q->operation, q->done);
	query_free(q);
}

static void query_refused(struct cluster_call *call, struct query *q,
			  uint64_t ms)
{
	shared_dirs_use(&q->s->dirs, q->dir, q->part)->refused_until_ms =
		now_ms(q->s) + ms;
	query_ask_leader(call, q);
}

/* Returns true if the query has ended instead of using a reply. */
static bool query_is_over(struct cluster_call *call, struct query *q, int code)
{
	if (code == -ECANCELED)
		query_finish(call, q, code, NULL);
	else if (code || !q->s->leases ||
		 !leases_sharing(q->s->leases).position)
		query_ask_leader(call, q);
	else
		return false;
	return true;
}

/* ---- asking ---- */

/* Counts a lookup. */
static bool earns_page(const struct shared_names *s, struct part_use *u)
{
	uint64_t price = (uint64_t)PRICE_PER_NODE *
			 leases_sharing(s->leases).mountpoints;

	if (has_few_mountpoints(s))
		price = PRICE_MIN;
	if (price >= PRICE_MAX) {
		price = PRICE_MAX;
		if (now_ms(s) - u->counted_ms > COUNTED_MS)
			u->lookups = 0;
	}
	if (!u->lookups++)
		u->counted_ms = now_ms(s);
	if (!u->names || u->lookups < PRICE_MIN ||
	    u->lookups < price * u->names / SHARE_PAGE ||
	    names_are_thrashing(s->names))
		return false;
	/* The other pages of a large part follow soon. */
	u->lookups = u->names > SHARE_PAGE ? u->lookups - PRICE_MIN : 0;
	return true;
}

/* Returns 0 if no worker should be asked. */
static uint32_t choose_worker(const struct shared_names *s,
			      struct block_id part)
{
	const struct peer_set *set = &s->client->cluster.set;
	uint32_t home;
	const struct peer *p =
		set->live.n ? peer_set_choose(set, part, 0, &home) : NULL;

	return p && !p->away &&
			       now_ms(s) >=
				       (uintptr_t)map_get(&s->failed, p->id)
		       ? p->id
		       : 0;
}

static void on_names(struct cluster_call *call, int code, const void *reply);

static void query_ask_worker(struct cluster_call *call, struct query *q)
{
	struct shared_names *s = q->s;
	const struct joined *j = joined_share(s, q->mount);
	struct names_request req = {
		.dir = q->dir,
		.wanted = q->wanted,
		.name = q->name,
		.share = j ? j->share : 0,
		.position = leases_pages_changed(s->leases, q->dir),
	};
	const struct part part = shared_dirs_route(&s->dirs, &req);
	struct part_use *use = shared_dirs_use(&s->dirs, q->dir, part.index);
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = choose_worker(
			s, (struct block_id){ q->dir, part.index }),
		.once = true,
		.yields = true,
		.answer_ms = timeout_scaled(ANSWER_MS),
		.context = q,
	};

	if (!how.worker || now_ms(s) < use->refused_until_ms ||
	    q->calls >= CALLS_MAX + q->loading) {
		query_ask_leader(call, q);
		return;
	}
	if (!q->calls++ && q->wanted == NAMES_ONE && !reads_link(q) &&
	    earns_page(s, use))
		req.wanted = q->wanted = NAMES_AROUND;
	if (j && req.position < j->since)
		req.position = j->since;
	req.after = part.after;
	req.until = part.until;
	q->part = part.index;
	q->parts = part.count;
	cluster_send(&s->client->cluster, call, &how, RPC_WORKER_METHOD(names),
		     &req, on_names);
}

/* A reply from before the last change of the epoch counts for nothing. */
static void on_joined(struct cluster_call *call, int code, const void *reply)
{
	struct query *q = call->how.context;
	const struct join_share_reply *r = reply;
	struct joined j;

	if (query_is_over(call, q, code))
		return;
	if (!r->share) {
		query_refused(call, q, NOT_NOW_MS);
		return;
	}
	j = (struct joined){ r->share, r->since, q->epoch };
	free(map_put(&q->s->joined, q->mount, mem_copy(&j, sizeof(j))));
	query_ask_worker(call, q);
}

static void query_join(struct cluster_call *call, struct query *q)
{
	const struct cluster_call_options how = { .once = true, .context = q };
	const struct join_share_request req = { q->session, q->mount };

	q->epoch = leases_sharing(q->s->leases).epoch;
	cluster_send(&q->s->client->cluster, call, &how,
		     RPC_MASTER_METHOD(join_share), &req, on_joined);
}

/* ---- using a current reply ---- */

static bool lacks_attrs(const struct dirent *e)
{
	return (e->attr.flags & ATTR_TIME_PENDING) != 0;
}

static void finish_listing(struct cluster_call *call, struct query *q,
			   const struct names_reply *r)
{
	struct list_reply page = {
		.entries = r->entries,
		.more = r->more,
		.id = q->dir,
		.parent = r->parent,
		.change = r->position,
		.leased = leases_sharing(q->s->leases).position,
		.mtime_ns = r->attr.mtime_ns,
	};

	for (size_t i = 0; i < r->entries.n; i++)
		page.transient_dirs |= lacks_attrs(&r->entries.at[i]);
	query_finish(call, q, 0, &page);
}

/* An id of 0 is a missing name, which may be cached only briefly. */
static void finish_lookup(struct cluster_call *call, struct query *q,
			  const struct attr *a)
{
	const uint64_t position = leases_sharing(q->s->leases).position;
	const struct lookup_reply reply = { .attr = *a,
					    .change = a->id ? position : 0,
					    .leased = position };

	query_finish(call, q, 0, &reply);
}

static void finish_link(struct cluster_call *call, struct query *q,
			const struct dirent *e)
{
	struct getattr_reply reply = {
		.leased = leases_sharing(q->s->leases).position,
		.parent = q->dir,
	};

	if (!e || e->attr.id != q->operation.request.getattr.id) {
		query_ask_leader(call, q);
		return;
	}
	reply.attr = e->attr;
	query_finish(call, q, 0, &reply);
}

/* Keeps a reply of the leader that is ahead of the invalidations. */
static void store_page(struct shared_names *s, uint64_t dir,
		       schema_dirent_array entries)
{
	const uint64_t position = leases_sharing(s->leases).position;
	struct lease_stamp stamp;
	struct known_name k;

	for (size_t i = 0; i < entries.n; i++) {
		const struct dirent *e = &entries.at[i];

		if (lacks_attrs(e))
			continue;
		stamp = leases_stamp_entry(s->leases, dir, &e->attr, position,
					   true);
		if (names_peek(s->names, dir, e->name, &k) &&
		    k.stamp.position > stamp.position)
			continue;
		names_put_ahead(s->names, dir, e, stamp);
		metric_add(METRIC_metadata_prefetched, 1);
	}
}

static void use_entries(struct cluster_call *call, struct query *q,
			const struct names_reply *r, struct page_origin origin)
{
	struct part_use *use = shared_dirs_use(&q->s->dirs, q->dir, q->part);
	const struct dirent *e = NULL;

	use->names = r->names / q->parts;
	if (q->wanted == NAMES_AROUND)
		store_page(q->s, q->dir, r->entries);
	for (size_t i = 0; i < r->entries.n && !e; i++)
		if (!name_order(r->entries.at[i].name, q->name))
			e = &r->entries.at[i];
	if (!e && use->lookups)
		use->lookups--; /* A stored page would not have saved this one.
				 */
	if (reads_link(q)) {
		finish_link(call, q, e);
	} else if (!e && r->missing_ms) {
		finish_lookup(call, q, &(struct attr){ 0 });
	} else if (!e) {
		query_ask_leader(call, q);
	} else if (!lacks_attrs(e)) {
		finish_lookup(call, q, &e->attr);
	} else {
		q->parent = origin;
		q->dir = e->attr.id;
		q->wanted = NAMES_NONE;
		q->name.len = q->mount = 0;
		query_ask_worker(call, q);
	}
}

/* Whether it has a version that is gone, of which the report is on its way. */
static bool has_stale_entry(const struct shared_names *s,
			    const struct names_reply *r)
{
	for (size_t i = 0; i < r->entries.n; i++)
		if (leases_was_invalidated(s->leases, r->entries.at[i].attr.id))
			return true;
	return false;
}

static void use_reply(struct cluster_call *call, struct query *q,
		      const struct names_reply *r)
{
	const struct page_origin origin = { q->dir, r->share, r->position,
					    r->mount };
	struct shared_names *s = q->s;

	q->mount = r->mount;
	if (r->splits.n)
		shared_dirs_set_splits(&s->dirs, q->dir, r);
	if (!joined_share(s, r->mount))
		query_join(call, q);
	else if (r->splits.n || !is_current(s, origin))
		query_ask_worker(call, q);
	else if (has_stale_entry(s, r) ||
		 (q->wanted == NAMES_NONE && !is_current(s, q->parent)))
		query_ask_leader(call, q);
	else if (q->wanted == NAMES_NONE)
		finish_lookup(call, q, &r->attr);
	else if (q->wanted == NAMES_AFTER)
		finish_listing(call, q, r);
	else
		use_entries(call, q, r, origin);
}

static void on_names(struct cluster_call *call, int code, const void *reply)
{
	struct query *q = call->how.context;
	const struct names_reply *r = reply;
	const uintptr_t until_ms = now_ms(q->s) + FAILED_MS;

	if (code && code != -ECANCELED)
		/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
		map_put(&q->s->failed, call->worker, (void *)until_ms);
	if (query_is_over(call, q, code))
		return;
	if (r->result == SHARE_READY)
		use_reply(call, q, r);
	else if (r->result == SHARE_LOADING && q->loading++ < LOADING_MAX)
		query_ask_worker(call, q);
	else
		query_refused(call, q,
			      r->result == SHARE_NEVER ? NEVER_MS : NOT_NOW_MS);
}

/* ---- the start ---- */

/* A worker can continue a listing only from a name. */
static bool is_plain_listing(const struct client_operation *operation)
{
	const struct list_request *l = &operation->request.list;

	return operation->method == RPC_MASTER_METHOD(list) &&
	       operation->may_refer && l->transient_dirs && !l->path.len &&
	       !l->limit && !l->refresh && !l->known && !l->renames_after &&
	       (!l->after || l->after_name.len);
}

static bool is_worth_trying(struct shared_names *s, uint64_t dir)
{
	const struct lease_sharing sharing = leases_sharing(s->leases);
	struct known_name k;

	if (sharing.mountpoints < FEW_MOUNTPOINTS || !sharing.position ||
	    (names_get_id(s->names, dir, &k) && (k.attr.flags & ATTR_WRITABLE)))
		return false;
	if (!client_knows_workers(s->client))
		return false;
	if (!s->leader_calls || sharing.mountpoints >= SHARE_CROWD)
		return true;
	s->leader_calls--;
	return false;
}

/* Returns NULL if the leader should be asked. */
static struct query *query_new(struct shared_names *s, uint64_t session,
			       uint64_t dir, schema_bytes name)
{
	struct query *q;

	if (!session || name.len > PATH_NAME_MAX || !is_worth_trying(s, dir))
		return NULL;
	q = mem_alloc(sizeof(*q));
	q->s = s;
	q->session = session;
	q->dir = dir;
	q->name = (schema_bytes){ q->text, name.len };
	if (name.len)
		memcpy(q->text, name.ptr, name.len);
	s->refs++;
	return q;
}

static struct query *query_for_link(struct shared_names *s,
				    const struct getattr_request *req)
{
	struct query *q = NULL;
	struct known_name k;
	uint64_t dir;
	char *name;

	if (!names_get_id(s->names, req->id, &k) || !S_ISLNK(k.attr.mode))
		return NULL;
	name = names_copy_name(s->names, req->id, &dir);
	if (name[0])
		q = query_new(s, req->session, dir,
			      (schema_bytes){ name, strlen(name) });
	free(name);
	return q;
}

bool shared_names_run(struct shared_names *s, struct cluster_call *call,
		      const struct client_operation *operation,
		      cluster_done_fn done)
{
	const struct lookup_request *lookup = &operation->request.lookup;
	const struct list_request *list = &operation->request.list;
	const bool looks_up = operation->method == RPC_MASTER_METHOD(lookup);
	const bool lists = is_plain_listing(operation);
	struct query *q = NULL;

	if (!s)
		return false;
	if (looks_up)
		q = query_new(s, lookup->session, lookup->parent, lookup->name);
	else if (lists && !has_few_mountpoints(s))
		q = query_new(s, list->session, list->id, list->after_name);
	else if (operation->method == RPC_MASTER_METHOD(getattr))
		q = query_for_link(s, &operation->request.getattr);
	if (!q)
		return false;
	q->done = done;
	q->operation = *operation;
	q->wanted = lists ? NAMES_AFTER : NAMES_ONE;
	if (looks_up)
		q->operation.request.lookup.name = q->name;
	else if (lists)
		q->operation.request.list.after_name = q->name;
	query_ask_worker(call, q);
	return true;
}

bool shared_names_answered(const struct cluster_call *call)
{
	return call->method == RPC_WORKER_METHOD(names);
}
