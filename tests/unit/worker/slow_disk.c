/* Implements slow_disk.h by wrapping store_fill(). */

#include "slow_disk.h"

#include "worker_fixture.h"

static struct {
	bool holds;
	struct fill {
		struct store *store;
		struct store_req *req;
		store_done_fn done;
	} fills[256];
	size_t n;
	uint64_t bytes;
} disk;

void __real_store_fill(struct store *s, struct store_req *req,
		       store_done_fn done);
void __wrap_store_fill(struct store *s, struct store_req *req,
		       store_done_fn done);

void __wrap_store_fill(struct store *s, struct store_req *req,
		       store_done_fn done)
{
	if (!disk.holds) {
		__real_store_fill(s, req, done);
		return;
	}
	assert_true(disk.n < ARRAY_SIZE(disk.fills));
	disk.fills[disk.n++] = (struct fill){ s, req, done };
	disk.bytes += req->len;
}

void slow_disk_hold(void)
{
	disk.holds = true;
}

uint64_t slow_disk_bytes(void)
{
	return disk.bytes;
}

void slow_disk_release(uint64_t ms)
{
	const struct fill *fill;

	for (fill = disk.fills; fill < disk.fills + disk.n; fill++) {
		disk.bytes -= fill->req->len;
		__real_store_fill(fill->store, fill->req, fill->done);
		run(ms);
	}
	disk.n = 0;
	disk.holds = false;
}
