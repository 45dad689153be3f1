/*
 * Serves the `find_object` and `report_claim` calls (wire/objects.h).
 *
 * Each step looks at the path anew.  It replies if a recent answer of the
 * storage matches the file.  Otherwise it gets the next directory or a new
 * answer, and starts over.  If the bytes must come from the storage too, it
 * replies with a claim instead, so that one request gets both.
 *
 * A gateway's guess follows the rules of preloading.  Under a limit of
 * background requests it gets a claim or nothing, since only claims are
 * counted.
 *
 * Failures: after any error the gateway forwards the read.  While a storage is
 * slow, an older answer of this term serves for a fully cached object.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/server_times.h"
#include "master/metadata/own_options.h"
#include "master/serve/serve.h"

enum {
	SLOW_MS = 2000,   /* until an older answer is used */
	CHECK_MS = 10000, /* until the call fails */
	CHECKS_MAX = 2,   /* The first may have begun too early. */
	STEPS_MAX = 128,
	REPORT_MS = 5000, /* until workers have reported what they cache */
	/* The gateway fetches this much before it responds, and a fetch fails
	 * if the version has changed.  So it needs no check before it. */
	ONE_FETCH_BYTES = 4 << 20,
};

struct find_op {
	struct term *term;
	struct rpc_call *call;
	const struct find_object_request *req;
	uint64_t began_us;
	unsigned steps, checks;
	unsigned guesses_max; /* of the mount; 0 unless it limits this call */
	uint64_t last_claim;  /* at its first wait for one, or 0 */
	bool is_overdue, found_change, rechecked;
	struct loader_wait wait;
	struct timer timer;
	struct journal_req journal;
	struct resolve resolve;
};

static void find_step(struct find_op *op);

static struct namespace *tree(const struct find_op *op)
{
	return journal_namespace(op->term->o.journal);
}

/* After a change, no other node may serve the version before it. */
static void find_end(struct find_op *op, int code,
		     const struct find_object_reply *reply)
{
	if (op->found_change)
		sessions_hold_answer(&op->term->sessions, op->call);
	if (code)
		rpc_fail_err(op->call, code, NULL);
	else
		rpc_reply(op->call, reply);
	free(op);
}

static void find_continue(struct find_op *op, int code)
{
	if (code)
		find_end(op, code, NULL);
	else
		find_step(op);
}

/* Workers may not have reported the bytes of a recent claim yet. */
static bool find_lacks_holder(const struct find_op *op,
			      const struct inode_view *v,
			      const struct kept_answer *a)
{
	uint32_t holder;

	return (op->checks ||
		op->began_us >= a->asked_us + REPORT_MS * UINT64_C(1000)) &&
	       v->length &&
	       !holders_get(&op->term->o.reports->holders, v->id, &holder, 1);
}

static void find_reply(struct find_op *op, struct inode_view v,
		       struct kept_answer *a)
{
	struct term *t = op->term;
	uint64_t dirs[OBJECT_DEPTH_MAX];
	char version[VERSION_MAX];
	struct find_object_reply reply = {
		.attr = attr_of(t, &v, version),
		.headers = answer_headers(a),
		.dirs.at = dirs,
		.rechecked = op->rechecked,
		.uncached = find_lacks_holder(op, &v, a),
	};

	if (op->began_us > a->asked_us)
		reply.age_ms = (op->began_us - a->asked_us) / 1000 + 1;
	if (a->listed)
		objects_note_saved(&t->objects, v.parent);
	a->listed = false;
	do {
		reply.leased = lease_on_entry(t, op->req->session, &v);
		dirs[reply.dirs.n++] = v.parent;
	} while (reply.leased && !namespace_get(tree(op), v.parent, &v) &&
		 !v.is_mount_point && reply.dirs.n < OBJECT_DEPTH_MAX);
	if (!v.is_mount_point)
		reply.leased = 0;
	find_end(op, 0, &reply);
}

/* ---- names that need no request ---- */

static void find_on_learned(struct journal_req *req,
			    const struct namespace_result *res)
{
	find_continue(container_of(req, struct find_op, journal), res->code);
}

