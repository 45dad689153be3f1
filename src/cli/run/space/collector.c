/* Implements collector.h. */
#include "cli/run/space/collector.h"

#include <assert.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/slots/trash.h"
#include "cli/run/space/headroom.h"
#include "cli/run/space/limit.h"
#include "cli/run/space/reclaim.h"
#include "launch/supervisor.h"
#include "runtime/system/clock.h"
#include "store/pool/pool.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* Its length is the next subdirectory to search for expired files. */
#define EXPIRY POOL_NAME "/expiry"
/* Has the bytes of huge files that a new job's sample may miss, at most. */
#define HIDDEN POOL_NAME "/hidden-bytes"

/* Surveys continue until a huge file has only this chance to be unknown. */
#define UNSEEN_MAX 0.02
/* A job's end is not delayed for surveys that see a smaller part. */
#define SEARCHED_LEAST 0.05

enum {
	TICK_MS = 100,
	CHORES_MS = 5000,
	FOREGROUND_MS = 1000, /* the longest delay of a start or a stop */
	RECHECK_MS = 1000,    /* while the job lacks space */
	REST_FACTOR = 20,     /* A pause lasts as long as so many surveys. */
	YIELD_MS = 5000,      /* for another job's start to take the space */
	PATIENCE_MS = 10000,  /* for smaller jobs to drop their checkpoints */
	START_EFFORT = 512,
	HUGE_PART = 16384, /* of the limit, for a file that surveys remember */
	GROWTH_PART = 128, /* of the limit, after which new ones may exist */
	SLACK_PART = 64, /* of the limit, by which running jobs may exceed it */
	ROOM_PART = 16,  /* of the limit; with less room, the account is full */
	QUOTA_PART = 16, /* of the cache, which goes after a quota error */
	RENEW_S = 3600,
	EXPIRY_PERIOD_S = 24 * 3600,
	EXPIRY_SLICE_MS = 100,
};

struct disk {
	struct amount size, free;
};

struct collector {
	struct collector_options o;
	char *slot, *root;
	int root_fd, ledger_fd, stop_fd;
	pthread_t thread;
	bool has_thread, is_recovery;
	_Atomic uint64_t deadline_ms; /* for all work */
	struct {
		uint64_t id, storage;
	} mounts[RUN_STORAGES_MAX];
	atomic_uint n_mounts; /* An element does not change once it counts. */

	struct ledger ledger;
	struct ledger_report before; /* of the slot's last job */
	struct disk disk;
	struct survey survey;
	struct limit limit;
	uint64_t other_drafts; /* bytes, of the running jobs in the survey */
	struct amount state;   /* the journals and logs that may be removed */
	struct amount grown;   /* at most, since the last survey */
	uint64_t unsearched;   /* the same in bytes, since `unseen` was 1 */
	double unseen;
	bool is_exhausted;     /* Space was needed, and nothing was idle. */
	uint64_t quota_errors; /* that have been answered */
	/* Running smaller jobs are to drop `owed` bytes, so no other file goes
	 * for those.  `held` is the least that they have had, since `owed_ms`.
	 * This job keeps `least`, since it has saved no more than the rest. */
	uint64_t owed, held, owed_ms, least;
	uint64_t surveyed_ms, rest_ms;
	uint64_t yielded;  /* a further ceiling for another job's start, or 0 */
	uint64_t asked_ms; /* when a start has last asked for space */
};

static bool collector_may_work(const struct collector *c)
{
	return clock_now_ms() < c->deadline_ms;
}

/* ---- the limit ---- */

/* The collectors of release 0.8.0 keep this much too. */
static void collector_note_capacity(struct collector *c)
{
	const uint64_t capacity = c->ledger.report.capacity;
	const uint64_t now_s = (uint64_t)time(NULL);
	struct ledger_advice *a = &c->ledger.advice;

	if (capacity > a->asked || now_s > a->asked_s + SLOT_IDLE_SECONDS ||
	    (capacity == a->asked && now_s > a->asked_s + RENEW_S)) {
		a->asked = capacity;
		a->asked_s = now_s;
	}
}

/* The account's limit in bytes, whatever worker.min-free leaves. */
static uint64_t collector_share(const struct collector *c)
{
	const struct ledger_report *own = &c->ledger.report;
	const uint64_t ours = c->survey.cached.bytes + c->other_drafts +
			      MAX(c->grown.bytes, own->draft_bytes);

	/* The worker has not yet said how much this job asks for. */
	if (!own->capacity || !c->disk.size.bytes)
		return UINT64_MAX;
	return MAX(limit_bytes(c->limit, c->disk.free.bytes + ours),
		   own->capacity);
}

