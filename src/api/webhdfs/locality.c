/*
 * Registers this WebHDFS gateway with the master, and queries the master for
 * the gateway to redirect a client to.
 *
 * Registration is a long poll: the master delays its reply to each announcement
 * by one second, and the next announcement is sent immediately.  If an
 * announcement fails or finds no worker on this host, it is retried after a
 * pause, because the worker may not have registered yet.
 *
 * A client verifies the certificate against the host in a redirect.  So a
 * gateway with HTTPS announces a name that its certificate has.  If there is
 * none, it does not register, and no client is sent to it.
 */
#include "api/webhdfs/locality.h"

#include <ifaddrs.h>
#include <limits.h>
#include <net/if.h>
#include <netdb.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#define LOG_MODULE "api"
#include "runtime/report/log.h"

#define PAUSE_MS 1000

struct locality {
	struct api *api;
	struct http_certificate *certificate; /* NULL for plain HTTP */
	char *name;                           /* self.name */
	bool warned; /* that the certificate does not name this host */
	struct client_gateway self;
	atomic_uint worker;           /* self.worker, for the other loops */
	char host[HOST_NAME_MAX + 1]; /* the system's name, for redirects */
	schema_str ips[GATEWAY_IPS_MAX];
	struct cluster_call call;
	struct timer pause;
};

/* Skips link-local addresses, which cannot be used in a URL. */
static void add_ips(struct locality *p, const struct ifaddrs *i, int family)
{
	const socklen_t len = family == AF_INET ? sizeof(struct sockaddr_in)
						: sizeof(struct sockaddr_in6);
	char ip[NI_MAXHOST];

	for (; i && p->self.ips.n < GATEWAY_IPS_MAX; i = i->ifa_next)
		if (i->ifa_addr && i->ifa_addr->sa_family == family &&
		    (i->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP &&
		    getnameinfo(i->ifa_addr, len, ip, sizeof(ip), NULL, 0,
				NI_NUMERICHOST) == 0 &&
		    !strchr(ip, '%'))
			p->ips[p->self.ips.n++] =
				(schema_str){ mem_str(ip), strlen(ip) };
}

/* Returns the host for redirects to this gateway, or "" if any of its addresses
 * will do, or NULL if the certificate is valid for none.  The caller frees it.
 */
static char *locality_certified_name(const struct locality *p)
{
	const char *address = p->self.address + (p->self.address[0] == '[');
	char *ip = mem_strn(address, address == p->self.address
					     ? strcspn(address, ":")
					     : strcspn(address, "]"));
	const bool any = strcmp(ip, "0.0.0.0") == 0 || strcmp(ip, "::") == 0;
	const bool any_v4 = any && ip[0] == '0';
	bool all = any ? p->self.ips.n > 0
		       : http_certificate_has_ip(p->certificate, ip);
	const char *first = NULL;
	char *name;

	free(ip);
	for (size_t i = 0; any && i < p->self.ips.n; i++) {
		if (any_v4 && strchr(p->ips[i].ptr, ':'))
			continue;
		if (!http_certificate_has_ip(p->certificate, p->ips[i].ptr))
			all = false;
		else if (!first)
			first = p->ips[i].ptr;
	}
	if (all)
		return mem_str("");
	name = http_certificate_find_name(p->certificate, p->host);
	return name || !first ? name : mem_str(first);
}

/* Runs before each announcement, because the certificate may be replaced.
 * Returns false if clients could not verify this gateway. */
static bool locality_update_name(struct locality *p)
{
	free(p->name);
	p->self.name = p->name = locality_certified_name(p);
	if (!p->name && !p->warned)
		log_info("no WebHDFS client is redirected to this gateway",
			 "why=\"http.cert-file is valid for neither the host "
			 "name %s nor the gateway's IP address\"",
			 p->host);
	p->warned = !p->name;
	return p->name != NULL;
}

static void announce(struct timer *pause);

static void on_announced(struct cluster_call *call, int code, const void *reply)
{
	struct locality *p = container_of(call, struct locality, call);

	if (!code)
		p->self.worker =
			((const struct announce_face_reply *)reply)->worker;
	atomic_store(&p->worker, p->self.worker);
	if (!code && p->self.worker)
		announce(&p->pause);
	else
		loop_timer_start(p->api->loop, &p->pause, PAUSE_MS, announce);
}

static void announce(struct timer *pause)
{
	struct locality *p = container_of(pause, struct locality, pause);

	if (p->certificate && !locality_update_name(p))
		loop_timer_start(p->api->loop, pause, PAUSE_MS, announce);
	else
		client_run(p->api->client, &p->call,
			   client_announce_gateway(&p->self), on_announced);
}

struct locality *locality_new(const struct webhdfs *gateway)
{
	struct locality *p = mem_alloc(sizeof(*p));
	struct ifaddrs *interfaces;

	p->api = gateway->api;
	p->certificate = gateway->certificate;
	gethostname(p->host, sizeof(p->host) - 1);
	p->self = (struct client_gateway){
		.address = gateway->address,
		.host = client_host(p->api->client),
		.socket = mem_printf("unix:%s/worker/sock",
				     p->api->env->state_dir),
		.ips.at = p->ips,
		.https = p->certificate != NULL,
		.name = "",
		.needs_proof = strcmp(p->api->env->config->api_webhdfs_auth,
				      "simple") != 0,
	};
	if (getifaddrs(&interfaces) == 0) {
		add_ips(p, interfaces, AF_INET);
		add_ips(p, interfaces, AF_INET6);
		freeifaddrs(interfaces);
	}
	announce(&p->pause);
	return p;
}

static void on_chosen(struct api_request *req, int code, const void *reply)
{
	const struct choose_face_reply *r = reply;

	if (code || r->address.len == 0 || r->https != req->head.https)
		webhdfs_redirect(req, NULL);
	else
		webhdfs_redirect(
			req, api_request_own(req, mem_strn(r->address.ptr,
							   r->address.len)));
}

void locality_redirect(struct api_request *req, const struct attr *file,
		       uint64_t offset)
{
	const struct locality *p = webhdfs_of(req)->gateway->locality;
	const struct client_gateway self = { .host = p->self.host,
					     .https = p->self.https,
					     .needs_proof = p->self.needs_proof,
					     .worker = p->worker };

	/* The Hadoop client sends excludedatanodes after it failed to use a
	 * gateway.  It can evidently reach this one, so keep it here. */
	if (strcmp(req->api->env->config->api_webhdfs_redirect, "off") == 0 ||
	    webhdfs_text(req, "excludedatanodes"))
		webhdfs_redirect(req, NULL);
	else
		api_request_run(req,
				client_choose_gateway(&self, req->head.peer,
						      file ? file->id : 0,
						      offset),
				on_chosen);
}