/* Journals the file of an answer, or a directory if `a` is NULL. */
static int find_learn(struct find_op *op, const struct object_place *at,
		      const struct kept_answer *a)
{
	struct loader *l = &op->term->loader;
	struct found f;
	struct journal_record r = { .type = JOURNAL_learn,
				    .learn = { .dir = at->dir.id,
					       .found = { &f, 1 } } };
	struct storage *storage;
	struct err err;
	int rv = mounts_storage(l->o.mounts, tree(op), at->dir.mount, &storage,
				&err);

	if (!rv && !namespace_is_uncompared(tree(op), at->dir.id, at->name))
		rv = memory_limit_admit_change(&l->memory, &err);
	if (rv)
		return rv;
	f = storage_prefix_entry(storage, at->name);
	if (a) {
		f.mode = S_IFREG | (f.mode & 0666);
		f.length = a->length;
		f.mtime_ns = a->modified_s * 1000000000;
		f.server_time = answer_server_time(a);
		f.version = (schema_bytes){ a->bytes, a->version_len };
	}
	journal_submit(l->o.journal, &r, &op->journal, find_on_learned);
	return 0;
}

/* ---- asking the storage ---- */

static void find_on_resolved(struct resolve *r, int code, const struct err *)
{
	find_continue(container_of(r, struct find_op, resolve), code);
}

static void find_on_checked(struct loader_wait *w, int code, const struct err *)
{
	struct find_op *op = container_of(w, struct find_op, wait);

	loop_timer_stop(&op->timer);
	op->found_change |= w->found.changed || w->found.gone;
	find_continue(op, code == -ENOENT ? 0 : code);
}

static void find_on_overdue(struct timer *t)
{
	struct find_op *op = container_of(t, struct find_op, timer);

	list_remove(&op->wait.link);
	op->is_overdue = true;
	find_step(op);
}

static void find_on_claim_ended(struct loader_wait *w, int, const struct err *)
{
	find_step(container_of(w, struct find_op, wait));
}

/* Claims from after its first wait do not delay a call again. */
static bool find_await_claim(struct find_op *op)
{
	struct objects *o = &op->term->objects;
	const uint64_t last = op->last_claim ? op->last_claim : o->last_claim;

	op->wait.done = find_on_claim_ended;
	if (!objects_await_claim(o, op->req, last, &op->wait))
		return false;
	op->last_claim = last;
	return true;
}

static int find_claim(struct find_op *op, const struct object_place *at)
{
	struct objects *o = &op->term->objects;
	struct find_object_reply reply = { 0 };

	if (op->guesses_max &&
	    objects_count_guesses(o, at->dir.mount) >= op->guesses_max)
		return -EBUSY;
	reply.claim = objects_claim(o, op->req, at->dir.mount);
	find_end(op, 0, &reply);
	return 0;
}

/* Whether no worker has any of the object.  A mountpoint may have read a known
 * file a moment ago, and so may a gateway that has a recent answer. */
static bool find_is_uncached(const struct find_op *op,
			     const struct object_place *at,
			     const struct kept_answer *a)
{
	const uint64_t id = at->entry.id || !a ? at->entry.id : a->id;
	struct inode_view v;
	uint32_t holder;

	if (!at->entry.id &&
	    !namespace_is_uncompared(tree(op), at->dir.id, at->name))
		return true;
	if (!op->req->keys_only || at->path.len < op->req->path.len ||
	    (a && a->asked_us &&
	     op->began_us < a->asked_us + REPORT_MS * UINT64_C(1000)))
		return false;
	return !namespace_get(tree(op), id, &v) && v.length &&
	       !holders_get(&op->term->o.reports->holders, id, &holder, 1);
}

/* The response for all of a long object would be cut off.  The readers that a
 * failed claim has delayed share one check. */
