/* Implements limit.h. */
#include "cli/run/space/limit.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/slots/slot_dirs.h"

#define RECORDS       "cache-sizes"
#define RECORD_FORMAT "%" PRIx64 "-%" PRIu64 "-%" PRIu64
#define DEFAULT_MARK  "default-" /* before the name of such a record */

enum {
	NO_DATA_SET = 1,      /* of all jobs that have only outputs */
	LEAST_READ_PART = 64, /* of a job's request, for a data set */
	/* A data set has at most one record for each such period. */
	PERIOD_S = 3600,
};

/* A running job's data set may still change, so its request is not recorded. */
enum origin { FROM_RECORD, FROM_IDLE_SLOT, FROM_RUNNING_JOB };

struct request {
	uint64_t data_set, bytes, time_s;
	enum origin origin;
	bool is_default;
};

struct requests {
	struct request *at;
	size_t n;
};

static void requests_add(struct requests *all, struct request r)
{
	if (!r.bytes)
		return;
	if (powerof2(all->n))
		all->at = mem_resize(all->at, 2 * all->n + 1, sizeof(r));
	all->at[all->n++] = r;
}

/* ---- the requests of slots ---- */

/* Identifies the read-only storages, in any order.  0: there is none. */
static uint64_t limit_inputs(const struct slot_use *use)
{
	uint64_t inputs = 0;

	for (unsigned i = 0; i < use->n; i++)
		if (!use->storages[i].writable)
			inputs += use->storages[i].identity;
	return inputs;
}

void limit_inherit(struct ledger *l, const struct surveyed_slot *s)
{
	const uint64_t inputs = limit_inputs(&s->use);

	if (l->request.inputs && l->request.inputs != inputs)
		l->advice.asked = l->advice.asked_s = 0;
	if (!slot_use_writes_to(&s->use, l->request.data_set))
		l->request = (struct ledger_request){ .data_set = NO_DATA_SET };
	l->request.inputs = inputs;
}

void limit_note_reads(struct ledger *l, uint64_t storage)
{
	if (storage &&
	    l->report.top_lead > MAX(l->request.lead,
				     l->report.capacity / LEAST_READ_PART)) {
		l->request.data_set = storage;
		l->request.lead = l->report.top_lead;
	}
}

/* Jobs with other inputs may share a slot, whose `use` is renewed before the
 * request of its last job is recorded. */
static uint64_t limit_data_set(const struct surveyed_slot *s)
{
	if (s->ledger.request.inputs)
		return s->ledger.request.inputs;
	if (limit_inputs(&s->use))
		return limit_inputs(&s->use);
	return s->ledger.request.data_set ? s->ledger.request.data_set
					  : NO_DATA_SET;
}

/* The ledger says it only of the last job, but no default exceeds half of the
 * disk. */
static bool limit_may_be_default(const struct ledger *l, uint64_t bytes,
				 uint64_t disk_size)
{
	return bytes != l->report.given && bytes <= disk_size / 2;
}

static void requests_add_slot(struct requests *all,
			      const struct surveyed_slot *s, uint64_t disk_size)
{
	const uint64_t data_set = limit_data_set(s);
	const enum origin origin = s->runs ? FROM_RUNNING_JOB : FROM_IDLE_SLOT;
	const struct ledger *l = &s->ledger;
	const uint64_t last = l->report.capacity;

	requests_add(all,
		     (struct request){ data_set, l->advice.asked,
				       l->advice.asked_s, origin,
				       limit_may_be_default(l, l->advice.asked,
							    disk_size) });
	requests_add(
		all,
		(struct request){
			data_set, last,
			s->runs ? (uint64_t)time(NULL) : s->reported_s, origin,
			!s->runs && limit_may_be_default(l, last, disk_size) });
}

/* ---- records ---- */

static void requests_read(struct requests *all, const char *records)
{
	DIR *dir = slot_open_dir(AT_FDCWD, records);
	struct request r = { .origin = FROM_RECORD };
	const char *name;

	while ((name = slot_next_name(dir))) {
		r.is_default =
			!strncmp(name, DEFAULT_MARK, strlen(DEFAULT_MARK));
		if (r.is_default)
			name += strlen(DEFAULT_MARK);
		if (sscanf(name, RECORD_FORMAT, &r.data_set, &r.bytes,
			   &r.time_s) == 3)
			requests_add(all, r);
	}
	if (dir)
		closedir(dir);
}

