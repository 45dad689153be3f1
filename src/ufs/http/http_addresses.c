/*
 * Takes a host's addresses in turn, and avoids those that have failed.
 */
#include "ufs/http/http_addresses.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/network/resolver.h"
#include "ufs/http/no_proxy.h"

enum {
	/* Curl 7.88 would wait for half of its connect timeout. */
	ATTEMPT_MS = 900,
	/* If all addresses have failed, the network may just be slow. */
	SLOW_ATTEMPT_MS = 2900,
	AVOID_MS = 30000,
	/* Redirects can name any number of hosts.  Further ones are left to
	 * curl. */
	MAX_HOSTS = 32,
};

static_assert(RESOLVER_IPS_MAX <= 32, "a set of addresses is a uint32_t");

struct http_host {
	struct http_addresses *all;
	char *origin, *name;
	struct resolver_wait wait;
	struct resolver_answer answer;
	uint64_t avoid_until_ms[RESOLVER_IPS_MAX];
	unsigned turn;
};

struct http_addresses {
	struct loop *loop;
	struct resolver *resolver;
	struct http_host *hosts[MAX_HOSTS];
	unsigned n_hosts;
};

struct http_addresses *http_addresses_new(struct loop *loop)
{
	struct http_addresses *all = mem_alloc(sizeof(*all));

	all->loop = loop;
	all->resolver = resolver_new(loop);
	return all;
}

void http_addresses_free(struct http_addresses *all)
{
	for (unsigned i = 0; i < all->n_hosts; i++) {
		list_remove(&all->hosts[i]->wait.link);
		free(all->hosts[i]->origin);
		free(all->hosts[i]->name);
		free(all->hosts[i]);
	}
	resolver_free(all->resolver);
	free(all);
}

/* ---- lookups ---- */

/* Runs when a lookup starts, and again when it ends. */
static void host_update(struct resolver_wait *wait)
{
	struct http_host *h = container_of(wait, struct http_host, wait);
	const struct resolver_answer *a =
		resolver_lookup(h->all->resolver, h->name, wait);
	uint64_t avoid_until_ms[RESOLVER_IPS_MAX] = { 0 };

	for (unsigned i = 0; i < a->n; i++)
		for (unsigned old = 0; old < h->answer.n; old++)
			if (ip_address_equal(&a->at[i], &h->answer.at[old]))
				avoid_until_ms[i] = h->avoid_until_ms[old];
	memcpy(h->avoid_until_ms, avoid_until_ms, sizeof(avoid_until_ms));
	h->answer = *a;
}

static struct http_host *host_find(const struct http_addresses *all,
				   const char *url)
{
	for (unsigned i = 0; i < all->n_hosts; i++)
		if (url_same_origin(all->hosts[i]->origin, url))
			return all->hosts[i];
	return NULL;
}

/* Returns NULL if the host is left to curl. */
static struct http_host *host_add(struct http_addresses *all, const char *url)
{
	const char *name = url_host(url);
	const size_t len = strcspn(name, ":/?#");
	struct http_host *h;

	/* Curl asks no name server for localhost or for an IP address. */
	if (all->n_hosts == MAX_HOSTS || !len ||
	    no_proxy_matches("localhost,0.0.0.0/0,::/0", url))
		return NULL;
	h = all->hosts[all->n_hosts++] = mem_alloc(sizeof(*h));
	h->all = all;
	h->origin = mem_strn(url, (size_t)(url_path(url) - url));
	h->name = mem_strn(name, len);
	list_init(&h->wait.link);
	h->wait.answered = host_update;
	/* Clients with few connections must not all start at one address. */
	h->turn = (unsigned)loop_clock_us(all->loop);
	return h;
}

void http_addresses_refresh(struct http_addresses *all, const char *url)
{
	struct http_host *h = host_find(all, url);

	if (!h)
		h = host_add(all, url);
	if (h)
		host_update(&h->wait);
}

/* ---- connections ---- */

static void dial_start(struct http_dial *dial, struct http_host *h)
{
	/* Curl may open many sockets before it returns to the loop. */
	if (h && h->answer.pending)
		resolver_collect(h->all->resolver, h->name);
	if (!h || h->answer.pending || h->answer.failure || h->answer.n < 2)
		return;
	dial->host = h;
	dial->turn = h->turn++;
}

/* Keeps the port. */
static void address_replace(struct sockaddr *address, union ip_address ip)
{
	const size_t len =
		address->sa_family == AF_INET ? sizeof(ip.v4) : sizeof(ip.v6);
	union ip_address old;

	memcpy(&old, address, len);
	if (address->sa_family == AF_INET)
		ip.v4.sin_port = old.v4.sin_port;
	else
		ip.v6.sin6_port = old.v6.sin6_port;
	memcpy(address, &ip, len);
}

unsigned http_addresses_choose(struct http_addresses *all, const char *url,
			       struct http_dial *dial, struct sockaddr *address)
{
	const uint64_t now_ms = loop_now_ms(all->loop);
	unsigned good[RESOLVER_IPS_MAX], avoided[RESOLVER_IPS_MAX];
	unsigned n_good = 0, n_avoided = 0, chosen;
	struct http_host *h;

	if (!dial->attempts++)
		dial_start(dial, host_find(all, url));
	h = dial->host;
	for (unsigned i = 0; h && i < h->answer.n; i++) {
		if (h->answer.at[i].any.sa_family != address->sa_family)
			continue;
		if (dial->tried & 1u << i) /* it has failed, or is slow */
			h->avoid_until_ms[i] = now_ms + AVOID_MS;
		else if (now_ms < h->avoid_until_ms[i])
			avoided[n_avoided++] = i;
		else
			good[n_good++] = i;
	}
	if (!n_good && !n_avoided)
		return 0;
	chosen = n_good ? good[dial->turn % n_good]
			: avoided[dial->turn % n_avoided];
	dial->tried |= 1u << chosen;
	address_replace(address, h->answer.at[chosen]);
	if (n_good + n_avoided == 1)
		return 0;
	return n_good ? ATTEMPT_MS : SLOW_ATTEMPT_MS;
}

void http_addresses_fail(struct http_addresses *all,
			 const struct http_dial *dial)
{
	for (unsigned i = 0; i < RESOLVER_IPS_MAX; i++)
		if (dial->tried & 1u << i)
			dial->host->avoid_until_ms[i] =
				loop_now_ms(all->loop) + AVOID_MS;
}
