/* Compares an account's limit with a model, over generated series of jobs. */

#include "lib/test.h"

#include <dirent.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "base/mem.h"
#include "cli/run/space/limit.h"
#include "lib/tempdir.h"

enum { JOBS = 150, DATA_SETS = 6, DISK = 4000, DAY_S = 24 * 3600 };

static time_t now_s;

time_t __wrap_time(time_t *out);
time_t __wrap_time(time_t *)
{
	return now_s;
}

struct job {
	unsigned data_set; /* 0: it has only an output */
	uint64_t bytes;
	time_t time_s;
	bool is_default;
};

static uint64_t model(const struct job *jobs, size_t n, uint64_t room,
		      bool last_runs)
{
	uint64_t of[DATA_SETS] = { 0 }, sum = 0, largest = 0;

	for (const struct job *j = jobs; j < jobs + n; j++) {
		if (now_s - j->time_s > 14 * DAY_S)
			continue;
		of[j->data_set] = MAX(of[j->data_set], j->bytes);
		if (!j->is_default || (last_runs && j == jobs + n - 1))
			largest = MAX(largest, j->bytes);
	}
	for (size_t i = 0; i < DATA_SETS; i++)
		sum += of[i];
	return MIN(sum, MAX(room / 2, largest));
}

/* A data set follows an output, and is read-only or writable. */
static struct surveyed_slot slot_of(const struct job *j, unsigned *seed)
{
	const uint64_t data = 1000 * (uint64_t)j->data_set;
	const uint64_t output = 2 * (uint64_t)rand_r(seed);
	struct surveyed_slot s = {
		.reported_s = (uint64_t)j->time_s,
		.ledger.report = { .capacity = j->bytes,
				   .saved = 2,
				   .given = j->is_default ? 0 : j->bytes },
		.use = { output, .n = 1,
			 .storages = { { output, .writable = true } } },
	};

	if (data)
		s.use.storages[s.use.n++].identity = data;
	if (data && rand_r(seed) % 2) {
		s.use.key = data + 1;
	} else if (data) {
		s.use.storages[1].writable = true;
		s.ledger.report.top_lead = j->bytes;
		limit_note_reads(&s.ledger, data);
	}
	return s;
}

static size_t count_records(const char *root)
{
	char *path = mem_printf("%s/cache-sizes", root);
	DIR *dir = opendir(path);
	size_t n = 0;

	assert_non_null(dir);
	while (readdir(dir))
		n++;
	closedir(dir);
	free(path);
	return n - 2;
}

/* Each slot is gone before the next job, so only the records remain. */
static void the_limit_is_that_of_the_model(void **)
{
	for (unsigned series = 0; series < 20; series++) {
		unsigned seed = series;
		char *root = tempdir_make();
		struct job jobs[JOBS];

		now_s = 20000 * (time_t)DAY_S;
		for (size_t n = 0; n < JOBS; n++) {
			const int most = rand_r(&seed) % 20 ? 600 : DISK;
			const uint64_t room = (uint64_t)rand_r(&seed) % DISK;
			struct surveyed_slot slot;
			struct survey s = { root, .slots = &slot,
					    .n_slots = 1 };

			now_s += rand_r(&seed) % 3 * (time_t)DAY_S;
			jobs[n] = (struct job){
				(unsigned)rand_r(&seed) % DATA_SETS,
				1 + (uint64_t)(rand_r(&seed) % most), now_s,
				false
			};
			jobs[n].is_default =
				jobs[n].bytes <= DISK / 2 && rand_r(&seed) % 2;
			slot = slot_of(&jobs[n], &seed);
			for (int runs = 1; runs >= 0; runs--) {
				slot.runs = runs;
				assert_int_equal(
					limit_bytes(limit_update(&s, DISK),
						    room),
					model(jobs, n + 1, room, runs));
			}
		}
		tempdir_remove(root);
	}
}

/* The default size falls a little with each job while others fill the disk. */
static void many_jobs_leave_few_records(void **)
{
	char *root = tempdir_make();
	struct surveyed_slot slot;
	struct survey s = { root, .slots = &slot, .n_slots = 1 };
	unsigned seed = 1;

	now_s = 20000 * (time_t)DAY_S;
	for (unsigned n = 0; n < 1000; n++) {
		now_s += 10;
		slot = slot_of(&(struct job){ n, DISK / 2 - n, now_s, true },
			       &seed);
		limit_update(&s, DISK);
	}
	assert_in_range(count_records(root), 1, 6);
	s.n_slots = 0;
	limit_forget(root);
	assert_int_equal(limit_update(&s, DISK).sum, 0);
	tempdir_remove(root);
}

static void the_data_set_outlasts_warm_jobs(void **)
{
	enum { OUTPUT = 10, DATA = 20, OTHER = 30 };
	struct surveyed_slot s = {
		.use = { .n = 2,
			 .storages = { { OUTPUT, .writable = true },
				       { DATA, .writable = true } } },
	};
	struct ledger *l = &s.ledger;
	uint64_t none;

	limit_inherit(l, &s);
	none = l->request.data_set;
	l->report = (struct ledger_report){ .capacity = 6400, .top_lead = 100 };
	limit_note_reads(l, OUTPUT);
	assert_int_equal(l->request.data_set, none);
	l->report.top_lead = 3000;
	limit_note_reads(l, DATA);

	limit_inherit(l, &s);
	l->report.top_lead = 2000;
	limit_note_reads(l, OUTPUT);
	assert_int_equal(l->request.data_set, DATA);

	s.use.storages[1].identity = OTHER;
	limit_inherit(l, &s);
	assert_int_equal(l->request.data_set, none);
}

TEST_MAIN(TEST(the_data_set_outlasts_warm_jobs),
	  TEST(the_limit_is_that_of_the_model),
	  TEST(many_jobs_leave_few_records))
