/* The process of a master: its loops, its disk, its signals. */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "http/admin.h"
#include "launch/role.h"
#include "launch/run_hints.h"
#include "launch/signals.h"
#include "master/events/events.h"
#include "master/health/fitness.h"
#include "master/journal/arena.h"
#include "master/journal/backup.h"
#include "master/journal/raft_disk.h"
#include "master/journal/raft_format.h"
#include "master/journal/restore.h"
#include "master/leftovers/leftovers.h"
#include "master/master.h"
#include "master/metadata/storage_threads.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/timeout.h"
#include "runtime/loop/watch.h"
#include "runtime/memory/memory.h"
#include "runtime/memory/memory_ledger.h"
#include "runtime/network/address.h"
#include "runtime/network/this_host.h"
#include "runtime/report/audit.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/clock.h"
#include "runtime/system/rlimits.h"
#include "security/login.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"
#include "runtime/report/log_writer.h"

#define ARENA_USUAL (UINT64_C(32) << 30) /* address space; sparse */
#define ARENA_MOST  (UINT64_C(4) << 40)
#define ARENA_LEAST (UINT64_C(512) << 20)
#define LISTEN_MAX  16
#define AUDIT_MS    2000 /* for its last lines */
/* With others; then it is ready without a leader. */
#define READY_MS timeout_scaled(3000)

/* The limit in place of READY_MS if master_expects_leader(). */
#define CATCH_UP_MS timeout_scaled(15000)

/* After SIGTERM: the time for a worker to say that it stops too, if there are
 * changes to persist. */
#define LINGER_MS      timeout_scaled(3000)
#define LINGER_POLL_MS 300

/* For a restart: the time to transfer leadership and answer the calls in
 * flight.  Clients retry the rest, and the journal is durable at any time. */
#define RESTART_MS timeout_scaled(500)
/* Before that: the time for pending persist operations to finish. */
#define FINISH_MS      500
#define FINISH_POLL_MS 2
#define RELOAD_MS      1000 /* between reads of the key files */

struct process {
	const struct role_env *env;
	struct loop *loop, *ufs_loop;
	struct workpool *ufs_thread; /* runs ufs_loop */
	struct workpool *ufs_pool, *checkpoint_pool, *arena_pool;
	struct task ufs_task, ufs_stop;
	struct workpool *key_pool; /* reads the key files */
	struct task reload;
	struct timer reload_timer;
	struct raft_disk *disk;
	char *raft_dir, *members_file, *workers_file, *answers_file;
	char *times_file;
	struct checkpoints *checkpoints;
	struct arena arena;
	char host[THIS_HOST_SIZE];
	char *socket;
	const char *listen[LISTEN_MAX + 1];
	const char *own[2];
	const char **seeds; /* master.join, then master.addresses */
	struct master *master;
	struct audit *audit;
	struct http_admin http;
	struct events events;
	struct timer patience; /* with masters that do not answer */
	unsigned waited_ms;    /* for that timer, in total */
	struct err unheard;
	int signal_fd;
	struct watch *signals;
	bool said_ready, stopping;
	struct timer
		linger; /* from SIGTERM to the stop, for stopping workers */
	unsigned lingered_ms; /* of that time, while no worker was stopping */
	struct timer
		restart; /* delays and then limits the stop for a restart */
	uint64_t finish_until_ms;
	int status;
};

static uint64_t wall_ms(void *)
{
	return clock_wall_ms();
}

/* The end. */

static void on_stopped(void *owner, bool clean)
{
	struct process *p = owner;

	if (!clean) {
		log_warn("a storage did not respond", "effect=\"%s\"",
			 "exiting without waiting for it");
		audit_close(p->audit, AUDIT_MS);
		role_exit(p->status);
	}
	loop_uv_stop(p->loop);
}

static void stop(struct process *p, int status)
{
	if (p->stopping)
		return;
	p->stopping = true;
	p->status = status;
	loop_timer_stop(&p->linger);
	events_stop(&p->events);
	master_end(p->master, on_stopped, p);
}

/* Workers that got SIGTERM together with the master need it to persist. */
static void on_linger(struct timer *t)
{
	struct process *p = container_of(t, struct process, linger);
	const enum master_need need = master_need(p->master);

	if (need != MASTER_NEEDED)
		p->lingered_ms += LINGER_POLL_MS;
	if (need == MASTER_UNNEEDED ||
	    (need == MASTER_MAY_BE_ASKED && p->lingered_ms >= LINGER_MS / 3) ||
	    (need == MASTER_MAY_BE_NEEDED && p->lingered_ms >= LINGER_MS)) {
		stop(p, EXIT_SUCCESS);
		return;
	}
	role_delay_stop(p->env);
	loop_timer_start(p->loop, &p->linger, LINGER_POLL_MS, on_linger);
}

