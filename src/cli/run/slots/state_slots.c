/* Implements state_slots.h. */

#include "cli/run/slots/state_slots.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "cli/run/slots/remapped.h"
#include "cli/run/slots/trash.h"
#include "launch/disk_table.h"
#include "launch/run_hints.h"
#include "launch/supervisor.h"
#include "runtime/network/this_host.h"
#include "runtime/system/clock.h"
#include "runtime/system/io.h"

#define HISTORY "runs"
#define SETTLED "settled"

enum {
	ROOT_WAIT_MS = 2000,
	ROOT_STEP_US = 1000,
	CREATE_TRIES = 8,
	AWAIT_STEP_US = 100000,
	IDLE_SLOTS_MAX = 32,
	FAR_LARGER = 3, /* times the size of the default disk */
};

/* Keeps a run from finding a slot locked only because another one is checking
 * or creating it, which would cost a warm journal or a retry.  The holder may
 * be frozen, so a process waits only for a limited time in all.  Returns a
 * descriptor to close. */
static int slots_lock_root(const char *root)
{
	static uint64_t waited_ms;
	const int fd = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	const uint64_t begin_ms = clock_now_ms() - waited_ms;

	while (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) < 0 &&
	       errno == EWOULDBLOCK && waited_ms < ROOT_WAIT_MS) {
		usleep(ROOT_STEP_US);
		waited_ms = clock_now_ms() - begin_ms;
	}
	return fd;
}

static void slots_warn(const struct slots *s, const char *dir, const char *what)
{
	char *text = mem_printf("%s %s", dir, what);

	if (s->o->warn)
		s->o->warn(s->o->owner, text);
	free(text);
}

/* Whether the slot may have leftovers that the job is to apply. */
static bool slots_has_our_writes(const struct slots *s, const struct slot *slot)
{
	const struct slot_use *job = s->o->use;

	return slot->offer.unpersisted && s->o->writable &&
	       slot_use_overlap(&slot->use, job) != OVERLAP_NONE &&
	       (slot->use.key == job->key ||
		slot_use_wrote_to(&slot->use, job, false));
}

/* Most killed jobs leave no writes, but only their journal knows that.  So one
 * job examines it, or the slot would stay forever.  An older release's journal
 * is left to the job that it belongs to. */
static bool slots_has_our_cache(const struct slots *s, const struct slot *slot)
{
	if (slot->use.key != s->o->use->key || !remapped_fits(slot))
		return false;
	return !slot->offer.unpersisted || !slot->offer.has_journal ||
	       (s->o->writable && slot->version == SLOT_VERSION &&
		!slot_has(slot, SLOT_EXAMINED));
}

static bool slots_has_had_pass(const struct slots *s, const struct slot *slot)
{
	for (const uint64_t *c = s->o->skipped; c && *c; c++)
		if (*c == slot->offer.cluster)
			return true;
	return false;
}

static bool slots_is_skipped(const struct slots *s, const struct slot *slot)
{
	if (slots_has_had_pass(s, slot))
		return true;
	return s->o->skips_others && slot->offer.unpersisted &&
	       slot_use_overlap(&slot->use, s->o->use) != OVERLAP_ALL;
}

/* Returns whether this release can use the slot.  Frees scratch files, and
 * replicas that are no longer needed. */
static bool slots_load(const struct slots *s, struct slot *slot)
{
	if (!slot_load(slot, s->o) || slot->version > SLOT_VERSION)
		return false;
	slot_free_scratch(slot);
	if (slot->offer.unpersisted && !slot->offer.has_journal &&
	    settled_has(&s->settled, slot_run_id(slot))) {
		slot_remove_drafts(slot);
		slot->offer.unpersisted = false;
		unlinkat(slot->fd, SLOT_MARKER, 0);
	}
	return true;
}

/* ---- waiting for other runs ---- */

static bool slots_is_busy(const struct slots *s, const char *dir)
{
	const int lock = slots_lock_root(s->root);
	struct slot slot;
	const bool idle = slot_lock(&slot, dir);

	slot_unlock(&slot);
	close(lock);
	return !idle;
}

/* Opens a slot without locking it.  Returns whether a job that has ended may
 * have left writes to our storages there.  Call slot_unlock() in any case. */