static char *request_path(const struct request *r, const char *records)
{
	return mem_printf("%s/%s" RECORD_FORMAT, records,
			  r->is_default ? DEFAULT_MARK : "", r->data_set,
			  r->bytes, r->time_s);
}

static bool request_record(const struct request *r, const char *records)
{
	char *path = request_path(r, records);
	int fd;

	mkdir(records, 0700);
	fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
	free(path);
	return fd >= 0 && close(fd) == 0;
}

static void request_remove(const struct request *r, const char *records)
{
	char *path = request_path(r, records);

	unlink(path);
	free(path);
}

void limit_forget(const char *root)
{
	char *records = mem_printf("%s/" RECORDS, root);
	struct requests all = { 0 };

	requests_read(&all, records);
	for (size_t i = 0; i < all.n; i++)
		request_remove(&all.at[i], records);
	rmdir(records);
	free(all.at);
	free(records);
}

/* ---- the sum ---- */

static int request_order(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

/* The latest come first, and running jobs last.  The order is total, so that
 * two processes never remove each other's choice among equal records. */
static int request_compare(const void *x, const void *y)
{
	const struct request *a = x, *b = y;
	const int orders[] = {
		request_order(a->origin == FROM_RUNNING_JOB,
			      b->origin == FROM_RUNNING_JOB),
		request_order(b->time_s / PERIOD_S, a->time_s / PERIOD_S),
		request_order(b->bytes, a->bytes),
		request_order(a->is_default, b->is_default),
		request_order(b->time_s, a->time_s),
		request_order(a->data_set, b->data_set),
		request_order(a->origin, b->origin),
	};

	for (size_t i = 0; i < ARRAY_SIZE(orders); i++)
		if (orders[i])
			return orders[i];
	return 0;
}

/* Returns false if the request adds nothing to those before it, which outlast
 * it.  `largest` maps each data set to its largest request so far. */
static bool limit_add(struct limit *l, struct map *largest, struct request *r,
		      uint64_t disk_size)
{
	const uint64_t key = r->data_set | 1;
	const struct request *known = map_get(largest, key);
	const uint64_t before = known ? known->bytes : 0;
	const bool raises_sum = r->bytes > before && l->sum < disk_size / 2;
	const bool raises_cap = !r->is_default && r->bytes > l->largest;

	if (r->time_s + SLOT_IDLE_SECONDS < (uint64_t)time(NULL) ||
	    (!raises_sum && !raises_cap))
		return false;
	if (r->bytes > before) {
		map_put(largest, key, r);
		if (ckd_add(&l->sum, l->sum, r->bytes - before))
			l->sum = UINT64_MAX;
	}
	l->largest_of_all = MAX(l->largest_of_all, r->bytes);
	if (raises_cap)
		l->largest = r->bytes;
	return true;
}

struct limit limit_update(const struct survey *s, uint64_t disk_size)
{
	char *records = mem_printf("%s/" RECORDS, s->root);
	struct requests all = { 0 };
	bool has_recorded_all = true;
	struct limit l = { 0 };
	struct map largest;

	requests_read(&all, records);
	for (size_t i = 0; i < s->n_slots; i++)
		requests_add_slot(&all, &s->slots[i], disk_size);
	if (all.n)
		qsort(all.at, all.n, sizeof(*all.at), request_compare);
	map_init(&largest);
	for (size_t i = 0; i < all.n; i++) {
		struct request *r = &all.at[i];
		const bool matters = limit_add(&l, &largest, r, disk_size);

		if (matters && r->origin == FROM_IDLE_SLOT)
			has_recorded_all &= request_record(r, records);
		if (!matters && r->origin == FROM_RECORD && has_recorded_all)
			request_remove(r, records);
	}
	map_close(&largest);
	free(all.at);
	free(records);
	return l;
}

uint64_t limit_bytes(struct limit l, uint64_t room)
{
	return MIN(l.sum, MAX(room / 2, l.largest));
}
