/* The process of a worker: its loop, its directories, its signals. */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <malloc.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "http/admin.h"
#include "launch/role.h"
#include "launch/role_fault.h"
#include "launch/run_hints.h"
#include "launch/signals.h"
#include "rpc/transport.h"
#include "runtime/config/cache_space.h"
#include "runtime/loop/loop_pool.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/timeout.h"
#include "runtime/loop/watch.h"
#include "runtime/memory/buffer.h"
#include "runtime/memory/memory.h"
#include "runtime/network/address.h"
#include "runtime/network/this_host.h"
#include "runtime/system/cores.h"
#include "security/login.h"
#include "store/eviction/free_space.h"
#include "store/pool/pool.h"
#include "ufs/ufs_threads.h"
#include "worker/cache_dirs.h"
#include "worker/identity.h"
#include "worker/job_share.h"
#include "worker/persist/flush.h"
#include "worker/state.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

#define LISTEN_MAX   16
#define DISK_THREADS 4 /* a directory */

/* What the heap of each thread may keep of what was freed.  Once this is set,
 * malloc() no longer raises it by itself, to as much as 64 MiB. */
#define HEAP_KEEPS (1 << 20)

/* Several connections use several paths and TCP windows, however few cores
 * there are. */
#define LANES_LEAST 8

/* How long `ready` waits for a master to know us. */
#define READY_MS timeout_scaled(3000)

/* Before a restart: the time for persist operations to finish, and then for the
 * cancelled ones to reply. */
#define FINISH_MS      500
#define CANCEL_MS      200
#define FINISH_POLL_MS 5

struct worker_process {
	const struct role_env *env;
	struct loop *loop;
	unsigned loops;               /* that may send */
	struct loop_pool *data_loops; /* NULL if there is only one loop */
	struct ufs_threads ufs_threads;
	char *spill_dir;
	int spill_lock;  /* see stop_files.h; negative: none */
	uint64_t memory; /* our part of memory.limit */
	struct cache_dirs dirs;
	struct store *store;
	struct rpc_identity identity;
	struct worker_identity self;
	char host[THIS_HOST_SIZE];
	char *socket;
	const char *listen[LISTEN_MAX + 1];
	const char *own[2];
	struct worker *worker;
	struct http_admin http;
	int signal_fd;
	struct watch *signals;
	struct workpool *sync_pool; /* NULL until a restart begins */
	struct task sync;
	struct timer finish; /* polls the persist operations before a restart */
	uint64_t cancel_ms;  /* when they are cancelled */
	bool was_idle;       /* at the previous poll */
	bool stopping, all_stopped;
	struct flush *flush;   /* from SIGTERM until the worker stops serving */
	int status;            /* how the process ends */
	struct timer patience; /* with masters that do not answer */
	struct err unheard;    /* what asking them last came to */
	bool ready, refused, registered;
	bool is_job; /* of `acached run` or `acached mount` */
};

/* ---- the end ---- */

static void on_stopped(void *owner, bool all)
{
	struct worker_process *p = owner;

	p->all_stopped = all;
	loop_uv_stop(p->loop);
}

static void on_flush_status(void *owner, const struct stop_status *status)
{
	const struct worker_process *p = owner;

	stop_status_write(p->env->state_dir, status);
	role_delay_stop(p->env);
}

static void on_saves_finished(void *owner)
{
	struct worker_process *p = owner;

	identity_note_stop(&p->self);
	worker_stop(p->worker, on_stopped, p);
}

static void on_flushed(void *owner)
{
	struct worker_process *p = owner;

	p->flush = NULL;
	saves_finish(&p->worker->drafts.saves, on_saves_finished, p);
}

static void begin_to_stop(struct worker_process *p)
{
	struct flush_options o = {
		.limit_ms = p->env->config->worker_stop_timeout,
		.owner = p,
		.status = on_flush_status,
		.done = on_flushed,
	};
	uint64_t limit_ms;

	o.all = stop_request_take(p->env->state_dir, &limit_ms);
	if (o.all)
		o.limit_ms = limit_ms ? limit_ms : UINT64_MAX;
	if (strcmp(p->env->config->worker_stop_evacuate, "on") == 0)
		o.evacuate = &p->worker->drafts;
	p->stopping = true;
	executor_refuse(&p->worker->executor, false);
	p->flush = flush_start(&p->worker->env, &o);
}

/* Closing the store syncs its file systems.  Doing most of that now, while the
 * worker still serves, shortens the pause of a restart. */