static uint64_t collector_share_part(const struct collector *c, unsigned part)
{
	return MIN(collector_share(c), c->disk.size.bytes / 2) / part;
}

/* Uses the last survey, and the present ledger of this job. */
static void collector_find_limit(struct collector *c)
{
	c->other_drafts = 0;
	for (size_t i = 0; i < c->survey.n_slots; i++) {
		struct surveyed_slot *s = &c->survey.slots[i];

		if (s->runs && strcmp(s->dir, c->slot) == 0)
			s->ledger = c->ledger;
		else if (s->runs)
			c->other_drafts += s->ledger.report.draft_bytes;
	}
	c->limit = limit_update(&c->survey, c->disk.size.bytes);
	c->ledger.request.largest = c->limit.largest_of_all;
	c->survey.huge_bytes =
		MAX(collector_share_part(c, HUGE_PART), POOL_SMALL);
}

void collector_add_mount(struct collector *c, uint32_t mount, uint64_t storage)
{
	const unsigned n = c->n_mounts;

	assert(n < ARRAY_SIZE(c->mounts));
	c->mounts[n].id = mount;
	c->mounts[n].storage = storage;
	c->n_mounts = n + 1;
}

/* Returns the storage that the job has read most, or 0. */
static uint64_t collector_top_storage(const struct collector *c)
{
	for (unsigned i = 0; i < c->n_mounts; i++)
		if (c->mounts[i].id == c->ledger.report.top_mount)
			return c->mounts[i].storage;
	return 0;
}

/* Returns by how much the job's files have grown. */
static uint64_t collector_read_report(struct collector *c)
{
	const struct ledger_report old = c->ledger.report;
	const struct ledger_report *now = &c->ledger.report;
	const uint64_t data_set = c->ledger.request.data_set;

	if (c->ledger_fd < 0)
		return 0;
	c->ledger.report = ledger_read(c->ledger_fd).report;
	if (!c->is_recovery)
		collector_note_capacity(c);
	limit_note_reads(&c->ledger, collector_top_storage(c));
	if (now->capacity != old.capacity ||
	    c->ledger.request.data_set != data_set)
		collector_find_limit(c);
	return amount_less(now->filled + now->saved, old.filled + old.saved);
}

/* The free space alone would not show growth while other programs delete. */
static void collector_measure(struct collector *c)
{
	const struct amount before = c->disk.free;
	const uint64_t added = collector_read_report(c);
	struct statvfs st;

	if (statvfs(c->root, &st) < 0)
		return;
	c->disk = (struct disk){
		{ (st.f_blocks - st.f_bfree + st.f_bavail) * st.f_frsize,
		  MIN(st.f_files, INT64_MAX) },
		{ st.f_bavail * st.f_frsize, MIN(st.f_favail, INT64_MAX) },
	};
	c->grown.bytes +=
		MAX(amount_less(before.bytes, c->disk.free.bytes), added);
	c->grown.files += amount_less(before.files, c->disk.free.files);
}

static struct amount collector_disk_use(const struct collector *c)
{
	struct amount used = c->disk.size;

	amount_take(&used, c->disk.free);
	return used;
}

/* By how much the account is above its limit, if it has cached that much. */
static uint64_t collector_above(const struct collector *c, uint64_t cached)
{
	return amount_less(
		MIN(cached + c->other_drafts + c->ledger.report.draft_bytes,
		    collector_disk_use(c).bytes),
		collector_share(c));
}

/* The same with worker.min-free, and without the bytes that are owed. */
static struct amount collector_excess(const struct collector *c,
				      struct amount cached)
{
	const struct disk *d = &c->disk;
	const uint64_t wanted =
		d->size.bytes / 100 * c->o.min_free_percent + c->o.min_free;
	const uint64_t keep = MIN(MAX(wanted, ledger_least_free(d->size.bytes)),
				  d->size.bytes);
	const double part = (double)keep / (double)(d->size.bytes + 1);
	struct amount excess = { cached.bytes + c->state.bytes,
				 cached.files + c->state.files };
	const struct amount limit = {
		ledger_limit(keep, excess.bytes + d->free.bytes),
		ledger_limit((uint64_t)((double)d->size.files * part),
			     excess.files + d->free.files),
	};
	const uint64_t above =
		amount_less(collector_above(c, cached.bytes), c->owed);

