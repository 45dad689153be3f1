/*
 * Decides when a changed entry is *claimed*, that is, taken from the backlog
 * and turned into a persist operation, unless a step does that (steps.h).
 *
 * An entry is claimed when it has not changed for QUIET_MS.  A temporary file
 * therefore never reaches the storage, and a frequently committed file is
 * uploaded rarely.  It is claimed no later than CLAIM_LATEST_MS after it was
 * queued.  Only enough entries are claimed to keep the workers busy, because
 * renaming or removing an unclaimed entry costs the storage nothing.
 *
 * A *pass* scans the queued entries, oldest first and one slice per loop
 * iteration, until it reaches entries that were queued just now.  The next pass
 * reconsiders the entries that it skips.  Each mount has its own passes and its
 * own limit, so the backlog of one does not delay the others.  The mounts share
 * the queue, so a pass remembers how many entries at its head belong to other
 * mounts, and the next pass starts behind them.
 *
 * A file that awaits its first commit is never queued, however long that takes.
 * Its writer may be alive, and others would mistake the empty file for its
 * output.
 */

#include "master/persist/steps/claims.h"

#include <sys/stat.h>

#include "master/persist/ops/loss.h"
#include "master/persist/steps/steps.h"

enum {
	HURRY_MS = 1500, /* longer than the heartbeat interval */
	PACED_MIN_BYTES = 16 << 20,
	PACED_MAX_MS = 600000,

	SLICE = 2000,         /* entries examined per loop iteration */
	PASS_MS = 200,        /* minimum delay between passes */
	SKIPPED_PER_MS = 20,  /* skipped entries that add 1 ms to that delay */
	FOREIGN_PER_MS = 500, /* the same for entries of other mounts */
	START_MS = 60000,     /* how long a pass's starting point is trusted */
	MIN_FREE_SLOTS = 100, /* free slots that make a round worthwhile */
};

/* A time in the future counts as an age too, so setting the clock back delays
 * nothing. */
static uint64_t age_ms(const struct persister *p, uint64_t wall_ms)
{
	const uint64_t now_ms = persister_wall_ms(p);

	return now_ms > wall_ms ? now_ms - wall_ms : wall_ms - now_ms;
}

static bool is_hurried(const struct persister *p)
{
	return persister_now_ms(p) < p->claims.hurried_until_ms;
}

void claims_rescan(struct persister *p)
{
	struct list *l;

	p->claims.next_ms = 0;
	for (l = p->storages.next; l != &p->storages; l = l->next)
		list_entry(l, struct persist_storage, link)->pass.next_ms = 0;
	persister_wake(p);
}

void claims_hurry(struct persister *p, uint32_t worker)
{
	p->claims.hurried_until_ms = persister_now_ms(p) + HURRY_MS;
	steps_hurry(p, worker, p->claims.hurried_until_ms);
	claims_rescan(p);
}

/* Whether operations are pending below the directory.  Its own operation would
 * wait for them, and block all later ones there. */
static bool is_busy_below(const struct persister *p, const struct inode_view *v)
{
	char path[PERSIST_PATH];
	const ssize_t len = namespace_ufs_path(persister_tree(p), v->id, path,
					       sizeof(path));

	return len >= 0 && order_has_below(&p->order, v->mount,
					   (schema_bytes){ path, (size_t)len });
}

/* The bytes of a hard link are in the draft of its primary. */
static bool claims_entry_is_lost(const struct persister *p,
				 const struct inode_view *v)
{
	struct inode_view primary;

	if (v->file_id != v->id &&
	    namespace_get(persister_tree(p), v->file_id, &primary) == 0)
		v = &primary;
	return draft_is_lost(p, &v->staged);
}

/* Each put uploads the whole file, so a large log that is still open waits one
 * second per MiB. */
static uint64_t pace_ms(uint64_t length)
{
	const uint64_t ms = (length >> 20) * 1000;

	return ms < PACED_MAX_MS ? ms : PACED_MAX_MS;
}

static bool is_ready(const struct persister *p, const struct backlog_view *b,
		     const struct inode_view *v)
{
	if ((v->flags & ATTR_PACED) && v->length >= PACED_MIN_BYTES &&
	    !is_hurried(p))
		return age_ms(p, b->since_ms) >= pace_ms(v->length);
	if (age_ms(p, b->since_ms) >= CLAIM_LATEST_MS &&
	    !(S_ISDIR(v->mode) &&
	      persist_storage_is_stalled(persist_storage_find(p, v->mount))))
		return true;
	if (S_ISDIR(v->mode))
		return !is_busy_below(p, v);
	return is_hurried(p) || age_ms(p, v->ctime_ns / 1000000) >= QUIET_MS;
}