static ssize_t sync_cache_dirs(struct task *t)
{
	const struct worker_process *p =
		container_of(t, struct worker_process, sync);
	unsigned i;
	int fd;

	for (i = 0; i < p->dirs.n; i++) {
		fd = open(p->dirs.at[i].path,
			  O_RDONLY | O_DIRECTORY | O_CLOEXEC);
		if (fd < 0)
			continue;
		syncfs(fd);
		close(fd);
	}
	return 0;
}

/* The leader delays an operation that gets no reply until its fencing lease has
 * expired.  One more poll after the last operation lets its reply leave. */
static void on_finish_poll(struct timer *t)
{
	struct worker_process *p =
		container_of(t, struct worker_process, finish);
	const bool idle =
		executor_is_idle(&p->worker->executor) &&
		heartbeat_handover_is_announced(&p->worker->heartbeat);
	const uint64_t now_ms = loop_now_ms(p->loop);

	if (p->stopping)
		return;
	if ((idle && p->was_idle) || now_ms >= p->cancel_ms + CANCEL_MS) {
		p->stopping = true;
		worker_stop_for_restart(p->worker, on_stopped, p);
		return;
	}
	if (now_ms >= p->cancel_ms)
		executor_stop(&p->worker->executor);
	p->was_idle = idle;
	loop_timer_start(p->loop, t, FINISH_POLL_MS, on_finish_poll);
}

static void on_cache_dirs_synced(struct task *t)
{
	struct worker_process *p = container_of(t, struct worker_process, sync);

	if (p->stopping)
		return;
	executor_refuse(&p->worker->executor, true);
	p->cancel_ms = loop_now_ms(p->loop) + FINISH_MS;
	on_finish_poll(&p->finish);
}

static void begin_to_restart(struct worker_process *p)
{
	if (p->stopping || p->sync_pool)
		return;
	log_info("worker is restarting", "dirs=%u", p->dirs.n);
	heartbeat_announce_handover(&p->worker->heartbeat);
	if (workpool_new(&p->sync_pool, "sync", 1))
		on_cache_dirs_synced(&p->sync);
	else
		workpool_submit(p->sync_pool, p->loop, &p->sync,
				sync_cache_dirs, on_cache_dirs_synced);
}

/* Under a supervisor a second signal is no sign of impatience: whoever signals
 * all processes causes two. */
static void on_signal(void *owner, int fd, unsigned)
{
	const int number = role_next_signal(fd);
	struct worker_process *p = owner;

	if (!number)
		return;
	if (number == ROLE_RESTART_SIGNAL) {
		begin_to_restart(p);
		return;
	}
	if (p->flush && p->env->ctl_fd < 0)
		flush_cancel(p->flush);
	if (p->stopping)
		return;
	log_info("worker is stopping", "signal=%d", number);
	begin_to_stop(p);
}

/* ---- the beginning ---- */

static int health(void *owner, struct err *err)
{
	struct worker_process *p = owner;
	struct store_totals t;

	if (p->stopping)
		return err_set(err, -ESHUTDOWN, "the worker is shutting down");
	store_totals(p->store, &t);
	if (t.dirs_failed == p->dirs.n)
		return err_set(err, -EIO,
			       "all cache directories are out of service");
	return 0;
}

/* A worker that has registered once stays ready while no master answers, since
 * it still serves its cache. */
static enum http_state probe_state(void *owner, struct err *why)
{
	const struct worker_process *p = owner;

	if (p->stopping || role_phase() > ROLE_SERVING)
		return HTTP_DRAINING;
	if (!p->ready)
		return HTTP_STARTING;
	if (p->registered && !p->refused)
		return health(owner, why) ? HTTP_UNREADY : HTTP_READY;
	err_set(why, -EAGAIN, "the worker is not registered: %s",
		p->unheard.code ? p->unheard.msg : "no master answers");
	return HTTP_UNREADY;
}

static int start_http(struct worker_process *p, struct err *err)
{
	p->http.health = health;
	p->http.state = probe_state;
	p->http.owner = p;
	p->http.tls = (struct http_tls_options){ p->env->config, "worker.http",
						 p->env->starts > 0 };
	return http_admin_start(&p->http, p->loop, p->env->config->worker_http,
				err);
}

static int open_signals(struct worker_process *p, struct err *err)
{
	p->signal_fd = signals_open(ROLE_RESTART_SIGNAL);
	if (p->signal_fd < 0)
		return err_set(err, -errno, "signalfd: %m");
	return 0;
}

/* Grants and connections are descriptors. */
static void raise_limits(void)
{
	struct rlimit r;

	mallopt(M_MMAP_THRESHOLD, HEAP_KEEPS);
	mallopt(M_TRIM_THRESHOLD, 2 * HEAP_KEEPS);
	if (getrlimit(RLIMIT_NOFILE, &r) == 0) {
		r.rlim_cur = r.rlim_max;
		setrlimit(RLIMIT_NOFILE, &r);
	}
}

