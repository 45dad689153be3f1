/*
 * Fetches the objects that follow those that a program reads in the order of
 * its own listings.  core/policy/tree_ahead.h decides which.
 *
 * A guess is a request without a client.  It has the keys of a read of the same
 * bucket, and takes the path of that read: a claim, and one GetObject that
 * gives the leader the headers and a worker the bytes (first_read.c).  If the
 * object is large or gets no claim, the leader checks it and a worker fetches
 * it. Nothing here is served to a client.
 *
 * All loops share the state under one lock.  Each event ends in ahead_leave(),
 * which starts the waiting guesses on the loop of that event.
 *
 * Failures: a failed guess is skipped.  The program's own read then asks the
 * storage, and gets any error from there.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/job/job.h"
#include "api/job/listed_tree.h"
#include "api/job/service.h"
#include "client/read/expect.h"
#include "runtime/memory/job_memory.h"

#define TREE_BYTES (job_memory_cap(JOB_ANSWERS, 128 << 20) / 2)
/* The program's own first reads keep most of their buffers. */
#define RUNNING_BYTES (job_memory_cap(JOB_READ_BUFFERS, 256 << 20) / 4)

enum { RUNNING_MAX = 128 };

/* A read of a header fetches only 256 KiB here (first_read.c).  It counts as a
 * read of the whole object if that is at most twice as long. */
constexpr uint64_t WHOLE_BYTES = 512 << 10;

struct job_ahead {
	struct mutex lock;
	struct listed_tree tree;
	struct tree_ahead *policy;
	struct timer expiry;
	struct loop *expiry_loop; /* NULL unless that timer runs */

	struct list listings; /* that the policy waits for */
	struct list
		dropped;   /* fetches that it waits for, but which never ran */
	struct list queue; /* the waiting and running fetches, in order */
	struct list expected; /* fetches with a file and a range for it */
	struct map fetches;   /* by id, until they are released */
	unsigned running;
	unsigned slots; /* less than RUNNING_MAX while the leader limits them */
	uint64_t running_bytes;
};

struct ahead_listing {
	struct list link;
	struct tree_listing request;
	char after[];
};

/* One call of the policy's `fetch`. */
struct ahead_fetch {
	struct job_ahead *ahead;
	struct list link, expected_link;
	enum {
		FETCH_WAITING,
		FETCH_RUNNING,   /* as a struct job_guess */
		FETCH_AT_WORKER, /* as `call` */
		FETCH_ENDED,
	} state;
	/* The policy's, one until the end, and one while `cancel` is posted. */
	unsigned refs;
	bool is_released;
	uint64_t id, len, length;
	char *bucket; /* NULL if the id was unknown */
	const char *key;
	uint64_t file, expected_from, expected_to;

	struct api *api; /* of `call` */
	struct client_ahead call;
	struct task cancel;
};

static void ahead_leave(struct job_ahead *a, struct job_request *j);

/* ---- fetches ---- */

static void ahead_put(struct ahead_fetch *f)
{
	if (--f->refs)
		return;
	assert(f->state == FETCH_ENDED && list_empty(&f->link));
	list_remove(&f->expected_link);
	free(f->bucket);
	free(f);
}

static void ahead_end(struct ahead_fetch *f, bool failed)
{
	list_remove(&f->link);
	f->state = FETCH_ENDED;
	tree_ahead_note_fetched(f->ahead->policy, f->id,
				failed && !f->is_released);
	ahead_put(f);
}

/* Ends a waiting fetch as soon as the policy may be called. */
static void ahead_drop(struct ahead_fetch *f)
{
	assert(f->state == FETCH_WAITING);
	list_remove(&f->link);
	list_push_back(&f->ahead->dropped, &f->link);
}

static void ahead_queue_expected(struct ahead_fetch *f)
{
	if (f->file && f->expected_to && list_empty(&f->expected_link))
		list_push_back(&f->ahead->expected, &f->expected_link);
}

static void ahead_send_expected(struct job_ahead *a, struct client *client)
{
	for (struct list *l; (l = list_pop_front(&a->expected));) {
		struct ahead_fetch *f =
			list_entry(l, struct ahead_fetch, expected_link);

		client_expect_reads(client, f->file, f->expected_from,
				    f->expected_to);
		f->expected_to = 0;
	}
}