static void on_restart_timeout(struct timer *t)
{
	struct process *p = container_of(t, struct process, restart);

	audit_close(p->audit, RESTART_MS);
	role_exit(EXIT_SUCCESS);
}

/* The next leader delays the operations that it inherits until their fencing
 * leases have expired.  So they get a moment to finish, while we still serve.
 */
static void on_finish_poll(struct timer *t)
{
	struct process *p = container_of(t, struct process, restart);

	if (p->stopping)
		return;
	if (!master_drain_persisting(p->master) &&
	    loop_now_ms(p->loop) < p->finish_until_ms) {
		loop_timer_start(p->loop, t, FINISH_POLL_MS, on_finish_poll);
		return;
	}
	loop_timer_start(p->loop, t, RESTART_MS, on_restart_timeout);
	stop(p, EXIT_SUCCESS);
}

static void begin_to_restart(struct process *p)
{
	if (p->finish_until_ms || role_phase() != ROLE_RESTARTING)
		return;
	p->finish_until_ms = loop_now_ms(p->loop) + FINISH_MS;
	on_finish_poll(&p->restart);
}

static void on_signal(void *owner, int fd, unsigned)
{
	const int number = role_next_signal(fd);
	struct process *p = owner;

	if (!number)
		return;
	log_info("master stopping", "signal=%d", number);
	if (number == ROLE_RESTART_SIGNAL) {
		begin_to_restart(p);
		return;
	}
	/* Whoever signals all processes causes a second signal by the
	 * supervisor, which is no sign of impatience. */
	if (!list_empty(&p->linger.link) && p->env->ctl_fd >= 0)
		return;
	if (!p->stopping && list_empty(&p->linger.link) &&
	    master_need(p->master) != MASTER_UNNEEDED)
		loop_timer_start(p->loop, &p->linger, LINGER_POLL_MS,
				 on_linger);
	else
		stop(p, EXIT_SUCCESS);
}

static void on_broken(void *, const struct err *err)
{
	log_error("master cannot continue", "error=\"%s\"", err->msg);
	log_drain();
	_exit(EXIT_FAILURE);
}

/* The beginning. */

static int health(void *owner, struct err *err)
{
	struct process *p = owner;

	return p->master
		       ? master_health(p->master, err)
		       : err_set(err, -EAGAIN, "the master is still starting");
}

static enum http_state probe_state(void *owner, struct err *why)
{
	const struct process *p = owner;

	if (p->stopping || role_phase() > ROLE_SERVING)
		return HTTP_DRAINING;
	if (master_readiness(p->master, why) == 0)
		return HTTP_READY;
	return p->said_ready ? HTTP_UNREADY : HTTP_STARTING;
}

static int start_http(struct process *p, struct err *err)
{
	int rv = events_open(&p->events, p->loop,
			     p->env->config->master_events_key_file, &p->http,
			     err);

	if (rv)
		return rv;
	if (strcmp(p->env->config->master_http_mount_paths, "on") == 0)
		metrics_reveal_mount_paths();
	p->http.health = health;
	p->http.state = probe_state;
	p->http.owner = p;
	p->http.tls = (struct http_tls_options){ p->env->config, "master.http",
						 p->env->starts > 0 };
	return http_admin_start(&p->http, p->loop, p->env->config->master_http,
				err);
}

static char *ready_line(const struct process *p)
{
	char *line = mem_str(""), *longer;
	const char *a;
	unsigned i;

	for (i = 0; (a = master_address(p->master, i)); i++) {
		longer = mem_printf("%s%smaster=%s", line, i ? " " : "", a);
		free(line);
		line = longer;
	}
	if (p->http.http) {
		longer = mem_printf("%s master.http=%s", line,
				    http_address(p->http.http));
		free(line);
		line = longer;
	}
	return line;
}

static void say_ready(struct process *p)
{
	char *line;

	loop_timer_stop(&p->patience);
	if (p->said_ready)
		return;
	p->said_ready = true;
	line = ready_line(p);
	role_ready(p->env, line);
	free(line);
}

