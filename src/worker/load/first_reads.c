/*
 * Finds first reads, and sends the call `first_reads` (first_reads.h).
 *
 * A file gets a new *tag* when it enters the cache.  One bit for each SEEN_UNIT
 * under that tag records what has been read.  A block is read at its home, so
 * the bytes are distinct in the whole cluster.
 *
 * Bytes that a request calls speculative count only when a later request shows
 * that the program has reached them.
 *
 * Reads of preloaded files are reported only until they have paid for what was
 * preloaded here, so most reads of an epoch cause no report.  They also wait
 * for a fuller batch, unless a miss shows that the preload is behind.
 *
 * Failures: reads that do not fit into the next call, or whose call fails, are
 * dropped.  The leader then only preloads less.
 */
#include <errno.h>

#include "base/amount.h"
#include "worker/load/loads.h"

#define SEEN_UNIT   4096
#define AGING_KEYS  90000 /* in each generation */
#define MERGE_READS 16    /* A read may be added to one of the last so many. */

/* After its last fetch, a preload is taken to wait this long for reads. */
#define WATCH_MS 10000
/* The preloaded bytes that a byte read pays for.  The leader allows twice as
 * many, so it has credit left when reads are no longer visible. */
#define PAID_PER_BYTE 5

/* The longest wait for a fuller batch.  The leader stops after 2 s without
 * reads. */
#define LINGER_MS(workers) least(UINT64_C(5) * (workers), 1000)

#define FAILED_PAUSE_MS 1000

/* The lowest bits of a tag. */
enum { TAG_PRELOADED = 1, TAG_READ = 2, TAG_STEP = 4 };

enum { WORD_BITS = 8 * sizeof(uintptr_t) };

static uintptr_t aging_get(const struct aging_map *m, uint64_t key)
{
	const void *value = map_get(&m->young, key);

	return (uintptr_t)(value ? value : map_get(&m->old, key));
}

static void aging_put(struct aging_map *m, uint64_t key, uintptr_t value)
{
	if (m->young.used == AGING_KEYS) {
		map_close(&m->old);
		m->old = m->young;
		map_init(&m->young);
	}
	map_put(&m->young, key, (void *)value);
}

/* Sending. */

static void on_send(struct timer *t);

static void schedule_call(struct loads *loads)
{
	struct first_reads *r = &loads->first_reads;
	const uint64_t now_ms = loop_now_ms(loads->loop);
	const uint64_t wait_ms =
		r->is_urgent ? 0 : LINGER_MS(loads->cluster->set.live.n);

	if (r->n_queued && !r->calling && !loads->env->stopping &&
	    list_empty(&r->send.link))
		loop_timer_start(loads->loop, &r->send,
				 most(r->next_call_ms, now_ms + wait_ms) -
					 now_ms,
				 on_send);
}

static void on_sent(struct cluster_call *call, int code, const void *reply)
{
	struct loads *loads =
		container_of(call, struct loads, first_reads.call);
	const struct first_reads_reply *r = reply;

	loads->first_reads.calling = false;
	loads->first_reads.next_call_ms =
		loop_now_ms(loads->loop) +
		(code ? FAILED_PAUSE_MS : r->pause_ms);
	schedule_call(loads);
}

/* Returns NULL for mount 0, and until the worker has opened the mount. */
static const struct open_mount *find_mount(const struct loads *loads,
					   uint32_t id)
{
	return id ? map_get(&loads->fetcher->mounts->by_id, id) : NULL;
}

static bool may_be_preloaded(const struct loads *loads, uint32_t mount)
{
	const struct open_mount *m = find_mount(loads, mount);

	return !m || !m->no_preload;
}

static void send_reads(struct loads *loads)
{
	struct first_reads *r = &loads->first_reads;
	struct first_reads_request req = { { r->queued, 0 } };

	for (size_t i = 0; i < r->n_queued; i++)
		if (may_be_preloaded(loads, r->mounts[i]))
			r->queued[req.reads.n++] = r->queued[i];
	r->n_queued = 0;
	r->is_urgent = false;
	r->calling = req.reads.n && loads->env->id && !loads->env->stopping;
	if (!r->calling)
		return;
	r->calls++;
	cluster_send(loads->cluster, &r->call,
		     &(struct cluster_call_options){ .once = true },
		     RPC_MASTER_METHOD(first_reads), &req, on_sent);
}

