/* Polls the master until a change has been persisted to its storage. */

#include "client/calls/storage_wait.h"

#include <errno.h>
#include <stdatomic.h>

#include "base/wait_clock.h"
#include "client/internal.h"
#include "runtime/report/metrics.h"
#include "runtime/system/clock.h"

struct client_operation storage_wait_request(struct storage_wait *w,
					     uint64_t id)
{
	w->asked_us = clock_now_us();
	return client_persist((struct client_at){ id, "" }, false, w->since);
}

/* Maps a storage error to one that close() may return.  Other values, such as
 * ENODATA, would mislead the program. */
static int errno_for_close(uint32_t trouble)
{
	switch (trouble) {
	case EACCES:
	case EDQUOT:
	case EFBIG:
	case EILSEQ:
	case ENAMETOOLONG:
	case ENOSPC:
	case EPERM:
	case EROFS:
	case ETIMEDOUT:
		return -(int)trouble;
	default:
		return -EIO;
	}
}

/* All clients of the process share the metric, on any thread. */
static void storage_wait_count(const struct storage_wait *w)
{
	static _Atomic uint64_t ended_us;
	const uint64_t now_us = clock_now_us();
	struct wait_clock clock = { atomic_exchange(&ended_us, now_us) };

	metric_add(METRIC_close_wait_us,
		   wait_clock_note(&clock, w->asked_us, now_us));
}

int storage_wait_check(const struct client *c, struct storage_wait *w, int code,
		       const struct persist_reply *r, struct err *err)
{
	const uint64_t now_ms = loop_now_ms(c->loop) + 1;

	storage_wait_count(w);
	if (code == -ESTALE || code == -ENOENT || (!code && r->done))
		return 0;
	if (code)
		return code;
	w->since = r->since;
	if (!r->trouble || !w->failing_since_ms)
		w->failing_since_ms = r->trouble ? now_ms : 0;
	if (!r->trouble || now_ms - w->failing_since_ms < c->cluster.o.wait_ms)
		return -EINPROGRESS;
	return err_set(err, errno_for_close(r->trouble),
		       "the change is in the cache, but could not be persisted "
		       "to its storage yet: %.*s",
		       (int)r->why.len, r->why.ptr);
}
