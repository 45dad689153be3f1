/*
 * Starts and stops the `api` process, which serves the S3 and WebHDFS gateways
 * and the web UI.  The supervisor runs it alongside a master or a worker.
 *
 * SIGTERM resets all connections.  No acknowledged write depends on this
 * process, so it waits only briefly for unfinished uploads to be removed, and
 * then calls _exit().
 */

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "api/files/files.h"
#include "api/health.h"
#include "api/request/api.h"
#include "api/request/users.h"
#include "base/mem.h"
#include "client/writer.h"
#include "codec/text.h"
#include "http/admin.h"
#include "rpc/server.h"
#include "rpc/transport.h"
#include "runtime/audit.h"
#include "runtime/buffer.h"
#include "runtime/loop_uv.h"
#include "runtime/memory.h"
#include "runtime/textfile.h"
#include "runtime/throttle.h"
#include "runtime/watch.h"
#include "security/login.h"

#define LOG_MODULE "api"
#include "runtime/log.h"

enum {
	CONNECTIONS = 8192, /* per service */
	MAX_GRANTS = 1 << 17,
	THREADS = 4,
	STOP_MS = 500,   /* timeout of a clean shutdown */
	AUDIT_MS = 3000, /* additional time to flush the audit log */
	STOP_POLL_MS = 2,
};

struct service_listener {
	const struct api_service *service;
	const char *address; /* "": the service is disabled */
	struct http *http;
	void *state;
};

static struct api_process {
	struct api api;
	struct rpc_identity identity;
	struct service_listener listeners[3];
	struct http_admin admin;
	struct api_health health;
	struct rpc_server *rpc; /* only the calls that every process serves */
	struct watch *signals;
	struct timer drain_poll, stop_timeout; /* used during shutdown */
	unsigned stops_pending; /* shutdown tasks that have not finished */
} process;

static void fail(const char *what, const struct err *err)
{
	log_error(what, "why=\"%s\"", err->msg);
	_exit(EXIT_FAILURE);
}

/* ---- shutdown ---- */

static void exit_process(void)
{
	audit_close(process.api.audit, AUDIT_MS);
	_exit(EXIT_SUCCESS);
}

/* Shutdown has two parallel tasks.  One releases the leases; the other waits
 * for the requests and then for the writers. */
static void on_stopped(void *api ATTR_UNUSED)
{
	if (--process.stops_pending == 0)
		exit_process();
}

static void on_stop_timeout(struct timer *t ATTR_UNUSED)
{
	exit_process();
}

static void on_drain_poll(struct timer *t)
{
	struct api *api = &process.api;

	if (api->active_requests > 0 || api->uploads > 0)
		loop_timer_start(api->loop, t, STOP_POLL_MS, on_drain_poll);
	else
		writers_finish(api->client, on_stopped, api);
}

static void on_signal(void *owner, int fd, unsigned events ATTR_UNUSED)
{
	struct api_process *p = owner;
	struct signalfd_siginfo info;
	size_t i;

	if (read(fd, &info, sizeof(info)) != sizeof(info))
		return;
	log_info("api stopping", "requests=%u", p->api.active_requests);
	watch_set(p->signals, 0);
	for (i = 0; i < ARRAY_SIZE(p->listeners); i++)
		if (p->listeners[i].http)
			http_stop(p->listeners[i].http);
	loop_timer_start(p->api.loop, &p->stop_timeout, STOP_MS,
			 on_stop_timeout);
	p->stops_pending = 2;
	files_stop(p->api.files, on_stopped);
	on_drain_poll(&p->drain_poll);
}

/* ---- startup ---- */

/* Runs before any thread starts, so that threads inherit the signal mask. */
static void watch_signals(struct api_process *p)
{
	struct err err = { 0 };
	sigset_t set;
	int fd;

	sigemptyset(&set);
	sigaddset(&set, SIGTERM);
	sigprocmask(SIG_BLOCK, &set, NULL);
	fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
	if (fd < 0) {
		err_set(&err, -errno, "signalfd: %m");
		fail("cannot start the api process", &err);
	}
	p->signals = watch_new(p->api.loop, fd, on_signal, p);
	watch_set(p->signals, WATCH_READ);
}

/* The descriptor limit divided by `part`, up to `most`.  Grants get a quarter.
 * Each service gets an eighth for its connections, and as many again for the
 * files that it sends on them.  HTTPS doubles the need of each connection. */
static unsigned share_of_descriptors(unsigned part, unsigned most)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) || files.rlim_cur / part > most)
		return most;
	return (unsigned)(files.rlim_cur / part);
}

static void start_client(struct api_process *p)
{
	struct client_options o = {
		.masters = p->api.env->masters,
		.login = p->api.env->login,
		.max_grants = share_of_descriptors(4, MAX_GRANTS),
	};
	struct err err = { 0 };

	if (workpool_new(&p->api.pool, "disk", THREADS)) {
		err_set(&err, -EAGAIN, "cannot start threads");
		fail("cannot start the api process", &err);
	}
	p->identity = (struct rpc_identity){
		.role = RPC_CLIENT,
		.key = o.login->key,
		.credential = o.login->credential,
	};
	o.identity = p->identity;
	o.disk = p->api.pool;
	p->api.identity = &p->identity;
	p->api.client = client_new(p->api.loop, &o);
	p->api.users = users_new(&p->api);
}

