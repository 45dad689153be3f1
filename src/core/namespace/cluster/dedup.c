/*
 * Results of the last commands of the last clients, for their retries.
 *
 * A client has a ring of the last few.  In a tree that is written, one that has
 * sent more gets a table for those that leave the ring.  Of those that leave
 * the table a bit remains, so that a late retry is not applied again.
 */

#include "core/namespace/tree/tree.h"

#define WINDOWS 32 /* the bits of a struct dedup_result */

static struct dedup_result *earlier_at(const struct namespace *ns,
				       const struct dedup_client *c,
				       uint64_t sequence)
{
	struct dedup_result *table = at_ref(ns, c->earlier);

	return &table[sequence % DEDUP_WINDOW];
}

static uint32_t *bucket_of(const struct namespace *ns, uint64_t client)
{
	const uint64_t h = client * 0x9e3779b97f4a7c15;

	return &ns->image->client_bucket[h >> 32 & (BUCKETS - 1)];
}

static uint32_t find_client(const struct namespace *ns, uint64_t client)
{
	const struct dedup_client *c;
	uint32_t ref;

	for (ref = *bucket_of(ns, client); ref; ref = c->next) {
		c = at_ref(ns, ref);
		if (c->client == client)
			return ref;
	}
	return 0;
}

const struct dedup_result *dedup_find(const struct namespace *ns,
				      uint64_t client, uint64_t sequence)
{
	uint32_t ref = find_client(ns, client), i, n;
	const struct dedup_client *c;

	if (!ref)
		return NULL;
	c = at_ref(ns, ref);
	n = c->n < DEDUP_RESULTS ? c->n : DEDUP_RESULTS;
	for (i = 0; i < n; i++)
		if (c->ring[i].sequence == sequence)
			return &c->ring[i];
	if (c->earlier && sequence &&
	    earlier_at(ns, c, sequence)->sequence == sequence)
		return earlier_at(ns, c, sequence);
	return NULL;
}

bool namespace_may_have_applied(const struct namespace *ns, uint64_t client,
				uint64_t sequence)
{
	const uint32_t ref = find_client(ns, client);
	const struct dedup_client *c = ref ? at_ref(ns, ref) : NULL;
	const struct dedup_result *later;
	uint64_t windows;

	if (!c || !c->earlier || dedup_find(ns, client, sequence))
		return false;
	later = earlier_at(ns, c, sequence);
	if (later->sequence <= sequence)
		return false;
	windows = (later->sequence - sequence) / DEDUP_WINDOW;
	return windows >= WINDOWS || (later->bits >> windows & 1);
}

/* Takes a client out of the order of use. */
static void unlink_client(struct namespace *ns, struct dedup_client *c)
{
	struct image *im = ns->image;

	if (c->older)
		((struct dedup_client *)at_ref(ns, c->older))->newer = c->newer;
	else
		im->oldest_client = c->newer;
	if (c->newer)
		((struct dedup_client *)at_ref(ns, c->newer))->older = c->older;
	else
		im->newest_client = c->older;
}

static void link_newest(struct namespace *ns, uint32_t ref)
{
	struct image *im = ns->image;
	struct dedup_client *c = at_ref(ns, ref);

	c->newer = 0;
	c->older = im->newest_client;
	if (c->older)
		((struct dedup_client *)at_ref(ns, c->older))->newer = ref;
	else
		im->oldest_client = ref;
	im->newest_client = ref;
}

static void forget_oldest(struct namespace *ns)
{
	const uint32_t ref = ns->image->oldest_client;
	struct dedup_client *c = at_ref(ns, ref), *other;
	uint32_t *at;

	unlink_client(ns, c);
	for (at = bucket_of(ns, c->client); *at != ref; at = &other->next)
		other = at_ref(ns, *at);
	*at = c->next;
	arena_free(&ns->arena, c->earlier, DEDUP_EARLIER_BYTES);
	arena_free(&ns->arena, ref, sizeof(*c));
	ns->image->n_clients--;
}

/* Beyond DEDUP_CLIENTS they take nothing of the room that is held back. */
static bool has_room_for_client(const struct namespace *ns)
{
	const struct image *im = ns->image;

	return im->n_clients < DEDUP_CLIENTS ||
	       (im->writing && im->n_clients < DEDUP_WRITERS &&
		tree_has_space(ns, CHANGE_SPACE, 0));
}

static uint32_t new_client(struct namespace *ns, uint64_t client)
{
	struct dedup_client *c;
	uint32_t ref, *bucket = bucket_of(ns, client);

	if (!has_room_for_client(ns))
		forget_oldest(ns);
	ref = arena_alloc(&ns->arena, sizeof(*c));
	c = at_ref(ns, ref);
	c->client = client;
	c->next = *bucket;
	*bucket = ref;
	link_newest(ns, ref);
	ns->image->n_clients++;
	return ref;
}

/* What stays of two results that have the same place in the table. */
static struct dedup_result later_of(struct dedup_result a,
				    struct dedup_result b)
{
	struct dedup_result later = a.sequence < b.sequence ? b : a;
	const struct dedup_result *other = a.sequence < b.sequence ? &a : &b;
	const uint64_t windows =
		(later.sequence - other->sequence) / DEDUP_WINDOW;

	if (other->sequence && windows && windows < WINDOWS)
		later.bits |= (other->bits | 1) << windows;
	return later;
}

/* The oldest result of a full ring is about to leave it. */
static void keep_earlier(struct namespace *ns, struct dedup_client *c)
{
	const struct dedup_result *old = &c->ring[c->n % DEDUP_RESULTS];

	if (!c->earlier && tree_has_space(ns, DEDUP_EARLIER_BYTES, 0))
		c->earlier = arena_alloc(&ns->arena, DEDUP_EARLIER_BYTES);
	if (c->earlier)
		*earlier_at(ns, c, old->sequence) =
			later_of(*earlier_at(ns, c, old->sequence), *old);
}

void dedup_remember(struct namespace *ns, uint64_t client, uint64_t sequence,
		    const struct namespace_result *res)
{
	uint32_t ref = find_client(ns, client);
	struct dedup_client *c;

	if (!ref)
		ref = new_client(ns, client);
	c = at_ref(ns, ref);
	unlink_client(ns, c);
	link_newest(ns, ref);
	if (ns->image->writing && c->n >= DEDUP_RESULTS)
		keep_earlier(ns, c);
	c->ring[c->n % DEDUP_RESULTS] = (struct dedup_result){
		.sequence = sequence,
		.id = res->id,
		.code = res->code,
		.bits = res->updated,
	};
	if (++c->n == 2 * DEDUP_RESULTS) /* stays full, never wraps */
		c->n = DEDUP_RESULTS;
}