static bool find_may_claim(const struct find_op *op,
			   const struct object_place *at,
			   const struct kept_answer *a)
{
	const struct find_object_request *req = op->req;

	return req->wish == CLAIM_IF_UNCACHED && !op->last_claim &&
	       !op->checks &&
	       !map_get(&op->term->objects.checks, answer_hash(req->path)) &&
	       (!a ||
		MIN(a->length, req->to - req->from) <= OBJECT_CLAIM_BYTES) &&
	       find_is_uncached(op, at, a);
}

static int find_check(struct find_op *op, const struct object_place *at,
		      bool has_fallback)
{
	struct objects *o = &op->term->objects;
	const uint64_t slow_ms = map_get(&o->slow, at->dir.mount) ? 0 : SLOW_MS;

	if (op->is_overdue || op->checks++ == CHECKS_MAX)
		return -ENODATA;
	op->wait.done = find_on_checked;
	objects_check(o, at, op->req->keys_only, &op->wait);
	loop_timer_start(op->term->o.loop, &op->timer,
			 has_fallback ? slow_ms : CHECK_MS, find_on_overdue);
	return 0;
}

/* ---- deciding ---- */

static bool find_is_cached(const struct find_op *op,
			   const struct kept_answer *a)
{
	struct inode_view v;

	return !namespace_get(tree(op), a->id, &v) &&
	       cached_bytes_of(op->term, &v) >= v.length;
}

static bool find_is_recent(const struct find_op *op,
			   const struct kept_answer *a, bool is_cached)
{
	const uint64_t max_age_ms =
		is_cached || op->req->immutable || a->length <= ONE_FETCH_BYTES
			? op->req->max_age_ms
			: MIN(op->req->max_age_ms, OBJECT_PARTIAL_AGE_MS);

	return a->asked_us &&
	       (a->asked_us >= op->began_us ||
		(op->began_us - a->asked_us) / 1000 < max_age_ms);
}

/* Whether the answer is about the file, or about the one that find_learn()
 * would create or bring back. */
static bool find_matches(const struct find_op *op,
			 const struct object_place *at,
			 const struct kept_answer *a)
{
	char version[VERSION_MAX];

	if (!a->headers_len ||
	    (headers_are_of_range(answer_headers(a)) && !op->req->ranged))
		return false;
	if (!at->entry.id)
		return op->req->keys_only &&
		       (!a->id || namespace_is_uncompared(tree(op), at->dir.id,
							  at->name));
	if (server_time_differs(answer_server_time(a),
				server_times_get(tree(op), at->entry.id)))
		return false;
	return (a->id ? a->id == at->entry.file_id
		      : op->req->keys_only && a->length == at->entry.length) &&
	       answer_has_version(
		       a, stored_attr(&at->entry, false, version).version);
}

/* `at` is the object, or a file that has the name of one of its directories. */
static int find_file(struct find_op *op, const struct object_place *at)
{
	struct objects *o = &op->term->objects;
	struct kept_answer *a =
		answers_find(&o->answers, answer_hash(at->path));
	bool is_cached, has_fallback;

	if (a && !a->headers_len && a->id == at->entry.id)
		return -ENODATA;
	if (!a || !find_matches(op, at, a))
		return find_may_claim(op, at, a) ? find_claim(op, at)
						 : find_check(op, at, false);
	if (!a->id)
		a->id = at->entry.id;
	is_cached = find_is_cached(op, a);
	if (is_cached && op->req->is_guess)
		return -EALREADY;
	has_fallback =
		is_cached && a->asked_us && at->entry.id && op->req->max_age_ms;
	if (op->is_overdue && has_fallback) {
		map_put(&o->slow, at->dir.mount, o);
	} else if (!find_is_recent(op, a, is_cached)) {
		if (find_may_claim(op, at, a))
			return find_claim(op, at);
		op->rechecked |= a->asked_us != 0;
		if (is_cached && !map_get(&o->checks, a->path) && !op->checks)
			objects_note_miss(o, at, op->req->max_age_ms);
		return find_check(op, at, has_fallback);
	}
	if (at->path.len < op->req->path.len)
		return -ENOTDIR;
	if (!at->entry.id)
		return find_learn(op, at, a);
	find_reply(op, at->entry, a);
	return 0;
}