static void on_ready(void *owner, int code, const struct err *err)
{
	struct process *p = owner;
	struct err why;

	if (code) {
		why = *err;
		role_is_refused(p->env, code, &why);
		log_error("master not started", "error=\"%s\"", why.msg);
		stop(p, EXIT_FAILURE);
		return;
	}
	say_ready(p);
}

/* Until then it has to join again if it is started again. */
static void on_tree(void *owner)
{
	struct process *p = owner;

	raft_disk_joined(p->disk);
}

static bool has_space(void *owner)
{
	const struct process *p = owner;

	return raft_disk_can_start(p->disk);
}

static void on_waits(void *owner, const struct err *err)
{
	struct process *p = owner;

	p->unheard = *err;
}

/* Most of the others may just not have been started yet. */
static void on_no_leader(struct timer *t)
{
	struct process *p = container_of(t, struct process, patience);
	struct err err;
	char *what;

	p->waited_ms += READY_MS;
	if (master_is_alone(p->master) || /* its log is long */
	    (p->waited_ms < CATCH_UP_MS && master_expects_leader(p->master))) {
		loop_timer_start(p->loop, t, READY_MS, on_no_leader);
		return;
	}
	if (master_health(p->master, &err) == 0) {
		role_warn(p->env, "this master is still catching up and cannot "
				  "vote yet; `acached admin quorum` shows the "
				  "progress");
		say_ready(p);
		return;
	}
	what = mem_printf(
		"there is no leader yet, this master keeps trying%s%s",
		p->unheard.msg[0] ? ": " : "", p->unheard.msg);
	log_warn("there is no leader yet", "error=\"%s\"", p->unheard.msg);
	role_warn(p->env, what);
	free(what);
	say_ready(p);
}

static ssize_t run_ufs_loop(struct task *t)
{
	struct process *p = container_of(t, struct process, ufs_task);

	loop_uv_run(p->ufs_loop);
	/* A closed storage may still be cancelling the pages that it fetched
	 * ahead. */
	while (loop_turn(p->ufs_loop))
		continue;
	return 0;
}

static void on_nothing(struct task *)
{
}

static void on_ufs_stop(struct task *t)
{
	loop_uv_stop(container_of(t, struct process, ufs_stop)->ufs_loop);
}

static int open_signals(struct process *p, struct err *err)
{
	p->signal_fd = signals_open(ROLE_RESTART_SIGNAL);
	if (p->signal_fd < 0)
		return err_set(err, -errno, "signalfd: %m");
	return 0;
}

/* Nobody is served while a turn lasts. */
static void on_turn(void *, uint64_t wall_us, uint64_t cpu_us)
{
	metric_observe_us(METRIC_turn_us, wall_us);
	metric_observe_us(METRIC_turn_cpu_us, cpu_us);
	if (wall_us > metric_value(METRIC_longest_turn_us))
		metric_set(METRIC_longest_turn_us, wall_us);
	if (cpu_us > metric_value(METRIC_longest_cpu_us))
		metric_set(METRIC_longest_cpu_us, cpu_us);
}

static int open_loops(struct process *p, struct err *err)
{
	int rv;

	p->loop = loop_uv_new();
	p->ufs_loop = loop_uv_new();
	transport_real_init(p->loop);
	loop_uv_measure(p->loop, on_turn, p);
	p->signals = watch_new(p->loop, p->signal_fd, on_signal, p);
	watch_set(p->signals, WATCH_READ);
	rv = workpool_new(&p->checkpoint_pool, "checkpoint", 1);
	if (!rv)
		rv = workpool_new(&p->arena_pool, "arena", 1);
	if (!rv)
		rv = workpool_new(&p->key_pool, "keys", 1);
	if (!rv)
		rv = storage_threads_start(&p->ufs_pool);
	if (!rv)
		rv = workpool_new(&p->ufs_thread, "ufs-loop", 1);
	if (rv)
		return err_set(err, rv, "cannot start threads: %s",
			       err_text(rv));
	workpool_submit(p->ufs_thread, p->loop, &p->ufs_task, run_ufs_loop,
			on_nothing);
	return 0;
}

/* What is served by workers goes on meanwhile. */
static void wait_for_room(struct process *p, const struct err *room)
{
	char *what = mem_printf("%s; waiting for free space", room->msg);

	log_warn("no disk space for the journal", "error=\"%s\"", room->msg);
	role_warn(p->env, what);
	free(what);
}

