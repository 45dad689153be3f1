/* Implements usage.h.  Runs on the event loop thread. */

#include "api/web/usage.h"

#include <stdlib.h>

#include "api/web/timed_call.h"
#include "base/map.h"

#define PAUSE_MS 4    /* between two calls to the leader */
#define WAIT_MS  1000 /* of a request */
#define POLL_MS  5
/* A result is reused for 1 ms for each so many entries. */
#define ENTRIES_PER_MS 500
/* A request does not wait for a larger directory to be counted again. */
#define QUICK_ENTRIES 100000
#define UNWATCHED_MS  60000  /* without a request, after which a walk pauses */
#define FORGET_MS     600000 /* likewise, after which a directory is dropped */
#define RECORDS_MAX   250000

enum walk_state {
	WALK_NONE,   /* the last walk has ended */
	WALK_PAUSED, /* continues with the next request */
	WALK_QUEUED,
	WALK_IN_FLIGHT,
};

struct usage_record {
	uint64_t key, dir;
	struct list by_use, in_queue;
	uint64_t asked_ms, counted_ms;
	bool has_result;
	bool denied; /* The user may not list the directory. */
	struct directory_usage result;

	enum walk_state state;
	struct directory_usage so_far;
	void *cursor;
	size_t cursor_len;

	/* The user that it is counted for. */
	uint32_t uid, gid, n_groups, groups[];
};

struct usage_counter {
	struct api *api;
	struct map records; /* by usage_key() */
	struct list by_use; /* the least recently requested first */
	struct list queue, in_flight;
	struct timer pause;
	bool busy; /* a call is in flight, or the pause runs */
};

struct usage_counter *usage_counter_new(struct api *api)
{
	struct usage_counter *c = mem_alloc(sizeof(*c));

	c->api = api;
	list_init(&c->by_use);
	list_init(&c->queue);
	list_init(&c->in_flight);
	return c;
}

static uint64_t usage_mix(uint64_t hash, uint32_t n)
{
	hash = (hash + n) * UINT64_C(0x9e3779b97f4a7c15);
	return hash ^ hash >> 29;
}

/* Combines a directory with a hash of the user's uid and groups. */
static uint64_t usage_key(const struct user *user, uint64_t dir)
{
	uint64_t hash;

	if (user->uid == 0)
		return dir;
	hash = usage_mix(usage_mix(0, user->uid), user->gid);
	for (size_t i = 0; i < user->n_groups; i++)
		hash = usage_mix(hash, user->groups[i]);
	return hash ^ dir;
}

/* ---- walks ---- */

static struct usage_record *usage_first(const struct list *queue)
{
	return list_entry(queue->next, struct usage_record, in_queue);
}

static void usage_move(struct usage_counter *c, struct usage_record *u,
		       enum walk_state state)
{
	list_remove(&u->in_queue);
	u->state = state;
	if (state == WALK_QUEUED)
		list_push_back(&c->queue, &u->in_queue);
	else if (state == WALK_IN_FLIGHT)
		list_push_back(&c->in_flight, &u->in_queue);
}

static void usage_move_to_front(struct usage_counter *c, struct usage_record *u)
{
	list_remove(&u->in_queue);
	u->state = WALK_QUEUED;
	list_push_front(&c->queue, &u->in_queue);
}

static void usage_take_step(struct usage_counter *c, struct usage_record *u,
			    const struct usage_step *step)
{
	u->so_far.files += step->files;
	u->so_far.bytes += step->bytes;
	u->so_far.cached_bytes += step->cached_bytes;
	u->so_far.entries += step->entries;
	u->so_far.unlisted += step->unlisted;
	u->so_far.unpersisted_files += step->unpersisted_files;
	u->so_far.unpersisted_bytes += step->unpersisted_bytes;
	u->denied = step->denied;
	free(u->cursor);
	u->cursor_len = step->cursor.len;
	u->cursor = u->cursor_len ? mem_copy(step->cursor.ptr, u->cursor_len)
				  : NULL;
	usage_move(c, u, u->cursor ? WALK_QUEUED : WALK_NONE);
	if (u->cursor)
		return;
	u->result = u->so_far;
	u->so_far = (struct directory_usage){ 0 };
	u->has_result = true;
	u->counted_ms = loop_now_ms(c->api->loop);
}

static void usage_send(struct timer *t);

static void usage_on_steps(void *arg, int code, const void *reply,
			   const struct err *)
{
	const struct usage_reply *r = reply;
	struct usage_counter *c = arg;

	for (size_t i = 0; !code && i < r->steps.n; i++)
		if (!list_empty(&c->in_flight))
			usage_take_step(c, usage_first(&c->in_flight),
					&r->steps.at[i]);
	/* The leader had no time for these, so they keep their turn. */
	while (!list_empty(&c->in_flight))
		usage_move_to_front(c,
				    list_entry(c->in_flight.prev,
					       struct usage_record, in_queue));
	while (code && !list_empty(&c->queue))
		usage_move(c, usage_first(&c->queue), WALK_PAUSED);
	loop_timer_start(c->api->loop, &c->pause, PAUSE_MS, usage_send);
}

