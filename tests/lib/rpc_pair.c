#include "lib/rpc_pair.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "lib/tempdir.h"
#include "runtime/loop/loop_pool.h"
#include "runtime/loop/loop_uv.h"
#include "security/credential.h"

static void use_tls(struct rpc_pair *p)
{
	if (credential_from_key(&p->credential, p->key, NULL, NULL, NULL))
		abort();
	p->server_me.credential = p->client_me.credential = p->credential;
	p->server_me.clear_payloads = p->kind == PAIR_TLS_CLEAR;
	if (p->kind == PAIR_TLS_CLEAR)
		p->kind = PAIR_TCP;
}

void rpc_pair_init(struct rpc_pair *p, enum pair_kind kind)
{
	*p = (struct rpc_pair){ .kind = kind };
	memset(p->key, 7, sizeof(p->key));
	p->server_me = (struct rpc_identity){ .role = RPC_WORKER };
	p->client_me = (struct rpc_identity){ .role = RPC_CLIENT };
	p->server_me.key = p->client_me.key = p->key;
	p->dir = tempdir_make();
	if (kind == PAIR_SIM) {
		p->server_loop = sim_new();
		p->client_loop = sim_new_beside(p->server_loop);
		p->net = sim_net_new(1);
		sim_net_join(p->net, p->server_loop);
		sim_net_join(p->net, p->client_loop);
		strcpy(p->address, "unix:/worker");
		return;
	}
	p->server_loop = p->client_loop = loop_uv_new();
	transport_real_init(p->server_loop);
	use_tls(p);
	if (p->kind == PAIR_TCP)
		strcpy(p->address, "127.0.0.1:0");
	else
		snprintf(p->address, sizeof(p->address), "unix:%s/s", p->dir);
}

void rpc_pair_start(struct rpc_pair *p, const struct rpc_service *service)
{
	struct err err;

	p->server = rpc_server_new(p->server_loop, service, &p->server_me);
	if (rpc_server_listen(p->server, p->address, p->address, &err)) {
		fprintf(stderr, "%s\n", err.msg);
		abort();
	}
	p->client = rpc_client_new(p->client_loop, p->address, &p->client_me);
}

void rpc_pair_close(struct rpc_pair *p)
{
	if (p->client)
		rpc_client_close(p->client);
	if (p->server)
		rpc_server_close(p->server);
	if (p->net) {
		sim_run(p->client_loop, 1000);
		sim_net_leave(p->net, p->client_loop);
		sim_net_leave(p->net, p->server_loop);
		sim_net_free(p->net);
		sim_free(p->client_loop);
		sim_free(p->server_loop);
	} else {
		if (p->pool)
			loop_pool_stop(p->pool);
		transport_real_close(p->server_loop);
		if (p->pool)
			loop_pool_free(p->pool);
		loop_uv_free(p->server_loop);
	}
	if (p->credential)
		credential_free(p->credential);
	tempdir_remove(p->dir);
}

static void on_guard(struct timer *t)
{
	struct rpc_pair *p = container_of(t, struct rpc_pair, guard);

	p->stopped = true;
}

/* It may fire before the loop waits, which must not wait then. */
static void on_tick(struct timer *t)
{
	loop_uv_stop(container_of(t, struct rpc_pair, tick)->client_loop);
}

/* One turn of the real loop, or a millisecond of the simulated ones. */
static void run_some(struct rpc_pair *p)
{
	if (p->kind == PAIR_SIM) {
		sim_run(p->client_loop, 1);
		return;
	}
	loop_timer_start(p->client_loop, &p->tick, 1, on_tick);
	loop_uv_run_once(p->client_loop);
	loop_timer_stop(&p->tick);
}

void rpc_pair_run(struct rpc_pair *p, const int *count, int n)
{
	p->stopped = false;
	loop_timer_start(p->client_loop, &p->guard, 20000, on_guard);
	while (*count != n && !p->stopped)
		run_some(p);
	loop_timer_stop(&p->guard);
	if (*count == n)
		return;
	fprintf(stderr, "waited for %d, got %d\n", n, *count);
	abort();
}

void rpc_pair_settle(struct rpc_pair *p)
{
	int i;

	for (i = 0; i < 20; i++)
		run_some(p);
}

struct file_offer {
	struct rpc_offer offer;
	void (*sent)(void *owner);
};

static enum write_opening on_file_open(struct rpc_offer *, struct loop *)
{
	return WRITE_READY;
}

static void on_file_done(struct rpc_offer *offer, int)
{
	struct file_offer *r = container_of(offer, struct file_offer, offer);

	if (r->sent)
		r->sent(NULL);
	free(r);
}

void rpc_pair_reply_file(struct rpc_call *call, const void *reply, int fd,
			 uint64_t offset, size_t len, void (*sent)(void *owner))
{
	struct file_offer *r = mem_alloc(sizeof(*r));

	r->offer = (struct rpc_offer){
		.offset = offset,
		.len = len,
		.fd = fd,
		.open = on_file_open,
		.done = on_file_done,
	};
	r->sent = sent;
	if (!rpc_offer_file(call, reply, &r->offer))
		abort();
}
