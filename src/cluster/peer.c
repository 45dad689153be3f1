/* Manages the connection to one worker: chooses among its addresses, and
 * detects when it is unreachable. */

#include "cluster/peer.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "rpc/server.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/address.h"
#include "runtime/system/syscalls.h"

/* After falling back to another address, retry the first one after this time if
 * the connection is idle, or after the longer time even if it is busy. */
#define GO_BACK_MS      5000
#define GO_BACK_BUSY_MS 30000
/* Stay with the unix socket for this many refused connections.  At most one
 * refusal per REFUSED_MS is counted. */
#define STAY_LOCAL 20
#define REFUSED_MS 100

/* A worker counts as unreachable after failing for this long.  That is enough
 * for a restart, so other workers do not needlessly fetch its blocks. */
#define UNREACHABLE_MS timeout_scaled(1000)
/* The same for a connected worker that is silent. */
#define SILENT_MS timeout_scaled(900)
/* Failures further apart than this count as separate outages. */
#define FRESH_MS 3000
/* A lost connection ends the state sooner. */
#define STOPPING_MS 120000

void peer_init(struct peer *p, struct peer_env *env, uint32_t id)
{
	*p = (struct peer){ .id = id, .env = env };
}

/* ---- addresses ---- */

static void free_addresses(char **addresses, unsigned n)
{
	while (n > 0)
		free(addresses[--n]);
	free(addresses);
}

static bool same_addresses(const struct peer *p, char *const *addresses,
			   unsigned n)
{
	unsigned i;

	if (n != p->n_addresses)
		return false;
	for (i = 0; i < n; i++)
		if (strcmp(addresses[i], p->addresses[i]) != 0)
			return false;
	return true;
}

/* Joins the TCP addresses.  From another host, loopback addresses are tried
 * only if there are no others: that host may be a container on this one. */
static void join_tcp_addresses(const schema_str_array *all, bool here,
			       char *out)
{
	char loopback[RPC_ADDRESSES_LEN] = "", *address;

	for (size_t i = 0; i < all->n; i++) {
		address = mem_strn(all->at[i].ptr, all->at[i].len);
		if (!address_is_unix(address))
			address_list_add(!here && address_is_loopback(address)
						 ? loopback
						 : out,
					 RPC_ADDRESSES_LEN, address);
		free(address);
	}
	if (!out[0])
		strcpy(out, loopback);
}

bool peer_has_socket(const struct peer *p)
{
	return p->n_addresses && address_is_unix(p->addresses[0]);
}

static bool peer_socket_is_hidden(const struct peer *p)
{
	return p->env->probes_sockets && peer_has_socket(p) &&
	       sys_access(p->addresses[0] + strlen("unix:"), W_OK) < 0;
}

void peer_set_addresses(struct peer *p, schema_str host,
			const schema_str_array *addresses, uint64_t node)
{
	const char *ours = p->env->host;
	bool here = ours && strlen(ours) == host.len &&
		    memcmp(ours, host.ptr, host.len) == 0;
	char **usable = mem_array(addresses->n, sizeof(*usable));
	char tcp[RPC_ADDRESSES_LEN] = "";
	const schema_str *a;
	unsigned n = 0;

	for (a = addresses->at; a < addresses->at + addresses->n; a++)
		if (here && a->len >= 5 && memcmp(a->ptr, "unix:", 5) == 0)
			usable[n++] = mem_strn(a->ptr, a->len);
	join_tcp_addresses(addresses, here, tcp);
	if (tcp[0])
		usable[n++] = mem_str(tcp);
	if (node == p->node && same_addresses(p, usable, n)) {
		free_addresses(usable, n);
		return;
	}
	peer_forget(p);
	free_addresses(p->addresses, p->n_addresses);
	p->addresses = usable;
	p->n_addresses = n;
	p->current = peer_socket_is_hidden(p) ? n - 1 : 0;
	p->node = node;
}

bool peer_has_address(const struct peer *p)
{
	return p->n_addresses > 0;
}

bool peer_is_on_host(const struct peer *p, const char *address)
{
	const char *colon = strrchr(address, ':');
	const char *at =
		p->n_addresses ? p->addresses[p->n_addresses - 1] : NULL;

	while (colon && at) {
		if (strncmp(at, address, (size_t)(colon - address) + 1) == 0)
			return true;
		at = strchr(at, ',');
		at = at ? at + 1 : NULL;
	}
	return false;
}

bool peer_is_local(const struct peer *p)
{
	return p->n_addresses &&
	       strncmp(p->addresses[p->current], "unix:", 5) == 0;
}

bool peer_is_stopping(const struct peer *p)
{
	return p->stopping_ms &&
	       loop_now_ms(p->env->loop) < p->stopping_ms + STOPPING_MS;
}

bool peer_is_near(const struct peer *p)
{
	return p->env->probes_sockets ? peer_has_socket(p) : peer_is_local(p);
}

/* ---- the connection ---- */

static void on_notice(void *owner, unsigned number, const void *notice)
{
	struct peer *p = owner;

	p->env->notice(p->env->owner, p->id, number, notice);
}

static void on_lost(void *owner)
{
	struct peer *p = owner;

	p->refused = 0;
	p->missing_ms = p->stopping_ms = 0;
	if (p->env->lost)
		p->env->lost(p->env->owner, p->id);
}

