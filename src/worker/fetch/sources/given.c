/* Implements given.h. */

#include "worker/fetch/sources/given.h"

#include <string.h>

#include "worker/fetch/fetcher.h"

static bool given_choose(struct fetch *fetch)
{
	return fetch->given != NULL;
}

static void given_on_timer(struct timer *t)
{
	struct fetch *fetch = container_of(t, struct fetch, again);

	memcpy(fetch->buf, fetch->given, fetch->len);
	fetch->given = NULL;
	fetch->source = SOURCE_UFS;
	fetch->kept_tail = fetch->len; /* The giver has counted the bytes. */
	fetch->is_untimed = true;
	fetch->report->arrived(fetch);
}

/* The creator has yet to add its waiter. */
static void given_start(struct fetch *fetch)
{
	loop_timer_start(fetch->file->fetcher->loop, &fetch->again, 0,
			 given_on_timer);
}

const struct source source_given = {
	.choose = given_choose,
	.start = given_start,
};
