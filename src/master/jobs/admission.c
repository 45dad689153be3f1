/* Counts what the clients' jobs hold, and refuses more (admission.h). */
#include "master/jobs/admission.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/crc64nvme.h"

#define HOW_TO_FREE                                                       \
	"wait until some have ended, or stop some with `acached fs load " \
	"--stop PATH`"

static uint64_t client_hash(char type, const void *bytes, size_t len)
{
	return crc64nvme(crc64nvme(0, &type, 1), bytes, len) | 1;
}

uint64_t job_client_of_owner(const struct principal *p)
{
	if (!principal_is_restricted(p))
		return 0;
	if (p->role == PRINCIPAL_USER)
		return client_hash('u', p->name.ptr, p->name.len);
	if (p->token)
		return client_hash('t', &p->token, sizeof(p->token));
	return client_hash('i', &p->uid, sizeof(p->uid));
}

uint64_t job_client_of_peer(const struct rpc_peer *peer)
{
	const uint64_t owner = job_client_of_owner(peer->principal);
	const char *port = strrchr(peer->address, ':');

	if (owner)
		return owner;
	return client_hash('h', peer->address,
			   port && !peer->local ? (size_t)(port - peer->address)
						: 0);
}

struct holdings {
	unsigned jobs;
	uint64_t list_bytes;
};

int job_claim_admit(struct jobs *j, struct job_claim *claim, struct err *err)
{
	struct holdings all = { 0 }, own = { 0 };

	for (struct list *l = j->claims.next; l != &j->claims; l = l->next) {
		const struct job_claim *c =
			list_entry(l, struct job_claim, link);

		all.jobs++;
		all.list_bytes += c->list_bytes;
		own.jobs += c->client == claim->client;
		own.list_bytes +=
			c->client == claim->client ? c->list_bytes : 0;
	}
	if (all.jobs >= NAMESPACE_JOBS_MAX)
		return err_set(
			err, -EBUSY,
			"cannot start the job: %u jobs are running, which "
			"is the limit; " HOW_TO_FREE,
			all.jobs);
	if (!claim->may_take_all && own.jobs + all.jobs >= NAMESPACE_JOBS_MAX)
		return err_set(
			err, -EBUSY,
			"cannot start the job: this client runs %u jobs, "
			"and the %u free job slots are kept for other "
			"clients; load many paths as one job with "
			"--index, or " HOW_TO_FREE,
			own.jobs, NAMESPACE_JOBS_MAX - all.jobs);
	if (claim->list_bytes &&
	    own.list_bytes + all.list_bytes + 2 * claim->list_bytes >
		    JOB_LISTS_BYTES)
		return err_set(err, -EBUSY,
			       "cannot start the job: its list needs %" PRIu64
			       " MiB in the masters, and the lists of running "
			       "jobs already take %" PRIu64
			       " MiB; split the list, or " HOW_TO_FREE,
			       claim->list_bytes >> 20, all.list_bytes >> 20);
	list_push_back(&j->claims, &claim->link);
	return 0;
}
