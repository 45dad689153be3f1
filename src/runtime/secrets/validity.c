/* Implements validity.h. */

#include "runtime/secrets/validity.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/map.h"
#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "runtime/threads/lock.h"

/* An end that is computed from a remaining time varies by less than this. */
#define JITTER_S 60

struct registered {
	struct validity validity;
	int64_t notice;
};

static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
static struct map by_owner;

/* The credential that ends first among those that are due at `now`, or NULL. */
static const struct validity *validity_first(int64_t now)
{
	const struct validity *first = NULL;
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&by_owner, &at));) {
		const struct registered *r = slot->value;

		if (r->validity.end - r->notice <= now &&
		    (!first || r->validity.end < first->end))
			first = &r->validity;
	}
	return first;
}

static void validity_publish(void)
{
	const struct validity *first = validity_first(INT64_MAX);

	metric_set(METRIC_credential_expiry, first ? (uint64_t)first->end : 0);
}

void validity_set(const void *owner, int64_t end, enum validity_notice notice,
		  const char *name_format, ...)
{
	struct registered *r;
	int64_t left;
	va_list ap;

	if (end <= 0) {
		validity_clear(owner);
		return;
	}
	mutex_lock(&mutex);
	r = map_get(&by_owner, (uintptr_t)owner);
	if (!r) {
		r = mem_alloc(sizeof(*r));
		map_put(&by_owner, (uintptr_t)owner, r);
	}
	left = r->validity.end - time(NULL);
	if (end - JITTER_S > r->validity.end)
		r->notice = left > 0 && left < notice &&
					    end - r->validity.end < notice
				    ? left / 2
				    : notice;
	r->validity.end = end;
	va_start(ap, name_format);
	vsnprintf(r->validity.name, sizeof(r->validity.name), name_format, ap);
	va_end(ap);
	validity_publish();
	mutex_unlock(&mutex);
}

void validity_clear(const void *owner)
{
	mutex_lock(&mutex);
	free(map_remove(&by_owner, (uintptr_t)owner));
	validity_publish();
	mutex_unlock(&mutex);
}

bool validity_first_due(struct validity *out)
{
	const struct validity *first;

	mutex_lock(&mutex);
	first = validity_first(time(NULL));
	*out = first ? *first : (struct validity){ 0 };
	mutex_unlock(&mutex);
	return out->end != 0;
}
