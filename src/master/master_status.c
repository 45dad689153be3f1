/* Reports a master's health, its readiness, and whether it is still needed. */
#include "master/master.h"

#include <errno.h>

#include "master/state/state.h"

const char *master_address(const struct master *m, unsigned i)
{
	return i < m->n_addresses ? m->addresses[i] : NULL;
}

int master_health(const struct master *m, struct err *err)
{
	if (m->stopped)
		return err_set(err, -ESHUTDOWN, "the master is shutting down");
	if (journal_waits_for_space(m->journal))
		return err_set(err, -ENOSPC, "%s", master_no_space_text);
	if (!m->serves)
		return err_set(err, -EAGAIN, "the master is still starting");
	if (m->removed)
		return err_set(err, -EPERM, "%s", master_removed_text);
	if (!m->term && !m->leader)
		return err_set(err, ERR_NOT_LEADER, "there is no leader");
	return 0;
}

int master_readiness(const struct master *m, struct err *err)
{
	const int rv = master_health(m, err);

	if (!rv && !m->root_wait.over)
		return err_set(err, -EAGAIN, "--ufs is not mounted yet");
	if (rv || m->term)
		return rv;
	if (!roster_self_votes(&m->roster))
		return err_set(err, -EAGAIN, "this master does not vote yet");
	if (!journal_has_caught_up(m->journal))
		return err_set(err, -EAGAIN,
			       "this master is catching up with the leader");
	return 0;
}

bool master_is_alone(const struct master *m)
{
	/* The members are unknown until the journal has started. */
	if (journal_waits_for_space(m->journal) && m->locator.book.n)
		return false;
	return !m->o.join && roster_is_single(&m->roster);
}

bool master_expects_leader(const struct master *m)
{
	return m->term || m->leader || m->join.found_leader || m->o.empty;
}

enum master_need master_need(const struct master *m)
{
	if (!m->term || m->term->state != TERM_SERVES || !master_is_alone(m))
		return MASTER_UNNEEDED;
	if (persister_is_flushing(&m->term->persister))
		return MASTER_NEEDED;
	if (!m->term->workers.n_live)
		return MASTER_UNNEEDED;
	if (persister_has_work(&m->term->persister))
		return MASTER_MAY_BE_NEEDED;
	return retention_has_drafts(&m->term->retention) ? MASTER_MAY_BE_ASKED
							 : MASTER_UNNEEDED;
}

struct namespace *master_namespace(struct master *m)
{
	return journal_namespace(m->journal);
}
