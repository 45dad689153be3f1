/* Keeps a short-lived record for each thread that got an ESTALE reply. */
#include "fuse/coherence/estale_retry.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

struct retry {
	struct list link;
	pid_t thread;
	uint64_t until_ms;
	uint64_t refused;    /* the node that got ESTALE */
	uint64_t dir, found; /* nodes of the last lookup since then */
	char *target;        /* of `found`, if that is a symbolic link */
	uint64_t writes;     /* the ino that it opens for writing, or 0 */
	uint64_t writes_until_ms;
	bool has_missed; /* a name since then, which ends a path's lookups */
	char *missing;   /* That name, until it is found after all; or NULL. */
};

/* Thread 0 stands for many concurrent threads, so its last lookup is not
 * enough: each node that it uses gets a record. */
struct retry_node {
	struct list link;
	uint64_t node, until_ms;
};

void retries_init(struct retries *t, struct loop *loop)
{
	t->loop = loop;
	map_init(&t->by_thread);
	list_init(&t->all);
	map_init(&t->by_node);
	list_init(&t->nodes);
}

static void retry_forget_node(struct retries *t, uint64_t node)
{
	struct retry_node *n = map_remove(&t->by_node, node);

	if (n)
		list_remove(&n->link);
	free(n);
}

static void retry_note_node(struct retries *t, uint64_t node)
{
	struct retry_node *n = mem_alloc(sizeof(*n));

	retry_forget_node(t, node);
	n->node = node;
	n->until_ms = loop_now_ms(t->loop) + RETRY_WINDOW_MS;
	map_put(&t->by_node, node, n);
	list_push_back(&t->nodes, &n->link);
}

static void retry_free(struct retries *t, struct retry *r)
{
	map_remove(&t->by_thread, (uint64_t)r->thread);
	list_remove(&r->link);
	free(r->target);
	free(r->missing);
	free(r);
}

static void retries_expire(struct retries *t)
{
	const struct retry_node *n;
	struct retry *r;

	while (!list_empty(&t->nodes)) {
		n = list_entry(t->nodes.next, struct retry_node, link);
		if (n->until_ms > loop_now_ms(t->loop))
			break;
		retry_forget_node(t, n->node);
	}
	while (!list_empty(&t->all)) {
		r = list_entry(t->all.next, struct retry, link);
		if (r->until_ms > loop_now_ms(t->loop))
			break;
		retry_free(t, r);
	}
}

static struct retry *retry_find(struct retries *t, pid_t thread)
{
	retries_expire(t);
	return map_get(&t->by_thread, (uint64_t)thread);
}

static struct retry *retry_new(struct retries *t, pid_t thread)
{
	struct retry *r = mem_alloc(sizeof(*r));

	r->thread = thread;
	r->until_ms = loop_now_ms(t->loop) + RETRY_WINDOW_MS;
	map_put(&t->by_thread, (uint64_t)thread, r);
	list_push_back(&t->all, &r->link);
	return r;
}

/* `r`: the record of thread 0, or NULL.  Other calls may still need it. */
static bool retry_refuse_shared(struct retries *t, struct retry *r,
				uint64_t node)
{
	if (r && map_get(&t->by_node, node))
		return false;
	if (!r)
		r = retry_new(t, 0);
	r->until_ms = loop_now_ms(t->loop) + RETRY_WINDOW_MS;
	list_remove(&r->link);
	list_push_back(&t->all, &r->link);
	retry_note_node(t, node);
	return true;
}

bool retry_refuse(struct retries *t, pid_t thread, uint64_t node)
{
	struct retry *r = retry_find(t, thread);

	if (!thread)
		return retry_refuse_shared(t, r, node);
	if (r && (node == r->refused || node == r->found || node == r->dir)) {
		r->has_missed = false; /* Some callers refuse anyway. */
		return false;
	}
	if (r)
		retry_free(t, r);
	retry_new(t, thread)->refused = node;
	return true;
}

bool retry_refuse_lookup(struct retries *t, pid_t thread)
{
	struct retry *r = retry_find(t, thread);

	if (!thread || (r && !r->has_missed))
		return false;
	if (r)
		retry_free(t, r);
	retry_new(t, thread);
	return true;
}

bool retry_is_running(struct retries *t, pid_t thread)
{
	return retry_find(t, thread) != NULL;
}

void retry_note_lookup(struct retries *t, pid_t thread, uint64_t dir,
		       uint64_t node, schema_bytes target)
{
	struct retry *r = retry_find(t, thread);

	if (!thread && node && r)
		retry_note_node(t, node);
	else if (!thread && node)
		retry_forget_node(t, node); /* the kernel caches its name */
	if (!r)
		return;
	r->dir = dir;
	r->found = node;
	r->has_missed |= !node;
	free(r->target);
	r->target = target.ptr && target.len ? mem_strn(target.ptr, target.len)
					     : NULL;
}

const char *retry_link_target(struct retries *t, pid_t thread, uint64_t node)
{
	const struct retry *r = retry_find(t, thread);

	return r && r->found == node ? r->target : NULL;
}

bool retry_has_found(struct retries *t, uint64_t node)
{
	const struct list *l;

	retries_expire(t);
	for (l = t->all.next; l != &t->all; l = l->next)
		if (list_entry(l, struct retry, link)->found == node)
			return true;
	return map_get(&t->by_node, node) != NULL;
}

/* Other threads may still need the shared record. */
void retry_end(struct retries *t, pid_t thread)
{
	struct retry *r = retry_find(t, thread);

	if (r && thread)
		retry_free(t, r);
}

void retry_note_name(struct retries *t, pid_t thread, const char *name,
		     bool exists)
{
	struct retry *r = retry_find(t, thread);

	if (!r || (exists && (!r->missing || strcmp(r->missing, name) != 0)))
		return;
	free(r->missing);
	r->missing = exists ? NULL : mem_str(name);
}

bool retry_end_if_missed(struct retries *t, pid_t thread)
{
	const struct retry *r = retry_find(t, thread);

	if (!thread || !r || !r->has_missed || !r->missing)
		return false;
	retry_end(t, thread);
	return true;
}

void retry_expect_writer(struct retries *t, pid_t thread, uint64_t ino)
{
	struct retry *r = retry_find(t, thread);

	if (!r)
		return;
	r->writes = ino;
	r->writes_until_ms = loop_now_ms(t->loop) + RETRY_WINDOW_MS;
}

static bool retry_has_writer(struct retries *t, uint64_t ino, bool shared)
{
	const struct retry *r;
	const struct list *l;

	retries_expire(t);
	for (l = t->all.next; l != &t->all; l = l->next) {
		r = list_entry(l, struct retry, link);
		if (r->writes == ino && (r->thread || shared) &&
		    loop_now_ms(t->loop) < r->writes_until_ms)
			return true;
	}
	return false;
}

bool retry_expects_writer(struct retries *t, uint64_t ino)
{
	return retry_has_writer(t, ino, true);
}

bool retry_awaits_writer(struct retries *t, uint64_t ino)
{
	return retry_has_writer(t, ino, false);
}
