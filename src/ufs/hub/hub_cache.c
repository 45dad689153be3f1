/* Implements hub_cache.h. */
#include "ufs/hub/hub_cache.h"

#include <assert.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { OVERHEAD_BYTES = 160 }; /* of an entry, with its allocations */

/* It exists while it has a value or is claimed. */
struct hub_cached {
	char *key;
	void *value;
	size_t len;
	bool claimed;
	struct list waiters;
	struct list link; /* in `by_use`, if it has a value */
};

static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
static void *by_key;
static struct list by_use = { &by_use, &by_use };
static size_t used_bytes;

static int cached_compare(const void *a, const void *b)
{
	return strcmp(((const struct hub_cached *)a)->key,
		      ((const struct hub_cached *)b)->key);
}

/* Finds or adds an entry.  Call cached_settle() before unlocking. */
static struct hub_cached *cached_open(const char *key)
{
	const struct hub_cached wanted = { .key = (char *)key };
	struct hub_cached **found = tfind(&wanted, &by_key, cached_compare), *e;

	if (found)
		return *found;
	e = mem_alloc(sizeof(*e));
	e->key = mem_str(key);
	list_init(&e->waiters);
	list_init(&e->link);
	if (!tsearch(e, &by_key, cached_compare))
		abort();
	return e;
}

static void cached_settle(struct hub_cached *e)
{
	list_remove(&e->link);
	if (e->value) {
		list_push_back(&by_use, &e->link);
	} else if (!e->claimed) {
		assert(list_empty(&e->waiters));
		tdelete(e, &by_key, cached_compare);
		free(e->key);
		free(e);
	}
}

static size_t cached_bytes(const struct hub_cached *e)
{
	return e->value ? OVERHEAD_BYTES + strlen(e->key) + e->len : 0;
}

static void cached_set(struct hub_cached *e, const void *value, size_t len)
{
	used_bytes -= cached_bytes(e);
	free(e->value);
	e->value = value ? mem_copy(value, len) : NULL;
	e->len = len;
	used_bytes += cached_bytes(e);
}

enum hub_cache_result hub_cache_get(struct hub_cache_user *user,
				    const char *key, struct text *value)
{
	const bool shares = user && !user->alone && !user->claim;
	enum hub_cache_result result = HUB_CACHE_MISS;
	struct hub_cached *e;

	mutex_lock(&mutex);
	e = cached_open(key);
	if (e->value) {
		text_clear(value);
		text_addn(value, e->value, e->len);
		result = HUB_CACHE_HIT;
	} else if (shares && e->claimed) {
		user->waiting = true;
		list_push_back(&e->waiters, &user->link);
		result = HUB_CACHE_WAIT;
	} else if (shares) {
		e->claimed = true;
		user->claim = e;
	}
	cached_settle(e);
	mutex_unlock(&mutex);
	return result;
}

void hub_cache_put(const char *key, const void *value, size_t len)
{
	struct hub_cached *e;

	mutex_lock(&mutex);
	e = cached_open(key);
	cached_set(e, value, len);
	cached_settle(e);
	while (used_bytes > HUB_CACHE_BYTES) {
		e = list_entry(by_use.next, struct hub_cached, link);
		cached_set(e, NULL, 0);
		cached_settle(e);
	}
	mutex_unlock(&mutex);
}

void hub_cache_drop(const char *key, const char *value)
{
	struct hub_cached *e;

	mutex_lock(&mutex);
	e = cached_open(key);
	if (e->value && e->len == strlen(value) &&
	    memcmp(e->value, value, e->len) == 0)
		cached_set(e, NULL, 0);
	cached_settle(e);
	mutex_unlock(&mutex);
}

static void user_wake(struct hub_cache_user *user)
{
	user->waiting = false;
	list_remove(&user->link);
	loop_post(user->loop, &user->task, user->wake);
}

void hub_cache_release(struct hub_cache_user *user, bool failed)
{
	struct hub_cached *e = user->claim;

	if (!e)
		return;
	user->claim = NULL;
	mutex_lock(&mutex);
	while (!list_empty(&e->waiters)) {
		user = list_entry(e->waiters.next, struct hub_cache_user, link);
		user->alone = failed;
		user_wake(user);
	}
	e->claimed = false;
	cached_settle(e);
	mutex_unlock(&mutex);
}

void hub_cache_interrupt(struct hub_cache_user *user)
{
	mutex_lock(&mutex);
	if (user->waiting)
		user_wake(user);
	mutex_unlock(&mutex);
}
