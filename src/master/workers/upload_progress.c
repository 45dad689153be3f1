/* Implements upload_progress.h. */

#include "master/workers/upload_progress.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/rename_log.h"

enum {
	SWEEP_MIN = 64,
	/* A reply looks at so many puts.  With more, whole files show the
	 * progress. */
	SUMMED_MAX = 4096,
};

struct upload_bytes {
	uint64_t accepted, in_flight;
};

static void upload_progress_sweep(struct upload_progress *u,
				  const struct namespace *ns)
{
	struct map kept = { 0 };
	struct persist_op_view op;
	size_t at = 0;

	for (struct map_slot *s; (s = map_next(&u->by_op, &at));)
		if (persist_ops_get(ns, s->key, &op))
			map_put(&kept, s->key, s->value);
		else
			free(s->value);
	map_close(&u->by_op);
	u->by_op = kept;
	u->sweep_at = 2 * kept.used + SWEEP_MIN;
}

void upload_progress_note(struct upload_progress *u, const struct namespace *ns,
			  const struct permit_request *req)
{
	const size_t n =
		MIN(req->uploads.n, MIN(req->accepted.n, req->in_flight.n));

	for (size_t i = 0; i < n; i++) {
		free(map_remove(&u->by_op, req->uploads.at[i]));
		if (!req->accepted.at[i] && !req->in_flight.at[i])
			continue;

		struct upload_bytes *b = mem_alloc(sizeof(*b));

		*b = (struct upload_bytes){ req->accepted.at[i],
					    req->in_flight.at[i] };
		map_put(&u->by_op, req->uploads.at[i], b);
	}
	if (u->by_op.used > u->sweep_at)
		upload_progress_sweep(u, ns);
}

void upload_progress_fill(const struct upload_progress *u,
			  const struct namespace *ns, uint64_t ino,
			  struct persist_reply *reply)
{
	struct persist_op_view op;
	struct inode_view file;
	struct map_slot *s;
	size_t at = 0;

	for (int i = 0; i < SUMMED_MAX && (s = map_next(&u->by_op, &at)); i++) {
		const struct upload_bytes *b = s->value;

		/* The upload of an earlier version brings the file no nearer.
		 */
		if (!persist_ops_get(ns, s->key, &op) ||
		    namespace_get_ino(ns, op.ino, &file) ||
		    file.staged.draft != op.staged.draft ||
		    !namespace_is_within(ns, op.ino, ino))
			continue;

		const uint64_t accepted = MIN(b->accepted, op.length);

		reply->accepted += accepted;
		reply->in_flight += MIN(b->in_flight, op.length - accepted);
	}
	reply->accepted = MIN(reply->accepted, reply->bytes);
	reply->in_flight =
		MIN(reply->in_flight, reply->bytes - reply->accepted);
}

void upload_progress_close(struct upload_progress *u)
{
	size_t at = 0;

	for (struct map_slot *s; (s = map_next(&u->by_op, &at));)
		free(s->value);
	map_close(&u->by_op);
}
