/*
 * Serves the calls that register gateways, choose one for a client, and locate
 * a file's blocks for Hadoop (wire/gateways.h).
 *
 * A block is read through its home worker, which hashing assigns to it.  So
 * that worker is listed first even if it has not cached the block yet.  Block
 * reports name files, not blocks.  Another worker is therefore listed only if
 * it has the whole file or its draft, or if it has part of the file and
 * placement assigns it a replica of the block.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/serve/serve.h"

#define HOLDERS 64

/* The workers that hold a file. */
struct file_location {
	struct worker_set set;
	uint64_t file, block_size, blocks;
	unsigned copies; /* replicas per block, from the policy */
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

static int locate_file(struct file_location *s, const struct term *t,
		       uint64_t file)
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

static unsigned block_workers(const struct file_location *s, uint32_t block,
			      uint32_t out[BLOCK_HOSTS_EACH])
{
	const unsigned assigned = placement_order(
		&s->set, (struct block_id){ s->file, block }, out, s->copies);
	unsigned i, n = 0;

	for (i = 0; i < assigned; i++)
		if (i == 0 || is_among(out[i], s->holders, s->n_holders))
			out[n++] = out[i];
	for (i = 0; i < s->n_holders && n < BLOCK_HOSTS_EACH; i++)
		if (s->whole[i] && !is_among(s->holders[i], out, n))
			out[n++] = s->holders[i];
	return n;
}

void serve_announce_face(void *role, struct rpc_call *call, const void *req)
{
	gateways_announce(&((struct term *)role)->gateways, call, req);
}

void serve_choose_face(void *role, struct rpc_call *call, const void *request)
{
	const struct choose_face_request *req = request;
	struct choose_face_reply reply = { .https = req->https };
	struct gateway_query query = { 0 };
	struct term *t = role;
	struct file_location s;
	char *address;

	if (req->id && locate_file(&s, t, req->id) == 0) {
		query.n = block_workers(&s,
					(uint32_t)(req->offset / s.block_size),
					query.workers);
		/* Hadoop's client opens a file at offset 0, and keeps that
		 * gateway after a seek.  A task scheduled next to a later block
		 * would then read it through the first block's host. */
		query.own_host = req->offset == 0 && s.blocks > 1;
	}
	address = gateways_choose(&t->gateways, req, &query);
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
	struct file_location s;
	uint64_t block;
	unsigned i, n;
	int rv;

	if (wait_for_reports(t, call, request, serve_block_hosts))
		return;
	rv = locate_file(&s, t, req->id);
	if (rv) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	hosts = mem_array(most * BLOCK_HOSTS_EACH + 1, sizeof(*hosts));
	for (block = req->first; block < s.blocks && block - req->first < most;
	     block++) {
		n = block_workers(&s, (uint32_t)block, workers);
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