/* Listens for `acached admin`.  The services work without this socket. */
static void start_rpc(struct api_process *p)
{
	const struct rpc_service service = { .name = "api" };
	char *address = mem_printf("unix:%s/sock", p->api.env->dir);
	struct err err = { 0 };

	p->rpc = rpc_server_new(p->api.loop, &service, &p->identity);
	if (rpc_server_listen(p->rpc, address, NULL, &err))
		log_warn("cannot listen for commands", "why=\"%s\"", err.msg);
	free(address);
}

static void on_request(void *owner, struct http_exchange *ex)
{
	const struct service_listener *l = owner;

	l->service->serve(l->state, ex);
}

/* If the configured port is 0, returns the address at which this service
 * listened before the process was restarted, because clients still use it.
 * Otherwise returns NULL.  The caller frees the result. */
static char *previous_address(const struct role_env *env,
			      const struct service_listener *l)
{
	char *path, *key, *line, *address = NULL;
	struct textfile file = { 0 };

	if (!env->starts || strcmp(strrchr(l->address, ':'), ":0") != 0)
		return NULL;
	path = mem_printf("%s/address", env->dir);
	key = mem_printf("api.%s=", l->service->name);
	if (textfile_open(&file, path, 4096, NULL) == 0)
		while (!address && (line = textfile_line(&file)))
			if (strncmp(line, key, strlen(key)) == 0 &&
			    strncmp(line + strlen(key), l->address,
				    strlen(l->address) - 1) == 0)
				address = mem_str(line + strlen(key));
	textfile_close(&file);
	free(key);
	free(path);
	return address;
}

static void start_service(struct api_process *p, struct service_listener *l)
{
	const struct http_route routes[] = {
		{ l->service->route, on_request, l }, { 0 }
	};
	const struct role_env *env = p->api.env;
	char *key = mem_printf("api.%s", l->service->name);
	const struct http_limits limits = {
		.connections = share_of_descriptors(
			config_uses_https(env->config, key) ? 16 : 8,
			CONNECTIONS),
		.head_bytes = l->service->head_bytes,
		.tls = { env->config, key, env->starts > 0 },
	};
	char *before = previous_address(env, l);
	struct err err = { 0 };
	int rv = before ? http_start_with(&limits, &l->http, p->api.loop,
					  before, routes, NULL)
			: -ENOENT;

	free(before);
	if (rv)
		rv = http_start_with(&limits, &l->http, p->api.loop, l->address,
				     routes, &err);
	if (!rv)
		l->state = l->service->open(&p->api, l->http, &err);
	if (!l->state) {
		err_wrap(&err, err.code, "%s", key);
		fail("cannot start the api process", &err);
	}
	free(key);
}

static enum http_state probe_state(void *health, struct err *why)
{
	if (process.stops_pending)
		return HTTP_DRAINING;
	return api_health(health, why) ? HTTP_UNREADY : HTTP_READY;
}

static void start_services(struct api_process *p)
{
	const struct config *c = p->api.env->config;
	struct text ready = { 0 };
	struct err err = { 0 };
	struct service_listener *l;

	p->listeners[0] = (struct service_listener){ .service = &s3_service,
						     .address = c->api_s3 };
	p->listeners[1] = (struct service_listener){ .service = &web_service,
						     .address = c->api_web };
	p->listeners[2] =
		(struct service_listener){ .service = &webhdfs_service,
					   .address = c->api_webhdfs };

	text_add(&ready, " ");
	for (l = p->listeners; l < p->listeners + ARRAY_SIZE(p->listeners);
	     l++) {
		if (l->address[0] == '\0')
			continue;
		start_service(p, l);
		text_addf(&ready, "%sapi.%s=%s", ready.len > 1 ? " " : "",
			  l->service->name, http_address(l->http));
	}
	if (c->api_http[0])
		api_health_start(&p->health, p->api.loop, p->api.client);
	p->admin.health = api_health;
	p->admin.state = probe_state;
	p->admin.owner = &p->health;
	p->admin.tls = (struct http_tls_options){ c, "api.http",
						  p->api.env->starts > 0 };
	if (http_admin_start(&p->admin, p->api.loop, c->api_http, &err))
		fail("cannot start the api process", &err);
	if (p->admin.http)
		text_addf(&ready, " api.http=%s", http_address(p->admin.http));
	role_ready(p->api.env, ready.at + 1);
	text_close(&ready);
}

int api_main(const struct role_env *env)
{
	struct api_process *p = &process;
	uint64_t seed;

	secret_random(&seed, sizeof(seed));
	p->api.env = env;
	p->api.loop = loop_uv_new();
	transport_real_init(p->api.loop);
	buffer_pool_start(
		p->api.loop,
		memory_budget(env->config->memory_limit, "").mountpoint);
	watch_signals(p);
	p->api.audit = role_open_audit(env, ROLE_API);
	start_client(p);
	p->api.throttle = throttle_new(seed);
	p->api.files = files_new(&p->api);
	start_rpc(p);
	start_services(p);
	loop_uv_run(p->api.loop);
	return EXIT_FAILURE;
}
