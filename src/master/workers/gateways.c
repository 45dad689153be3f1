/*
 * The registry of WebHDFS gateways, and the choice of the nearest one for a
 * client.
 */

#include "master/workers/gateways.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

struct registered_gateway {
	struct gateways *registry;
	struct list link;
	const struct known_worker *worker;
	char *address; /* where it listens */
	bool https, needs_proof;
	char *name; /* the host for redirects; "": one of its addresses */
	char *ips[GATEWAY_IPS_MAX];
	size_t n_ips;
	struct rpc_call *held;   /* NULL: waiting for the next announcement */
	struct awake_timer next; /* for the reply, or else for expiry */
};

/* ---- addresses ---- */

static schema_str text_of(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

static bool starts_with(schema_str s, const char *with)
{
	return s.len >= strlen(with) && memcmp(s.ptr, with, strlen(with)) == 0;
}

static bool str_equals(schema_str s, const char *text)
{
	return s.len == strlen(text) && (!s.len || starts_with(s, text));
}

/* The HOST of HOST:PORT, without brackets. */
static schema_str host_in(const char *address)
{
	const char *colon = strrchr(address, ':');
	size_t len = colon ? (size_t)(colon - address) : 0;

	if (len >= 2 && address[0] == '[')
		return (schema_str){ address + 1, len - 2 };
	return (schema_str){ address, len };
}

static uint32_t port_in(const char *address)
{
	const char *colon = strrchr(address, ':');

	return colon ? (uint32_t)strtoul(colon + 1, NULL, 10) : 0;
}

static bool is_v6(schema_str host)
{
	return host.len && memchr(host.ptr, ':', host.len);
}

static bool is_numeric(schema_str host)
{
	char *text = mem_strn(host.ptr, host.len);
	struct in_addr v4;
	bool numeric = is_v6(host) || inet_pton(AF_INET, text, &v4) == 1;

	free(text);
	return numeric;
}

static bool is_loopback(schema_str host)
{
	return str_equals(host, "::1") || str_equals(host, "localhost") ||
	       (starts_with(host, "127.") && is_numeric(host));
}

/* Returns the first address at which other hosts can reach a worker, or
 * NULL. */
static const char *external_address(const struct known_worker *k, bool v6_too)
{
	schema_str host;
	size_t i;

	for (i = 0; i < k->n_addresses; i++) {
		host = host_in(k->addresses[i]);
		if (!starts_with(text_of(k->addresses[i]), "unix:") &&
		    !is_loopback(host) && (v6_too || !is_v6(host)))
			return k->addresses[i];
	}
	return NULL;
}

/* The number of leading bytes that two IP addresses of one family share; -1 if
 * they are not such. */
static int common_bytes(schema_str a, schema_str b)
{
	const int family = is_v6(a) ? AF_INET6 : AF_INET;
	char *texts[] = { mem_strn(a.ptr, a.len), mem_strn(b.ptr, b.len) };
	uint8_t x[16], y[16];
	int n = -1;

	if (inet_pton(family, texts[0], x) == 1 &&
	    inet_pton(family, texts[1], y) == 1)
		for (n = 0; n < (is_v6(a) ? 16 : 4) && x[n] == y[n];)
			n++;
	free(texts[0]);
	free(texts[1]);
	return n;
}

/* Returns the worker's address on the client's network, unless that is the
 * worker's first network; or NULL.  Netmasks are unknown here, so the longest
 * common prefix decides, if it has 16 bits (48 for IPv6). */
static const char *address_near(const struct known_worker *k, schema_str client)
{
	const int least = is_v6(client) ? 6 : 2;
	const char *near = NULL;
	int best = -1, n;

	for (size_t i = 0; i < k->n_addresses; i++) {
		n = common_bytes(client, host_in(k->addresses[i]));
		if (n <= best || is_loopback(host_in(k->addresses[i])))
			continue;
		if (best >= 0 && n >= least)
			near = k->addresses[i];
		best = n;
	}
	return near;
}

/* ---- announcements ---- */

void gateways_init(struct gateways *all_gateways, struct workers *workers)
{
	*all_gateways = (struct gateways){ .workers = workers };
	map_init(&all_gateways->by_worker);
	list_init(&all_gateways->all);
}

static void forget_addresses(struct registered_gateway *gw)
{
	while (gw->n_ips > 0)
		free(gw->ips[--gw->n_ips]);
	free(gw->address);
	free(gw->name);
}

static void gateway_remove(struct registered_gateway *gw, int code)
{
	if (gw->held)
		rpc_fail_err(gw->held, code, NULL);
	loop_timer_stop(&gw->next.timer);
	map_remove(&gw->registry->by_worker, gw->worker->id);
	list_remove(&gw->link);
	forget_addresses(gw);
	free(gw);
}

void gateways_stop(struct gateways *all_gateways)
{
	struct list *l;

	all_gateways->stopped = true;
	while ((l = list_pop_front(&all_gateways->all)))
		gateway_remove(list_entry(l, struct registered_gateway, link),
			       -ESHUTDOWN);
	map_close(&all_gateways->by_worker);
	map_init(&all_gateways->by_worker);
}

static void on_cancelled(void *owner)
{
	gateway_remove(owner, -ECANCELED);
}

static void on_gateway_timer(struct timer *timer)
{
	struct registered_gateway *gw =
		container_of(timer, struct registered_gateway, next.timer);
	const struct announce_face_reply reply = { gw->worker->id };

	if (!gw->held) {
		gateway_remove(gw, 0);
		return;
	}
	rpc_reply(gw->held, &reply);
	gw->held = NULL;
	awake_timer_start(&gw->next, gw->registry->workers->o.clock,
			  GATEWAYS_GRACE_MS, on_gateway_timer);
}

static bool is_local_worker(const struct known_worker *k,
			    const struct announce_face_request *req)
{
	size_t i;

	for (i = 0;
	     k->live && str_equals(req->host, k->host) && i < k->n_addresses;
	     i++)
		if (str_equals(req->socket, k->addresses[i]))
			return true;
	return false;
}

/* Only a gateway's first announcement has to search all workers. */
static const struct known_worker *find_local_worker(
	const struct gateways *all_gateways,
	const struct announce_face_request *req)
{
	const struct known_worker *k =
		workers_get(all_gateways->workers, req->worker);
	size_t i;

	if (k && is_local_worker(k, req))
		return k;
	for (i = 0; i < all_gateways->workers->n; i++)
		if (is_local_worker(all_gateways->workers->at[i], req))
			return all_gateways->workers->at[i];
	return NULL;
}

void gateways_announce(struct gateways *all_gateways, struct rpc_call *call,
		       const struct announce_face_request *req)
{
	const struct announce_face_reply no_worker = { 0 };
	const struct known_worker *k = find_local_worker(all_gateways, req);
	struct registered_gateway *gw;
	const schema_str *ip;

	if (all_gateways->stopped) {
		rpc_fail_err(call, -ESHUTDOWN, NULL);
		return;
	}
	if (!k) {
		rpc_reply(call, &no_worker);
		return;
	}
	gw = map_get(&all_gateways->by_worker, k->id);
	if (!gw) {
		gw = mem_alloc(sizeof(*gw));
		gw->registry = all_gateways;
		gw->worker = k;
		list_init(&gw->next.timer.link);
		list_push_back(&all_gateways->all, &gw->link);
		map_put(&all_gateways->by_worker, k->id, gw);
	}
	if (gw->held) /* from the previous gateway process */
		rpc_reply(gw->held, &no_worker);
	forget_addresses(gw);
	gw->address = mem_strn(req->address.ptr, req->address.len);
	gw->https = req->https;
	gw->needs_proof = req->needs_proof;
	gw->name = mem_strn(req->name.ptr, req->name.len);
	while (gw->n_ips < req->ips.n && gw->n_ips < GATEWAY_IPS_MAX) {
		ip = &req->ips.at[gw->n_ips];
		gw->ips[gw->n_ips++] = mem_strn(ip->ptr, ip->len);
	}
	gw->held = call;
	loop_timer_stop(&gw->next.timer);
	loop_timer_start(all_gateways->workers->o.loop, &gw->next.timer,
			 GATEWAY_HOLD_MS, on_gateway_timer);
	rpc_call_on_cancel(call, on_cancelled, gw);
}

/* ---- choosing a gateway ---- */

/* The client that needs a gateway. */
struct gateway_client {
	const struct choose_face_request *req;
	schema_str client;
	bool by_loopback; /* if so, the client is on req->host */
};

static bool is_on_host_of(const struct gateway_client *a,
			  const struct registered_gateway *gw)
{
	size_t i;

	if (a->by_loopback)
		return str_equals(a->req->host, gw->worker->host);
	for (i = 0; i < gw->n_ips; i++)
		if (str_equals(a->client, gw->ips[i]))
			return true;
	return false;
}

/* Returns the host of a gateway's address.  A wildcard is replaced by the
 * address of its worker, on the client's network if there are several. */
static schema_str gateway_host(const struct registered_gateway *gw,
			       schema_str client)
{
	const schema_str host = host_in(gw->address);
	const char *external;

	if (!str_equals(host, "0.0.0.0") && !str_equals(host, "::"))
		return host;
	external = is_v6(client) && !is_v6(host)
			   ? NULL
			   : address_near(gw->worker, client);
	if (!external)
		external = external_address(gw->worker, is_v6(host));
	if (external)
		return host_in(external);
	return text_of(is_v6(host) ? "::1" : "127.0.0.1");
}

enum nearness { OUT_OF_REACH, ELSEWHERE, CLIENTS_HOST, CLIENTS_HOST_AND_ASKED };

static enum nearness nearness_of(const struct gateway_client *a,
				 const struct registered_gateway *gw)
{
	bool asked, local;

	if (!gw || !gw->worker->live || gw->https != a->req->https ||
	    (gw->needs_proof && a->req->trusts_names))
		return OUT_OF_REACH;
	asked = gw->worker->id == a->req->worker;
	local = is_on_host_of(a, gw);
	/* A client with the host's address may be in a container, and then
	 * cannot reach the host's loopback interface. */
	if (!asked && !(local && a->by_loopback) &&
	    is_loopback(gateway_host(gw, (schema_str){ "", 0 })))
		return OUT_OF_REACH;
	if (!local)
		return ELSEWHERE;
	return asked ? CLIENTS_HOST_AND_ASKED : CLIENTS_HOST;
}

/* The nearest gateway so far.  Among equally near ones, the first wins. */
struct gateway_choice {
	struct registered_gateway *gw;
	enum nearness nearness;
};

static void consider(struct gateway_choice *c, const struct gateway_client *a,
		     struct registered_gateway *gw)
{
	const enum nearness nearness = nearness_of(a, gw);

	if (nearness > c->nearness)
		*c = (struct gateway_choice){ gw, nearness };
}

/* Equally near gateways are chosen round-robin. */
static struct gateway_choice choose_any(struct gateways *all_gateways,
					const struct gateway_client *a)
{
	struct gateway_choice best = { 0 };
	struct registered_gateway *gw;
	struct list *l;

	for (l = all_gateways->all.next; l != &all_gateways->all; l = l->next) {
		gw = list_entry(l, struct registered_gateway, link);
		/* Only one on the client's host can be nearer than the first.
		 */
		if (!gw->worker->retired && (!best.gw || is_on_host_of(a, gw)))
			consider(&best, a, gw);
	}
	if (best.gw) {
		list_remove(&best.gw->link);
		list_push_back(&all_gateways->all, &best.gw->link);
	}
	return best;
}

char *gateways_choose(struct gateways *all_gateways,
		      const struct choose_face_request *req,
		      const struct gateway_query *preferred)
{
	static const char mapped[] = "::ffff:";
	struct gateway_client a = { .req = req, .client = req->client };
	struct gateway_choice best = { 0 }, any;
	schema_str host;
	unsigned i;

	if (starts_with(a.client, mapped)) {
		a.client.ptr += strlen(mapped);
		a.client.len -= strlen(mapped);
	}
	a.by_loopback = is_loopback(a.client);
	for (i = 0; i < preferred->n; i++)
		consider(&best, &a,
			 map_get(&all_gateways->by_worker,
				 preferred->workers[i]));
	if (!best.gw || (preferred->own_host && best.nearness == ELSEWHERE)) {
		any = choose_any(all_gateways, &a);
		if (any.nearness > best.nearness)
			best = any;
	}
	if (!best.gw || best.gw->worker->id == req->worker)
		return NULL;
	host = best.gw->name[0] ? text_of(best.gw->name)
				: gateway_host(best.gw, a.client);
	return mem_printf(is_v6(host) ? "[%.*s]:%u" : "%.*s:%u", (int)host.len,
			  host.ptr, port_in(best.gw->address));
}

struct block_host gateways_host_of(const struct gateways *all_gateways,
				   uint32_t worker)
{
	const struct registered_gateway *gw =
		map_get(&all_gateways->by_worker, worker);
	const struct known_worker *k =
		gw ? gw->worker : workers_get(all_gateways->workers, worker);
	const char *external = external_address(k, true);
	struct block_host h = { .worker = worker, .host = text_of(k->host) };

	if (k->n_addresses > 0)
		h.port = port_in(external ? external
					  : k->addresses[k->n_addresses - 1]);
	if (external && is_numeric(host_in(external)))
		h.ip = host_in(external);
	else if (gw && gw->n_ips > 0)
		h.ip = text_of(gw->ips[0]);
	return h;
}
