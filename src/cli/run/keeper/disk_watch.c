/* Implements disk_watch.h. */

#include "cli/run/keeper/disk_watch.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "cli/run/processes.h"
#include "launch/disk_table.h"
#include "launch/supervisor.h"
#include "runtime/network/this_host.h"
#include "runtime/system/clock.h"

/* The thread pools that serve reads and writes, unlike "fill" and "ufs". */
#define SERVING_THREADS "@(disk|draft)/*"

enum {
	SECTOR = 512,
	SAMPLE_MIN_MS = 100,
	SAMPLE_MAX_MS = 5000, /* The job was probably suspended. */
	BUSY_PERCENT = 50,    /* A throttled volume works in bursts. */
	SATURATED_PERCENT = 80,
	STALLED_PERCENT = 40, /* of a stream that the disk holds up */
	/* A disk is fast if it reaches either of these. */
	FAST_MB_PER_S = 500,
	FAST_REQUEST_US = 300,
	/* A wait is reported from this length and this part of the job on. */
	WAIT_MIN_MS = 1000,
	WAIT_MIN_PART = 5,
};

/* The columns are in Linux's Documentation/block/stat.rst. */
static bool disk_counters_read(dev_t device, struct disk_counters *c)
{
	enum {
		READS,
		READ_SECTORS = 2,
		READ_MS,
		WRITES,
		WRITTEN_SECTORS = 6,
		WRITE_MS,
		IN_FLIGHT,
		BUSY_MS,
		COLUMNS
	};
	uint64_t v[COLUMNS] = { 0 };
	unsigned n = 0;
	char path[64];
	FILE *file;

	snprintf(path, sizeof(path), "/sys/dev/block/%u:%u/stat", major(device),
		 minor(device));
	file = fopen(path, "re");
	if (!file)
		return false;
	while (n < COLUMNS && fscanf(file, "%" SCNu64, &v[n]) == 1)
		n++;
	fclose(file);
	*c = (struct disk_counters){
		.read_bytes = v[READ_SECTORS] * SECTOR,
		.written_bytes = v[WRITTEN_SECTORS] * SECTOR,
		.requests = v[READS] + v[WRITES],
		.request_ms = v[READ_MS] + v[WRITE_MS],
		.busy_ms = v[BUSY_MS],
		.is_active = v[IN_FLIGHT] > 0,
	};
	return n == COLUMNS;
}

/* The times wrap around at 32 bits. */
static struct disk_counters disk_counters_since(struct disk_counters now,
						const struct disk_counters *old)
{
	now.read_bytes -= old->read_bytes;
	now.written_bytes -= old->written_bytes;
	now.requests -= old->requests;
	now.request_ms = (uint32_t)(now.request_ms - old->request_ms);
	now.busy_ms = (uint32_t)(now.busy_ms - old->busy_ms);
	now.is_active &= old->is_active;
	return now;
}

/* Returns for how much of `ms` the disk was busy, or 0 if it was fast. */
static uint64_t disk_slow_ms(const struct disk_counters *c, uint64_t ms)
{
	/* Older kernels count no busy time until a request ends. */
	if (!c->requests)
		return c->is_active ? ms : 0;
	if (c->read_bytes + c->written_bytes >=
		    c->busy_ms * FAST_MB_PER_S * 1000 ||
	    c->request_ms * 1000 <= c->requests * FAST_REQUEST_US)
		return 0;
	return MIN(c->busy_ms, ms);
}

void disk_watch_start(struct disk_watch *w, const char *state_dir,
		      bool has_gateway)
{
	*w = (struct disk_watch){ state_dir, has_gateway,
				  .device = disk_table_device(state_dir) };
	w->begin_ms = w->sampled_ms = clock_now_ms();
	if (!disk_counters_read(w->device, &w->last))
		w->device = 0;
}

static bool job_has_thread(const struct tasks *tasks, char state)
{
	for (unsigned i = 0; i < tasks->arrived; i++)
		if (processes_has_thread(tasks_pid(tasks, i), "*", state))
			return true;
	return false;
}

/* Returns the sum to which the present moment belongs, or NULL. */
static uint64_t *disk_watch_classify(struct disk_watch *w,
				     const struct tasks *tasks, bool is_reading)
{
	const bool is_blocked =
		processes_has_thread(getpid(), SERVING_THREADS, 'D');

	if (!is_blocked && !(is_reading && job_has_thread(tasks, 'D')))
		return NULL;
	if (summary_has_open_request(w->state_dir))
		return is_blocked ? &w->mountpoint_ms : NULL;
	if (is_reading &&
	    (job_has_thread(tasks, 'D') ||
	     (is_blocked && w->has_gateway && !job_has_thread(tasks, 'R'))))
		return &w->direct_ms;
	return NULL;
}

