#include "fuse/unopened.h"

#include <stdlib.h>

#include "base/mem.h"
#include "fuse/fs.h"
#include "fuse/wait.h"
#include "runtime/metrics.h"

enum { OPEN_MS = 10000 };

/* A READ that waits for the worker's answer to `open`. */
struct first_read {
	struct wait wait;
	struct client_open open;
	size_t size;
	off_t off;
	struct fuse_file_info fi;
};

static bool counts_as_open(struct fs *fs, uint64_t id, off_t off)
{
	struct unopened_slot *slot = &fs->unopened.slots[id % UNOPENED_SLOTS];
	const uint64_t now_ms = loop_now_ms(fs->loop);

	if (off && slot->id == id && now_ms < slot->until_ms)
		return false;
	*slot = (struct unopened_slot){ id, now_ms + OPEN_MS };
	return true;
}

static void count_open(struct fs *fs, uint64_t id, bool cached)
{
	struct client_grant *g = client_grant_get(fs->o.client, id);

	metric_add(g        ? METRIC_opens_local
		   : cached ? METRIC_opens_remote
			    : METRIC_opens_miss,
		   1);
	if (g)
		client_grant_put(g);
	prefetch_read(fs->prefetch, id, cached);
}

/* Errors are left to the read: a version that is no more cannot be opened, and
 * yet is read as far as it is cached. */
static void on_open(struct client_open *open, int code)
{
	struct first_read *f = container_of(open, struct first_read, open);
	fuse_req_t req = f->wait.req;

	wait_over(&f->wait);
	if (req) {
		if (!code)
			count_open(fs_of(req), open->id, open->complete);
		fuse_req_interrupt_func(req, NULL, NULL);
		fs_read(req, open->id, f->size, f->off, &f->fi);
	}
	free(f);
}

static void on_cancel(struct wait *w)
{
	client_open_cancel(&container_of(w, struct first_read, wait)->open);
}

void unopened_read(fuse_req_t req, fuse_ino_t node, size_t size, off_t off,
		   struct fuse_file_info *fi)
{
	struct fs *fs = fs_of(req);
	const bool opens = counts_as_open(fs, node, off);
	struct first_read *f;

	if (!opens || client_grant_open(fs->o.client, node)) {
		if (opens)
			count_open(fs, node, true);
		fs_read(req, node, size, off, fi);
		return;
	}
	f = mem_alloc(sizeof(*f));
	f->size = size;
	f->off = off;
	f->fi = *fi;
	f->open.id = node;
	f->open.length = fs_length(fs, node);
	if (!wait_init(&f->wait, fs->loop, req, on_cancel)) {
		free(f);
		return;
	}
	wait_begun(&f->wait);
	client_open(fs->o.client, &f->open, on_open);
}

void unopened_read_done(struct fs *fs, uint64_t id, uint64_t end)
{
	if (fs->o.snapshot && end >= fs_length(fs, id))
		prefetch_released(fs->prefetch, id);
}