static bool slots_peek(const struct slots *s, struct slot *slot,
		       const char *dir)
{
	*slot = (struct slot){
		.dir = mem_str(dir),
		.fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
	};
	if (!slot_has(slot, SLOT_MARKER) || run_job_goes_on(dir))
		return false;
	/* It may seem damaged, because another job is starting its master. */
	slot_load(slot, s->o);
	return slot_use_wrote_to(&slot->use, s->o->use, false);
}

/* Whether a run without a job uses the slot to persist to our storages. */
static bool slots_is_predecessor(const struct slots *s, const char *dir)
{
	struct slot slot;
	const bool is = slots_peek(s, &slot, dir) && slots_is_busy(s, dir);

	slot_unlock(&slot);
	return is;
}

static int slots_await_one(const struct slots *s, const char *dir,
			   struct err *err)
{
	const uint64_t begin_ms = clock_now_ms();
	const struct meeting_options *o = s->o;

	for (unsigned i = 0; slots_is_predecessor(s, dir); i++) {
		/* A job that is just starting seems to have ended for a moment.
		 */
		if (i == 2)
			slots_warn(s, dir,
				   "has writes of an earlier run, which is "
				   "still persisting them; waiting for that");
		if (o->cancelled && o->cancelled(o->owner))
			return err_set(err, -ECANCELED,
				       "the start was interrupted");
		if (i >= 2 && o->await_ms &&
		    clock_now_ms() - begin_ms >= o->await_ms)
			return err_set(err, -ETIMEDOUT,
				       "an earlier run is still persisting to "
				       "the same storage; start this job "
				       "later, or raise --persist-timeout. "
				       "That run's logs are in %s/log",
				       dir);
		usleep(AWAIT_STEP_US);
	}
	return 0;
}

static int slots_await_predecessors(const struct slots *s, const char *root,
				    struct err *err)
{
	struct slot_entry *all = slot_list(root);
	int rv = 0;

	for (const struct slot_entry *e = all; e->dir; e++) {
		if (!rv)
			rv = slots_await_one(s, e->dir, err);
		free(e->dir);
	}
	free(all);
	return rv;
}

/* ---- claims ---- */

/* A claim is a lock on one byte of the root.  Each job has a range of bytes,
 * and each name a byte in it.  The bytes from 2^62 on are for headroom.c. */
static struct flock slots_claim_range(const struct slots *s, short type)
{
	const char *job = s->o->launcher->job;

	return (struct flock){
		.l_type = type,
		.l_start = (off_t)(XXH3_64bits(job, strlen(job)) >> 34 << 32),
		.l_len = (off_t)1 << 32,
	};
}

static struct flock slots_claim_byte(const struct slots *s, short type,
				     uint64_t host)
{
	struct flock byte = slots_claim_range(s, type);

	byte.l_start += (uint32_t)host;
	byte.l_len = 1;
	return byte;
}