static void on_mount_known(struct mount_wait *wait, struct open_mount *m, int,
			   const struct err *)
{
	if (m)
		mount_put(m);
	send_reads(container_of(wait, struct loads, first_reads.mount_wait));
}

/* The first misses on a mount are queued before its options are known.  One
 * call gets those of all mounts, and the misses need it anyway. */
static void on_send(struct timer *t)
{
	struct loads *loads = container_of(t, struct loads, first_reads.send);
	struct first_reads *r = &loads->first_reads;

	for (size_t i = 0; i < r->n_queued && !loads->env->stopping; i++) {
		if (!r->mounts[i] || find_mount(loads, r->mounts[i]))
			continue;
		r->calling = true;
		r->mount_wait.done = on_mount_known;
		mount_get(loads->fetcher->mounts, &r->mount_wait, r->mounts[i]);
		return;
	}
	send_reads(loads);
}

static void queue_read(struct loads *loads, struct read_report read,
		       uint32_t mount)
{
	struct first_reads *r = &loads->first_reads;

	for (size_t i = 1; read.kind != FIRST_READ_MISS && i <= MERGE_READS &&
			   i <= r->n_queued;
	     i++) {
		struct read_report *earlier = &r->queued[r->n_queued - i];

		if (earlier->id == read.id) {
			earlier->bytes += read.bytes;
			return;
		}
	}
	if (r->n_queued < FIRST_READS_MAX) {
		r->mounts[r->n_queued] = mount;
		r->queued[r->n_queued++] = read;
	}
	if (!r->is_urgent && (read.kind != FIRST_READ_PRELOADED ||
			      r->n_queued >= FIRST_READS_MAX / 2)) {
		r->is_urgent = true;
		loop_timer_stop(&r->send);
	}
	schedule_call(loads);
}

/* What has been read. */

static uint64_t seen_key(uintptr_t tag, uint64_t unit)
{
	return (uint64_t)(tag / TAG_STEP) << 32 ^ unit / WORD_BITS;
}

static bool is_seen(const struct first_reads *r, uintptr_t tag, uint64_t offset)
{
	const uint64_t unit = offset / SEEN_UNIT;

	return aging_get(&r->seen, seen_key(tag, unit)) >> unit % WORD_BITS & 1;
}

/* Returns how many of the bytes are new. */
static uint64_t mark_seen(struct first_reads *r, uintptr_t tag, uint64_t offset,
			  uint64_t len)
{
	const uint64_t end = (offset + len + SEEN_UNIT - 1) / SEEN_UNIT;
	uint64_t bytes = 0;

	for (uint64_t unit = offset / SEEN_UNIT; len && unit < end;) {
		const uint64_t key = seen_key(tag, unit);
		uintptr_t word = aging_get(&r->seen, key);

		do {
			const uintptr_t bit = (uintptr_t)1 << unit % WORD_BITS;

			bytes += word & bit ? 0 : SEEN_UNIT;
			word |= bit;
		} while (++unit < end && unit % WORD_BITS);
		aging_put(&r->seen, key, word);
	}
	return bytes < len ? bytes : len;
}

static struct unconfirmed *unconfirmed_at(struct first_reads *r, uint64_t file,
					  uint64_t end)
{
	const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);

	return &r->unconfirmed[(file * odd + end) * odd >>
			       (64 - UNCONFIRMED_BITS)];
}

/* Records a read of a followed file.  Returns how many new bytes the program
 * has asked for, but 0 only if the read has none that is new. */
