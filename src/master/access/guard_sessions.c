/*
 * The guard's rules for lease sessions and locks.
 *
 * No caller can name another's session.  The id of a lease session is derived
 * from the principal, and that of a restricted caller's lock session is random.
 * master/leases/scoped_changes.h selects the invalidations.
 */
#include "master/access/guarded.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

static void renew_prepare(struct guarded *g)
{
	struct renew_request *req = &g->request.renew;

	req->session = guard_private_id(g, GUARD_ID_SESSION, req->session);
	req->program = guard_private_id(g, GUARD_ID_SESSION, req->program);
}

const struct guard_rule guard_rule_renew = {
	.rights = GUARD_ANY_RIGHT,
	.prepare = renew_prepare,
};

/* Programs also lock files that were removed after they opened them.  The
 * namespace no longer knows whose those were. */
static bool locks_are_allowed(const struct guarded *g, uint64_t ino)
{
	struct access_place p;

	if (guard_is_gone(g, ino))
		return true;
	return access_reach(g->ns, &g->caller, ino, &p) == 0 &&
	       scope_is_inside(p.scope) &&
	       (access_permits(g->ns, &g->caller, &p.entry, ACCESS_READ) ||
		access_may_write(g->ns, &g->caller, &p));
}

static int locks_refuse(struct err *err)
{
	return err_set(err, -EACCES,
		       "the credential does not give access to the file, so it "
		       "cannot be locked");
}

static void renew_locks_prepare(struct guarded *g)
{
	struct renew_locks_request *req = &g->request.renew_locks;

	req->session = lock_session_if_private(req->session);
}

/* A session keeps its other locks if a locked file has left its scope. */
static int renew_locks_check(struct guarded *g, struct err *)
{
	schema_range_lock_array *locks = &g->request.renew_locks.locks;
	struct range_lock *kept;
	size_t n = 0;

	if (locks->n > LOCKS_MAX)
		return -EINVAL;
	kept = mem_array(locks->n + 1, sizeof(*kept));
	for (size_t i = 0; i < locks->n; i++)
		if (locks_are_allowed(g, locks->at[i].ino))
			kept[n++] = locks->at[i];
	free(g->owned);
	g->owned = kept;
	*locks = (schema_range_lock_array){ kept, n };
	return 0;
}

const struct guard_rule guard_rule_renew_locks = {
	.rights = GUARD_ANY_RIGHT,
	.prepare = renew_locks_prepare,
	.check = renew_locks_check,
};

static void set_locks_prepare(struct guarded *g)
{
	struct set_locks_request *req = &g->request.set_locks;

	req->session = lock_session_if_private(req->session);
}

/* Releasing is always allowed. */
static int set_locks_check(struct guarded *g, struct err *err)
{
	const struct set_locks_request *req = &g->request.set_locks;

	return !req->locks.n || locks_are_allowed(g, req->ino)
		       ? 0
		       : locks_refuse(err);
}

static void set_locks_reply(struct guarded *g, const void *reply)
{
	struct set_locks_reply r = *(const struct set_locks_reply *)reply;

	if (!locks_are_allowed(g, g->request.set_locks.ino))
		r.version = 0;
	rpc_reply(g->call, &r);
}

const struct guard_rule guard_rule_set_locks = {
	.rights = GUARD_ANY_RIGHT,
	.prepare = set_locks_prepare,
	.check = set_locks_check,
	.reply = set_locks_reply,
};

static void test_lock_prepare(struct guarded *g)
{
	struct test_lock_request *req = &g->request.test_lock;

	req->session = lock_session_if_private(req->session);
}

static int test_lock_check(struct guarded *g, struct err *err)
{
	return locks_are_allowed(g, g->request.test_lock.lock.ino)
		       ? 0
		       : locks_refuse(err);
}

const struct guard_rule guard_rule_test_lock = {
	.rights = GUARD_ANY_RIGHT,
	.prepare = test_lock_prepare,
	.check = test_lock_check,
	.rechecks = true,
};

/* Copies the ids that are inside the caller's scope to `to`. */
static schema_u64_array keep_reachable(const struct guarded *g,
				       schema_u64_array ids, uint64_t *to)
{
	struct access_place p;
	size_t n = 0;

	for (size_t i = 0; i < ids.n; i++)
		if (access_reach(g->ns, &g->caller, ids.at[i], &p) == 0 &&
		    scope_is_inside(p.scope))
			to[n++] = ids.at[i];
	return (schema_u64_array){ to, n };
}

static int keep_entries_check(struct guarded *g, struct err *)
{
	struct keep_entries_request *req = &g->request.keep_entries;
	uint64_t *kept;

	if (req->files.n > KEEP_ENTRIES_MAX || req->trees.n > KEEP_ENTRIES_MAX)
		return -EINVAL;
	kept = mem_array(req->files.n + req->trees.n + 1, sizeof(*kept));
	req->files = keep_reachable(g, req->files, kept);
	req->trees = keep_reachable(g, req->trees, kept + req->files.n);
	free(g->owned);
	g->owned = kept;
	return 0;
}

const struct guard_rule guard_rule_keep_entries = {
	.rights = GUARD_ANY_RIGHT,
	.check = keep_entries_check,
};