	amount_take(&excess, limit);
	excess.bytes = MAX(excess.bytes, above);
	return excess;
}

/* ---- advising the worker ---- */

static void collector_publish(const struct collector *c)
{
	const struct ledger old = ledger_read(c->ledger_fd);
	struct ledger_advice a = c->ledger.advice;

	if (c->yielded && (!a.ceiling || c->yielded < a.ceiling))
		a.ceiling = c->yielded;
	if (c->ledger_fd >= 0 && memcmp(&old.advice, &a, sizeof(a)) != 0)
		ledger_advise(c->ledger_fd, &a);
	if (c->ledger_fd >= 0 &&
	    memcmp(&old.request, &c->ledger.request, sizeof(old.request)) != 0)
		ledger_request(c->ledger_fd, &c->ledger.request);
}

/* Gives up the space of one journal at a time, while a start asks for it. */
static void collector_yield(struct collector *c)
{
	const struct ledger_report *own = &c->ledger.report;

	if (own->capacity && headroom_is_asked(c->root_fd)) {
		c->asked_ms = clock_now_ms();
		if (!c->yielded || own->bytes <= c->yielded)
			c->yielded =
				amount_less(own->bytes, LEDGER_JOURNAL_BYTES) +
				1;
	} else if (clock_now_ms() > c->asked_ms + YIELD_MS) {
		c->yielded = 0;
	}
}

/* A link count does not tell whether an idle or a running job has the file.  So
 * with any idle slot, all that is not this job's may be spare. */
static void collector_find_spare(struct collector *c)
{
	const struct ledger_report *own = &c->ledger.report;
	struct ledger_advice *a = &c->ledger.advice;
	const struct survey *s = &c->survey;
	struct amount others = s->cached;
	bool has_idle_slot = false;
	uint64_t loose = 0;

	for (size_t i = 0; i < s->n_slots; i++)
		has_idle_slot |= !s->slots[i].runs && s->slots[i].has_files;
	for (size_t i = 0; i < s->n_loose; i++)
		loose += s->loose[i].bytes;
	amount_take(&others, (struct amount){ own->bytes, own->files });
	if (!has_idle_slot) {
		others.bytes = MIN(others.bytes,
				   (uint64_t)((double)loose / s->pool_seen));
		others.files = (uint64_t)((double)s->n_loose / s->pool_seen);
	}
	a->cached = MIN(s->cached.bytes, collector_disk_use(c).bytes);
	a->spare_bytes = MIN(MAX(others.bytes, loose), a->cached);
	a->spare_files = others.files;
}

/* Returns this job's predecessor (successor.h), or NULL.  A job that is not
 * alone has none, since each would fetch the misses that it refuses. */
static const struct surveyed_slot *collector_predecessor(
	const struct collector *c)
{
	const struct survey *s = &c->survey;
	const struct surveyed_slot *oldest = NULL;
	const struct amount soon = {
		s->cached.bytes + collector_share_part(c, ROOM_PART),
		s->cached.files + s->cached.files / ROOM_PART,
	};
	unsigned jobs = 0;

	for (size_t i = 0; i < s->n_slots; i++) {
		jobs += s->slots[i].runs;
		if (!s->slots[i].runs && s->slots[i].has_files)
			oldest = &s->slots[i];
	}
	if (jobs != 1 || !oldest || !oldest->ledger.report.overflow ||
	    (s->n_loose && s->loose[0].used_ms < oldest->used_ms))
		return NULL;
	return amount_any(collector_excess(c, soon)) ? oldest : NULL;
}

static void collector_find_predecessor(struct collector *c)
{
	const struct surveyed_slot *p = collector_predecessor(c);
	struct ledger_request *r = &c->ledger.request;

	r->predecessor_ms = p ? p->used_ms : 0;
	r->predecessor_overflow = p ? p->ledger.report.overflow : 0;
}

/* Each job sheds its part of the excess, but may keep an equal share.  Jobs
 * that link the same files need no ceiling while those fit.  A job does not
 * count the pages that earlier jobs have put into its partly cached files, so
 * even a single one may need a ceiling. */