/* Returns the key that made the backup, or any key if none did. */
static const uint8_t *key_of_backup(const struct keyring *ring,
				    const char *file)
{
	struct backup b;

	for (unsigned i = 1; i < ring->n; i++) {
		const int fd = backup_open(&b, file, ring->keys[i], NULL);

		if (fd >= 0) {
			close(fd);
			return ring->keys[i];
		}
	}
	return keyring_oldest(ring);
}

static struct storage_env storage_env_of(struct process *p)
{
	p->own[0] = p->env->state_dir;
	return (struct storage_env){ .ufs_loop = p->ufs_loop,
				     .pool = p->ufs_pool,
				     .open = storage_threads_open,
				     .own = p->own };
}

/* The master's loop must not run yet, so the requests get another one. */
static int compare_backup(void *owner, struct namespace *ns,
			  schema_bytes versions, uint32_t format,
			  struct err *err)
{
	struct process *p = owner;
	struct storage_env env = storage_env_of(p);
	struct mounts mounts;
	int rv;

	env.loop = loop_uv_new();
	mounts_init(&mounts, &env, p->env->login->key);
	mounts.credential = p->env->login->credential;
	rv = leftovers_of_backup(ns, versions, format, p->env->dir, wall_ms(p),
				 &mounts, err);
	mounts_end(&mounts);
	loop_uv_free(env.loop);
	return rv;
}

static int restore_backup(struct process *p, struct err *err)
{
	struct restore r = {
		.file = p->env->restore,
		.raft_dir = p->raft_dir,
		.checkpoints = p->checkpoints,
		.arena_size = p->arena.size,
		.compare = compare_backup,
		.owner = p,
	};
	struct keyring ring;
	int rv;

	if (!r.file)
		return restore_check(r.raft_dir, err);
	credential_keys(p->env->login->credential, &ring);
	r.key = key_of_backup(&ring, r.file);
	rv = restore(&r, err);
	keyring_wipe(&ring);
	return rv;
}

/* raft's files lie by themselves. */
static int open_raft(struct process *p, struct err *err)
{
	const char *dir = p->raft_dir;
	int rv = restore_backup(p, err);

	if (rv)
		return rv;
	p->members_file = mem_printf("%s/members", p->env->dir);
	p->times_file = mem_printf("%s/server-times", p->env->dir);
	p->answers_file = mem_printf("%s/answers", p->env->dir);
	p->workers_file = mem_printf("%s/workers", p->env->dir);
	if (mkdir(dir, 0700) < 0 && errno != EEXIST)
		return err_set(err, -errno, "%s: %m", dir);
	rv = raft_disk_open(&p->disk, p->loop, dir, err);
	if (!rv && raft_disk_room(p->disk)->code)
		wait_for_room(p, raft_disk_room(p->disk));
	return rv;
}

/* Twice the host's memory, so that the namespace never reaches the end.  It
 * would then refuse records that a master on a larger host applies. */
static uint64_t arena_size_wanted(void)
{
	const uint64_t memory = memory_limit("");
	uint64_t size = ARENA_USUAL;

	while (size / 2 < memory && size < ARENA_MOST)
		size *= 2;
	return size;
}

/* As much of that as the system's limits let us have.  A quarter of the address
 * space is left for the heap and the threads. */
static int map_arena(struct process *p, struct err *err)
{
	const uint64_t wanted = arena_size_wanted();
	const uint64_t space = rlimits_address_space();
	uint64_t size = wanted;
	int rv;

	while (size > space - space / 4 && size > ARENA_LEAST)
		size /= 2;
	rv = arena_map(&p->arena, size, err);
	while (rv == -ENOMEM && size > ARENA_LEAST) {
		size /= 2;
		rv = arena_map(&p->arena, size, err);
	}
	if (!rv && size < wanted)
		log_warn("the namespace's size is limited by the address "
			 "space; raise ulimit -v",
			 "namespace_bytes_max=%" PRIu64, size);
	if (!rv)
		arena_populate(&p->arena, p->arena_pool, p->loop);
	return rv;
}

/* Whether there are masters on several hosts. */
static bool names_other_hosts(char **masters)
{
	const char *first = NULL;
	size_t len = 0;

	for (; *masters; masters++) {
		if (strncmp(*masters, "unix:", 5) == 0)
			continue;
		if (first && strncmp(*masters, first, len + 1) != 0)
			return true;
		first = *masters;
		len = (size_t)(strrchr(first, ':') - first);
	}
	return false;
}