/* The rest of an object is expected only if its start can be cached. */
static void ahead_on_worker_done(struct client_ahead *call)
{
	struct ahead_fetch *f = container_of(call, struct ahead_fetch, call);
	struct job_ahead *a = f->ahead;

	mutex_lock(&a->lock);
	f->file = call->is_cached ? call->id : 0;
	ahead_queue_expected(f);
	ahead_send_expected(a, f->api->client);
	ahead_end(f, call->has_failed);
	ahead_leave(a, NULL);
}

static void ahead_on_cancel(struct task *t)
{
	struct ahead_fetch *f = container_of(t, struct ahead_fetch, cancel);
	struct job_ahead *a = f->ahead;

	if (f->state == FETCH_AT_WORKER) /* Only this loop changes that. */
		client_ahead_cancel(&f->call);
	mutex_lock(&a->lock);
	ahead_put(f);
	mutex_unlock(&a->lock);
}

/* ---- guesses ---- */

/* Returns whether the fetch continues at a worker. */
static bool ahead_conclude(struct ahead_fetch *f, const struct job_guess *g)
{
	struct job_ahead *a = f->ahead;

	assert(f->state == FETCH_RUNNING);
	a->running--;
	a->running_bytes -= f->len;
	a->slots = g->code == -EBUSY ? MAX(a->running, 1)
				     : MIN(a->slots + 1, RUNNING_MAX);
	if (g->code == -EBUSY && !f->is_released) {
		f->state = FETCH_WAITING;
		return false;
	}
	if (g->code || !g->worker_file || f->is_released) {
		ahead_end(f, g->code && g->code != -EALREADY);
		return false;
	}
	list_remove(&f->link);
	f->state = FETCH_AT_WORKER;
	f->api = g->job.s3.base.api;
	f->call = (struct client_ahead){ .id = g->worker_file,
					 .len = f->len,
					 .is_guess = true };
	return true;
}

/* After -EBUSY, the next read or the end of another guess tries again. */
static void ahead_on_guess_end(struct api_request *req)
{
	struct job_request *j = job_of(req);
	struct ahead_fetch *f = j->guess->fetch;
	struct job_ahead *a = f->ahead;
	bool continues;

	mutex_lock(&a->lock);
	continues = ahead_conclude(f, j->guess);
	ahead_leave(a, j->guess->code == -EBUSY ? NULL : j);
	if (continues)
		client_fetch_ahead(req->api->client, &f->call,
				   ahead_on_worker_done);
	s3_keys_close(&j->keys);
}

/* A guess repeats the headers that a bucket's policy may demand. */
static struct job_guess *ahead_new_guess(const struct job_request *model)
{
	static const struct api_request_kind kind = {
		.service = &job_s3_service,
		.size = sizeof(struct job_guess),
		.close = ahead_on_guess_end,
	};
	static const char *const names[] = { "User-Agent", "Referer",
					     S3_REQUEST_PAYER };
	struct http_pair *p = mem_array(ARRAY_SIZE(names) + 1, sizeof(*p));
	const struct http_head head = { .method = "GET",
					.fields = p,
					.arguments = p + ARRAY_SIZE(names) };
	struct job_guess *g =
		api_request_begin_internal(model->s3.base.api, &head, &kind);
	struct job_request *j = &g->job;

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		const char *value =
			api_request_header(&model->s3.base, names[i]);

		if (value)
			*p++ = (struct http_pair){
				names[i],
				api_request_own(&j->s3.base, mem_str(value))
			};
	}
	j->guess = g;
	j->shared = model->shared;
	j->bucket = model->bucket;
	if (model->keys.access_key)
		s3_keys_copy(&j->keys, &model->keys);
	return g;
}

static void ahead_start(struct ahead_fetch *f, const struct job_request *model)
{
	struct job_guess *g = ahead_new_guess(model);
	struct job_request *j = &g->job;
	struct api_request *req = &j->s3.base;

	g->fetch = f;
	g->may_claim = f->len == f->length;
	j->s3.at.bucket = j->bucket->name;
	j->s3.at.key = api_request_own(req, mem_str(f->key));
	req->path = job_path_of(j, job_view_of(j), j->s3.at.key);
	if (req->path)
		job_cached_ask(j);
	else
		g->code = -EIO;
	api_request_release(req);
}