/* Returns whether acached and the job have read most of the disk's `bytes`. */
static bool disk_watch_note_reads(struct disk_watch *w,
				  const struct tasks *tasks, uint64_t bytes)
{
	const uint64_t before = w->own_reads;

	w->own_reads = processes_disk_reads(getpid());
	for (unsigned i = 0; i < tasks->arrived; i++)
		w->own_reads += processes_disk_reads(tasks_pid(tasks, i));
	return w->own_reads > before + bytes / 2;
}

void disk_watch_sample(struct disk_watch *w, const struct tasks *tasks)
{
	const uint64_t ms = clock_now_ms() - w->sampled_ms;
	struct disk_counters now, c;
	bool is_reading, is_streaming;
	uint64_t *sum = NULL, bytes, busy_ms;

	if (!w->device || ms < SAMPLE_MIN_MS ||
	    !disk_counters_read(w->device, &now))
		return;
	c = disk_counters_since(now, &w->last);
	w->last = now;
	w->sampled_ms += ms;
	busy_ms = disk_slow_ms(&c, ms);
	if (ms > SAMPLE_MAX_MS || busy_ms * 100 < ms * BUSY_PERCENT)
		return;
	bytes = c.read_bytes + c.written_bytes;
	is_reading = c.read_bytes >= c.written_bytes;
	is_streaming = disk_watch_note_reads(w, tasks, bytes) && is_reading;
	if (busy_ms * 100 >= ms * SATURATED_PERCENT)
		sum = disk_watch_classify(w, tasks, is_reading);
	if (sum)
		*sum += ms;
	if (is_streaming)
		w->streaming_ms += busy_ms;
	if (is_streaming && (sum || job_has_thread(tasks, 'D')))
		w->stalled_ms += ms;
	if (sum || is_streaming) {
		w->ms += ms;
		w->bytes += bytes;
	}
}

/* Uploads, verification and the job's other files also cause reads.  So this
 * grants only the time that the disk needs for the job's cache hits. */
static uint64_t disk_watch_streaming_ms(const struct disk_watch *w,
					const struct summary *s,
					uint64_t bytes_per_ms)
{
	const uint64_t served =
		MAX(s->read_bytes, s->granted_bytes) + s->s3[JOB_S3_READ_BYTES];
	const uint64_t hits = served - MIN(s->fetched_bytes, served);
	const uint64_t upload_ms =
		s->counts[SUMMARY_WRITTEN_BYTES] / bytes_per_ms;

	/* Verification runs ahead of a slower reader in bursts. */
	if (w->streaming_ms * 100 <
		    (w->sampled_ms - w->begin_ms) * SATURATED_PERCENT &&
	    MAX(w->stalled_ms, s->wait_ms) * 100 <
		    w->streaming_ms * STALLED_PERCENT)
		return 0;
	return MIN(w->streaming_ms - MIN(upload_ms, w->streaming_ms),
		   hits / bytes_per_ms);
}

/* Returns the wait for the disk, or 0 unless it is most of all waiting. */
static uint64_t disk_watch_judge(const struct disk_watch *w,
				 const struct summary *s, uint64_t bytes_per_ms)
{
	const uint64_t job_ms = w->sampled_ms - w->begin_ms;
	const uint64_t direct_bytes =
		s->granted_bytes + s->s3[JOB_S3_READ_BYTES];
	const uint64_t direct_ms =
		MIN(w->direct_ms, direct_bytes / bytes_per_ms);
	const uint64_t disk_ms =
		MAX(MIN(w->mountpoint_ms, s->wait_ms) + direct_ms,
		    disk_watch_streaming_ms(w, s, bytes_per_ms));
	/* Nothing measures how long the job has waited for the gateway. */
	const uint64_t all_ms =
		w->has_gateway ? job_ms : MIN(s->wait_ms + direct_ms, job_ms);

	if (disk_ms < MAX(WAIT_MIN_MS, job_ms / WAIT_MIN_PART))
		return 0;
	return disk_ms > all_ms / 2 ? disk_ms : 0;
}

void disk_watch_conclude(const struct disk_watch *w, struct summary *s)
{
	const uint64_t bytes_per_ms = MAX(w->bytes / MAX(w->ms, 1), 1);
	struct slow_disk *d = &s->slow_disk;
	char host[THIS_HOST_SIZE], *advice;

	d->wait_ms = disk_watch_judge(w, s, bytes_per_ms);
	if (!d->wait_ms)
		return;
	d->nodes = 1;
	this_host_name(NULL, host);
	advice = disk_table_advise_larger(w->state_dir, 1);
	snprintf(d->text, sizeof(d->text),
		 "%.1f s at %.*f MB/s for %.*s on %s; %s",
		 (double)d->wait_ms / 1000, bytes_per_ms < 10000,
		 (double)bytes_per_ms / 1000,
		 (int)(strrchr(w->state_dir, '/') - w->state_dir), w->state_dir,
		 host, advice ? advice : "give a faster disk with --cache-dir");
	free(advice);
}
