/* Sets up and drains the event loops of the `api` process (loops.h). */
#include "api/loops.h"

#include <stdlib.h>
#include <string.h>

#include "api/files/files.h"
#include "api/request/users.h"
#include "client/write/writer.h"
#include "rpc/transport.h"

enum { DRAIN_POLL_MS = 2 };

void api_server_serve(void *server, struct http_exchange *ex)
{
	const struct api_server *s = server;

	s->service->serve(s->state, ex);
}

/* ---- starting ---- */

static int start_servers(struct api_loop *l, const struct api_loop *first,
			 struct err *err)
{
	int rv = 0;

	for (size_t i = 0; i < API_SERVICES && !rv; i++) {
		const struct api_server *model = &first->servers[i];
		struct api_server *s = &l->servers[i];
		const struct http_route routes[] = {
			{ model->service->route, api_server_serve, s }, { 0 }
		};

		s->service = model->service;
		if (model->http && s->service->share)
			rv = http_start_beside(model->http, &s->http,
					       l->api.loop, routes, err);
	}
	return rv;
}

static void stop_servers(struct api_loop *l)
{
	for (size_t i = 0; i < API_SERVICES; i++)
		if (l->servers[i].http)
			http_stop(l->servers[i].http);
}

/* The first loop's client keeps the shared credential current. */
static void open_services(struct api_loop *l, const struct api_loop *first,
			  const struct client_options *options)
{
	struct client_options o = *options;

	memcpy(l->cluster, first->cluster, sizeof(l->cluster));
	o.identity.joined = l->cluster;
	o.login = NULL;
	o.host = client_host(first->api.client);
	transport_real_init(l->api.loop);
	l->api.client = client_new(l->api.loop, &o);
	client_inherit(l->api.client, first->api.client);
	l->api.users = users_share(first->api.users, &l->api);
	l->api.files = files_share(first->api.files, &l->api);
	for (size_t i = 0; i < API_SERVICES; i++)
		if (l->servers[i].http)
			l->servers[i].state = l->servers[i].service->share(
				first->servers[i].state, &l->api);
}

/* Prefetches the list of workers, which multipart uploads need. */
static void on_started(struct task *t)
{
	struct api_loop *l = container_of(t, struct api_loop, start);

	(void)client_knows_workers(l->api.client);
}

struct api_loop *api_loop_new(struct loop *loop, struct api_loop *first,
			      const struct client_options *options,
			      struct err *err)
{
	struct api_loop *l = mem_alloc(sizeof(*l));

	l->api.loop = loop;
	l->api.env = first->api.env;
	l->api.identity = first->api.identity;
	l->api.pool = first->api.pool;
	l->api.audit = first->api.audit;
	l->api.attempts = first->api.attempts;
	if (start_servers(l, first, err)) {
		stop_servers(l);
		free(l);
		return NULL;
	}
	open_services(l, first, options);
	loop_post(loop, &l->start, on_started);
	for (size_t i = 0; i < API_SERVICES; i++)
		if (l->servers[i].http)
			http_share(first->servers[i].http, l->servers[i].http);
	return l;
}

/* ---- stopping ---- */

static void on_stopped(struct task *t)
{
	struct api_loop *l = container_of(t, struct api_loop, task);

	l->stopped(&l->api);
}

static void on_writers_finished(void *owner)
{
	struct api_loop *l = owner;

	loop_post(l->first, &l->task, on_stopped);
}

static void on_drain_poll(struct timer *t)
{
	struct api_loop *l = container_of(t, struct api_loop, drain_poll);

	if (l->api.active_requests > 0 || l->api.uploads > 0)
		loop_timer_start(l->api.loop, t, DRAIN_POLL_MS, on_drain_poll);
	else
		writers_finish(l->api.client, on_writers_finished, l);
}

static void on_stop(struct task *t)
{
	struct api_loop *l = container_of(t, struct api_loop, task);

	stop_servers(l);
	on_drain_poll(&l->drain_poll);
}

void api_loop_stop(struct api_loop *l, const struct api_loop *first,
		   void (*stopped)(void *api))
{
	l->first = first->api.loop;
	l->stopped = stopped;
	if (l == first)
		on_stop(&l->task);
	else
		loop_post(l->api.loop, &l->task, on_stop);
}
