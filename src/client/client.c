#include "client/internal.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/config/config.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/secret.h"
#include "security/login.h"

static void hold(void *owner)
{
	((struct client *)owner)->refs++;
}

static void release(void *owner)
{
	client_put(owner);
}

/* It may have forgotten what it granted. */
static void on_lost(void *owner, uint32_t worker)
{
	grants_forget(owner, worker);
}

static void on_notice(void *owner, uint32_t worker, unsigned number,
		      const void *notice)
{
	if (number == WORKER_NOTICE_let_go)
		client_grants_let_go(owner, worker, notice);
}

/* A program in a container is on the host of its mountpoint. */
static void client_find_host(const struct client_options *o,
			     char out[THIS_HOST_SIZE])
{
	const char *name =
		o->login && o->login->host ? o->login->host : o->host;

	if (name)
		snprintf(out, THIS_HOST_SIZE, "%s", name);
	else
		this_host_name(config_in_use(), out);
}

struct client *client_new(struct loop *loop, const struct client_options *o)
{
	struct client *c = mem_alloc(sizeof(*c));
	char host[THIS_HOST_SIZE];
	const struct cluster_options cluster = {
		.loop = loop,
		.identity = &c->identity,
		.login = o->login,
		.masters = o->masters,
		.host = host,
		.wait_ms = o->wait_ms ? o->wait_ms : CLIENT_WAIT_MS,
		.leader_wait_ms = o->leader_wait_ms,
		.owner = c,
		.hold = hold,
		.release = release,
		.lost = on_lost,
		.notice = on_notice,
	};

	client_find_host(o, host);
	c->loop = loop;
	c->identity = o->identity;
	if (!c->identity.joined)
		c->identity.joined = c->joined;
	cluster_init(&c->cluster, &cluster);
	while (!c->id) /* 0 is the master's own */
		secret_random(&c->id, sizeof(c->id));
	c->refs = 1;
	list_init(&c->reads);
	hedge_budget_init(&c->hedge_budget);
	c->disk = o->disk;
	c->max_grants = o->disk ? o->max_grants : 0;
	map_init(&c->grants);
	in_use_reports_init(c);
	list_init(&c->lru);
	list_init(&c->sweep.link);
	list_init(&c->opened);
	list_init(&c->tell.link);
	local_reports_init(c);
	open_drafts_init(c);
	return c;
}

const char *client_host(const struct client *c)
{
	return c->cluster.host;
}

bool client_is_revoked(const struct client *c)
{
	return cluster_is_revoked(&c->cluster);
}

bool client_is_restricted(const struct client *c)
{
	struct principal p = { 0 };

	if (c->identity.key || !c->identity.credential)
		return false;
	p.role = credential_role(c->identity.credential);
	return principal_is_restricted(&p);
}

bool client_is_user(const struct client *c)
{
	return !c->identity.key && c->identity.credential &&
	       credential_role(c->identity.credential) == PRINCIPAL_USER;
}

bool client_knows_workers(struct client *c)
{
	if (!c->cluster.set.live.workers)
		cluster_refresh(&c->cluster);
	return c->cluster.set.live.workers != NULL;
}

void client_join_writer(struct client *c, uint64_t id)
{
	do {
		secret_random(&c->id, sizeof(c->id));
		c->id = (c->id & ~ORIGIN_WRITER_BITS) |
			(id & ORIGIN_WRITER_BITS);
	} while (!c->id || c->id == id);
}

void client_inherit(struct client *twin, const struct client *c)
{
	client_join_writer(twin, c->id);
	masters_inherit(&twin->cluster.masters, &c->cluster.masters);
	ticket_table_put(twin->cluster.tickets.table);
	twin->cluster.tickets.table =
		ticket_table_share(c->cluster.tickets.table);
	local_files_put(twin->cluster.set.local);
	twin->cluster.set.local = local_files_get(c->cluster.set.local);
}

struct client *client_twin(const struct client *c, struct loop *loop,
			   const char *const *masters)
{
	const struct client_options o = {
		.masters = masters,
		.identity = { .role = c->identity.role,
			      .key = c->identity.key,
			      .credential = c->identity.credential },
		.wait_ms = c->cluster.o.wait_ms,
		.leader_wait_ms = c->cluster.o.leader_wait_ms,
		.host = c->cluster.host,
	};
	struct client *twin = client_new(loop, &o);

	memcpy(twin->joined, c->identity.joined, sizeof(twin->joined));
	client_inherit(twin, c);
	return twin;
}

void client_store_tickets(struct client *c, void *memory, size_t len)
{
	ticket_table_use_memory(c->cluster.tickets.table, memory, len);
}

uint64_t client_keep_ticket(struct client *c, uint64_t id, uint64_t saved)
{
	return cluster_tickets_keep(&c->cluster, id, saved);
}

void client_put(struct client *c)
{
	if (--c->refs > 0)
		return;
	map_close(&c->grants);
	in_use_reports_close(c);
	local_files_put(c->cluster.set.local);
	cluster_close(&c->cluster);
	free(c);
}

void client_stop(struct client *c)
{
	cluster_stop(&c->cluster);
	peer_set_forget(&c->cluster.set);
}

void client_close(struct client *c)
{
	c->closed = true;
	if (!c->cluster.stopped)
		cluster_stop(&c->cluster);
	reads_cancel(c);
	client_grants_close(c);
	local_reports_stop(c);
	loop_timer_stop(&c->in_use.timer);
	open_drafts_end(c);
	client_put(c);
}

void client_cancel(struct cluster_call *call)
{
	cluster_cancel(call);
}

void client_hurry(struct cluster_call *call)
{
	cluster_hurry(call);
}

void client_hurry_all(struct client *c)
{
	cluster_hurry_all(&c->cluster);
}
