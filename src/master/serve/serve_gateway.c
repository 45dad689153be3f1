/*
 * Answers the calls of wire/gateways.h, on the master's loop.
 *
 * A block is read through its home, so that is named first, whether it has the
 * block yet or not.  Reports name files, not blocks: another worker is known to
 * have a block if it has the whole file or its draft, or has some of the file
 * and is meant to have a copy of that block.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/serve/serve.h"

#define HOLDERS 64

/* What is known of who has a file. */
struct spread {
	struct worker_set set;
	uint64_t file, block_size, blocks;
	unsigned copies; /* of each block, by the rules */
	uint32_t holders[HOLDERS];
	bool whole[HOLDERS];
	unsigned n_holders;
};

static bool is_among(uint32_t worker, const uint32_t *workers, size_t n)
{
	while (n-- > 0)
		if (workers[n] == worker)
			return true;
	return false;
}

static int spread_find(struct spread *s, const struct term *t, uint64_t file)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct namespace_totals totals;
	struct inode_view v;
	uint32_t cached;
	unsigned i;
	int rv = namespace_get(ns, file, &v);

	if (rv)
		return rv;
	namespace_totals(ns, &totals);
	s->set = workers_set(&t->workers);
	s->file = file;
	s->block_size = totals.block_size;
	s->blocks = (v.length + s->block_size - 1) / s->block_size;
	s->copies = rules_of(t, &v).min;
	if (s->copies == 0 || s->copies > BLOCK_HOSTS_EACH)
		s->copies = s->copies ? BLOCK_HOSTS_EACH : 1;
	s->n_holders =
		workers_having(&t->workers, &v, s->holders, HOLDERS, &cached);
	for (i = 0; i < s->n_holders; i++)
		s->whole[i] = is_among(s->holders[i], v.staged.workers.at,
				       v.staged.workers.n) ||
			      workers_cached(&t->workers, file, &s->holders[i],
					     1) == CACHED_ALL;
	return 0;
}

static unsigned spread_workers(const struct spread *s, uint32_t block,
			       uint32_t out[BLOCK_HOSTS_EACH])
{
	const unsigned meant = placement_order(
		&s->set, (struct block_id){ s->file, block }, out, s->copies);
	unsigned i, n = 0;

	for (i = 0; i < meant; i++)
		if (i == 0 || is_among(out[i], s->holders, s->n_holders))
			out[n++] = out[i];
	for (i = 0; i < s->n_holders && n < BLOCK_HOSTS_EACH; i++)
		if (s->whole[i] && !is_among(s->holders[i], out, n))
			out[n++] = s->holders[i];
	return n;
}

void serve_announce_face(void *role, struct rpc_call *call, const void *req)
{
	/* Clients are sent there with their credentials. */
	if (require_cluster_key(call))
		gateways_announce(&((struct term *)role)->gateways, call, req);
}

void serve_choose_face(void *role, struct rpc_call *call, const void *request)
{
	const struct choose_face_request *req = request;
	struct choose_face_reply reply;
	struct gateway_query wish = { 0 };
	struct term *t = role;
	struct spread s;
	char *address;

	if (req->id && spread_find(&s, t, req->id) == 0) {
		wish.n = spread_workers(&s,
					(uint32_t)(req->offset / s.block_size),
					wish.workers);
		/* Hadoop's client opens a file at its beginning, and keeps that
		 * face wherever it seeks.  A task that was placed beside a
		 * later block would get it by way of the first one's host. */
		wish.own_host = req->offset == 0 && s.blocks > 1;
	}
	address = gateways_choose(&t->gateways, req, &wish);
	reply.address = str_of(address ? address : "");
	rpc_reply(call, &reply);
	free(address);
}

void serve_block_hosts(void *role, struct rpc_call *call, const void *request)
{
	const struct block_hosts_request *req = request;
	const size_t most =
		req->n < BLOCK_HOSTS_BLOCKS ? req->n : BLOCK_HOSTS_BLOCKS;
	struct block_hosts_reply reply = { 0 };
	uint32_t workers[BLOCK_HOSTS_EACH];
	struct block_host *hosts;
	struct term *t = role;
	struct spread s;
	uint64_t block;
	unsigned i, n;
	int rv;

	if (wait_for_reports(t, call, request, serve_block_hosts))
		return;
	rv = spread_find(&s, t, req->id);
	if (rv) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	hosts = mem_array(most * BLOCK_HOSTS_EACH + 1, sizeof(*hosts));
	for (block = req->first; block < s.blocks && block - req->first < most;
	     block++) {
		n = spread_workers(&s, (uint32_t)block, workers);
		for (i = 0; i < n; i++) {
			hosts[reply.hosts.n] =
				gateways_host_of(&t->gateways, workers[i]);
			hosts[reply.hosts.n++].block = (uint32_t)block;
		}
	}
	reply.hosts.at = hosts;
	rpc_reply(call, &reply);
	free(hosts);
}