/* Converts a cursor into the `after` argument of backlog_next(). */
static uint64_t cursor_ino(const struct persister *p,
			   struct backlog_cursor cursor)
{
	struct backlog_view b;

	if (!backlog_get(persister_tree(p), cursor.ino, &b) ||
	    b.backlog != BACKLOG_QUEUED || b.since_ms != cursor.since_ms)
		return 0;
	return cursor.ino;
}

static void pass_begin(struct persister *p, struct claim_pass *pass)
{
	if (persister_now_ms(p) >= pass->start_expires_ms) {
		pass->start = (struct backlog_cursor){ 0 };
		pass->start_expires_ms = persister_now_ms(p) + START_MS;
	}
	pass->running = true;
	pass->at = pass->start;
	pass->own = pass->foreign = pass->lost = pass->claimed = 0;
}

static void pass_end(struct persister *p, struct claim_pass *pass)
{
	pass->running = false;
	pass->were_lost = pass->lost;
	pass->next_ms = persister_now_ms(p) + PASS_MS +
			pass->own / SKIPPED_PER_MS +
			pass->foreign / FOREIGN_PER_MS;
	persister_wake_at(p, pass->next_ms);
}

/* The cursor `at` only moves to skipped entries, because claimed ones leave the
 * backlog.  `start` does not move past a claim, which the namespace may
 * reject. */
static void pass_visit(struct persister *p, struct persist_storage *st,
		       const struct backlog_view *b, struct round_claims *r)
{
	struct claim_pass *pass = &st->pass;
	struct inode_view v;

	if (namespace_get_ino(persister_tree(p), b->ino, &v) ||
	    v.mount != st->mount) {
		pass->foreign++;
	} else if (claims_entry_is_lost(p, &v)) {
		pass->lost++;
		pass->own++;
	} else if (!steps_bypass(p, b->ino) || !is_ready(p, b, &v)) {
		pass->own++;
	} else {
		r->claimed[r->n_claimed++] = b->ino;
		pass->claimed++;
		return;
	}
	pass->at = (struct backlog_cursor){ b->ino, b->since_ms };
	if (!pass->own && !pass->claimed)
		pass->start = pass->at;
}

static void pass_continue(struct persister *p, struct persist_storage *st,
			  struct round_claims *r)
{
	const size_t free_slots = queues_free_slots(p, st->mount);
	const size_t limit = r->n_claimed + free_slots < PERSIST_BATCH
				     ? r->n_claimed + free_slots
				     : PERSIST_BATCH;
	struct claim_pass *pass = &st->pass;
	struct backlog_view b = { 0 };
	unsigned i;

	if (!pass->running && persister_now_ms(p) < pass->next_ms) {
		persister_wake_at(p, pass->next_ms);
		return;
	}
	if (free_slots < MIN_FREE_SLOTS)
		return;
	if (!pass->running)
		pass_begin(p, pass);
	b.ino = cursor_ino(p, pass->at);
	for (i = 0; i < SLICE && r->n_claimed < limit; i++) {
		if (!backlog_next(persister_tree(p), BACKLOG_QUEUED, b.ino,
				  &b) ||
		    (!is_hurried(p) && age_ms(p, b.since_ms) < QUIET_MS)) {
			pass_end(p, pass);
			return;
		}
		pass_visit(p, st, &b, r);
	}
	persister_wake(p);
}

static void find_mounts(struct persister *p)
{
	struct mount_view m = { 0 };

	if (persister_now_ms(p) >= p->claims.next_ms) {
		p->claims.next_ms = persister_now_ms(p) + PASS_MS;
		while (namespace_next_mount(persister_tree(p), m.id, &m) == 0)
			if (backlog_below(persister_tree(p), m.root).entries)
				persist_storage_get(p, m.id);
	}
	persister_wake_at(p, p->claims.next_ms);
}

void claims_collect(struct persister *p, struct round_claims *r)
{
	struct backlog_view first;
	const bool any =
		backlog_next(persister_tree(p), BACKLOG_QUEUED, 0, &first);
	struct list *l;

	if (any)
		find_mounts(p);
	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		if (any)
			pass_continue(p, st, r);
		else
			st->pass = (struct claim_pass){ 0 };
	}
	/* The mounts take turns at being the first to fill a round. */
	if (r->n_claimed == PERSIST_BATCH && (l = list_pop_front(&p->storages)))
		list_push_back(&p->storages, l);
}