static void collector_find_ceiling(struct collector *c)
{
	struct ledger_advice *a = &c->ledger.advice;
	const uint64_t share = collector_share(c), own = c->ledger.report.bytes;
	uint64_t uncounted = amount_less(a->cached, a->spare_bytes);
	uint64_t jobs = 0, wanted;

	for (size_t i = 0; i < c->survey.n_slots; i++) {
		const struct surveyed_slot *s = &c->survey.slots[i];

		jobs += s->runs;
		if (s->runs)
			uncounted = amount_less(
				uncounted,
				MAX(s->ledger.report.bytes, s->alone.bytes));
	}
	if (c->owed && survey_has_smaller_saves(&c->ledger)) {
		a->ceiling = MAX(amount_less(own, c->owed), c->least) + 1;
		return;
	}
	if (!jobs || a->cached < share / 4 * 3) {
		a->ceiling = 0;
		return;
	}
	if (amount_less(a->cached, share + c->owed) > share / SLACK_PART &&
	    c->is_exhausted)
		wanted = (uint64_t)((double)own * (double)(share + c->owed) /
				    (double)a->cached);
	else if (a->ceiling)
		wanted = own +
			 amount_less(share + a->spare_bytes, a->cached) / jobs;
	else
		return;
	a->ceiling = MAX(wanted, amount_less(share, uncounted) / jobs + 1);
}

/* ---- collecting ---- */

static void collector_survey(struct collector *c)
{
	const uint64_t begin_us = clock_thread_cpu_us();
	struct survey *s = &c->survey;

	c->unsearched += c->grown.bytes;
	if (c->unsearched > collector_share_part(c, GROWTH_PART)) {
		c->unsearched = 0;
		c->unseen = 1;
	}
	c->grown = c->state = (struct amount){ 0 };
	survey_take(s, SURVEY_EFFORT);
	c->unseen *= 1 - s->seen;
	for (size_t i = 0; i < s->n_slots; i++) {
		struct amount state = { 0 };

		if (!s->slots[i].runs && !s->slots[i].is_marked)
			state = survey_state(s->slots[i].dir);
		c->state.bytes += state.bytes;
		c->state.files += state.files;
	}
	collector_measure(c);
	collector_find_limit(c);
	c->surveyed_ms = clock_now_ms();
	c->rest_ms = (clock_thread_cpu_us() - begin_us) * REST_FACTOR / 1000;
}

static void collector_empty_trash(const struct collector *c)
{
	while (collector_may_work(c) &&
	       trash_empty(c->root, TRASH_STEP) == TRASH_STEP)
		;
}

/* A job may be frozen or have its checkpoints open, so the wait is limited. */
static void collector_find_owed(struct collector *c, uint64_t above)
{
	const struct survey *s = &c->survey;
	const bool is_new = !c->owed_ms;
	uint64_t held = 0;

	for (size_t i = 0; i < s->n_slots; i++)
		if (s->slots[i].runs &&
		    survey_has_smaller_saves(&s->slots[i].ledger))
			held += s->slots[i].ledger.report.bytes;
	c->owed = MIN(above, MIN(held, s->first_bytes));
	if (is_new)
		c->least = amount_less(c->ledger.report.bytes,
				       c->ledger.report.saved);
	if (!c->owed)
		c->owed_ms = 0;
	else if (is_new || held < c->held)
		c->owed_ms = clock_now_ms();
	else if (clock_now_ms() > c->owed_ms + PATIENCE_MS)
		c->owed = 0;
	c->held = is_new ? held : MIN(held, c->held);
}

/* Returns whether it has taken a step towards removing idle checkpoints that
 * go first.  If not, it finds what the running jobs owe. */
static bool collector_take_marked_saves(struct collector *c)
{
	struct amount above = { collector_above(c, c->survey.cached.bytes), 0 };

	if (above.bytes && reclaim_marked_saves(&c->survey, &above))
		return true;
	collector_find_owed(c, above.bytes);
	return false;
}

static void collector_collect(struct collector *c)
{
	struct amount need;
	uint64_t quota = 0;

	if (c->ledger.report.quota_errors != c->quota_errors)
		quota = c->survey.cached.bytes / QUOTA_PART + 1;
	c->quota_errors = c->ledger.report.quota_errors;
	collector_empty_trash(c);
	do {
		collector_survey(c);
		while (collector_take_marked_saves(c)) {
			collector_empty_trash(c);
			if (!collector_may_work(c))
				return;
			collector_survey(c);
		}
		need = collector_excess(c, c->survey.cached);
		need.bytes = MAX(need.bytes, quota);
		c->is_exhausted =
			amount_any(need) && !reclaim_step(&c->survey, &need);
		quota = MIN(quota, need.bytes);
		collector_find_spare(c);
		if (c->is_exhausted)
			c->ledger.advice.spare_bytes =
				c->ledger.advice.spare_files = 0;
		collector_find_ceiling(c);
		collector_publish(c);
		collector_empty_trash(c);
	} while (amount_any(need) && !c->is_exhausted && collector_may_work(c));
}