/* Without the lock, the nodes may only swap their slots. */
static void slots_claim(struct slots *s)
{
	struct flock ours = slots_claim_byte(s, F_RDLCK, s->host);

	assert(s->claim_fd < 0);
	s->claim_fd = open(s->root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (s->claim_fd >= 0)
		fcntl(s->claim_fd, F_OFD_SETLK, &ours);
}

static void slots_end_claim(struct slots *s)
{
	if (s->claim_fd >= 0)
		close(s->claim_fd);
	s->claim_fd = -1;
}

static bool slots_others_claim(const struct slots *s, struct flock bytes)
{
	return s->claim_fd >= 0 && !fcntl(s->claim_fd, F_OFD_GETLK, &bytes) &&
	       bytes.l_type != F_UNLCK;
}

/* On a network file system, another host's lock may be invisible. */
static bool slots_may_take(const struct slots *s, const struct slot *slot)
{
	return slot->host == s->host ||
	       (s->kind != DISK_NETWORK &&
		!slots_others_claim(s,
				    slots_claim_byte(s, F_WRLCK, slot->host)));
}

/* Compares two slots of one cluster.  Only those of its last run have the
 * leftovers.  The journal is worth more than the name if no other node is left
 * to take it. */
static bool slots_prefers(const struct slots *s, const struct slot *a,
			  const struct slot *b)
{
	const bool a_is_own = a->host == s->host, b_is_own = b->host == s->host;

	if (a->offer.run != b->offer.run)
		return a->offer.run > b->offer.run;
	if (a->offer.has_journal == b->offer.has_journal ||
	    (a_is_own != b_is_own &&
	     slots_others_claim(s, slots_claim_range(s, F_WRLCK))))
		return a_is_own && !b_is_own;
	return a->offer.has_journal;
}

/* ---- choosing ---- */

static void slots_read_settled(struct slots *s)
{
	struct slot_entry *all = slot_list(s->root);
	struct run_words texts = { 0 };
	char text[SETTLED_TEXT_SIZE];

	for (const struct slot_entry *e = all; e->dir; e++) {
		slot_read_text(e->dir, SETTLED, text, sizeof(text));
		run_words_add(&texts, "%s", text);
		free(e->dir);
	}
	settled_merge(&s->settled, (const char *const *)texts.at, texts.n);
	run_words_close(&texts);
	free(all);
}

static void slots_write_settled(const struct slots *s)
{
	char text[SETTLED_TEXT_SIZE];

	settled_format(&s->settled, text);
	slot_write_text(&s->own, SETTLED, text);
}

int slots_open(struct slots *s, const struct meeting_options *o,
	       struct err *err)
{
	char host[THIS_HOST_SIZE];
	struct err why;

	this_host_name(NULL, host);
	*s = (struct slots){
		.o = o,
		.host = XXH3_64bits(host, strlen(host)),
		.claim_fd = -1,
	};
	if (o->cache_dir ? local_disk_use(&s->root, o->cache_dir, &why)
			 : local_disk_choose(&s->root, &why))
		return err_set(err, why.code,
			       "%s; give a local disk with --cache-dir",
			       why.msg);
	/* The slot's sockets appear in lists of addresses. */
	if (strchr(s->root, ','))
		return err_set(err, -EINVAL,
			       "%s: the path of the cache must not contain a "
			       "comma; choose another --cache-dir",
			       s->root);
	s->kind = disk_kind_of(s->root, NULL);
	if (s->kind == DISK_NETWORK)
		slots_warn(s, s->root,
			   "seems to be on a network file system, where the "
			   "cache is slow; give a local disk with --cache-dir");
	if (s->kind == DISK_MEMORY)
		slots_warn(s, s->root,
			   "is a tmpfs, so the cache is small and takes "
			   "memory; give a local disk with --cache-dir");
	return 0;
}

static void slots_adopt(const struct slots *s, const char *former)
{
	const int rv = former ? remapped_adopt(s->root) : 0;
	char *text;

	if (!rv)
		return;
	text = mem_printf("may have unpersisted writes, which cannot be moved "
			  "to %s (%s); let the container mount the directory "
			  "that has both, or persist them with release 0.8.0",
			  s->root, err_text(rv));
	slots_warn(s, former, text);
	free(text);
}

int slots_await(struct slots *s, struct err *err)
{
	char *former = local_disk_former(s->root);
	int rv = former ? slots_await_predecessors(s, former, err) : 0;

	assert(!s->n_offered && !s->own.dir);
	slots_adopt(s, former);
	free(former);
	if (!rv)
		rv = slots_await_predecessors(s, s->root, err);
	slots_read_settled(s);
	slots_claim(s);
	return rv;
}

/* A node also locks this byte of the slots that it offers.  That tells them
 * apart from another job's, even for a node with the same name and disk. */
static struct flock slots_job_byte(const struct slots *s, short type)
{
	const char *job = s->o->launcher->job;

	return (struct flock){
		.l_type = type,
		.l_start = (off_t)(XXH3_64bits(job, strlen(job)) >> 2),
		.l_len = 1,
	};
}

/* Takes a slot that is in use.  A run that still has its task has ended after
 * slots_await().  It does not count, or short jobs could starve this one. */
static bool slots_is_contested(const struct slots *s, const char *dir)
{
	struct flock ours = slots_job_byte(s, F_WRLCK);
	struct slot slot;
	const bool is =
		slots_peek(s, &slot, dir) && !run_has_task(dir) &&
		(fcntl(slot.fd, F_OFD_GETLK, &ours) || ours.l_type == F_UNLCK);

	slot_unlock(&slot);
	return is;
}

static void slots_withdraw_one(struct slots *s, unsigned i)
{
	slot_unlock(&s->offered[i]);
	memmove(&s->offered[i], &s->offered[i + 1],
		(--s->n_offered - i) * sizeof(*s->offered));
}

/* A slot gives way to a better one of its cluster.  If there are too many, a
 * cache gives way to leftovers. */
static bool slots_make_room(struct slots *s, const struct slot *slot)
{
	for (unsigned i = 0; i < s->n_offered; i++) {
		if (s->offered[i].offer.cluster != slot->offer.cluster)
			continue;
		if (!slots_prefers(s, slot, &s->offered[i]))
			return false;
		slots_withdraw_one(s, i);
		break;
	}
	if (s->n_offered < SLOTS_OFFERED_MAX)
		return true;
	if (!slots_has_our_writes(s, slot))
		return false;
	for (unsigned i = s->n_offered; i-- > 0;)
		if (!slots_has_our_writes(s, &s->offered[i])) {
			slots_withdraw_one(s, i);
			return true;
		}
	return false;
}

/* Takes over a locked slot. */
static void slots_offer(struct slots *s, struct slot *slot)
{
	struct flock ours = slots_job_byte(s, F_RDLCK);

	if (slots_load(s, slot) && slots_may_take(s, slot) &&
	    !slots_is_skipped(s, slot) &&
	    (slots_has_our_writes(s, slot) || slots_has_our_cache(s, slot)) &&
	    slots_make_room(s, slot)) {
		fcntl(slot->fd, F_OFD_SETLK, &ours);
		s->offered[s->n_offered++] = *slot;
	} else {
		slot_unlock(slot);
	}
}

bool slots_offer_all(struct slots *s)
{
	const int lock = slots_lock_root(s->root);
	struct slot_entry *all = slot_list(s->root);
	bool is_contested = false;
	struct slot slot;

	for (const struct slot_entry *e = all; e->dir; e++) {
		if (slot_lock(&slot, e->dir))
			slots_offer(s, &slot);
		else
			is_contested |= slots_is_contested(s, e->dir);
		free(e->dir);
	}
	if (is_contested)
		slots_withdraw(s);
	slots_end_claim(s);
	free(all);
	close(lock);
	return !is_contested;
}

void slots_withdraw(struct slots *s)
{
	while (s->n_offered)
		slot_unlock(&s->offered[--s->n_offered]);
}

static int slots_check_write(const struct slots *s, int rv, struct err *err)
{
	return rv ? err_set(err, rv, "%s: %s; choose another --cache-dir",
			    s->own.dir, err_text(rv))
		  : 0;
}

/* Until it is locked, another process may take the new slot for a damaged one.
 */
static int slots_create(struct slots *s, struct err *err)
{
	const int lock = slots_lock_root(s->root);
	int rv = -EIO;

	for (unsigned i = 0; rv && i < CREATE_TRIES; i++) {
		char *dir = mem_printf("%s/%016" PRIx64 "-XXXXXX", s->root,
				       s->o->use->key);

		if (mkdtemp(dir) && slot_lock(&s->own, dir))
			rv = 0;
		else
			rv = err_set(
				err, errno ? -errno : -EIO,
				"cannot create and lock %s: %m; run `acached "
				"cache clean`, or choose another --cache-dir",
				dir);
		free(dir);
	}
	if (!rv && (rv = slots_check_write(s, remapped_mark(&s->own), err)))
		slots_discard(s);
	s->own.version = SLOT_VERSION;
	close(lock);
	return rv;
}

int slots_acquire(struct slots *s, uint64_t cluster, struct err *err)
{
	int rv = 0;

	while (s->n_offered) {
		struct slot *slot = &s->offered[--s->n_offered];

		assert(slot->offer.cluster != cluster || !s->own.dir);
		if (slot->offer.cluster == cluster)
			s->own = *slot;
		else
			slot_unlock(slot);
	}
	if (!s->own.dir)
		rv = slots_create(s, err);
	s->own.offer.cluster = cluster;
	if (!rv)
		slots_write_settled(s);
	return rv;
}

void slots_discard(struct slots *s)
{
	slot_remove(&s->own);
	slot_unlock(&s->own);
}

int slots_save(struct slots *s, struct err *err)
{
	return slots_check_write(s, slot_store(&s->own, 0), err);
}

int slots_add_run(struct slots *s, uint64_t run, struct err *err)
{
	const int fd = openat(s->own.fd, HISTORY, O_RDONLY | O_CLOEXEC);
	int rv;

	s->history[0] = run;
	if (fd >= 0) {
		io_read_at(fd, s->history + 1, sizeof(s->history) - sizeof(run),
			   0);
		close(fd);
	}
	rv = io_replace_file(s->own.dir, HISTORY, s->history,
			     sizeof(s->history));
	return slots_check_write(s, rv, err);
}

bool slots_knows_run(const struct slots *s, uint64_t run)
{
	for (size_t i = 0; i < ARRAY_SIZE(s->history); i++)
		if (s->history[i] == run)
			return true;
	return false;
}

void slots_note_needs(const struct slots *s, const char *text)
{
	slot_write_text(&s->own, SLOT_NEEDS, text);
}

void slots_free_replicas(const struct slots *s)
{
	slot_remove_drafts(&s->own);
}

void slots_settle(struct slots *s, uint64_t run)
{
	if (settled_has(&s->settled, s->own.offer.cluster + run))
		return;
	settled_add(&s->settled, s->own.offer.cluster + run);
	slots_write_settled(s);
}

/* ---- other disks ---- */

static bool slots_is_given(const struct slots *s)
{
	const char *variable = getenv(LOCAL_DISK_VARIABLE);

	return s->o->cache_dir || (variable && *variable);
}

void slots_report_larger_disk(const struct slots *s, char report[LINK_TEXT_MAX])
{
	char *advice = slots_is_given(s)
			       ? NULL
			       : disk_table_advise_larger(s->root, FAR_LARGER);
	char host[THIS_HOST_SIZE];

	this_host_name(NULL, host);
	*report = '\0';
	if (advice)
		snprintf(report, LINK_TEXT_MAX,
			 "the cache of %s is in %s, but %s", host, s->root,
			 advice);
	free(advice);
}

/* Returns whether the slot is idle, and has leftovers for the job's storages.
 * Release 0.4.0 has not recorded their server. */
static bool slots_report_stranded(const struct slots *s, const char *dir,
				  char report[LINK_TEXT_MAX])
{
	struct kept_writes w = { 0 };
	struct slot slot;

	if (slot_lock(&slot, dir) && slot_has(&slot, SLOT_MARKER)) {
		slot_load(&slot, s->o);
		if (slot_use_wrote_to(&slot.use, s->o->use,
				      slot.version <= SLOT_VERSION_0_4))
			w = slot_measure_writes(&slot);
	}
	slot_unlock(&slot);
	if (!w.bytes && !w.has_journal)
		return false;
	kept_report_add(report, &w);
	return true;
}

static bool slots_report_root(const struct slots *s, const char *root,
			      char report[LINK_TEXT_MAX])
{
	char host[THIS_HOST_SIZE];
	struct stat own, other;
	struct slot_entry *all;
	bool has_writes = false;

	if (stat(s->root, &own) < 0 || stat(root, &other) < 0 ||
	    (own.st_dev == other.st_dev && own.st_ino == other.st_ino))
		return false;
	this_host_name(NULL, host);
	kept_report_begin(report, host, root);
	all = slot_list(root);
	for (const struct slot_entry *e = all; e->dir; e++) {
		const int lock = slots_lock_root(root);

		has_writes |= slots_report_stranded(s, e->dir, report);
		close(lock);
		free(e->dir);
	}
	free(all);
	return has_writes;
}

void slots_report_default(const struct slots *s, char report[LINK_TEXT_MAX])
{
	char **roots = slots_is_given(s) ? local_disk_list_defaults() : NULL;
	bool has_writes = false;

	*report = '\0';
	for (char **root = roots; root && *root; root++) {
		has_writes = has_writes || slots_report_root(s, *root, report);
		free(*root);
	}
	free(roots);
}

/* ---- removing ---- */

/* A journal may have renames and removals even if there is no draft. */
static void slots_report(const struct slots *s, const struct slot *slot,
			 bool is_kept, char report[LINK_TEXT_MAX])
{
	struct kept_writes w;

	if (!slot->offer.unpersisted ||
	    (slot->use.key != s->o->use->key && !slots_has_had_pass(s, slot) &&
	     !slot_use_wrote_to(&slot->use, s->o->use, true)))
		return;
	w = slot_measure_writes(slot);
	if (w.bytes || (w.has_journal && (is_kept || *w.needs)))
		kept_report_add(report, &w);
}

void slots_clean(const struct slots *s, char report[LINK_TEXT_MAX])
{
	const uint64_t oldest_ms =
		(uint64_t)(time(NULL) - SLOT_IDLE_SECONDS) * 1000;
	struct slot_entry *all = slot_list(s->root);
	char host[THIS_HOST_SIZE];
	unsigned kept = 0;
	struct slot slot;

	this_host_name(NULL, host);
	kept_report_begin(report, host, s->root);
	for (const struct slot_entry *e = all; e->dir; e++) {
		const int lock = slots_lock_root(s->root);
		const bool idle = slot_lock(&slot, e->dir);
		const bool keep = idle && slot_load(&slot, s->o) &&
				  e->used_ms >= oldest_ms &&
				  kept < IDLE_SLOTS_MAX;

		if (idle)
			slots_report(s, &slot, keep, report);
		kept += keep;
		if (keep)
			slot_unlock(&slot);
		close(lock);
		if (idle && !keep)
			slot_remove(&slot);
		slot_unlock(&slot);
		free(e->dir);
	}
	free(all);
	trash_empty(s->root, TRASH_STEP);
}

/* A journal that is not known to be whole must not fail every later run. */
void slots_unlock(struct slots *s, bool worked)
{
	struct slot *own = &s->own;
	uint64_t changed_ms;

	if (own->dir && (worked || own->digest))
		slot_store(own, slot_digest(own, &changed_ms));
	else if (own->dir && own->offer.has_journal && !own->offer.unpersisted)
		slot_remove(own);
	slot_unlock(own);
	slots_withdraw(s);
	if (s->root) {
		slots_end_claim(s);
		trash_empty(s->root, TRASH_STEP);
	}
	free(s->root);
}

/* Returns 1 if it has removed the slot. */
static int slots_discard_if_named(const struct slots *s, const char *dir,
				  const char *ids, struct err *err)
{
	const int lock = slots_lock_root(s->root);
	char id[SLOT_HASH_LEN + 1];
	struct slot slot;
	const bool idle = slot_lock(&slot, dir);
	int rv;

	if (!idle)
		slot = (struct slot){ .dir = mem_str(dir), .fd = -1 };
	slot_load(&slot, s->o);
	snprintf(id, sizeof(id), "%016" PRIx64, slot_run_id(&slot));
	rv = strstr(ids, id) != NULL;
	if (rv && idle) {
		slot.offer.unpersisted = false;
		slot_remove(&slot);
	}
	if (rv && access(dir, F_OK) == 0)
		rv = err_set(
			err, -EBUSY, "%s %s", dir,
			idle ? "cannot be removed; check its disk"
			     : "is in use; repeat this when its run has ended");
	slot_unlock(&slot);
	close(lock);
	return rv;
}

int slots_discard_runs(const char *cache_dir, const char *ids, struct err *err)
{
	const struct meeting_options o = { .cache_dir = cache_dir,
					   .use = &(struct slot_use){ 0 } };
	struct slots *s = mem_alloc(sizeof(*s));
	int removed = 0, rv = slots_open(s, &o, err);
	struct slot_entry *all = NULL;

	if (!rv) {
		remapped_adopt(s->root);
		all = slot_list(s->root);
	}
	for (const struct slot_entry *e = all; e && e->dir; e++) {
		if (rv >= 0)
			rv = slots_discard_if_named(s, e->dir, ids, err);
		removed += rv > 0;
		free(e->dir);
	}
	free(all);
	if (removed)
		trash_empty(s->root, SIZE_MAX);
	if (!rv && !removed)
		err_set(err, -ENOENT,
			"%s has no such run; if this node has its writes, give "
			"the same --cache-dir as that run",
			s->root);
	slots_unlock(s, false);
	free(s);
	return rv < 0 ? rv : removed;
}