/* A directory that was only assumed gives way to an object. */
static bool find_may_be_object(const struct find_op *op,
			       const struct object_place *at)
{
	const struct inode_view *v = &at->entry;

	if (at->is_hidden)
		return false;
	if (!v->id)
		return op->req->keys_only ||
		       !loader_absent(&op->term->loader, &at->dir, at->name.ptr,
				      at->name.len);
	if (S_ISDIR(v->mode))
		return op->req->keys_only &&
		       !namespace_count_children(tree(op), v->id);
	return S_ISREG(v->mode) && v->persistence == PERSISTED &&
	       v->id == v->file_id;
}

/* `at` is a directory of the path that is not known yet. */
static int find_directory(struct find_op *op, const struct object_place *at)
{
	struct term *t = op->term;
	const struct kept_answer *a =
		answers_find(&t->objects.answers, answer_hash(op->req->path));

	if (op->req->keys_only && a && !a->headers_len && !a->id)
		return -ENODATA;
	if ((!a || !a->asked_us) && find_may_claim(op, at, a))
		return find_claim(op, at);
	if (op->req->keys_only)
		return find_learn(op, at, NULL);
	resolve_start(&op->resolve, &t->loader, at->path.ptr, at->path.len,
		      false, find_on_resolved);
	return 0;
}

/* A guess waits for no claim, whose holder fetches the object anyway. */
static int find_admit_guess(struct find_op *op, const struct object_place *at)
{
	const struct term *t = op->term;
	const struct own_options options =
		own_options_of(tree(op), at->dir.mount);

	op->guesses_max = options.background_requests;
	if (!options.preload ||
	    rules_of(t, at->entry.id ? &at->entry : &at->dir).never)
		return -EPERM;
	return map_get(&t->objects.claims, answer_hash(op->req->path))
		       ? -EALREADY
		       : 0;
}

static int find_limited_guess(struct find_op *op, const struct object_place *at)
{
	const struct kept_answer *a = answers_find(&op->term->objects.answers,
						   answer_hash(op->req->path));

	return find_may_claim(op, at, a) ? find_claim(op, at) : -EALREADY;
}

static int find_at(struct find_op *op, const struct object_place *at)
{
	struct term *t = op->term;

	if (!loader_note_used(&t->loader, &at->dir) ||
	    !find_may_be_object(op, at) || ++op->steps > STEPS_MAX)
		return -ENODATA;
	if (op->req->keys_only && at->dir.flags & ATTR_WRITABLE)
		return -EINVAL;
	if (op->req->keys_only)
		map_put(&t->loader.unlisted, at->dir.mount, t);
	if (op->req->wish == CLAIM_ALWAYS)
		return find_claim(op, at);
	if (op->guesses_max)
		return find_limited_guess(op, at);
	if (find_await_claim(op))
		return 0;
	if (at->entry.id || at->path.len == op->req->path.len)
		return find_file(op, at);
	return find_directory(op, at);
}

static void find_step(struct find_op *op)
{
	struct object_place at;
	int rv = op->term->loader.stopped ? -ESHUTDOWN
					  : objects_locate(&op->term->objects,
							   op->req->path, &at);

	if (!rv && op->req->is_guess)
		rv = find_admit_guess(op, &at);
	if (!rv)
		rv = find_at(op, &at);
	if (rv)
		find_end(op, rv, NULL);
}

void serve_find_object(void *role, struct rpc_call *call, const void *request)
{
	struct find_op *op = mem_alloc(sizeof(*op));

	op->term = role;
	op->call = call;
	op->req = request;
	op->began_us = objects_claimed_us(&op->term->objects, op->req);
	if (!op->began_us)
		op->began_us = loop_clock_us(op->term->o.loop);
	find_step(op);
}

void serve_report_claim(void *role, struct rpc_call *call, const void *request)
{
	struct term *t = role;
	const struct report_claim_reply reply = {
		.known = objects_report_claim(&t->objects, request),
	};

	rpc_reply(call, &reply);
}