static int open_loop(struct worker_process *p, struct err *err)
{
	int rv;

	p->loop = loop_uv_new();
	transport_real_init(p->loop);
	transport_real_share_link(p->loop);
	p->memory = memory_budget(p->env->config->memory_limit, "").worker;
	buffer_pool_start(p->loop, p->memory);
	p->loops = p->env->config->worker_loops;
	if (!p->loops)
		p->loops = cores_usable("");
	if (p->loops > 1) {
		p->data_loops = loop_pool_new(
			p->loop,
			&(struct loop_pool_options){
				.name = "data",
				.most = p->loops,
				.always = p->env->config->worker_loops != 0,
			});
		transport_real_spread(p->loop, p->data_loops);
	}
	p->signals = watch_new(p->loop, p->signal_fd, on_signal, p);
	watch_set(p->signals, WATCH_READ);
	rv = ufs_threads_open(&p->ufs_threads);
	return rv ? err_set(err, rv, "threads: %s", err_text(rv)) : 0;
}

/* More than its disks have is no reason not to start: the cache ends where they
 * are full. */
static void check_room(const struct worker_process *p)
{
	const struct config *c = p->env->config;
	struct config_dir own = { .path = (char *)(uintptr_t)p->dirs.at[0].path,
				  .capacity = c->worker_capacity };
	const struct config_dirs one = { &own, 1 };
	struct err err = { 0 };

	if (cache_space_check(c->worker_dirs.n ? &c->worker_dirs : &one,
			      &err) == -ENOSPC) {
		log_warn("the configured cache is larger than the disk",
			 "error=\"%s\"", err.msg);
		role_warn(p->env, err.msg);
	}
}

/* The owner of a job does not read the log. */
static void check_room_of_job(const struct worker_process *p)
{
	struct err err;
	char *text;

	if (!store_check_capacity(p->store, &err))
		return;
	text = mem_printf("%s; free some space, %sor choose another "
			  "--cache-dir or --cache-size",
			  err.msg,
			  strstr(err.msg, "min-free")
				  ? "lower worker.min-free with --set, "
				  : "");
	role_warn(p->env, text);
	free(text);
}

/* Only a directory inside the job's slot is safe from older releases. */
static char *find_pool(const struct worker_process *p)
{
	const char *slot = p->env->state_dir;

	if (p->dirs.n != 1 ||
	    !path_inside(slot, strlen(slot), p->dirs.at[0].path))
		return NULL;
	return mem_printf("%s/../" POOL_NAME, slot);
}

static int open_store(struct worker_process *p, struct err *err)
{
	struct run_hints hints = { 0 };
	struct store_options o = {
		.evictor = p->env->config->worker_evictor,
		.idle_ms = p->env->config->worker_idle_time,
		.min_free = p->env->config->worker_min_free.bytes,
		.min_free_percent = p->env->config->worker_min_free.percent,
		.history_memory = p->memory / 2,
		.threads = DISK_THREADS,
		.thread_memory = p->memory / 32,
		.move_rate = p->env->config->worker_move_rate,
		.scrub_rate = p->env->config->worker_scrub_rate,
		.scrub_interval_ms = p->env->config->worker_scrub_interval,
		.checks_disks = true,
		.loop = p->loop,
	};
	int rv = cache_dirs_choose(&p->dirs, p->env, err);
	char *pool;

	if (rv)
		return rv;
	run_hints_read(p->env->state_dir, &hints);
	p->is_job = hints.workers > 0;
	if (!p->is_job)
		check_room(p);
	o.shares_disk = hints.workers > 0;
	o.dirs = p->dirs.at;
	o.n_dirs = p->dirs.n;
	o.pool = pool =
		o.shares_disk && hints.shares_files ? find_pool(p) : NULL;
	rv = store_open(&p->store, &o, err);
	free(pool);
	if (rv)
		return rv;
	cache_dirs_save(&p->dirs, p->env, CACHE_DIRS_OPEN);
	if (hints.workers && !hints.interrupted_ms)
		check_room_of_job(p);
	return 0;
}

/* Programs of all local users need the socket for short-circuit reads, and
 * authenticate on it.  They must not open the lock file, since holding it would
 * keep the next worker from starting.  Create other files here with mode 0600.
 */
