/*
 * Recovers from the permanent loss of a majority of the masters, by making this
 * master the only member of the quorum.
 *
 * libraft appends a configuration with this member alone to the log.  Every
 * entry of the log is kept, including entries that were never acknowledged.  If
 * another member were still running, the cluster would split in two.  All
 * members are therefore probed first, and the recovery fails if one may be
 * alive.
 */

#include "master/journal/journal_state.h"

#include <errno.h>

static void free_entries(struct raft_entry *entries, size_t n)
{
	void *batch = NULL;
	size_t i;

	for (i = 0; i < n; i++) {
		if (entries[i].batch && entries[i].batch != batch)
			raft_free(entries[i].batch);
		batch = entries[i].batch;
	}
	raft_free(entries);
}

static void free_snapshot(struct raft_snapshot *s)
{
	unsigned i;

	raft_configuration_close(&s->configuration);
	for (i = 0; i < s->n_bufs; i++)
		raft_free(s->bufs[i].base);
	raft_free(s->bufs);
	raft_free(s);
}

static int check_members(struct journal *j, const struct raft_configuration *c)
{
	unsigned i;

	for (i = 0; i < c->n; i++)
		if (c->servers[i].id != j->o.member &&
		    j->o.answers(j->o.owner, c->servers[i].id,
				 c->servers[i].address))
			return err_set(&j->err, -EBUSY,
				       "master %016llx is still running, or "
				       "its address cannot be checked: stop it "
				       "permanently",
				       c->servers[i].id);
	return 0;
}

static int check_entry(struct journal *j, const struct raft_entry *e)
{
	struct raft_configuration c;
	int rv;

	raft_configuration_init(&c);
	rv = raft_configuration_decode(&e->buf, &c) ? 0 : check_members(j, &c);
	raft_configuration_close(&c);
	return rv;
}

/* Probes every master that appears in any configuration of the log. */
static int check_past_members(struct journal *j)
{
	struct raft_snapshot *snapshot;
	struct raft_entry *entries;
	raft_index start;
	raft_term term;
	raft_id voted;
	size_t i, n;
	int rv;

	if (j->o.io->load(j->o.io, &term, &voted, &snapshot, &start, &entries,
			  &n))
		return err_set(&j->err, -EIO, "journal: %s", j->o.io->errmsg);
	rv = snapshot ? check_members(j, &snapshot->configuration) : 0;
	for (i = 0; !rv && i < n; i++)
		if (entries[i].type == RAFT_CHANGE)
			rv = check_entry(j, &entries[i]);
	if (entries)
		free_entries(entries, n);
	if (snapshot)
		free_snapshot(snapshot);
	return rv;
}

int journal_recover_alone(struct journal *j, const char *address)
{
	struct raft_configuration conf;
	int rv;

	if (check_past_members(j))
		return RAFT_INVALID;
	raft_configuration_init(&conf);
	rv = raft_configuration_add(&conf, j->o.member, address, RAFT_VOTER);
	if (!rv)
		rv = raft_recover(&j->raft, &conf);
	raft_configuration_close(&conf);
	return rv;
}
