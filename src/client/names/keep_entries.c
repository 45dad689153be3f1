/*
 * Tells the leader which ids this client depends on, so that it does not forget
 * those entries at its memory limit (wire/memory.h).
 *
 * A report is not retried, because the next one follows in a few seconds.  A
 * master that does not know the call forgets nothing either.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"

/* Reports in flight.  That covers all files that a mountpoint can record as
 * open, and bounds the memory while the leader does not answer. */
#define REPORTS_MAX 128

struct keep_report {
	struct cluster_call call;
	struct client *client;
};

static void on_kept(struct cluster_call *call, int, const void *)
{
	struct keep_report *r = container_of(call, struct keep_report, call);

	r->client->keep_reports--;
	client_put(r->client);
	free(r);
}

static void keep_send(struct client *c, const struct keep_entries_request *req)
{
	const struct cluster_call_options how = { .target = CLUSTER_MASTER,
						  .once = true };
	struct keep_report *r;

	if (c->closed || c->keep_reports >= REPORTS_MAX)
		return;
	r = mem_alloc(sizeof(*r));
	r->client = c;
	c->refs++;
	c->keep_reports++;
	cluster_send(&c->cluster, &r->call, &how,
		     RPC_MASTER_METHOD(keep_entries), req, on_kept);
}

void keep_entries_report(struct client *c, const struct client_file *files,
			 size_t n)
{
	uint64_t ids[KEEP_ENTRIES_MAX];
	struct keep_entries_request req = { .files.at = ids };

	for (size_t i = 0; i < n; i++) {
		ids[req.files.n++] = files[i].id;
		if (req.files.n == KEEP_ENTRIES_MAX || i + 1 == n) {
			keep_send(c, &req);
			req.files.n = 0;
		}
	}
}

void client_keep_tree(struct client *c, uint64_t dir)
{
	keep_send(c, &(struct keep_entries_request){ .trees = { &dir, 1 } });
}