static void expose_socket(const char *dir)
{
	char *lock = mem_printf("%s/lock", dir);
	struct stat st;

	if (chmod(lock, 0600) < 0 || stat(dir, &st) < 0 ||
	    ((st.st_mode & 07777) == 0700 && chmod(dir, 0711) < 0))
		log_warn("other users may not reach the worker's socket",
			 "dir=%s error=\"%s\"", dir, err_text(-errno));
	free(lock);
}

/* Its socket, then what is configured, or a loopback port of the kernel's. */
static void list_addresses(struct worker_process *p)
{
	char **configured = p->env->config->worker_listen;
	unsigned n = 0;

	expose_socket(p->env->dir);
	p->socket = mem_printf("unix:%s/sock", p->env->dir);
	p->listen[n++] = p->socket;
	while (configured && *configured && n < LISTEN_MAX)
		p->listen[n++] = *configured++;
	if (n == 1)
		p->listen[n++] = "127.0.0.1:0";
	p->listen[n] = NULL;
}

/* Ports stay on loopback until they are configured, so this only warns. */
static void check_reachable(const struct worker_process *p)
{
	const char *const *master = p->env->masters;
	const char *address;
	char *text;

	for (unsigned i = 0; (address = worker_address(p->worker, i)); i++)
		if (!address_is_unix(address) && !address_is_loopback(address))
			return;
	while (*master &&
	       (address_is_unix(*master) || address_is_loopback(*master)))
		master++;
	if (!*master)
		return;
	text = mem_printf(
		"this worker listens only on loopback, so the master at %s and "
		"other hosts cannot reach it; set worker.listen=0.0.0.0:%d",
		*master, ADDRESS_WORKER_PORT);
	log_warn("other hosts cannot reach this worker", "why=\"%s\"", text);
	role_warn(p->env, text);
	free(text);
}

static void say_ready(struct worker_process *p)
{
	char *line, *longer;
	const char *a;
	unsigned i;

	if (p->ready)
		return;
	p->ready = true;
	loop_timer_stop(&p->patience);
	line = mem_str("");
	for (i = 0; (a = worker_address(p->worker, i)); i++) {
		longer = mem_printf("%s%sworker=%s", line, i ? " " : "", a);
		free(line);
		line = longer;
	}
	if (p->http.http) {
		longer = mem_printf("%s worker.http=%s", line,
				    http_address(p->http.http));
		free(line);
		line = longer;
	}
	role_ready(p->env, line);
	free(line);
}

/* What is cached is served without a master too. */
static void on_no_master(struct timer *t)
{
	struct worker_process *p =
		container_of(t, struct worker_process, patience);

	role_warn_no_master(p->env, "worker", &p->unheard);
	say_ready(p);
}

/* One that never will be of use ends at once.  Who was told that it is ready
 * finds the reason in the log. */
static void on_unheard(void *owner, int code, const struct err *err)
{
	struct worker_process *p = owner;

	p->unheard = *err;
	if (p->refused || p->stopping ||
	    !role_is_refused(p->env, code, &p->unheard))
		return;
	p->refused = true;
	log_error("the masters refuse to register this worker", "why=\"%s\"",
		  p->unheard.msg);
	if (p->ready)
		return;
	p->stopping = true;
	p->status = EXIT_FAILURE;
	loop_timer_stop(&p->patience);
	worker_stop(p->worker, on_stopped, p);
}

static void on_registered(void *owner)
{
	struct worker_process *p = owner;

	p->refused = false;
	p->registered = true;
	identity_note_registered(&p->self);
	say_ready(p);
}

static void on_refusing(void *owner, bool refuses)
{
	static const char why[] =
		"the master belongs to another cluster than this worker's "
		"data: start the master with its own state directory, or with "
		"--restore; a restart of this worker joins the new cluster, "
		"which empties its cache";
	const struct worker_process *p = owner;

	role_fault_set(p->env->dir, refuses ? why : NULL);
	if (refuses)
		log_error("the worker refuses a master", "why=\"%s\"", why);
}

static bool renew_uuid(void *owner)
{
	struct worker_process *p = owner;

	if (identity_renew(&p->self, &p->unheard)) {
		log_error("cannot give this clone its own identity",
			  "error=\"%s\"", p->unheard.msg);
		return false;
	}
	log_warn("the state directory is a copy of another worker's",
		 "dir=%s effect=\"this worker gets a new ID\"", p->env->dir);
	return true;
}

static struct workpool *mount_pool(void *owner, uint32_t mount)
{
	struct worker_process *p = owner;

	return ufs_threads_for(&p->ufs_threads, mount);
}

