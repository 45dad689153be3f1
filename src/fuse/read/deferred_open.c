/* Postpones the worker's `open` call until a file's first READ, and reports
 * files that were closed without a READ in batches. */
#include "fuse/read/deferred_open.h"

#include <stdlib.h>

#include "base/mem.h"
#include "fuse/dataset/dataset.h"
#include "fuse/fs.h"
#include "fuse/session/wait.h"
#include "runtime/metrics.h"

enum { OPEN_MS = 10000, DEFER_MAX = 1 << 20 };
enum { REPORTS = 12 }; /* per client_in_use_ms() */

/* A READ that waits for the worker's answer to `open`. */
struct first_read {
	struct wait wait;
	struct client_open open;
	fuse_ino_t node;
	size_t size;
	off_t off;
	struct fuse_file_info fi;
};

static struct deferred_open_slot *slot_of(struct fs *fs, uint64_t id)
{
	return &fs->deferred_opens.slots[id % DEFERRED_OPEN_SLOTS];
}

/* A file that qualifies for passthrough is never deferred: it needs its grant
 * at the open. */
void deferred_open_count(struct fs *fs, uint64_t id, bool cached)
{
	struct client_grant *g = client_grant_get(fs->o.client, id);
	const uint64_t length = fs_length(fs, id), least = fs->o.passthrough;
	const bool passes = (g || client_reads_locally(fs->o.client, id)) &&
			    least && length >= least;

	metric_add(!cached ? METRIC_opens_miss
		   : g     ? METRIC_opens_local
			   : METRIC_opens_remote,
		   1);
	if (g)
		client_grant_put(g);
	if (fs->o.snapshot)
		prefetch_read(fs->prefetch, id, cached);
	else
		names_set_warm(&fs->names, id,
			       cached && !passes && length <= DEFER_MAX);
}

void deferred_open_missed(struct fs *fs, uint64_t id)
{
	if (!fs->o.snapshot)
		names_set_warm(&fs->names, id, false);
}

/* For a longer file the `open` call costs little, and its reply names the
 * replicas to read from. */
bool deferred_open_by_reading(struct fs *fs, uint64_t id, uint64_t length)
{
	return length && length <= DEFER_MAX &&
	       client_is_far(fs->o.client, id) &&
	       !client_may_have_replica(fs->o.client, id, length);
}

/* ---- opens that are deferred ---- */

bool deferred_open_defer(struct fs *fs, uint64_t id)
{
	struct known_name room;
	const struct known_name *k = names_get_id(&fs->names, id, &room);
	struct deferred_open_slot *slot = slot_of(fs, id);

	if (!k || !k->stamp.position ||
	    !leases_is_valid(fs->leases, id, k->stamp))
		return false;
	if (!k->warm && !prefetch_has(fs->prefetch, id) &&
	    ((k->attr.flags & ATTR_WRITABLE) ||
	     !deferred_open_by_reading(fs, id, k->attr.length) ||
	     client_is_restricted(fs->o.client)))
		return false;
	if (slot->id)
		deferred_open_release(fs, slot->id);
	slot->id = id;
	return true;
}

static void report_to_workers(struct timer *t)
{
	struct fs *fs = container_of(t, struct fs, deferred_opens.report_timer);

	client_opened(fs->o.client, fs->deferred_opens.unreported,
		      fs->deferred_opens.n_unreported);
	fs->deferred_opens.n_unreported = 0;
}

void deferred_open_release(struct fs *fs, uint64_t id)
{
	struct deferred_opens *u = &fs->deferred_opens;

	if (slot_of(fs, id)->id != id)
		return;
	slot_of(fs, id)->id = 0;
	metric_add(METRIC_opens_local, 1);
	if (!u->n_unreported) {
		list_init(&u->report_timer.link);
		loop_timer_start(fs->loop, &u->report_timer,
				 client_in_use_ms(fs->o.client) / REPORTS,
				 report_to_workers);
	}
	u->unreported[u->n_unreported++] = (struct client_file){ .id = id };
	if (u->n_unreported == DEFERRED_OPEN_BATCH) {
		loop_timer_stop(&u->report_timer);
		report_to_workers(&u->report_timer);
	}
}

/* ---- reads ---- */

static bool counts_as_open(struct fs *fs, uint64_t id, off_t off)
{
	struct deferred_open_slot *slot = slot_of(fs, id);
	const uint64_t now_ms = loop_now_ms(fs->loop);
	const bool noted = slot->id == id;

	if (!fs->o.snapshot) {
		if (noted)
			slot->id = 0;
		return noted;
	}
	if (off && noted && now_ms < slot->until_ms) {
		/* This replaces the periodic report of an open file. */
		if (now_ms + OPEN_MS - slot->until_ms >=
		    client_in_use_ms(fs->o.client))
			client_note_use(
				fs->o.client,
				(struct client_file){ id, fs_length(fs, id) });
		return false;
	}
	*slot = (struct deferred_open_slot){ id, now_ms + OPEN_MS };
	return true;
}

/* Errors are left to the read: a replaced version cannot be opened, but its
 * cached blocks can still be read. */
static void on_open(struct client_open *open, int code)
{
	struct first_read *f = container_of(open, struct first_read, open);
	fuse_req_t req = f->wait.req;

	wait_over(&f->wait);
	if (req) {
		dataset_keep_ticket(fs_of(req), open->id);
		if (!code)
			deferred_open_count(fs_of(req), open->id,
					    open->complete);
		fuse_req_interrupt_func(req, NULL, NULL);
		fs_read(req, f->node, f->size, f->off, &f->fi, false);
	}
	free(f);
}

static void on_cancel(struct wait *w)
{
	client_open_cancel(&container_of(w, struct first_read, wait)->open);
}

void deferred_open_read(fuse_req_t req, fuse_ino_t node, size_t size, off_t off,
			struct fuse_file_info *fi)
{
	struct fs *fs = fs_of(req);
	const uint64_t id = fs_id(fs, node);
	const bool opens = counts_as_open(fs, id, off);
	struct first_read *f;
	uint64_t length;

	if (opens)
		dataset_keep_ticket(fs, id);
	if (!opens || client_grant_open(fs->o.client, id) ||
	    prefetch_has(fs->prefetch, id)) {
		if (opens)
			deferred_open_count(fs, id, true);
		fs_read(req, node, size, off, fi, false);
		return;
	}
	length = fs_length(fs, id);
	if (deferred_open_by_reading(fs, id, length)) {
		client_opens_without_replica(fs->o.client, id, length);
		if (fs->o.snapshot)
			prefetch_read(fs->prefetch, id, false);
		fs_read(req, node, size, off, fi, true);
		return;
	}
	f = mem_alloc(sizeof(*f));
	f->size = size;
	f->off = off;
	f->fi = *fi;
	f->node = node;
	f->open.id = id;
	f->open.length = length;
	if (!wait_init(&f->wait, fs->loop, req, on_cancel)) {
		free(f);
		return;
	}
	wait_read_begun(&f->wait, fi->flags);
	client_open(fs->o.client, &f->open, on_open);
}

void deferred_open_read_done(struct fs *fs, uint64_t id, uint64_t end)
{
	if (!fs->o.snapshot || end < fs_length(fs, id))
		return;
	dataset_keep_ticket(fs, id); /* The read may have renewed it. */
	prefetch_released(fs->prefetch, id);
}
