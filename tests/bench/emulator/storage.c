/*
 * The storage of emulated workers.  It is the real driver, except that a read
 * from S3 returns zeros without a request.
 */

#include <errno.h>
#include <string.h>

#include "emulator.h"

static struct ufs_ops emulated_s3;
static struct list waiting = { &waiting, &waiting }; /* struct ufs_req */
static uint64_t n_waiting;
static bool is_paused;

static void on_read_ended(struct task *t)
{
	struct ufs_req *req = container_of(t, struct ufs_req, task);

	req->driver = NULL;
	req->done(req, t->status);
}

static void storage_end_read(struct ufs_req *req, ssize_t result)
{
	if (req->state) {
		list_remove(&req->task.link);
		n_waiting--;
	}
	req->state = NULL;
	req->task.status = result;
	loop_post(emulator.loop, &req->task, on_read_ended);
}

/* `driver` marks our requests, and `state` those that are waiting. */
static void storage_read(struct ufs *, struct ufs_req *req, ufs_done_fn done)
{
	memset(req->buf, 0, req->len);
	req->done = done;
	req->driver = &emulated_s3;
	if (!is_paused) {
		storage_end_read(req, (ssize_t)req->len);
		return;
	}
	req->state = &waiting;
	list_push_back(&waiting, &req->task.link);
	n_waiting++;
}

static void storage_cancel(struct ufs *u, struct ufs_req *req)
{
	if (req->driver != &emulated_s3)
		ufs_s3.cancel(u, req);
	else if (req->state)
		storage_end_read(req, -ECANCELED);
}

int storage_open(struct ufs **out, const struct ufs_env *env, const char *uri,
		 struct err *err)
{
	const int rv = ufs_open(out, env, uri, err);

	if (rv || (*out)->ops != &ufs_s3)
		return rv;
	emulated_s3 = ufs_s3;
	emulated_s3.read = storage_read;
	emulated_s3.cancel = storage_cancel;
	(*out)->ops = &emulated_s3;
	return 0;
}

void storage_pause(bool paused)
{
	struct ufs_req *req;

	is_paused = paused;
	while (!paused && !list_empty(&waiting)) {
		req = list_entry(waiting.next, struct ufs_req, task.link);
		storage_end_read(req, (ssize_t)req->len);
	}
}

uint64_t storage_count_in_flight(void)
{
	return n_waiting;
}