/* Assumes that the account has caused all growth since the last survey. */
static bool collector_may_exceed(const struct collector *c)
{
	const struct amount most = { c->survey.cached.bytes + c->grown.bytes,
				     c->survey.cached.files + c->grown.files };

	return amount_any(collector_excess(c, most));
}

static bool collector_has_grown(const struct collector *c)
{
	return c->grown.bytes > collector_share_part(c, GROWTH_PART);
}

/* Whether huge files that no survey has seen may exceed the limit. */
static bool collector_may_overlook(const struct collector *c)
{
	return (collector_has_grown(c) || c->unseen > UNSEEN_MAX) &&
	       amount_any(collector_excess(c, collector_disk_use(c)));
}

static bool collector_is_due(const struct collector *c)
{
	const uint64_t rested_ms = clock_now_ms() - c->surveyed_ms;

	if (rested_ms < c->rest_ms)
		return false;
	if (c->ledger.report.quota_errors != c->quota_errors)
		return true;
	/* Another job may have ended, and left idle files. */
	if (rested_ms >= RECHECK_MS + 8 * c->rest_ms &&
	    (c->is_exhausted || c->owed || c->ledger.advice.ceiling ||
	     c->ledger.report.is_limited))
		return true;
	if (c->is_exhausted)
		return collector_has_grown(c);
	return collector_may_exceed(c) || collector_may_overlook(c);
}

/* Searches the pool once a day.  A short job leaves the rest to the next. */
static void collector_expire(const struct collector *c)
{
	const uint64_t end_ms = clock_now_ms() + EXPIRY_SLICE_MS;
	char *path = mem_printf("%s/" EXPIRY, c->root);
	const int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	const time_t now = time(NULL);
	struct stat st = { 0 };
	off_t next;

	free(path);
	if (fd < 0)
		return;
	fstat(fd, &st);
	next = st.st_size;
	if (next >= POOL_SUBDIRS && labs(now - st.st_mtime) >= EXPIRY_PERIOD_S)
		next = 0;
	while (next < POOL_SUBDIRS && collector_may_work(c) &&
	       clock_now_ms() < end_ms) {
		reclaim_older(c->root, (unsigned)next++,
			      (uint64_t)(now - SLOT_IDLE_SECONDS) * 1000);
		(void)!ftruncate(fd, next);
	}
	close(fd);
}

static void *collector_main(void *arg)
{
	struct collector *c = arg;
	struct pollfd stop = { c->stop_fd, POLLIN, 0 };
	uint64_t chores_ms = 0;

	while (collector_may_work(c)) {
		if (clock_now_ms() >= chores_ms) {
			/* A killed job cannot record its last use. */
			utimensat(AT_FDCWD, c->slot, NULL, 0);
			collector_empty_trash(c);
			collector_expire(c);
			chores_ms = clock_now_ms() + CHORES_MS;
		}
		collector_measure(c);
		if (collector_may_work(c) && collector_is_due(c))
			collector_collect(c);
		collector_yield(c);
		collector_find_predecessor(c);
		collector_publish(c);
		poll(&stop, 1, TICK_MS);
	}
	return NULL;
}

static void collector_open_ledger(struct collector *c)
{
	char *path = mem_printf("%s/" LEDGER_NAME, c->slot);

	c->ledger_fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	free(path);
	if (c->ledger_fd < 0)
		return;
	fcntl(c->ledger_fd, F_OFD_SETLK, &(struct flock){ .l_type = F_RDLCK });
	c->ledger = ledger_read(c->ledger_fd);
	c->before = c->ledger.report;
	for (size_t i = 0; i < c->survey.n_slots && !c->is_recovery; i++)
		if (strcmp(c->survey.slots[i].dir, c->slot) == 0)
			limit_inherit(&c->ledger, &c->survey.slots[i]);
	c->ledger.request.largest = c->limit.largest_of_all;
	c->ledger.advice.ceiling = c->ledger.report.is_limited = 0;
	c->ledger.report.capacity = c->ledger.report.quota_errors = 0;
	c->ledger.report.draft_bytes = c->ledger.report.top_lead = 0;
	c->ledger.request.predecessor_ms = 0;
	ledger_report(c->ledger_fd, &c->ledger.report);
}

