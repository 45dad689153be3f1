/* Serves the call `tickets`, by which a restricted caller gets the tickets that
 * it lacks for a worker (security/ticket.h). */
#include "master/access/guarded.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"

enum { GUARD_TICKETS_MAX = 1000 };

/* Sets *out to the entry of the file `id`. */
static int guard_reach_file(const struct guarded *g, uint64_t id,
			    struct access_place *out)
{
	const int rv = access_reach(g->ns, &g->caller, id, out);

	return !rv && !S_ISREG(out->entry.mode) ? -ESTALE : rv;
}

/* An old version is judged by the place and mode that it had, if the leader
 * still knows them.  Otherwise its file's present ones count. */
int guard_may_read_version(const struct guarded *g, uint64_t id)
{
	const struct former_entry *former =
		replaced_entry(&g->term->retention.replaced, id);
	struct access_place place;
	struct inode_view v;
	int rv;

	if (!(g->caller.rights & USER_READ))
		return -EACCES;
	if (former && namespace_get(g->ns, id, &v))
		return access_check_former(g->ns, &g->caller, former);
	rv = guard_reach_file(g, former_successor(g->ns, id, &v) ? id : v.id,
			      &place);
	if (rv)
		return rv;
	return access_permits(g->ns, &g->caller, &place.entry, ACCESS_READ)
		       ? 0
		       : -EACCES;
}

/* A writer may go on with a file that was removed, although it can no longer
 * commit.  Its drafts give access to nothing else. */
static int guard_may_write_file(const struct guarded *g, uint64_t ino)
{
	struct access_place place;
	int rv;

	if (guard_is_gone(g, ino))
		return g->caller.rights & USER_WRITE ? 0 : -EACCES;
	rv = guard_reach_file(g, ino, &place);
	if (rv)
		return rv;
	return access_may_write(g->ns, &g->caller, &place) ? 0 : -EACCES;
}

static int tickets_check(struct guarded *g, struct err *err)
{
	if (g->request.tickets.tickets.n <= GUARD_TICKETS_MAX)
		return 0;
	return err_set(err, -EINVAL, "a call may ask for at most %d tickets",
		       GUARD_TICKETS_MAX);
}

static void tickets_serve(struct guarded *g)
{
	const schema_ticket_array asked = g->request.tickets.tickets;
	struct ticket *out = mem_array(asked.n + 1, sizeof(*out)), *t;
	int rv;

	for (size_t i = 0; i < asked.n; i++) {
		t = &out[i];
		t->id = asked.at[i].id;
		t->right = asked.at[i].right;
		if (t->right == TICKET_READ)
			rv = guard_may_read_version(g, t->id);
		else if (t->right == TICKET_WRITE)
			rv = guard_may_write_file(g, t->id);
		else
			rv = -EINVAL;
		t->mac = rv ? 0 : guard_ticket(g, t->right, t->id);
		t->denied = rv == -EACCES;
	}
	rpc_reply(g->call, &(struct tickets_reply){ { out, asked.n } });
	free(out);
}

const struct guard_rule guard_rule_tickets = {
	.rights = GUARD_ANY_RIGHT,
	.check = tickets_check,
	.serve = tickets_serve,
};

/* Only unrestricted callers get here, and workers ask them for no tickets. */
void serve_tickets(void *, struct rpc_call *call, const void *)
{
	rpc_reply(call, &(struct tickets_reply){ 0 });
}
