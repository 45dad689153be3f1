/*
 * Fills the emulated caches faster than a load could.  It lists the files at
 * the leader, and appends the id of each to a file that belongs to its home
 * worker.  Several processes may do that at once.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"
#include "cluster/cluster.h"
#include "emulator.h"

enum { BATCH = 512 };

/* The ids for one worker that are not written yet. */
struct batch {
	uint64_t ids[BATCH];
	unsigned n;
};

static struct placing {
	struct cluster_call call;
	char *path;
	unsigned share, shares, seen;
	uint64_t *dirs; /* that are still to be listed */
	size_t n_dirs;
	struct map batches; /* worker id -> struct batch */
} placing;

char *place_list_path(uint32_t worker)
{
	return mem_printf("%s/files-of-%u", emulator.dir, worker);
}

static void batch_write(struct batch *b, uint32_t worker)
{
	char *path = place_list_path(worker);
	const int fd =
		open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
	const size_t len = b->n * sizeof(b->ids[0]);

	if (fd < 0 || write(fd, b->ids, len) != (ssize_t)len)
		emulator_check(-EIO, NULL);
	close(fd);
	free(path);
	b->n = 0;
}

static void place_file(const struct cluster *cluster, uint64_t id)
{
	const uint32_t home =
		placement_home(&cluster->set.live, (struct block_id){ id, 0 });
	struct batch *b = map_get(&placing.batches, home);

	if (!b) {
		b = mem_alloc(sizeof(*b));
		map_put(&placing.batches, home, b);
	}
	b->ids[b->n++] = id;
	if (b->n == BATCH)
		batch_write(b, home);
	command_count(1);
}

static void place_finish(void)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&placing.batches, &at))) {
		batch_write(slot->value, (uint32_t)slot->key);
		free(slot->value);
	}
	map_close(&placing.batches);
	free(placing.dirs);
	free(placing.path);
	command_release();
}

/* Lists the page of directory `id` that follows `page`, or its first one. */
static void place_list(uint64_t id, const struct list_reply *page,
		       cluster_done_fn done)
{
	const struct list_request req = {
		.id = id,
		.path = { (const uint8_t *)placing.path,
			  id ? 0 : strlen(placing.path) },
		.after = page ? page->entries.at[page->entries.n - 1].attr.id
			      : 0,
	};

	cluster_send(workers_any_cluster(), &placing.call,
		     &(struct cluster_call_options){ .endless = true },
		     RPC_MASTER_METHOD(list), &req, done);
}

static void on_files(struct cluster_call *call, int code, const void *reply);

static void place_next_dir(void)
{
	if (placing.n_dirs)
		place_list(placing.dirs[--placing.n_dirs], NULL, on_files);
	else
		place_finish();
}

static void on_files(struct cluster_call *call, int code, const void *reply)
{
	const struct list_reply *page = reply;

	emulator_check(code, &call->err);
	for (size_t i = 0; i < page->entries.n; i++)
		place_file(call->cluster, page->entries.at[i].attr.id);
	if (page->more)
		place_list(page->id, page, on_files);
	else
		place_next_dir();
}

static void on_dirs(struct cluster_call *call, int code, const void *reply)
{
	const struct list_reply *page = reply;

	emulator_check(code, &call->err);
	placing.dirs =
		mem_resize(placing.dirs, placing.n_dirs + page->entries.n + 1,
			   sizeof(*placing.dirs));
	for (size_t i = 0; i < page->entries.n; i++)
		if (placing.seen++ % placing.shares == placing.share)
			placing.dirs[placing.n_dirs++] =
				page->entries.at[i].attr.id;
	if (page->more)
		place_list(page->id, page, on_dirs);
	else
		place_next_dir();
}

void place_files(const char *path, unsigned share, unsigned shares)
{
	placing = (struct placing){
		.path = mem_str(path),
		.share = share,
		.shares = shares,
	};
	command_hold();
	place_list(0, NULL, on_dirs);
}