/* Takes the bucket's next waiting fetch, if it may run now. */
static struct ahead_fetch *ahead_take(struct job_ahead *a, const char *bucket)
{
	if (a->running >= a->slots || a->running_bytes >= RUNNING_BYTES)
		return NULL;
	for (struct list *l = a->queue.next; l != &a->queue; l = l->next) {
		struct ahead_fetch *f = list_entry(l, struct ahead_fetch, link);

		if (f->state != FETCH_WAITING || strcmp(f->bucket, bucket) != 0)
			continue;
		f->state = FETCH_RUNNING;
		a->running++;
		a->running_bytes += f->len;
		return f;
	}
	return NULL;
}

/* ---- the policy's requests ---- */

static bool ahead_on_locate(void *ahead, uint64_t id, struct tree_entry *out,
			    uint64_t *dir)
{
	struct job_ahead *a = ahead;

	return listed_tree_locate(&a->tree, id, out, dir);
}

static void ahead_on_list(void *ahead, const struct tree_listing *request)
{
	struct job_ahead *a = ahead;
	const size_t size = strlen(request->after) + 1;
	struct ahead_listing *l = mem_alloc(sizeof(*l) + size);

	l->request = *request;
	l->request.after = memcpy(l->after, request->after, size);
	list_push_back(&a->listings, &l->link);
}

static void ahead_on_release(void *ahead, uint64_t id)
{
	struct job_ahead *a = ahead;
	struct ahead_fetch *f = map_remove(&a->fetches, id);

	if (!f)
		return;
	f->is_released = true;
	if (f->state == FETCH_WAITING) {
		ahead_drop(f);
	} else if (f->state == FETCH_AT_WORKER) {
		f->refs++;
		loop_post(f->api->loop, &f->cancel, ahead_on_cancel);
	}
	ahead_put(f);
}

static void ahead_on_fetch(void *ahead, uint64_t id, uint64_t len, uint64_t)
{
	struct job_ahead *a = ahead;
	struct ahead_fetch *f = mem_alloc(sizeof(*f));
	char *rest;

	ahead_on_release(a, id);
	*f = (struct ahead_fetch){
		.ahead = a, .refs = 2, .id = id, .len = len
	};
	list_init(&f->expected_link);
	list_push_back(&a->queue, &f->link);
	map_put(&a->fetches, id, f);
	rest = listed_tree_name(&a->tree, id, &f->length);
	f->bucket = strsep(&rest, "/");
	f->key = rest;
	if (!f->key)
		ahead_drop(f);
}

/* Only a guess has a known file. */
static void ahead_on_expect(void *ahead, uint64_t id, uint64_t from,
			    uint64_t to)
{
	struct job_ahead *a = ahead;
	struct ahead_fetch *f = map_get(&a->fetches, id);

	if (!f)
		return;
	f->expected_from = f->expected_to ? MIN(f->expected_from, from) : from;
	f->expected_to = MAX(f->expected_to, to);
	ahead_queue_expected(f);
}

static void ahead_answer_listing(struct job_ahead *a, struct ahead_listing *l)
{
	struct tree_entry *page =
		mem_array(l->request.limit + 1, sizeof(*page));
	const size_t n = listed_tree_list(&a->tree, &l->request, page);

	tree_ahead_note_page(a->policy, l->request.number, page, n,
			     n && n == l->request.limit);
	for (size_t i = 0; i < n; i++)
		free((void *)(uintptr_t)page[i].name);
	free(page);
	free(l);
}

static void ahead_answer_policy(struct job_ahead *a)
{
	for (struct list *l;;) {
		if ((l = list_pop_front(&a->listings)))
			ahead_answer_listing(
				a, list_entry(l, struct ahead_listing, link));
		else if ((l = list_pop_front(&a->dropped)))
			ahead_end(list_entry(l, struct ahead_fetch, link),
				  false);
		else
			return;
	}
}

/* Does what the policy has asked for, and unlocks.  `j` is a guess or a read
 * that may use the cache.  Without it, no guess starts. */
static void ahead_leave(struct job_ahead *a, struct job_request *j)
{
	struct ahead_fetch *f;

	ahead_answer_policy(a);
	if (j)
		ahead_send_expected(a, j->s3.base.api->client);
	while (j && (f = ahead_take(a, j->bucket->name))) {
		mutex_unlock(&a->lock);
		ahead_start(f, j);
		mutex_lock(&a->lock);
	}
	mutex_unlock(&a->lock);
}

