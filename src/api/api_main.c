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
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "api/files/files.h"
#include "api/health.h"
#include "api/job/service.h"
#include "api/loops.h"
#include "api/request/attempts.h"
#include "api/request/users.h"
#include "base/mem.h"
#include "client/operations.h"
#include "codec/text.h"
#include "http/admin.h"
#include "http/listener.h"
#include "launch/job_s3.h"
#include "launch/signals.h"
#include "rpc/server.h"
#include "rpc/transport.h"
#include "runtime/config/textfile.h"
#include "runtime/loop/loop_pool.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/timeout.h"
#include "runtime/loop/watch.h"
#include "runtime/memory/buffer.h"
#include "runtime/memory/memory.h"
#include "runtime/memory/memory_ledger.h"
#include "runtime/report/audit.h"
#include "runtime/system/cores.h"
#include "security/login.h"

#define LOG_MODULE "api"
#include "runtime/report/log.h"
#include "runtime/report/log_writer.h"

/* The longest wait for the masters at the start. */
#define ADMISSION_MS timeout_scaled(3000)

enum {
	CONNECTIONS = 8192, /* per service */
	MAX_GRANTS = 1 << 17,
	THREADS = 4,     /* of the pool; each further loop adds one */
	STOP_MS = 500,   /* timeout of a clean shutdown */
	AUDIT_MS = 3000, /* additional time to flush the audit log */
	/* Each loop has its own connections to the leader and the workers. */
	AUTO_LOOPS_MAX = 8,
	/* With fewer, a loop's share of the connections would be too small. */
	LOOP_DESCRIPTORS = 256,
	GROW_RETRY_MS = 10000,
};

static struct api_process {
	struct api_loop first;
	struct api_loop **loops; /* the first, and those that were added */
	unsigned n_loops, max_loops;
	struct loop_pool *pool;      /* runs all but the first */
	uint64_t grow_after_ms;      /* after a loop has failed to start */
	char keys[API_SERVICES][16]; /* of the services, such as "api.s3" */
	struct client_options client;
	struct rpc_identity identity;
	struct http_admin admin;
	struct api_health health;
	struct rpc_server *rpc; /* only the calls that every process serves */
	char *addresses; /* for role_ready(); NULL once that was called */
	struct cluster_call admission;
	struct timer admission_timeout;
	struct watch *signals;
	struct timer stop_timeout;
	unsigned stops_pending; /* shutdown tasks that have not finished */
} process;

static void fail(const char *what, const struct err *err)
{
	log_error(what, "why=\"%s\"", err->msg);
	log_drain();
	_exit(EXIT_FAILURE);
}

/* ---- shutdown ---- */

/* After a timeout, other loops may still use the audit log. */
static void exit_process(void)
{
	audit_finish(process.first.api.audit, AUDIT_MS);
	log_drain();
	_exit(EXIT_SUCCESS);
}

/* Shutdown has parallel tasks.  One releases the leases, and one for each loop
 * waits for its requests and then for its writers. */
static void on_stopped(void *)
{
	if (--process.stops_pending == 0)
		exit_process();
}

static void on_stop_timeout(struct timer *)
{
	exit_process();
}

static void on_signal(void *owner, int fd, unsigned)
{
	struct api_process *p = owner;
	const int number = role_next_signal(fd);
	unsigned requests = 0;

	if (!number)
		return;
	for (unsigned i = 0; i < p->n_loops; i++)
		requests += p->loops[i]->api.active_requests;
	log_info("api stopping", "requests=%u", requests);
	watch_set(p->signals, 0);
	loop_timer_start(p->first.api.loop, &p->stop_timeout, STOP_MS,
			 on_stop_timeout);
	p->stops_pending = 1 + p->n_loops;
	for (unsigned i = 0; i < p->n_loops; i++)
		api_loop_stop(p->loops[i], &p->first, on_stopped);
	files_stop(p->first.api.files, on_stopped);
}

