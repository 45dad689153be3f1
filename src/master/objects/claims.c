/*
 * Keeps the claims (wire/objects.h), and the answers that their holders report.
 *
 * A claim begins before its request is sent, so it notices each write that the
 * response may have missed.  An object can have several claims, on different
 * bytes.  An answer is kept only if no mountpoint shows the object, because the
 * loader has not ordered it with listings and write-back.
 *
 * Failures: a claim expires if its gateway is silent.  Its waiters then check
 * the object themselves, and a late report is ignored.
 */
#include "master/objects/objects.h"

#include <stdlib.h>

#include "base/mem.h"
#include "master/metadata/listing.h"
#include "runtime/loop/timeout.h"

#define CLAIM_MS timeout_scaled(10000)

struct claim {
	struct objects *objects;
	struct claim *next; /* on the same object */
	uint64_t number, path, from, to, asked_us;
	uint32_t mount;
	bool keys_only, is_guess;
	struct object_race race;
	struct timer expiry;
	struct list waiters;
};

static struct claim *claims_on(const struct objects *o, schema_bytes path)
{
	return map_get(&o->claims, answer_hash(path));
}

static struct claim *claim_find(const struct objects *o, schema_bytes path,
				uint64_t number)
{
	struct claim *c = claims_on(o, path);

	while (c && c->number != number)
		c = c->next;
	return c;
}

size_t objects_count_guesses(const struct objects *o, uint32_t mount)
{
	const size_t *n = map_get(&o->guesses, mount);

	return n ? *n : 0;
}

static void claim_begin_guess(const struct claim *c)
{
	struct map *guesses = &c->objects->guesses;
	size_t *n = map_get(guesses, c->mount);

	if (!n) {
		n = mem_alloc(sizeof(*n));
		map_put(guesses, c->mount, n);
	}
	++*n;
}

static void claim_end_guess(const struct claim *c)
{
	struct map *guesses = &c->objects->guesses;
	size_t *n = map_get(guesses, c->mount);

	if (!--*n)
		free(map_remove(guesses, c->mount));
}

static void claim_end(struct timer *t)
{
	struct claim *c = container_of(t, struct claim, expiry);
	struct claim *first = map_remove(&c->objects->claims, c->path);
	struct claim **at = &first;

	while (*at != c)
		at = &(*at)->next;
	*at = c->next;
	if (first)
		map_put(&c->objects->claims, c->path, first);
	if (c->is_guess)
		claim_end_guess(c);
	loop_timer_stop(t);
	loader_tell(&c->waiters, 0, NULL, &(struct loader_found){ 0 });
	free(c);
}

uint64_t objects_claim(struct objects *o, const struct find_object_request *req,
		       uint32_t mount)
{
	struct loop *loop = o->loader->o.loop;
	struct claim *c = mem_alloc(sizeof(*c));

	*c = (struct claim){
		.objects = o,
		.path = answer_hash(req->path),
		.from = req->from,
		.to = req->to,
		.asked_us = loop_clock_us(loop),
		.mount = mount,
		.keys_only = req->keys_only,
		.is_guess = req->is_guess,
	};
	if (c->is_guess)
		claim_begin_guess(c);
	/* The clock keeps a restarted leader from repeating a number. */
	if (!o->last_claim)
		o->last_claim = c->asked_us;
	c->number = ++o->last_claim;
	c->next = map_put(&o->claims, c->path, c);
	list_init(&c->waiters);
	loop_timer_start(loop, &c->expiry, CLAIM_MS, claim_end);
	return c->number;
}

bool objects_await_claim(struct objects *o,
			 const struct find_object_request *req, uint64_t last,
			 struct loader_wait *w)
{
	for (struct claim *c = claims_on(o, req->path); c; c = c->next) {
		if (c->number <= last && !c->race.is_lost &&
		    c->from < req->to && req->from < c->to) {
			list_push_back(&c->waiters, &w->link);
			return true;
		}
	}
	return false;
}

uint64_t objects_claimed_us(const struct objects *o,
			    const struct find_object_request *req)
{
	const struct claim *c = claim_find(o, req->path, req->claim);

	return c ? c->asked_us : 0;
}

void objects_contradict_claims(struct objects *o,
			       const struct seen_object *seen, bool written)
{
	for (struct claim *c = claims_on(o, seen->path); c; c = c->next)
		object_race_note(&c->race, seen->version, written);
}

/* An old answer that differs is newer than the report, or `outdate_objects`
 * would have dropped it. */
static void claim_keep_answer(const struct claim *c,
			      const struct report_claim_request *req)
{
	const struct seen_object *seen = &req->object;
	struct answers *all = &c->objects->answers;
	struct kept_answer *old = answers_find(all, c->path);
	struct kept_answer a = {
		.path = c->path,
		.id = old && old->headers_len ? old->id : 0,
		.length = req->length,
		.modified_s = seen->modified_s,
		.asked_us = c->asked_us,
		.version_len = (uint16_t)seen->version.len,
		.headers_len = (uint16_t)req->headers.len,
	};

	if (!c->keys_only || object_race_is_lost(&c->race, seen->version) ||
	    req->headers.len > OBJECT_HEADERS_MAX ||
	    seen->version.len > VERSION_MAX)
		return;
	if (old && (old->asked_us > a.asked_us ||
		    !answer_has_version(old, seen->version) ||
		    old->length != a.length || old->modified_s != a.modified_s))
		return;
	answer_set_server_time(&a, seen->server_time);
	if (old)
		answer_set_server_time(old, seen->server_time);
	if (old && headers_are_of_range(req->headers))
		old->asked_us = a.asked_us;
	else
		answers_put(all, &a, seen->version.ptr, req->headers.ptr);
}

bool objects_report_claim(struct objects *o,
			  const struct report_claim_request *req)
{
	struct claim *c = claim_find(o, req->object.path, req->claim);

	if (!c)
		return false;
	if (req->headers.len || req->refused)
		claim_keep_answer(c, req);
	if (req->ends)
		claim_end(&c->expiry);
	return true;
}

void objects_end_claims(struct objects *o)
{
	while (o->claims.used) {
		size_t at = 0;
		struct claim *c = map_next(&o->claims, &at)->value;

		claim_end(&c->expiry);
	}
}
