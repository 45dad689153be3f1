/*
 * When what is due becomes a step.
 *
 * An entry is claimed when it has not changed for QUIET_MS, so a temporary file
 * never reaches the storage and one that is committed again and again does so
 * seldom; but no later than LATEST_MS after it became due.  Only so many are
 * claimed as keep the workers busy: until then a rename or a removal is free.
 *
 * A pass goes over what is due, oldest first and a slice a turn, until it meets
 * what has only just become so.  What it passes over is looked at in the next.
 *
 * A file that waits for its first commit is not due, however long that takes:
 * its writer may be alive, and others would take the empty file for its work.
 */

#include <sys/stat.h>

#include "master/persist/state.h"

enum {
	QUIET_MS = 2000,
	LATEST_MS = 30000,
	HURRY_MS = 1500, /* longer than from one heartbeat to the next */

	SLICE = 2000,     /* entries that are looked at in one turn */
	PASS_MS = 200,    /* between two passes, at least */
	PASSED_A_MS = 20, /* So many that were passed over make it 1 ms more. */
	ROOM_LEAST = 100, /* for which a round is worth it */
};

/* What lies ahead counts too, so a clock that was set back delays nothing. */
static uint64_t age_ms(const struct persister *p, uint64_t wall_ms)
{
	const struct workers_options *o = &p->o.workers->o;
	const uint64_t now_ms = o->wall_ms(o->owner);

	return now_ms > wall_ms ? now_ms - wall_ms : wall_ms - now_ms;
}

static bool is_hurried(const struct persister *p)
{
	return persister_now_ms(p) < p->claims.hurried_until_ms;
}

void persister_hurry(struct persister *p)
{
	p->claims.hurried_until_ms = persister_now_ms(p) + HURRY_MS;
	p->claims.next_ms = 0;
	persister_look(p);
}

bool claims_is_lost(const struct persister *p, const struct staged *staged)
{
	const struct known_worker *k;
	size_t i;

	for (i = 0; i < staged->workers.n; i++) {
		k = workers_get(p->o.workers, staged->workers.at[i]);
		if (k && k->live)
			return false;
	}
	return staged->draft != 0;
}

/* The step of a directory would wait for those below it, and hold up all that
 * follow there. */
static bool is_busy_below(const struct persister *p, const struct inode_view *v)
{
	char path[PERSIST_PATH];
	const ssize_t len = namespace_ufs_path(persister_tree(p), v->id, path,
					       sizeof(path));

	return len >= 0 && order_has_below(&p->order, v->mount,
					   (schema_bytes){ path, (size_t)len });
}

static bool is_ripe(struct persister *p, const struct backlog_view *b)
{
	struct inode_view v;

	if (namespace_get_ino(persister_tree(p), b->ino, &v))
		return false;
	if (claims_is_lost(p, &v.staged)) {
		p->claims.lost++;
		return false;
	}
	if (age_ms(p, b->since_ms) >= LATEST_MS)
		return true;
	if (S_ISDIR(v.mode))
		return !is_busy_below(p, &v);
	return is_hurried(p) || age_ms(p, v.ctime_ns / 1000000) >= QUIET_MS;
}

static void end_pass(struct persister *p)
{
	struct claims *c = &p->claims;

	c->passing = false;
	c->were_lost = c->lost;
	c->next_ms =
		persister_now_ms(p) + PASS_MS + c->passed_over / PASSED_A_MS;
	persister_look_at(p, c->next_ms);
}

/* `after` stays at an entry that was passed over, since those that are claimed
 * leave the backlog. */
static void pass_on(struct persister *p, struct persist_round *r, size_t room)
{
	struct claims *c = &p->claims;
	struct backlog_view b = { .ino = c->after };
	unsigned i;

	for (i = 0; i < SLICE && r->n_claimed < room; i++) {
		if (!backlog_next(persister_tree(p), BACKLOG_DUE, b.ino, &b) ||
		    (!is_hurried(p) && age_ms(p, b.since_ms) < QUIET_MS)) {
			end_pass(p);
			return;
		}
		if (is_ripe(p, &b)) {
			r->claimed[r->n_claimed++] = b.ino;
		} else {
			c->after = b.ino;
			c->passed_over++;
		}
	}
	persister_look(p);
}

void claims_gather(struct persister *p, struct persist_round *r)
{
	const size_t room = queues_room(p);
	struct claims *c = &p->claims;
	struct backlog_view first;

	if (!backlog_next(persister_tree(p), BACKLOG_DUE, 0, &first)) {
		c->passing = false;
		c->were_lost = 0;
		return;
	}
	if (!c->passing && persister_now_ms(p) < c->next_ms) {
		persister_look_at(p, c->next_ms);
		return;
	}
	if (room < ROOM_LEAST) {
		persister_look_at(p, persister_now_ms(p) + PASS_MS);
		return;
	}
	if (!c->passing) {
		c->passing = true;
		c->after = c->passed_over = c->lost = 0;
	}
	pass_on(p, r, room < PERSIST_BATCH ? room : PERSIST_BATCH);
}