static int start(struct worker_process *p, struct err *err)
{
	struct worker_options o = {
		.loop = p->loop,
		.store = p->store,
		.identity = &p->identity,
		.login = p->env->login,
		.masters = p->env->masters,
		.listen = p->listen,
		.advertise =
			(const char *const *)p->env->config->worker_advertise,
		.uuid = p->self.uuid,
		.lineage = &p->self.lineage,
		.renew_uuid = renew_uuid,
		.host = p->host,
		.pool = p->ufs_threads.common,
		.fetch_loops = p->data_loops,
		.mount_pool = mount_pool,
		.own = p->own,
		.info_dir = p->env->dir,
		.info_disk = p->env->config->metadata_cache_disk,
		.memory = p->memory,
		.scan_rate = p->env->config->worker_scan_rate,
		.zone = p->env->config->worker_zone,
		.restart_ms = p->env->config->worker_restart_grace,
		.local_replicas = strcmp(p->env->config->worker_local_replicas,
					 "on") == 0,
		.lanes = p->loops > LANES_LEAST ? p->loops : LANES_LEAST,
		.registered = on_registered,
		.unheard = on_unheard,
		.refusing = p->is_job ? NULL : on_refusing,
		.owner = p,
	};

	loop_uv_update_clock(p->loop); /* Opening the store can take minutes. */
	o.spill_dir = p->spill_dir = mem_printf("%s/spills", p->env->dir);
	p->identity.role = RPC_WORKER;
	p->identity.key = p->env->login->key;
	p->identity.credential = p->env->login->credential;
	p->identity.clear_payloads =
		strcmp(p->env->config->worker_encrypt_contents, "off") == 0;
	p->own[0] = p->env->state_dir;
	list_addresses(p);
	return worker_start(&p->worker, &o, err);
}

static void on_spills_changed(void *owner, bool running)
{
	const struct worker_process *p = owner;

	stop_spill_lock_set(p->spill_lock, running);
}

static void watch_spills(struct worker_process *p)
{
	p->spill_lock = stop_spill_lock_open(p->env->state_dir);
	if (p->spill_lock < 0)
		log_warn("cannot create the spill lock",
			 "dir=%s error=\"%s\" effect=\"%s\"", p->env->dir,
			 err_text(p->spill_lock),
			 "a handover will abort uploads of files that are "
			 "larger than the cache");
	p->worker->drafts.spills.on_change = on_spills_changed;
	p->worker->drafts.spills.owner = p;
}

static void close_all(struct worker_process *p)
{
	loop_timer_stop(&p->patience);
	http_admin_loop_ended(&p->http);
	if (p->all_stopped)
		ufs_threads_close(&p->ufs_threads);
	if (p->data_loops && !p->all_stopped) /* Its reads use the store. */
		loop_pool_stop(p->data_loops);
	store_close(p->store);
	cache_dirs_save(&p->dirs, p->env,
			role_phase() == ROLE_RESTARTING ? CACHE_DIRS_HANDED_OVER
							: CACHE_DIRS_STOPPED);
	if (p->all_stopped)
		worker_free(p->worker);
	/* worker_free() needs them, and exit() frees the state of OpenSSL. */
	if (p->data_loops && p->all_stopped)
		loop_pool_stop(p->data_loops);
	buffer_pool_stop();
	http_admin_stop(&p->http);
	watch_free(p->signals);
	close(p->signal_fd);
}

static void share_memory(const struct worker_process *p)
{
	const struct memory_taker taker =
		job_share_of(p->worker, p->env->config->memory_limit != 0);

	memory_ledger_start(p->loop, &taker);
}

int worker_main(const struct role_env *env)
{
	struct worker_process *p = mem_alloc(sizeof(*p));
	struct err err;
	int rv;

	p->env = env;
	this_host_name(env->config, p->host);
	raise_limits();
	list_init(&p->finish.link);
	/* After a restart, a request is from a stop that waits for this
	 * process. */
	if (!env->starts)
		stop_files_clear(env->state_dir);
	role_fault_set(env->dir, NULL);
	rv = open_signals(p, &err);
	if (!rv)
		rv = open_loop(p, &err);
	if (!rv)
		rv = start_http(p, &err);
	if (!rv)
		rv = open_store(p, &err);
	if (!rv)
		rv = identity_load(&p->self, env->dir, p->host, &err);
	if (!rv)
		rv = start(p, &err);
	if (rv) {
		log_error("cannot start the worker", "error=\"%s\"", err.msg);
		http_admin_stop(&p->http);
		return EXIT_FAILURE;
	}
	watch_spills(p);
	check_reachable(p);
	loop_timer_start(p->loop, &p->patience, READY_MS, on_no_master);
	share_memory(p);
	loop_uv_run(p->loop);
	memory_ledger_stop();
	close_all(p);
	/* The process ends: what is left is the system's to free. */
	return p->status;
}
