/* Postpones the worker's `open` call until a file's first READ, and reports
 * files that were closed without a READ in batches. */
#include "fuse/read/deferred_open.h"

#include <stdlib.h>

#include "base/mem.h"
#include "fuse/read/reads.h"
#include "fuse/session/wait.h"
#include "runtime/report/metrics.h"

enum { OPEN_MS = 10000 };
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

static struct deferred_open_slot *slot_of(struct fs_reads *reads, uint64_t id)
{
	return &reads->deferred_opens.slots[id % DEFERRED_OPEN_SLOTS];
}

/* A prefetch list knows better than a guess what comes next. */
static void deferred_open_note_miss(struct fs_reads *reads, uint64_t id)
{
	if (!prefetch_is_listed(reads->prefetch, id))
		across_note_miss(reads->across, id);
}

/* A file that qualifies for passthrough is never deferred: it needs its grant
 * at the open. */
void deferred_open_count(struct fs_reads *reads, uint64_t id, bool cached)
{
	struct client_grant *g = client_grant_get(reads->env->client, id);
	const uint64_t length = view_length(reads->view, id),
		       least = reads->env->o.passthrough;
	const bool passes =
		(g || client_reads_locally(reads->env->client, id)) && least &&
		length >= least;

	metric_add(!cached ? METRIC_opens_miss
		   : g     ? METRIC_opens_local
			   : METRIC_opens_remote,
		   1);
	if (g)
		client_grant_put(g);
	if (!cached)
		deferred_open_note_miss(reads, id);
	if (reads->view->snapshot)
		prefetch_read(reads->prefetch, id, cached);
	else
		names_set_warm(&reads->view->names, id,
			       cached && !passes && length <= SMALL_FILE_MAX);
}

static void deferred_open_set_cold(struct fs_reads *reads, uint64_t id)
{
	if (!reads->view->snapshot)
		names_set_warm(&reads->view->names, id, false);
}

void deferred_open_missed(struct fs_reads *reads, uint64_t id)
{
	deferred_open_set_cold(reads, id);
	deferred_open_note_miss(reads, id);
}

/* ---- opens that are deferred ---- */

bool deferred_open_read_suffices(struct fs_reads *reads, const struct attr *a)
{
	return !(a->flags & ATTR_WRITABLE) &&
	       client_read_can_open(reads->env->client, a->id, a->length) &&
	       !client_is_restricted(reads->env->client);
}

bool deferred_open_defer(struct fs_reads *reads, uint64_t id)
{
	struct known_name room;
	const struct known_name *k =
		names_get_id(&reads->view->names, id, &room);
	struct deferred_open_slot *slot = slot_of(reads, id);

	if (!k || !k->stamp.position ||
	    !leases_is_valid(reads->view->leases, id, k->stamp))
		return false;
	if (!k->warm && !prefetch_has(reads->prefetch, id) &&
	    (!deferred_open_read_suffices(reads, &k->attr) ||
	     version_check_is_due(reads, id)))
		return false;
	if (slot->id)
		deferred_open_release(reads, slot->id);
	slot->id = id;
	return true;
}

static void report_to_workers(struct timer *t)
{
	struct fs_reads *reads =
		container_of(t, struct fs_reads, deferred_opens.report_timer);

	client_opened(reads->env->client, reads->deferred_opens.unreported,
		      reads->deferred_opens.n_unreported);
	reads->deferred_opens.n_unreported = 0;
}

void deferred_open_release(struct fs_reads *reads, uint64_t id)
{
	struct deferred_opens *u = &reads->deferred_opens;

	if (slot_of(reads, id)->id != id)
		return;
	slot_of(reads, id)->id = 0;
	metric_add(METRIC_opens_local, 1);
	if (!u->n_unreported) {
		list_init(&u->report_timer.link);
		loop_timer_start(reads->env->loop, &u->report_timer,
				 client_in_use_ms(reads->env->client) / REPORTS,
				 report_to_workers);
	}
	u->unreported[u->n_unreported++] = (struct client_file){ .id = id };
	if (u->n_unreported == DEFERRED_OPEN_BATCH) {
		loop_timer_stop(&u->report_timer);
		report_to_workers(&u->report_timer);
	}
}

/* ---- reads ---- */

static bool counts_as_open(struct fs_reads *reads, uint64_t id, off_t off)
{
	struct deferred_open_slot *slot = slot_of(reads, id);
	const uint64_t now_ms = loop_now_ms(reads->env->loop);
	const bool noted = slot->id == id;

	if (!reads->view->snapshot) {
		if (noted)
			slot->id = 0;
		return noted;
	}
	if (off && noted && now_ms < slot->until_ms) {
		/* This replaces the periodic report of an open file. */
		if (now_ms + OPEN_MS - slot->until_ms >=
		    client_in_use_ms(reads->env->client))
			client_note_use(
				reads->env->client,
				(struct client_file){
					id, view_length(reads->view, id) });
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
		view_keep_ticket(view_of(req), open->id);
		if (!code)
			deferred_open_count(reads_of(req), open->id,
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

/* A worker on this host may grant a file only after its first read, as after a
 * preload.  The next open then has to ask again to get passthrough. */
static void deferred_open_expect_grant(struct fs_reads *reads, uint64_t id)
{
	const uint64_t least = reads->env->o.passthrough;

	if (least && view_length(reads->view, id) >= least &&
	    !client_is_far(reads->env->client, id))
		deferred_open_set_cold(reads, id);
}

void deferred_open_read(fuse_req_t req, fuse_ino_t node, size_t size, off_t off,
			struct fuse_file_info *fi)
{
	struct fs_reads *reads = reads_of(req);
	const uint64_t id = view_id(reads->view, node);
	const bool opens = counts_as_open(reads, id, off);
	struct first_read *f;
	uint64_t length;

	if (opens && reads->view->snapshot)
		across_note_open(reads->across, id,
				 (uint64_t)fuse_req_ctx(req)->pid);
	if (opens)
		view_keep_ticket(reads->view, id);
	else if (!off)
		deferred_open_expect_grant(reads, id);
	if (!opens || client_grant_open(reads->env->client, id) ||
	    prefetch_has(reads->prefetch, id)) {
		if (opens)
			deferred_open_count(reads, id, true);
		fs_read(req, node, size, off, fi, false);
		return;
	}
	length = view_length(reads->view, id);
	if (client_read_can_open(reads->env->client, id, length)) {
		client_opens_without_replica(reads->env->client, id, length);
		if (reads->view->snapshot)
			prefetch_read(reads->prefetch, id, false);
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
	if (!wait_init(&f->wait, reads->env->loop, req, on_cancel)) {
		free(f);
		return;
	}
	wait_read_begun(&f->wait, fi->flags);
	client_open(reads->env->client, &f->open, on_open);
}
