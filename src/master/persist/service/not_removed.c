/*
 * Reports the removals that were dropped because of another writer of the
 * storage: in the log, in the cluster report, and to `fs persist`.
 *
 * A dropped removal leaves nothing behind in the namespace.  So the leader
 * remembers the latest paths for a fixed time, or until they are removed after
 * all.  Only the log outlives its term.
 */

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/persist/service/service.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum { REPORTED_MS = 3600 * 1000, REPORTED_MAX = 100 };

struct not_removed {
	struct list link; /* in the persister's list, the newest first */
	uint64_t at_ms;
	const char *cause;
	char path[];
};

static void not_removed_free(struct persister *p, struct not_removed *n)
{
	list_remove(&n->link);
	p->n_not_removed--;
	free(n);
}

static bool not_removed_is_below(const struct not_removed *n, const char *top)
{
	return is_at_or_below((schema_bytes){ n->path, strlen(n->path) },
			      (schema_bytes){ top, strlen(top) });
}

static bool not_removed_is_recent(const struct persister *p,
				  const struct not_removed *n)
{
	return persister_now_ms(p) < n->at_ms + REPORTED_MS;
}

static void not_removed_add(struct persister *p, const char *path,
			    const char *cause)
{
	struct not_removed *n = mem_alloc(sizeof(*n) + strlen(path) + 1);

	n->at_ms = persister_now_ms(p);
	n->cause = cause;
	memcpy(n->path, path, strlen(path));
	list_push_front(&p->not_removed, &n->link);
	if (++p->n_not_removed > REPORTED_MAX)
		not_removed_free(p, list_entry(p->not_removed.prev,
					       struct not_removed, link));
	log_warn("removal dropped",
		 "path=\"%s\" cause=\"%s\" effect=\"it stays in the storage\"",
		 path, cause);
}

void not_removed_note(const struct scheduled_op *s)
{
	struct persister *p = s->p;
	const bool is_kept = op_result(s)->result == PERSIST_OP_CONFLICT;
	char path[2 * PERSIST_PATH];
	struct persist_op_view v;

	if ((!is_kept &&
	     (!p->n_not_removed || op_result(s)->result != PERSIST_OP_DONE)) ||
	    !persist_ops_get(persister_tree(p), s->number, &v) ||
	    persister_op_path(p, &v, path) < 0)
		return;
	FOR_EACH (struct not_removed, n, &p->not_removed, link)
		if (!strcmp(n->path, path) || !not_removed_is_recent(p, n) ||
		    (!is_kept && s->kind == PERSIST_OP_DELETE_TREE &&
		     not_removed_is_below(n, path)))
			not_removed_free(p, n);
	if (is_kept)
		not_removed_add(p, path,
				op_skipped(s) == SKIP_DROPPED
					? "its removal waited for a file that "
					  "has a conflict with another writer"
					: "another writer has changed it");
}

void not_removed_each(const struct persister *p, const char *top,
		      void (*each)(void *owner, const char *path,
				   const char *cause),
		      void *owner)
{
	FOR_EACH (struct not_removed, n, &p->not_removed, link)
		if (not_removed_is_recent(p, n) && not_removed_is_below(n, top))
			each(owner, n->path, n->cause);
}

char *not_removed_warning(const struct persister *p)
{
	const struct not_removed *n =
		p->n_not_removed ? list_entry(p->not_removed.next,
					      struct not_removed, link)
				 : NULL;

	if (!n || !not_removed_is_recent(p, n))
		return NULL;
	return mem_printf("%s was not removed from the storage, because %s "
			  "(`acached fs persist` lists such paths)",
			  n->path, n->cause);
}

void not_removed_close(struct persister *p)
{
	FOR_EACH (struct not_removed, n, &p->not_removed, link)
		not_removed_free(p, n);
}
