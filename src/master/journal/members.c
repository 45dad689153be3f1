/*
 * Adds masters to the Raft configuration and removes them, one change at a
 * time.
 *
 * A new member first receives the log without voting, and is promoted to a
 * voter when it has nearly caught up.  Each new leader continues pending
 * promotions.  We do this ourselves because libraft 0.22.1 would give up on a
 * member that is slow to catch up.
 */

#include "master/journal/journal_state.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#define LOG_MODULE "master"
#include "runtime/report/log.h"

/* A member is promoted when it lags by at most this many entries. */
#define PROMOTE_MAX_LAG 64

static const struct raft_server *find_member(
	const struct raft_configuration *conf, raft_id id)
{
	unsigned i;

	for (i = 0; i < conf->n; i++)
		if (conf->servers[i].id == id)
			return &conf->servers[i];
	return NULL;
}

/* libraft 0.22.1 keeps a change pending if it could not submit it because the
 * disk was full. */
static bool is_changing(const struct raft *r)
{
	return r->configuration_uncommitted_index ||
	       (r->legacy.change && r->legacy.change->catch_up_id) ||
	       r->leader_state.promotee_id;
}

bool members_have_work(const struct journal *j)
{
	const struct raft_configuration *conf = &j->raft.configuration;
	unsigned i;

	for (i = 0; i < conf->n; i++)
		if (conf->servers[i].role != RAFT_VOTER)
			return true;
	return !list_empty(&j->changes);
}

/* A spare gets no entries, so it need not respond.  A standby that has died may
 * still lag by little, and libraft would wait for it for seconds. */
static bool may_promote(struct journal *j, const struct raft_server *s)
{
	raft_index matched = 0;

	if (s->role != RAFT_STANDBY)
		return s->role == RAFT_SPARE;
	if (j->o.silent_ms &&
	    j->o.silent_ms(j->o.owner, s->id) > JOURNAL_ELECTION_MIN_MS)
		return false;
	/* It stores the log, but exits when it applies it. */
	if (j->o.is_too_old && j->o.is_too_old(j->o.owner, s->id))
		return false;
	return raft_match_index(&j->raft, s->id, &matched) == 0 &&
	       matched + PROMOTE_MAX_LAG >= raft_last_index(&j->raft);
}

/* Advances a non-voting member by one role: from spare to standby, and from
 * standby to voter. */
static void promote(struct journal *j, const struct raft_server *s)
{
	const raft_id id = s->id;
	int role = s->role == RAFT_SPARE ? RAFT_STANDBY : RAFT_VOTER;

	/* This replaces the configuration, so `s` becomes invalid. */
	if (raft_assign(&j->raft, &j->change, id, role, NULL) == 0 &&
	    role == RAFT_VOTER)
		log_info("master has caught up and now votes", "member=%016llx",
			 id);
}

static void finish_change(struct journal_change *c, int code)
{
	list_remove(&c->link);
	c->done(c, code);
}

/* libraft refuses an address that is in its configuration, although the member
 * that joined with it may have moved since.  The id then stands in for the
 * address, which the masters learn from each other. */
static int members_add(struct journal *j, const struct journal_change *c)
{
	const struct raft_configuration *conf = &j->raft.configuration;
	const char *address = c->address;
	char id[24];
	unsigned i;

	snprintf(id, sizeof(id), "%016llx", c->id);
	for (i = 0; i < conf->n; i++)
		if (strcmp(conf->servers[i].address, c->address) == 0)
			address = id;
	return raft_add(&j->raft, &j->change, c->id, address, NULL);
}

static int code_of(int rv)
{
	return rv == RAFT_NOSPACE     ? -ENOSPC
	       : rv == RAFT_NOTLEADER ? ERR_NOT_LEADER
				      : -EIO;
}

static void advance_change(struct journal *j, struct journal_change *c)
{
	const struct raft_server *s =
		find_member(&j->raft.configuration, c->id);
	int rv;

	if (!c->address && s)
		rv = raft_remove(&j->raft, &j->change, c->id, NULL);
	else if (c->address && !s)
		rv = members_add(j, c);
	else {
		finish_change(c, 0);
		return;
	}
	if (rv)
		finish_change(c, code_of(rv));
}

void members_advance(struct journal *j)
{
	const struct raft_configuration *conf = &j->raft.configuration;
	unsigned i;

	if (is_changing(&j->raft))
		return;
	if (!list_empty(&j->changes)) {
		advance_change(j, list_entry(j->changes.next,
					     struct journal_change, link));
		return;
	}
	for (i = 0; i < conf->n; i++)
		if (may_promote(j, &conf->servers[i])) {
			promote(j, &conf->servers[i]);
			return;
		}
}

void members_fail(struct journal *j, int code)
{
	while (!list_empty(&j->changes))
		finish_change(list_entry(j->changes.next, struct journal_change,
					 link),
			      code);
}

static void on_refused(struct task *t)
{
	struct journal_change *c = container_of(t, struct journal_change, task);

	c->done(c, -ESHUTDOWN);
}

void journal_change(struct journal *j, struct journal_change *c)
{
	if (j->broken || j->stopped) {
		loop_post(j->o.loop, &c->task, on_refused);
		return;
	}
	list_push_back(&j->changes, &c->link);
}

bool journal_member(const struct journal *j, unsigned i,
		    struct journal_member *out)
{
	const struct raft_configuration *conf = &j->raft.configuration;
	struct raft *r = (struct raft *)(uintptr_t)&j->raft; /* not modified */
	const char *address;
	raft_index index = 0;
	raft_id leader;

	if (i >= conf->n)
		return false;
	raft_leader(r, &leader, &address);
	*out = (struct journal_member){
		.id = conf->servers[i].id,
		.address = conf->servers[i].address,
		.votes = conf->servers[i].role == RAFT_VOTER,
		.self = conf->servers[i].id == j->o.member,
		.leads = conf->servers[i].id == leader,
	};
	if (out->self)
		index = raft_last_index(r);
	else
		raft_match_index(r, out->id, &index);
	out->index = index;
	return true;
}
