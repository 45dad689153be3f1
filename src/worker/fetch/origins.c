#include "worker/fetch/origins.h"

#include <stdlib.h>

#include "base/mem.h"
#include "worker/fetch/fetcher.h"

/* Further uses are not reported while so many wait for the master. */
#define WAITING_MAX 4096

struct waiting_use {
	struct file_wait wait;
	struct file *file;
	uint64_t offset, len;
};

static void on_info(struct file_wait *wait, int code, const struct err *)
{
	struct waiting_use *use = container_of(wait, struct waiting_use, wait);
	struct file *f = use->file;
	const struct store_req req = {
		.file = f->id,
		.file_size = f->length,
		.offset = use->offset,
		.len = use->len,
		.rules = f->rules,
		.mount = f->mount,
		.place = f->place,
	};

	if (!code && !f->fetcher->env->stopping)
		store_note_use(f->fetcher->store, &req);
	f->fetcher->files.waiting_uses--;
	file_put(f);
	free(use);
}

void origin_note_use(struct fetcher *fetcher, uint64_t id, uint64_t offset,
		     uint64_t len)
{
	struct waiting_use *use;

	if (fetcher->env->stopping || !fetcher->env->id ||
	    fetcher->files.waiting_uses >= WAITING_MAX)
		return;
	fetcher->files.waiting_uses++;
	use = mem_alloc(sizeof(*use));
	use->wait.done = on_info;
	use->file = file_get(fetcher, id);
	use->offset = offset;
	use->len = len;
	if (file_await_info(use->file, &use->wait))
		on_info(&use->wait, 0, NULL);
}