/* ---- startup ---- */

/* Runs before any thread starts, so that threads inherit the signal mask. */
static void watch_signals(struct api_process *p)
{
	struct err err = { 0 };
	const int fd = signals_open(0);

	if (fd < 0) {
		err_set(&err, -errno, "signalfd: %m");
		fail("cannot start the api process", &err);
	}
	p->signals = watch_new(p->first.api.loop, fd, on_signal, p);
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

static unsigned choose_max_loops(const struct config *c)
{
	unsigned n = cores_usable("");

	if (c->api_loops)
		n = c->api_loops;
	else if (n > AUTO_LOOPS_MAX)
		n = AUTO_LOOPS_MAX;
	n = share_of_descriptors(LOOP_DESCRIPTORS, n);
	return n ? n : 1;
}

static void start_client(struct api_process *p)
{
	struct api *api = &p->first.api;
	struct login *login = api->env->login;
	struct err err = { 0 };

	if (workpool_new(&api->pool, "disk", THREADS + p->max_loops - 1)) {
		err_set(&err, -EAGAIN, "cannot start threads");
		fail("cannot start the api process", &err);
	}
	p->identity = (struct rpc_identity){
		.role = RPC_CLIENT,
		.key = login->key,
		.credential = login->credential,
	};
	p->client = (struct client_options){
		.masters = api->env->masters,
		.identity = p->identity,
		.login = login,
		.disk = api->pool,
		.max_grants =
			share_of_descriptors(4, MAX_GRANTS) / p->max_loops,
	};
	p->client.identity.joined = p->first.cluster;
	api->identity = &p->identity;
	api->client = client_new(api->loop, &p->client);
	api->users = users_new(api);
}

static int prepare_loop(void *owner, struct loop *loop, unsigned index)
{
	struct api_process *p = owner;
	struct err err = { 0 };

	p->loops[1 + index] = api_loop_new(loop, &p->first, &p->client, &err);
	return p->loops[1 + index] ? 0 : err.code;
}

/* Until a master has answered, a second client might join another cluster. */
static void add_loop(void *owner)
{
	static const uint8_t unknown[sizeof(process.first.cluster)];
	struct api_process *p = owner;
	const uint64_t now_ms = loop_now_ms(p->first.api.loop);

	if (now_ms < p->grow_after_ms ||
	    memcmp(p->first.cluster, unknown, sizeof(unknown)) == 0)
		return;
	if (loop_pool_at(p->pool, p->n_loops - 1)) {
		p->n_loops++;
		return;
	}
	log_warn("cannot start another event loop", "why=\"%m\"");
	p->grow_after_ms = now_ms + GROW_RETRY_MS;
}

/* Listens for `acached admin`.  The services work without this socket. */
static void start_rpc(struct api_process *p)
{
	const struct rpc_service service = { .name = "api" };
	char *address = mem_printf("unix:%s/sock", p->first.api.env->dir);
	struct err err = { 0 };

	p->rpc = rpc_server_new(p->first.api.loop, &service, &p->identity);
	if (rpc_server_listen(p->rpc, address, NULL, &err))
		log_warn("cannot listen for commands", "why=\"%s\"", err.msg);
	free(address);
}

/* If the configured port is 0, returns the address with the port on which this
 * service listened before the process restarted, because clients still use it.
 * Otherwise returns NULL.  The caller frees the result. */
static char *previous_address(const struct role_env *env, const char *name,
			      const char *configured)
{
	const char *port = strrchr(configured, ':');
	char *path, *key, *line, *address = NULL;
	struct textfile file = { 0 };

	if (!env->starts || strcmp(port, ":0") != 0)
		return NULL;
	path = mem_printf("%s/address", env->dir);
	key = mem_printf("api.%s=", name);
	if (textfile_open(&file, path, 4096, NULL) == 0)
		while (!address && (line = textfile_line(&file)))
			if (strncmp(line, key, strlen(key)) == 0 &&
			    strchr(line, ':'))
				address = mem_printf(
					"%.*s%s", (int)(port - configured),
					configured, strrchr(line, ':'));
	textfile_close(&file);
	free(key);
	free(path);
	return address;
}

/* Returns -EREMOTE if the service must not listen on `address`. */
static int start_service(struct api_process *p, struct api_server *s,
			 const char *address, struct err *err)
{
	const struct http_route routes[] = {
		{ s->service->route, api_server_serve, s }, { 0 }
	};
	const struct role_env *env = p->first.api.env;
	char *key = p->keys[s - p->first.servers];
	char *before = previous_address(env, s->service->name, address);
	struct http_limits limits = {
		.head_bytes = s->service->head_bytes,
		.tls = { env->config, key, env->starts > 0 },
		.loops = s->service->share ? p->max_loops : 1,
		.grow = add_loop,
		.owner = p,
	};
	char reserved[64];
	int rv = -ENOENT;

	if (s->service == &job_s3_service) {
		snprintf(reserved, sizeof(reserved), HTTP_RESERVED "%s",
			 address);
		address = reserved;
		limits.on_tls = job_s3_on_tls;
	}
	snprintf(key, sizeof(p->keys[0]), "api.%s", s->service->name);
	limits.connections = share_of_descriptors(
		config_uses_https(env->config, key) ? 16 : 8, CONNECTIONS);
	limits.only_loopback = config_keeps_to_loopback(env->config, key);
	if (before)
		rv = http_start_with(&limits, &s->http, p->first.api.loop,
				     before, routes, NULL);
	free(before);
	if (rv)
		rv = http_start_with(&limits, &s->http, p->first.api.loop,
				     address, routes, err);
	if (!rv)
		s->state = s->service->open(&p->first.api, s->http, err);
	return s->state ? 0 : err_wrap(err, err->code, "%s", key);
}

/* Starts a service on 127.0.0.1 instead of its configured host.  That port may
 * have another use there, which must not stop the other services. */
static void start_on_loopback(struct api_process *p, struct api_server *s,
			      const char *configured)
{
	const char *key = p->keys[s - p->first.servers];
	char *address = mem_printf("127.0.0.1%s", strrchr(configured, ':'));
	struct err err = { 0 };
	const int rv = start_service(p, s, address, &err);

	if (rv && rv != -EADDRINUSE)
		fail("cannot start the api process", &err);
	char *what = mem_printf(
		"%s does not listen on %s, because secret keys would cross the "
		"network unencrypted; it %s %s%s; set http.cert-file and "
		"http.key-file, or add %s to http.plain if you trust the "
		"network",
		key, configured, rv ? "is off, since" : "listens only on",
		rv ? address : http_address(s->http), rv ? " is in use" : "",
		key);

	/* After a restart, only the log can show it. */
	log_warn("other hosts cannot reach this HTTP listener", "why=\"%s\"",
		 what);
	role_warn(p->first.api.env, what);
	free(what);
	free(address);
}

static enum http_state probe_state(void *health, struct err *why)
{
	if (process.stops_pending)
		return HTTP_DRAINING;
	return api_health(health, why) ? HTTP_UNREADY : HTTP_READY;
}

static void start_services(struct api_process *p)
{
	const struct config *c = p->first.api.env->config;
	const struct api_service *services[API_SERVICES] = {
		getenv(JOB_S3_VARIABLE) ? &job_s3_service : &s3_service,
		&web_service, &webhdfs_service
	};
	const char *addresses[API_SERVICES] = { c->api_s3, c->api_web,
						c->api_webhdfs };
	struct text ready = { 0 };
	struct err err = { 0 };
	struct api_server *servers = p->first.servers;

	for (size_t i = 0; i < API_SERVICES; i++) {
		servers[i].service = services[i];
		if (addresses[i][0] &&
		    start_service(p, &servers[i], addresses[i], &err) &&
		    err.code != -EREMOTE)
			fail("cannot start the api process", &err);
	}
	if (c->api_http[0])
		api_health_start(&p->health, p->first.api.loop,
				 p->first.api.client);
	p->admin.health = api_health;
	p->admin.state = probe_state;
	p->admin.owner = &p->health;
	p->admin.tls =
		(struct http_tls_options){ c, "api.http",
					   p->first.api.env->starts > 0 };
	if (http_admin_start(&p->admin, p->first.api.loop, c->api_http, &err))
		fail("cannot start the api process", &err);
	/* These come last, so that they take no port from another listener. */
	for (size_t i = 0; i < API_SERVICES; i++)
		if (addresses[i][0] && !servers[i].http)
			start_on_loopback(p, &servers[i], addresses[i]);
	text_add(&ready, " ");
	for (size_t i = 0; i < API_SERVICES; i++)
		if (servers[i].http)
			text_addf(&ready, "%s%s=%s", ready.len > 1 ? " " : "",
				  p->keys[i], http_address(servers[i].http));
	if (p->admin.http)
		text_addf(&ready, "%sapi.http=%s", ready.len > 1 ? " " : "",
			  http_address(p->admin.http));
	p->addresses = mem_str(ready.at + 1);
	text_close(&ready);
}

static void say_ready(struct api_process *p)
{
	if (p->addresses && !p->stops_pending)
		role_ready(p->first.api.env, p->addresses);
	free(p->addresses);
	p->addresses = NULL;
}

static void on_admission_timeout(struct timer *t)
{
	struct api_process *p =
		container_of(t, struct api_process, admission_timeout);

	log_warn("no master answers yet", "waited_ms=%u",
		 (unsigned)ADMISSION_MS);
	say_ready(p);
}

static void on_admission(struct cluster_call *call, int code, const void *)
{
	struct api_process *p =
		container_of(call, struct api_process, admission);

	loop_timer_stop(&p->admission_timeout);
	if (p->addresses && role_is_refused(p->first.api.env, code, &call->err))
		fail("the masters refuse the gateways", &call->err);
	say_ready(p);
}

/* Only the masters know whether a token is for gateways.  If it is not, the
 * command that starts the node should fail. */
static void await_admission(struct api_process *p)
{
	struct api *api = &p->first.api;

	if (p->identity.key || api->env->starts) {
		say_ready(p);
		return;
	}
	loop_timer_start(api->loop, &p->admission_timeout, ADMISSION_MS,
			 on_admission_timeout);
	client_run(api->client, &p->admission, client_users(0), on_admission);
}

int api_main(const struct role_env *env)
{
	struct api_process *p = &process;
	uint64_t seed;

	secret_random(&seed, sizeof(seed));
	p->max_loops = choose_max_loops(env->config);
	p->loops = mem_array(p->max_loops, sizeof(struct api_loop *));
	p->loops[p->n_loops++] = &p->first;
	p->first.api.env = env;
	p->first.api.loop = loop_uv_new();
	p->pool = loop_pool_new(p->first.api.loop,
				&(struct loop_pool_options){
					.name = "gateway",
					.most = p->max_loops - 1,
					.prepare = prepare_loop,
					.arg = p,
				});
	transport_real_init(p->first.api.loop);
	buffer_pool_start(
		p->first.api.loop,
		memory_budget(env->config->memory_limit, "").mountpoint);
	memory_ledger_start(p->first.api.loop, NULL);
	watch_signals(p);
	p->first.api.audit = role_open_audit(env, ROLE_API);
	start_client(p);
	p->first.api.attempts = attempts_new(seed);
	p->first.api.files = files_new(&p->first.api);
	start_rpc(p);
	start_services(p);
	await_admission(p);
	loop_uv_run(p->first.api.loop);
	return EXIT_FAILURE;
}
