/* Computes the addresses at which other hosts can reach a server; see
 * rpc_server_addresses(). */
#include <stdlib.h>
#include <string.h>

#include "rpc/serving.h"
#include "runtime/network/address.h"

static void advertise_add(char *out, const char *list, bool loopback)
{
	char *item;

	while ((item = address_list_next(&list))) {
		if (address_is_loopback(item) == loopback)
			address_list_add(out, RPC_ADDRESSES_LEN, item);
		free(item);
	}
}

/* Adds either the loopback addresses of all listeners, or the others. */
static void advertise_listeners(const struct rpc_server *s, bool loopback,
				char *out)
{
	const struct transport_ops *ops = s->loop->transport->ops;
	struct listener_info info;

	for (unsigned i = 0; i < s->n_listeners; i++) {
		if (address_is_unix(s->bound[i]))
			continue;
		if (!ops->describe) {
			advertise_add(out, s->bound[i], loopback);
			continue;
		}
		ops->describe(s->listeners[i], &info);
		/* Masters are recorded by name.  A worker reports a new IP
		 * address itself, which saves its clients the lookups. */
		if (info.wildcard || s->identity.role == RPC_MASTER)
			advertise_add(out, info.name, loopback);
		advertise_add(out, info.ips, loopback);
		advertise_add(out, info.name, loopback);
	}
}

/* Returns the port for the n-th advertised host: that of the listen address
 * with the same host, or else of the n-th one, or else of the last one.
 * Loopback addresses count only if there are no others. */
static int advertise_port(const struct rpc_server *s, const char *host,
			  unsigned n)
{
	int port = 0, loopback_port = 0;
	struct address bound;
	unsigned seen = 0;

	for (unsigned i = 0; i < s->n_listeners; i++) {
		if (address_parse(&bound, s->bound[i], NULL))
			continue;
		if (address_same_host(s->bound[i], host))
			return bound.port;
		if (address_is_loopback(s->bound[i]))
			loopback_port = bound.port;
		else if (seen++ <= n)
			port = bound.port;
	}
	return port ? port : loopback_port;
}

void rpc_server_addresses(const struct rpc_server *s,
			  const char *const *configured, char *out)
{
	struct address a;
	char *text;

	out[0] = '\0';
	for (unsigned i = 0; configured && configured[i]; i++) {
		if (address_parse(&a, configured[i], NULL))
			continue;
		if (a.port == ADDRESS_NO_PORT)
			a.port = advertise_port(s, configured[i], i);
		text = address_format(&a);
		address_list_add(out, RPC_ADDRESSES_LEN, text);
		free(text);
	}
	if (out[0])
		return;
	advertise_listeners(s, false, out);
	if (!out[0] || s->identity.role != RPC_MASTER)
		advertise_listeners(s, true, out);
}