static void usage_send(struct timer *t)
{
	struct usage_counter *c = container_of(t, struct usage_counter, pause);
	const uint64_t now_ms = loop_now_ms(c->api->loop);
	struct usage_step walks[USAGE_WALKS_MAX];
	struct usage_record *u;
	size_t n = 0;

	while (n < USAGE_WALKS_MAX && !list_empty(&c->queue)) {
		u = usage_first(&c->queue);
		if (now_ms - u->asked_ms > UNWATCHED_MS) {
			usage_move(c, u, WALK_PAUSED);
			continue;
		}
		usage_move(c, u, WALK_IN_FLIGHT);
		walks[n++] = (struct usage_step){
			.root = u->dir,
			.cursor = { u->cursor, u->cursor_len },
			.uid = u->uid,
			.gid = u->gid,
			.groups = { u->groups, u->n_groups },
		};
	}
	c->busy = n > 0;
	if (n)
		timed_call(c->api, (struct call_target){ 0 },
			   client_usage(walks, n), usage_on_steps, c);
}

/* ---- requests ---- */

static void usage_forget_old(struct usage_counter *c, uint64_t now_ms)
{
	struct usage_record *u;

	while (!list_empty(&c->by_use)) {
		u = list_entry(c->by_use.next, struct usage_record, by_use);
		if (u->state == WALK_IN_FLIGHT ||
		    (c->records.used <= RECORDS_MAX &&
		     now_ms - u->asked_ms < FORGET_MS))
			return;
		map_remove(&c->records, u->key);
		list_remove(&u->by_use);
		list_remove(&u->in_queue);
		free(u->cursor);
		free(u);
	}
}

/* A directory about which nothing is known goes before the others. */
static void usage_want(struct usage_counter *c, const struct user *user,
		       uint64_t dir, uint64_t now_ms)
{
	const uint64_t key = usage_key(user, dir);
	struct usage_record *u = map_get(&c->records, key);

	if (!u) {
		u = mem_alloc(sizeof(*u) + user->n_groups * sizeof(*u->groups));
		u->key = key;
		u->dir = dir;
		u->uid = user->uid;
		u->gid = user->gid;
		for (; u->n_groups < user->n_groups; u->n_groups++)
			u->groups[u->n_groups] = user->groups[u->n_groups];
		list_init(&u->by_use);
		list_init(&u->in_queue);
		map_put(&c->records, key, u);
		usage_move_to_front(c, u);
	} else if (u->state == WALK_PAUSED ||
		   (u->state == WALK_NONE &&
		    now_ms - u->counted_ms >=
			    u->result.entries / ENTRIES_PER_MS)) {
		usage_move(c, u, WALK_QUEUED);
	}
	u->asked_ms = now_ms;
	list_remove(&u->by_use);
	list_push_back(&c->by_use, &u->by_use);
}

struct usage_wait {
	struct web_request *request;
	const uint64_t *dirs; /* those that may still be awaited */
	size_t n;
	uint64_t until_ms;
	void (*done)(struct web_request *r);
	struct timer poll;
};

static bool usage_is_awaited(const struct usage_record *u)
{
	return u && (u->state == WALK_QUEUED || u->state == WALK_IN_FLIGHT) &&
	       u->result.entries < QUICK_ENTRIES;
}

static void usage_poll(struct timer *t)
{
	struct usage_wait *w = container_of(t, struct usage_wait, poll);
	const struct usage_counter *c = w->request->web->usage;
	const struct user *user = w->request->base.user;

	while (w->n &&
	       !usage_is_awaited(map_get(&c->records,
					 usage_key(user, w->dirs[w->n - 1]))))
		w->n--;
	if (w->n && loop_now_ms(c->api->loop) < w->until_ms)
		loop_timer_start(c->api->loop, t, POLL_MS, usage_poll);
	else
		w->done(w->request);
}

void usage_count(struct web_request *r, const uint64_t *dirs, size_t n,
		 void (*done)(struct web_request *r))
{
	struct usage_wait *w = api_request_own(&r->base, mem_alloc(sizeof(*w)));
	struct usage_counter *c = r->web->usage;
	const uint64_t now_ms = loop_now_ms(c->api->loop);

	usage_forget_old(c, now_ms);
	for (size_t i = 0; i < n; i++)
		usage_want(c, r->base.user, dirs[i], now_ms);
	if (!c->busy)
		usage_send(&c->pause);
	*w = (struct usage_wait){ .request = r,
				  .dirs = dirs,
				  .n = n,
				  .until_ms = now_ms + WAIT_MS,
				  .done = done };
	usage_poll(&w->poll);
}

bool usage_get(const struct web_request *r, uint64_t dir,
	       struct directory_usage *out)
{
	const struct usage_counter *c = r->web->usage;
	const struct usage_record *u =
		map_get(&c->records, usage_key(r->base.user, dir));

	if (!u || u->denied || (!u->has_result && u->state == WALK_PAUSED))
		return false;
	*out = u->has_result ? u->result : u->so_far;
	out->counting = !u->has_result;
	if (u->has_result)
		out->age_ms = loop_now_ms(c->api->loop) - u->counted_ms;
	return true;
}

json_t *usage_json(const struct directory_usage *u)
{
	return json_pack("{s:o, s:o, s:o, s:o, s:b, s:o}", "files",
			 text_json_number(u->files), "bytes",
			 text_json_number(u->bytes), "cached_bytes",
			 text_json_number(u->cached_bytes), "unlisted",
			 text_json_number(u->unlisted), "counting", u->counting,
			 "age_ms", text_json_number(u->age_ms));
}
