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

struct known_face {
	struct gateways *faces;
	struct list link;
	const struct known_worker *worker;
	char *address; /* where it listens */
	char *ips[GATEWAY_IPS_MAX];
	size_t n_ips;
	struct rpc_call *held; /* NULL: waiting for the next announcement */
	struct timer timer;    /* for the reply, or else for expiry */
};

/* ---- addresses ---- */

static schema_str text_of(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

static bool begins(schema_str s, const char *with)
{
	return s.len >= strlen(with) && memcmp(s.ptr, with, strlen(with)) == 0;
}

static bool is(schema_str s, const char *text)
{
	return s.len == strlen(text) && (!s.len || begins(s, text));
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
	return is(host, "::1") || is(host, "localhost") ||
	       (begins(host, "127.") && is_numeric(host));
}

/* Returns the first address at which other hosts can reach a worker, or
 * NULL. */
static const char *outer_address(const struct known_worker *k, bool v6_too)
{
	schema_str host;
	size_t i;

	for (i = 0; i < k->n_addresses; i++) {
		host = host_in(k->addresses[i]);
		if (!begins(text_of(k->addresses[i]), "unix:") &&
		    !is_loopback(host) && (v6_too || !is_v6(host)))
			return k->addresses[i];
	}
	return NULL;
}

/* ---- announcements ---- */

void gateways_init(struct gateways *f, struct workers *workers)
{
	*f = (struct gateways){ .workers = workers };
	map_init(&f->by_worker);
	list_init(&f->all);
}

static void forget_addresses(struct known_face *face)
{
	while (face->n_ips > 0)
		free(face->ips[--face->n_ips]);
	free(face->address);
}

static void face_end(struct known_face *face, int code)
{
	if (face->held)
		rpc_fail_err(face->held, code, NULL);
	loop_timer_stop(&face->timer);
	map_remove(&face->faces->by_worker, face->worker->id);
	list_remove(&face->link);
	forget_addresses(face);
	free(face);
}

void gateways_stop(struct gateways *f)
{
	struct list *l;

	f->stopped = true;
	while ((l = list_pop_front(&f->all)))
		face_end(list_entry(l, struct known_face, link), -ESHUTDOWN);
	map_close(&f->by_worker);
	map_init(&f->by_worker);
}

static void on_gone(void *owner)
{
	face_end(owner, -ECANCELED);
}

static void on_timer(struct timer *timer)
{
	struct known_face *face = container_of(timer, struct known_face, timer);
	const struct announce_face_reply reply = { face->worker->id };

	if (!face->held) {
		face_end(face, 0);
		return;
	}
	rpc_reply(face->held, &reply);
	face->held = NULL;
	loop_timer_start(face->faces->workers->o.loop, timer, GATEWAYS_GRACE_MS,
			 on_timer);
}

static bool is_beside(const struct known_worker *k,
		      const struct announce_face_request *req)
{
	size_t i;

	for (i = 0; k->live && is(req->host, k->host) && i < k->n_addresses;
	     i++)
		if (is(req->socket, k->addresses[i]))
			return true;
	return false;
}

/* Only a gateway's first announcement has to search all workers. */
static const struct known_worker *worker_beside(
	const struct gateways *f, const struct announce_face_request *req)
{
	const struct known_face *face = map_get(&f->by_worker, req->worker);
	size_t i;

	if (face && is_beside(face->worker, req))
		return face->worker;
	for (i = 0; i < f->workers->n; i++)
		if (is_beside(f->workers->at[i], req))
			return f->workers->at[i];
	return NULL;
}

void gateways_announce(struct gateways *f, struct rpc_call *call,
		       const struct announce_face_request *req)
{
	const struct announce_face_reply nobody = { 0 };
	const struct known_worker *k = worker_beside(f, req);
	struct known_face *face;
	const schema_str *ip;

	if (f->stopped) {
		rpc_fail_err(call, -ESHUTDOWN, NULL);
		return;
	}
	if (!k) {
		rpc_reply(call, &nobody);
		return;
	}
	face = map_get(&f->by_worker, k->id);
	if (!face) {
		face = mem_alloc(sizeof(*face));
		face->faces = f;
		face->worker = k;
		list_init(&face->timer.link);
		list_push_back(&f->all, &face->link);
		map_put(&f->by_worker, k->id, face);
	}
	if (face->held) /* from the previous gateway process */
		rpc_reply(face->held, &nobody);
	forget_addresses(face);
	face->address = mem_strn(req->address.ptr, req->address.len);
	while (face->n_ips < req->ips.n && face->n_ips < GATEWAY_IPS_MAX) {
		ip = &req->ips.at[face->n_ips];
		face->ips[face->n_ips++] = mem_strn(ip->ptr, ip->len);
	}
	face->held = call;
	loop_timer_stop(&face->timer);
	loop_timer_start(f->workers->o.loop, &face->timer, GATEWAY_HOLD_MS,
			 on_timer);
	rpc_call_on_cancel(call, on_gone, face);
}

/* ---- choosing a gateway ---- */

/* The client that needs a gateway. */
struct asker {
	const struct choose_face_request *req;
	schema_str client;
	bool by_loopback; /* if so, the client is on req->host */
};

static bool is_on_host_of(const struct asker *a, const struct known_face *face)
{
	size_t i;

	if (a->by_loopback)
		return is(a->req->host, face->worker->host);
	for (i = 0; i < face->n_ips; i++)
		if (is(a->client, face->ips[i]))
			return true;
	return false;
}

/* Returns the host of a gateway's address.  A wildcard is replaced by the
 * address of its worker. */
static schema_str face_host(const struct known_face *face)
{
	const schema_str host = host_in(face->address);
	const char *outer;

	if (!is(host, "0.0.0.0") && !is(host, "::"))
		return host;
	outer = outer_address(face->worker, is_v6(host));
	if (outer)
		return host_in(outer);
	return text_of(is_v6(host) ? "::1" : "127.0.0.1");
}

enum nearness { OUT_OF_REACH, ELSEWHERE, CLIENTS_HOST, CLIENTS_HOST_AND_ASKED };

static enum nearness nearness_of(const struct asker *a,
				 const struct known_face *face)
{
	bool asked, local;

	if (!face || !face->worker->live)
		return OUT_OF_REACH;
	asked = face->worker->id == a->req->worker;
	local = is_on_host_of(a, face);
	/* A client with the host's address may be in a container, and then
	 * cannot reach the host's loopback interface. */
	if (!asked && !(local && a->by_loopback) &&
	    is_loopback(face_host(face)))
		return OUT_OF_REACH;
	if (!local)
		return ELSEWHERE;
	return asked ? CLIENTS_HOST_AND_ASKED : CLIENTS_HOST;
}

/* The nearest gateway so far.  Among equally near ones, the first wins. */
struct choice {
	struct known_face *face;
	enum nearness nearness;
};

static void consider(struct choice *c, const struct asker *a,
		     struct known_face *face)
{
	const enum nearness nearness = nearness_of(a, face);

	if (nearness > c->nearness)
		*c = (struct choice){ face, nearness };
}

/* Equally near gateways are chosen round-robin. */
static struct choice choose_any(struct gateways *f, const struct asker *a)
{
	struct choice best = { 0 };
	struct known_face *face;
	struct list *l;

	for (l = f->all.next; l != &f->all; l = l->next) {
		face = list_entry(l, struct known_face, link);
		if (!face->worker->retired)
			consider(&best, a, face);
	}
	if (best.face) {
		list_remove(&best.face->link);
		list_push_back(&f->all, &best.face->link);
	}
	return best;
}

char *gateways_choose(struct gateways *f, const struct choose_face_request *req,
		      const struct gateway_query *wish)
{
	static const char mapped[] = "::ffff:";
	struct asker a = { .req = req, .client = req->client };
	struct choice best = { 0 }, any;
	schema_str host;
	unsigned i;

	if (begins(a.client, mapped)) {
		a.client.ptr += strlen(mapped);
		a.client.len -= strlen(mapped);
	}
	a.by_loopback = is_loopback(a.client);
	for (i = 0; i < wish->n; i++)
		consider(&best, &a, map_get(&f->by_worker, wish->workers[i]));
	if (!best.face || (wish->own_host && best.nearness == ELSEWHERE)) {
		any = choose_any(f, &a);
		if (any.nearness > best.nearness)
			best = any;
	}
	if (!best.face || best.face->worker->id == req->worker)
		return NULL;
	host = face_host(best.face);
	return mem_printf(is_v6(host) ? "[%.*s]:%u" : "%.*s:%u", (int)host.len,
			  host.ptr, port_in(best.face->address));
}

struct block_host gateways_host_of(const struct gateways *f, uint32_t worker)
{
	const struct known_face *face = map_get(&f->by_worker, worker);
	const struct known_worker *k =
		face ? face->worker : workers_get(f->workers, worker);
	const char *outer = outer_address(k, true);
	struct block_host h = { .worker = worker, .host = text_of(k->host) };

	if (k->n_addresses > 0)
		h.port = port_in(outer ? outer
				       : k->addresses[k->n_addresses - 1]);
	if (outer && is_numeric(host_in(outer)))
		h.ip = host_in(outer);
	else if (face && face->n_ips > 0)
		h.ip = text_of(face->ips[0]);
	return h;
}