static void on_watch(void *owner, bool away)
{
	struct peer *p = owner;

	if (p->away == away)
		return;
	p->away = away;
	p->missing_ms = 0;
	p->env->health_changed(p);
}

static void disconnect(struct peer *p)
{
	if (p->rpc)
		rpc_client_close(p->rpc);
	p->rpc = NULL;
	if (p->env->lost)
		p->env->lost(p->env->owner, p->id);
}

void peer_forget(struct peer *p)
{
	disconnect(p);
	p->away = false;
	p->missing_ms = p->stopping_ms = p->failing_ms = 0;
}

void peer_close(struct peer *p)
{
	if (p->rpc)
		rpc_client_close(p->rpc);
	free_addresses(p->addresses, p->n_addresses);
}

/* Whether to retry the first, preferred address.  Switching interrupts calls in
 * flight, so a busy connection is kept for longer. */
static bool should_retry_first(const struct peer *p)
{
	uint64_t moved = loop_now_ms(p->env->loop) - p->moved_ms;

	return moved >= GO_BACK_MS && (!p->rpc || rpc_client_is_idle(p->rpc) ||
				       moved >= GO_BACK_BUSY_MS);
}

static void peer_retry_first(struct peer *p)
{
	if (peer_socket_is_hidden(p)) {
		p->moved_ms = loop_now_ms(p->env->loop);
		return;
	}
	p->current = 0;
	p->refused = 0;
	disconnect(p);
}

struct rpc_client *peer_rpc(struct peer *p)
{
	const struct peer_env *env = p->env;

	if (p->current > 0 && should_retry_first(p))
		peer_retry_first(p);
	if (p->rpc)
		return p->rpc;
	p->rpc = rpc_client_new(env->loop,
				p->n_addresses ? p->addresses[p->current] : "",
				env->identity);
	rpc_client_expect(p->rpc, RPC_WORKER, p->node);
	rpc_client_on_lost(p->rpc, on_lost, p);
	if (env->notice)
		rpc_client_on_notice(p->rpc, on_notice, p);
	if (env->health_changed)
		rpc_client_watch(p->rpc, SILENT_MS, on_watch, p);
	if (p->away)
		rpc_client_doubt(p->rpc);
	return p->rpc;
}

/* ---- a worker that is silent ---- */

bool peer_is_suspect(const struct peer *p)
{
	return p->suspected_ms && p->rpc && rpc_client_is_ready(p->rpc) &&
	       rpc_client_heard_ms(p->rpc) <= p->suspected_ms;
}

void peer_suspect(struct peer *p, uint64_t asked_ms)
{
	if (!p->rpc || peer_is_suspect(p))
		return;
	p->suspected_ms = asked_ms;
	if (peer_is_suspect(p))
		rpc_client_ping(p->rpc);
}

/* ---- a worker that cannot be reached ---- */

/* Records a failure.  Returns true if the worker has been failing for so long
 * that other workers should take its calls. */
static bool is_missing_long(struct peer *p)
{
	uint64_t now_ms = loop_now_ms(p->env->loop);

	if (!p->missing_ms || now_ms - p->last_missed_ms > FRESH_MS)
		p->missing_ms = now_ms;
	p->last_missed_ms = now_ms;
	return now_ms - p->missing_ms >= UNREACHABLE_MS;
}

/* The socket file exists but refuses connections, so the worker is probably
 * restarting.  Refusals are counted per interval, not per waiting call. */
static bool is_restarting(struct peer *p, int code)
{
	uint64_t now_ms = loop_now_ms(p->env->loop);

	if (!peer_is_local(p) || (code != -ECONNREFUSED && code != -ECONNRESET))
		return false;
	if (!p->refused || now_ms - p->refused_ms >= REFUSED_MS) {
		p->refused++;
		p->refused_ms = now_ms;
	}
	return p->refused <= STAY_LOCAL;
}

static void next_address(struct peer *p, int code)
{
	/* Another call may have connected in the meantime. */
	if (p->n_addresses < 2 || rpc_client_is_ready(p->rpc) ||
	    is_restarting(p, code))
		return;
	p->current = (p->current + 1) % p->n_addresses;
	p->refused = 0;
	p->moved_ms = loop_now_ms(p->env->loop);
	disconnect(p);
	if (p->away) /* only a connection can detect its return */
		peer_rpc(p);
}

bool peer_unreached(struct peer *p, const struct rpc_pending *call, int code)
{
	bool health_changed = false;

	if (!p->rpc || p->rpc != call->client) /* an earlier connection */
		return false;
	if (!p->failing_ms)
		p->failing_ms = loop_now_ms(p->env->loop);
	if (is_missing_long(p) && p->env->health_changed && !p->away) {
		rpc_client_doubt(p->rpc);
		health_changed = true;
	}
	next_address(p, code);
	return health_changed;
}

uint64_t peer_probe(struct peer *p)
{
	if (p->failing_ms && rpc_client_is_ready(peer_rpc(p)))
		p->failing_ms = 0;
	if (!p->failing_ms)
		return 0;
	/* A container may hide the socket of a worker that TCP reaches. */
	if (peer_is_local(p) &&
	    loop_now_ms(p->env->loop) >= p->failing_ms + UNREACHABLE_MS)
		next_address(p, 0);
	rpc_client_ping(peer_rpc(p));
	return p->failing_ms;
}