static uint64_t count_read(struct first_reads *r, uint64_t file,
			   uint64_t offset, uint64_t len, uint64_t speculative)
{
	const uintptr_t tag = aging_get(&r->files, file);
	struct unconfirmed *earlier = unconfirmed_at(r, file, offset);
	uint64_t bytes = mark_seen(r, tag, offset, len), withheld;

	if (!bytes)
		return 0;
	if (earlier->file == file && earlier->end == offset) {
		bytes += earlier->bytes;
		earlier->bytes = 0;
	}
	withheld = least(speculative, bytes - 1);
	if (withheld)
		*unconfirmed_at(r, file, offset + len) =
			(struct unconfirmed){ file, offset + len, withheld };
	aging_put(&r->files, file, tag | TAG_READ);
	return bytes - withheld;
}

/* Returns the file's tag.  `flags` are for a new one. */
static uintptr_t follow_file(struct loads *loads, const struct file *f,
			     uintptr_t flags)
{
	struct first_reads *r = &loads->first_reads;
	uintptr_t tag = aging_get(&r->files, f->id);
	struct store_file_state st;

	if (!tag || (list_empty(&f->fetches) &&
		     store_file_state(loads->store, f->id, &st))) {
		r->last_tag += TAG_STEP;
		tag = r->last_tag | flags;
	}
	aging_put(&r->files, f->id, tag);
	return tag;
}

void first_reads_note_miss(struct loads *loads, const struct file *f,
			   uint64_t offset, uint64_t len, uint64_t speculative)
{
	struct first_reads *r = &loads->first_reads;
	const uint64_t block = loads->env->block_size;
	struct read_report read = { .id = f->id, .offset = offset };
	uintptr_t tag;

	if (f->staged.draft || !may_be_preloaded(loads, f->mount) ||
	    !preload_room_has(loads, &f->rules, len))
		return;
	tag = follow_file(loads, f, 0);
	/* The previous block may have been read at another worker. */
	if (offset &&
	    (is_seen(r, tag, offset - 1) || (block && offset % block == 0)))
		read.kind = FIRST_READ_MORE;
	read.bytes = count_read(r, f->id, offset, len, speculative);
	if (read.bytes)
		queue_read(loads, read, f->mount);
}

void first_reads_note_preload(struct loads *loads, const struct file *f,
			      uint64_t len)
{
	struct first_reads *r = &loads->first_reads;
	const uint64_t now_ms = loop_now_ms(loads->loop);
	const uintptr_t tag = follow_file(loads, f, TAG_PRELOADED);

	if (now_ms >= r->watch_until_ms) {
		r->unpaid = 0;
		r->first_paying_tag = tag - tag % TAG_STEP;
	}
	r->unpaid += len;
	r->watch_until_ms = now_ms + WATCH_MS;
}

void first_reads_note_read(struct loads *loads, uint64_t file, uint64_t offset,
			   uint64_t len, uint64_t speculative)
{
	struct first_reads *r = &loads->first_reads;
	const uintptr_t tag = aging_get(&r->files, file);
	const struct read_report read = {
		.id = file,
		.offset = offset,
		.bytes =
			tag ? count_read(r, file, offset, len, speculative) : 0,
		.kind = tag & TAG_PRELOADED ? FIRST_READ_PRELOADED
					    : FIRST_READ_MORE,
	};
	const struct file *f;

	if (!read.bytes || (tag & TAG_PRELOADED && !r->unpaid))
		return;
	if (tag & TAG_PRELOADED && tag >= r->first_paying_tag)
		r->unpaid -= least(r->unpaid, PAID_PER_BYTE * read.bytes);
	f = file_find(loads->fetcher, file);
	queue_read(loads, read, f ? f->mount : 0);
}

bool first_reads_awaits(const struct loads *loads, uint64_t file)
{
	const struct first_reads *r = &loads->first_reads;

	return r->unpaid && loop_now_ms(loads->loop) < r->watch_until_ms &&
	       aging_get(&r->files, file) % TAG_STEP == TAG_PRELOADED;
}

void first_reads_open(struct loads *loads)
{
	list_init(&loads->first_reads.send.link);
}

void first_reads_close(struct loads *loads)
{
	struct first_reads *r = &loads->first_reads;

	loop_timer_stop(&r->send);
	map_close(&r->files.young);
	map_close(&r->files.old);
	map_close(&r->seen.young);
	map_close(&r->seen.old);
}