/* ---- the program's requests ---- */

struct job_ahead *job_ahead_new(void)
{
	static const struct tree_ahead_ops ops = {
		.locate = ahead_on_locate,
		.list = ahead_on_list,
		.fetch = ahead_on_fetch,
		.release = ahead_on_release,
		.expect = ahead_on_expect,
	};
	struct job_ahead *a = mem_alloc(sizeof(*a));

	mutex_init(&a->lock);
	listed_tree_init(&a->tree, TREE_BYTES);
	a->policy = tree_ahead_new(&ops, a, WHOLE_BYTES);
	list_init(&a->listings);
	list_init(&a->dropped);
	list_init(&a->queue);
	list_init(&a->expected);
	map_init(&a->fetches);
	a->slots = RUNNING_MAX;
	return a;
}

/* With a shorter maximum age, a guess would save no round trip. */
void job_ahead_note_listing(struct job_request *j,
			    const struct keys_listing *page)
{
	struct job_ahead *a = j->shared->ahead;

	if (j->shared->max_age_ms < OBJECT_PARTIAL_AGE_MS)
		return;
	mutex_lock(&a->lock);
	listed_tree_add(&a->tree, j->bucket->name, page);
	mutex_unlock(&a->lock);
}

/*
 * The further ranges of an object belong to the open of its first one.
 *
 * A short read counts at once, so that the order of a thread pool is seen
 * before its first response.  A long one counts when it has been sent, because
 * the client may leave after a header.
 */
static void ahead_note_read(struct job_request *j, struct listed_entry *e)
{
	const char *range = api_request_header(&j->s3.base, "Range");
	struct job_ahead *a = j->shared->ahead;
	struct ahead_fetch *f = map_get(&a->fetches, e->id);
	uint64_t offset = 0, len = e->length;

	if (range &&
	    s3_range_read(range, e->length, &offset, &len) != S3_RANGE_PART)
		return;
	j->listed.id = e->id;
	if (!e->was_opened || !offset) {
		e->was_opened = true;
		if (f && f->state == FETCH_WAITING)
			ahead_drop(f);
		tree_ahead_note_open(a->policy, j->listed.id,
				     j->listed.connection);
	}
	if (len > TREE_AHEAD_SMALL)
		j->listed.uncounted = len;
	else
		tree_ahead_note_read(a->policy, j->listed.id, len);
}

void job_ahead_note_request(struct job_request *j)
{
	struct job_ahead *a = j->shared->ahead;
	struct listed_entry *e;

	mutex_lock(&a->lock);
	e = listed_tree_find(&a->tree, j->bucket->name, j->s3.at.key);
	if (e)
		ahead_note_read(j, e);
	ahead_leave(a, e ? j : NULL);
}

static void ahead_on_expiry(struct timer *t)
{
	struct job_ahead *a = container_of(t, struct job_ahead, expiry);

	mutex_lock(&a->lock);
	if (tree_ahead_expire(a->policy))
		loop_timer_start(a->expiry_loop, t, TREE_AHEAD_PERIOD_MS,
				 ahead_on_expiry);
	else
		a->expiry_loop = NULL;
	ahead_leave(a, NULL);
}

void job_ahead_note_miss(struct job_request *j)
{
	struct job_ahead *a = j->shared->ahead;

	if (!j->listed.id)
		return;
	mutex_lock(&a->lock);
	tree_ahead_note_miss(a->policy, j->listed.id);
	if (!a->expiry_loop) {
		a->expiry_loop = j->s3.base.api->loop;
		loop_timer_start(a->expiry_loop, &a->expiry,
				 TREE_AHEAD_PERIOD_MS, ahead_on_expiry);
	}
	ahead_leave(a, j);
}

void job_ahead_note_sent(struct api_request *req)
{
	struct job_request *j = job_of(req);
	struct job_ahead *a = j->shared->ahead;

	if (!j->listed.uncounted)
		return;
	mutex_lock(&a->lock);
	tree_ahead_note_read(a->policy, j->listed.id, j->listed.uncounted);
	ahead_leave(a, j);
}