static void collector_close_ledger(struct collector *c)
{
	struct ledger_report last = c->ledger.report;

	if (c->ledger_fd < 0)
		return;
	if (c->is_recovery) {
		last.capacity = c->before.capacity;
		last.given = c->before.given;
		ledger_report(c->ledger_fd, &last);
	}
	close(c->ledger_fd);
	c->ledger_fd = -1;
}

static struct collector *collector_create(const char *slot, bool has_journal,
					  bool is_recovery,
					  const struct collector_options *o)
{
	struct collector *c = mem_alloc(sizeof(*c));

	c->o = *o;
	c->is_recovery = is_recovery;
	c->slot = mem_str(slot);
	c->root = mem_strn(slot, (size_t)(strrchr(slot, '/') - slot));
	c->root_fd = open(c->root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	c->ledger_fd = -1;
	c->survey.root = c->root;
	collector_measure(c);
	/* This records the request of the slot's last job. */
	survey_take(&c->survey, 0);
	collector_find_limit(c);
	collector_open_ledger(c);
	headroom_for_roles(slot, has_journal);
	collector_measure(c);
	survey_take(&c->survey, START_EFFORT);
	collector_find_spare(c);
	collector_publish(c);
	c->deadline_ms = UINT64_MAX;
	c->stop_fd = eventfd(0, EFD_CLOEXEC);
	c->has_thread = !pthread_create(&c->thread, NULL, collector_main, c);
	if (!c->has_thread) {
		log_warn("cannot start a thread, so idle cached files stay",
			 "dir=%s", c->root);
		c->ledger.advice = (struct ledger_advice){ 0 };
		collector_publish(c);
	}
	return c;
}

struct collector *collector_start(const char *slot, bool has_journal,
				  const struct collector_options *o)
{
	return collector_create(slot, has_journal, false, o);
}

struct collector *collector_start_recovery(const char *slot, bool has_journal,
					   const struct collector_options *o)
{
	return collector_create(slot, has_journal, true, o);
}

static void collector_search(struct collector *c)
{
	while (collector_may_work(c) && collector_may_overlook(c)) {
		collector_collect(c);
		if (c->unseen <= UNSEEN_MAX || c->survey.seen < SEARCHED_LEAST)
			return;
	}
}

/* A short job may not have found its checkpoints among many files, nor those of
 * the jobs before it.  So each job adds its growth to HIDDEN, and searches only
 * if that much could exceed the limit. */
static void collector_find_hidden(struct collector *c)
{
	const struct ledger_report *own = &c->ledger.report;
	const uint64_t saved = amount_less(own->saved, c->before.saved);
	char *path = mem_printf("%s/" HIDDEN, c->root);
	const int fd =
		open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	struct amount most = c->survey.cached;
	uint64_t hidden = 0;

	free(path);
	(void)!pread(fd, &hidden, sizeof(hidden), 0);
	hidden = MIN(hidden, c->disk.size.bytes) + saved +
		 amount_less(own->filled, c->before.filled);
	(void)!pwrite(fd, &hidden, sizeof(hidden), 0);
	most.bytes += hidden;
	if (saved > collector_share_part(c, GROWTH_PART) &&
	    (fd < 0 || amount_any(collector_excess(c, most)))) {
		collector_search(c);
		hidden = c->survey.huge_total + c->grown.bytes;
		if (c->unseen <= UNSEEN_MAX)
			(void)!pwrite(fd, &hidden, sizeof(hidden), 0);
	}
	if (fd >= 0)
		close(fd);
}

void collector_stop(struct collector *c)
{
	c->deadline_ms = 0;
	eventfd_write(c->stop_fd, 1);
	if (c->has_thread)
		pthread_join(c->thread, NULL);
	collector_measure(c);
	collector_publish(c);
	if (c->stop_fd >= 0)
		close(c->stop_fd);
	collector_close_ledger(c);
	c->owed = 0;
	c->deadline_ms = clock_now_ms() + FOREGROUND_MS;
	if (collector_may_exceed(c))
		collector_collect(c);
	collector_find_hidden(c);
	survey_close(&c->survey);
	if (c->root_fd >= 0)
		close(c->root_fd);
	free(c->slot);
	free(c->root);
	free(c);
}