/* Whether this master begins a cluster, joins one, or goes on. */
static int choose_cluster(struct process *p, struct err *err)
{
	const struct raft_member *member = raft_disk_member(p->disk);
	const struct config *c = p->env->config;

	if (member->empty && p->env->alone)
		return err_set(
			err, -ENOENT,
			"%s contains no master state, so this master cannot "
			"continue alone",
			p->env->dir);
	if (!member->empty)
		return p->env->bootstrap && p->env->starts == 0
			       ? err_set(err, -EEXIST,
					 "%s already contains master state: "
					 "start it without --bootstrap",
					 p->env->dir)
			       : 0;
	if (*c->master_join && !p->env->bootstrap)
		return raft_disk_join(p->disk, err);
	if (member->joins)
		return err_set(
			err, -EINVAL,
			"this master has not finished joining a cluster: "
			"start it with --join");
	if (names_other_hosts(c->master_addresses) && !p->env->bootstrap)
		return err_set(err, -EINVAL,
			       "master.addresses names several masters, and "
			       "this one has no state: start one of them with "
			       "--bootstrap and the others with --join");
	return 0;
}

static int open_disk(struct process *p, struct err *err)
{
	int rv = map_arena(p, err);

	p->raft_dir = mem_printf("%s/raft", p->env->dir);
	if (!rv)
		rv = raft_format_check_files(p->raft_dir, err);
	if (!rv) /* in memory, so that a slow or full disk does not matter */
		rv = raft_format_check_library("/dev/shm", err);
	if (!rv)
		rv = checkpoints_open(&p->checkpoints, p->env->dir, err);
	if (!rv)
		rv = open_raft(p, err);
	return rv ? rv : choose_cluster(p, err);
}

/* Its socket, then what is configured, or a loopback port of the kernel's. */
static void list_addresses(struct process *p)
{
	char **configured = p->env->config->master_listen;
	unsigned n = 0;

	p->socket = mem_printf("unix:%s/sock", p->env->dir);
	p->listen[n++] = p->socket;
	while (configured && *configured && n < LISTEN_MAX)
		p->listen[n++] = *configured++;
	if (n == 1)
		p->listen[n++] = "127.0.0.1:0";
	p->listen[n] = NULL;
}

/* The Unix sockets in master.addresses are left out: they lead to this host. */
static const char **list_seeds(const struct config *c)
{
	const char **seeds;
	size_t n = 0;
	char **a;

	for (a = c->master_join; *a; a++)
		n++;
	for (a = c->master_addresses; *a; a++)
		n++;
	seeds = mem_array(n + 1, sizeof(*seeds));
	n = 0;
	for (a = c->master_join; *a; a++)
		seeds[n++] = *a;
	for (a = c->master_addresses; *a; a++)
		if (!address_is_unix(*a))
			seeds[n++] = *a;
	seeds[n] = NULL;
	return seeds;
}

static ssize_t reload_keys(struct task *t)
{
	const struct process *p = container_of(t, struct process, reload);

	credential_reload(p->env->login->credential);
	return 0;
}

static void on_reload_timer(struct timer *t);

static void on_keys_reloaded(struct task *t)
{
	struct process *p = container_of(t, struct process, reload);
	struct keyring ring;
	const bool has_key = credential_keys(p->env->login->credential, &ring);
	struct err err;

	keyring_wipe(&ring);
	if (p->stopping)
		return;
	loop_timer_start(p->loop, &p->reload_timer, RELOAD_MS, on_reload_timer);
	if (has_key)
		return;
	err_set(&err, -ENOKEY,
		"the cluster key in %s was retired: copy the current key file "
		"to this host",
		p->env->key_file);
	on_broken(p, &err);
}

static void on_reload_timer(struct timer *t)
{
	struct process *p = container_of(t, struct process, reload_timer);

	workpool_submit(p->key_pool, p->loop, &p->reload, reload_keys,
			on_keys_reloaded);
}

static unsigned durable_of_config(const struct config *c)
{
	if (!strcmp(c->sources[CONFIG_AT_replication_durable].where, "default"))
		return DURABLE_UNSET;
	if (!strcmp(c->replication_durable, "auto"))
		return DURABLE_AUTO;
	return (unsigned)(c->replication_durable[0] - '0');
}

static void start(struct process *p)
{
	const struct raft_member *member = raft_disk_member(p->disk);
	const struct config *c = p->env->config;
	const char *const *join = (const char *const *)c->master_join;
	struct master_options o = {
		.loop = p->loop,
		.storage = storage_env_of(p),
		.pool = p->checkpoint_pool,
		.io = raft_disk_io(p->disk),
		.member = member->id,
		.has_address = *c->master_listen != NULL,
		.empty = member->empty && !member->joins,
		.join = *join ? join : NULL,
		.joins = member->joins,
		.alone = p->env->alone && p->env->starts == 0,
		.checkpoints = p->checkpoints,
		.raft_dir = p->raft_dir,
		.members_file = p->members_file,
		.answers_file = p->answers_file,
		.times_file = p->times_file,
		.workers_file = p->workers_file,
		.arena = &p->arena,
		.block_size = c->block_size.bytes,
		.newest_format = true,
		.root_uri = p->env->ufs,
		.restarted = p->env->starts > 0,
		.key = p->env->login->key,
		.credential = p->env->login->credential,
		.credential_life_ms = c->cluster_credential_life,
		.credential_grace_ms = c->cluster_credential_grace,
		.listen = p->listen,
		.advertise = (const char *const *)c->master_advertise,
		.host = p->host,
		.forget_workers_ms = c->master_forget_workers_after,
		.negative_ttl_ms = c->master_negative_ttl,
		.memory_limit =
			memory_for_namespace(c->master_memory_limit, ""),
		.memory_ceiling =
			memory_namespace_ceiling(c->master_memory_limit, ""),
		.durable = durable_of_config(c),
		.audit = p->audit,
		.owner = p,
		.wall_ms = wall_ms,
		.thread_use = fitness_thread_use,
		.ready = on_ready,
		.has_tree = on_tree,
		.has_space = has_space,
		.waits = on_waits,
		.broken = on_broken,
	};
	struct run_hints hints = { 0 };

	run_hints_read(p->env->state_dir, &hints);
	o.most_workers = hints.workers;
	o.syncs_new_mounts =
		!hints.workers && !getenv("ACACHED_TEST_NO_AUTO_SYNC");
	o.storage.is_job = hints.workers != 0;
	if (hints.workers)
		o.leftovers =
			leftovers_new(p->env->state_dir, hints.interrupted_ms);
	else
		o.backups = leftovers_new_for_backups(p->env->dir);
	memcpy(o.uuid, member->uuid, sizeof(o.uuid));
	raft_disk_on_failure(p->disk, on_broken, p);
	this_host_name(p->env->config, p->host);
	list_addresses(p);
	o.seeds = p->seeds = list_seeds(c);
	/* master.join may name only this master's own predecessor. */
	if (o.join && o.joins)
		o.join = o.seeds;
	p->master = master_start(&o);
	p->events.master = p->master;
	loop_uv_update_clock(p->loop);
	loop_timer_start(p->loop, &p->patience, READY_MS, on_no_leader);
	loop_timer_start(p->loop, &p->reload_timer, RELOAD_MS, on_reload_timer);
}

static void close_all(struct process *p)
{
	http_admin_loop_ended(&p->http);
	audit_close(p->audit, AUDIT_MS);
	loop_post(p->ufs_loop, &p->ufs_stop, on_ufs_stop);
	workpool_close(p->ufs_thread);
	storage_threads_stop();
	workpool_close(p->checkpoint_pool);
	workpool_close(p->arena_pool);
	workpool_close(p->key_pool);
	watch_free(p->signals);
	close(p->signal_fd);
	raft_disk_close(p->disk);
	checkpoints_close(p->checkpoints);
	http_admin_stop(&p->http);
	events_close(&p->events);
	free(p->socket);
	free(p->seeds);
	free(p->raft_dir);
	free(p->members_file);
	free(p->answers_file);
	free(p->times_file);
	free(p->workers_file);
}

int master_main(const struct role_env *env)
{
	struct process *p = mem_alloc(sizeof(*p));
	struct err err;
	int rv, status;

	p->env = env;
	/* libuv's own pool writes raft's log; set before there are threads. */
	setenv("UV_THREADPOOL_SIZE", "16", 0);
	list_init(&p->linger.link);
	list_init(&p->restart.link);
	rv = open_signals(p, &err);
	if (!rv)
		rv = open_loops(p, &err);
	if (!rv)
		rv = start_http(p, &err);
	if (!rv)
		rv = open_disk(p, &err);
	if (rv) {
		log_error("master not started", "error=\"%s\"", err.msg);
		http_admin_stop(&p->http);
		return EXIT_FAILURE;
	}
	p->audit = role_open_audit(env, "master");
	start(p);
	memory_ledger_start(p->loop, NULL);
	loop_uv_run(p->loop);
	memory_ledger_stop();
	close_all(p);
	status = p->status;
	free(p);
	return status;
}
