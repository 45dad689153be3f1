/*
 * The fuse role: one process that serves one mountpoint, the supervisor's next
 * child after it dies.
 *
 * It ends by _exit() only: no destructor may unmount, or close what the next
 * process goes on with.
 */

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/amount.h"
#include "base/mem.h"
#include "client/operations.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/coherence/tail.h"
#include "fuse/dataset/dataset.h"
#include "fuse/entries/entries.h"
#include "fuse/fs.h"
#include "fuse/metadata/outside_links.h"
#include "fuse/metadata/root_squash.h"
#include "fuse/session/receivers.h"
#include "fuse/write/deferred.h"
#include "fuse/write/warned.h"
#include "fuse/write/writable.h"
#include "fuse/write/write_handle.h"
#include "http/admin.h"
#include "launch/closed_files.h"
#include "launch/fuse_mount.h"
#include "launch/open_writes.h"
#include "launch/private_mount.h"
#include "launch/role.h"
#include "launch/signals.h"
#include "rpc/server.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/timeout.h"
#include "runtime/loop/watch.h"
#include "runtime/memory/buffer.h"
#include "runtime/memory/job_memory.h"
#include "runtime/memory/memory.h"
#include "runtime/memory/memory_ledger.h"
#include "runtime/system/cores.h"
#include "runtime/system/kernel.h"
#include "runtime/threads/workpool_growing.h"
#include "security/login.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"
#include "runtime/report/log_writer.h"

enum {
	WAIT_MS = 30000, /* for a missing role */
	READY_MS = 3000, /* for a master, before it is ready without one */
	DRAIN_MS = 2000, /* then the next process is sent the rest again */
	RESTART_DRAIN_MS = 100,
	DRAIN_LOOK_MS = 2,
	PROGRESS_LOOK_MS = 100,
	DISK_THREADS_MIN = 4,
	DISK_THREADS_MAX = 128,
	MAX_GRANTS = 1 << 17,
};

/* The process. */
static struct server {
	const struct role_env *env;
	struct loop *loop;
	struct client *client;
	struct fs fs;
	struct fs_options fs_options;
	struct session *session;
	struct http_admin admin;
	struct rpc_server *rpc; /* what every process answers, nothing else */
	struct watch *signals;
	struct timer timer;
	uint64_t drain_until_ms;
	bool unmounted;
	struct timer progress;    /* of deferred commits during a stop */
	unsigned uncommitted;     /* their number, as last reported */
	struct cluster_call call; /* the first one to a master */
	struct timer patience;    /* with masters that do not answer it */
} server;

static void fail(const char *what, const struct err *err)
{
	log_error(what, "mountpoint=%s why=\"%s\"", server.env->mountpoint,
		  err->msg);
	log_drain();
	_exit(EXIT_FAILURE);
}

static void on_left(void *)
{
	struct pollfd device = { .fd = server.env->fuse_fd };

	/* SIGTERM may have come before we saw the mountpoint end. */
	if (server.fs_options.view.snapshot &&
	    (server.unmounted || poll(&device, 1, 0) > 0))
		snapshot_unlink(server.fs_options.view.snapshot);
	audit_opens_finish(server.fs_options.audit);
	log_drain();
	_exit(server.unmounted ? ROLE_EXIT_UNMOUNTED : EXIT_SUCCESS);
}

static void report_uncommitted(struct server *s)
{
	s->uncommitted = deferred_uncommitted(&s->fs.writes);
	closed_files_note(s->env->dir, (int)s->uncommitted);
}

/* A stop waits for as long as closed files are being committed. */
static void on_progress_look(struct timer *t)
{
	struct server *s = container_of(t, struct server, progress);

	if (deferred_uncommitted(&s->fs.writes) < s->uncommitted) {
		report_uncommitted(s);
		role_delay_stop(s->env);
	}
	loop_timer_start(s->loop, t, PROGRESS_LOOK_MS, on_progress_look);
}

/* `acached run` fails if a write is lost, even one whose close has failed:
 * shells and exiting processes ignore that error. */
static bool reports_all_losses(const struct server *s)
{
	return s->fs_options.env.o.writable && s->env->owned;
}

static void on_committed(void *writes)
{
	if (server.fs_options.env.o.async_close)
		report_uncommitted(&server);
	if (reports_all_losses(&server) && !server.uncommitted)
		closed_files_note(server.env->dir,
				  (int)write_handles_lost(writes));
	fs_leave(&server.fs, server.unmounted, on_left);
}

/* The supervisor ends a process that takes too long for this. */
static void leave(struct server *s)
{
	/* The successor resumes the writers, locks and leases.  A commit here
	 * would publish files that are only half written. */
	if (role_phase() == ROLE_RESTARTING && !s->unmounted) {
		prefetch_keep_pipes(s->fs.prefetch);
		audit_opens_finish(s->fs_options.audit);
		log_drain();
		_exit(EXIT_SUCCESS);
	}
	client_hurry_all(s->client);
	tails_stop(&s->fs.coherence);
	if (s->fs_options.env.o.async_close) {
		report_uncommitted(s);
		on_progress_look(&s->progress);
	}
	if (s->fs_options.env.o.writable)
		write_handles_finish(&s->fs.writes, s->unmounted, on_committed);
	else
		on_committed(&s->fs.writes);
}

/* What hangs for longer comes again to the next process, or was asked for by
 * programs on a mountpoint that goes away. */
static void on_drain(struct timer *t)
{
	struct server *s = container_of(t, struct server, timer);

	if (session_in_flight(s->session) == 0 ||
	    loop_now_ms(s->loop) >= s->drain_until_ms)
		leave(s);
	else
		loop_timer_start(s->loop, t, DRAIN_LOOK_MS, on_drain);
}

static void on_signal(void *owner, int fd, unsigned)
{
	struct server *s = owner;
	const int number = role_next_signal(fd);

	if (!number)
		return;
	if (!s->session)
		_exit(EXIT_SUCCESS);
	/* The mountpoint of a job ends with this stop, but a private namespace
	 * may keep it mounted until then. */
	s->unmounted |= s->env->owned && role_phase() == ROLE_STOPPING;
	log_info("draining", "in_flight=%u", session_in_flight(s->session));
	watch_set(s->signals, 0);
	session_stop(s->session);
	s->drain_until_ms =
		loop_now_ms(s->loop) +
		(number == ROLE_RESTART_SIGNAL ? RESTART_DRAIN_MS : DRAIN_MS);
	on_drain(&s->timer);
}

static bool on_request(void *owner, struct session *s, void *request,
		       size_t len)
{
	return squash_screen(&fs_from(owner)->view, s, request, len);
}

static void on_queue_empty(void *owner)
{
	pages_note_drained(&fs_from(owner)->coherence);
}

static void on_ended(void *)
{
	server.unmounted = true;
	watch_set(server.signals, 0);
	leave(&server);
}

/* Half of the descriptors for grants; the rest for connections and the like. */
static unsigned max_grants(void)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) || files.rlim_cur / 2 > MAX_GRANTS)
		return MAX_GRANTS;
	return (unsigned)(files.rlim_cur / 2);
}

/* Each thread keeps one read in flight to the disk.  Their buffers get the
 * eighth of the memory that prefetching and read-ahead leave. */
static unsigned max_disk_threads(const struct role_env *env)
{
	const uint64_t memory =
		memory_budget(env->config->memory_limit, "").mountpoint / 8;

	return (unsigned)least(DISK_THREADS_MIN + memory / SESSION_MAX_WRITE,
			       DISK_THREADS_MAX);
}

static struct rpc_identity fuse_identity(const struct server *s)
{
	return (struct rpc_identity){
		.role = RPC_FUSE,
		.key = s->env->login->key,
		.credential = s->env->login->credential,
	};
}

/* The masters of `acached run` and `acached mount` end with their job. */
static uint64_t leader_wait_ms(const struct role_env *env)
{
	return env->owned ? 0
			  : most(env->config->fuse_leader_wait, SHORT_WAIT_MS);
}

static void start_client(struct server *s)
{
	struct client_options o = {
		.masters = s->env->masters,
		.identity = fuse_identity(s),
		.login = s->env->login,
		.wait_ms = WAIT_MS,
		.leader_wait_ms = leader_wait_ms(s->env),
		.max_grants = max_grants(),
	};
	struct err err = { 0 };

	if (workpool_new_growing(&o.disk, "disk", DISK_THREADS_MIN,
				 max_disk_threads(s->env))) {
		err_set(&err, -EAGAIN, "cannot start threads");
		fail("cannot start", &err);
	}
	if (s->fs_options.view.snapshot)
		o.identity.joined =
			snapshot_cluster(s->fs_options.view.snapshot);
	s->client = client_new(s->loop, &o);
	s->fs_options.env.disk = o.disk;
	s->fs_options.env.client = s->client;
}

static void on_writes_asked(void *owner, int fd, unsigned)
{
	const struct server *s = owner;
	const struct list *all = &s->fs.view.nodes.all;
	uint64_t id = 0;

	for (struct list *l = all->next;
	     s->fs.writes.write_handles && l != all && !id; l = l->next) {
		const struct node *n = list_entry(l, struct node, link);

		if (!node_is_removed(n) &&
		    open_files_count(&s->fs.view.open, n->s.id).writers)
			id = n->s.version;
	}
	open_writes_answer(
		fd, &(struct open_writes){ id, s->fs.view.open.by_id.used });
}

static void listen_for_owner(struct server *s)
{
	const int fd = s->env->owned ? open_writes_listen(s->env->dir) : -1;

	if (fd >= 0)
		watch_set(watch_new(s->loop, fd, on_writes_asked, s),
			  WATCH_READ);
}

/* For acached admin: a mountpoint does well without it. */
static void start_rpc(struct server *s)
{
	const struct rpc_identity identity = fuse_identity(s);
	const struct rpc_service service = { .name = "mountpoint" };
	char *address = mem_printf("unix:%s/sock", s->env->dir);
	struct err err = { 0 };

	s->rpc = rpc_server_new(s->loop, &service, &identity);
	if (rpc_server_listen(s->rpc, address, NULL, &err))
		log_warn("cannot listen for commands", "why=\"%s\"", err.msg);
	free(address);
}

static void tell_ready(struct server *s)
{
	char *text = s->admin.http
			     ? mem_printf("mountpoint=%s fuse.http=%s",
					  s->env->mountpoint,
					  http_address(s->admin.http))
			     : mem_printf("mountpoint=%s", s->env->mountpoint);

	role_ready(s->env, text);
	free(text);
}

/* Whether `word` is one of those after -o. */
static bool has_option(const struct role_env *env, const char *word)
{
	const char *at = env->options ? env->options : "";
	size_t len;

	for (; *at; at += len + (at[len] == ',')) {
		len = strcspn(at, ",");
		if (len == strlen(word) && strncmp(at, word, len) == 0)
			return true;
	}
	return false;
}

static bool has_xattrs(const struct role_env *env)
{
	return (env->writable || has_option(env, "xattr") ||
		has_option(env, "acl")) &&
	       !has_option(env, "noxattr");
}

static struct mount_group mount_group_of(const struct role_env *env)
{
	struct mount_group g = { .writable = env->writable };

	g.is_set = env->options && fuse_mount_group(env->options, &g.gid);
	return g;
}

/* The group of -o mount_group is always admitted. */
static struct fs_closed closed_of(const struct role_env *env)
{
	const struct mount_group group = mount_group_of(env);
	struct fs_closed c = { 0 };

	if (env->options)
		c.mode = fuse_mount_closed(env->options, &c.gid);
	if (group.is_set)
		c = (struct fs_closed){ (c.mode | c.mode >> 3) & 7, group.gid };
	return c;
}

/* The memory file is empty until a process has served the mountpoint: till then
 * a snapshot is that of an earlier one. */
static void open_snapshot(struct server *s)
{
	char *file = mem_printf("%s/snapshot", s->env->dir);
	struct err err = { 0 };
	struct stat st;
	const bool anew = !fstat(s->env->memory_fd, &st) && st.st_size == 0;

	if (!has_option(s->env, "dataset")) {
		if (anew)
			unlink(file);
	} else if (snapshot_open(&s->fs_options.view.snapshot, file, anew,
				 &err)) {
		fail("cannot open the snapshot file for -o dataset", &err);
	}
	free(file);
}

/* Nodes that are written or followed stand for other versions than
 * their ids. */
static void start_nodes(struct server *s, struct fuse_lowlevel_ops *ops)
{
	struct err err = { 0 };

	if (view_load_nodes(&s->fs.view, &err))
		fail("cannot serve the mountpoint", &err);
	coherence_start(&s->fs.coherence);
	if (s->fs_options.env.o.writable) {
		entries_ops(ops);
		if (s->env->owned)
			warned_init(&s->fs.writes, s->env->state_dir);
		if (writable_start(&s->fs.writes, ops, &err))
			fail("cannot serve the mountpoint", &err);
	}
	pages_take_over(&s->fs.coherence);
}

static void start_session(struct server *s)
{
	struct fuse_lowlevel_ops ops;
	const struct session_options o = {
		.device = s->env->fuse_fd,
		.memory = s->env->memory_fd,
		.starts = s->env->starts,
		.no_resend = kernel_is_disabled(KERNEL_RESEND),
		.no_direct_mmap = kernel_is_disabled(KERNEL_DIRECT_MMAP),
		.writable = s->fs_options.env.o.writable,
		.ops = &ops,
		.owner = &s->fs.modules,
		.receivers = s->fs_options.env.receivers,
		.is_at_rest = fs_is_at_rest,
		.screen = s->fs_options.env.o.root_squash ||
					  private_mount_is_remapped()
				  ? on_request
				  : NULL,
		.drained = s->fs_options.env.o.writable ? on_queue_empty : NULL,
		.probed = fs_note_probe,
		.ended = on_ended,
	};
	struct err err = { 0 };

	closed_files_note(s->env->dir, s->fs_options.env.o.async_close ||
						       reports_all_losses(s)
					       ? CLOSED_FILES_UNKNOWN
					       : 0);
	fs_ops(&ops, has_xattrs(s->env));
	fs_init(&s->fs, &s->fs_options);
	listen_for_owner(s);
	if (s->env->owned)
		outside_links_watch();
	if (s->fs_options.view.snapshot) {
		dataset_ops(&ops);
		dataset_retain_versions(&s->fs.view);
		/* The last process may have admitted other accounts. */
		session_expire_attrs(s->env->fuse_fd, FUSE_ROOT_ID);
	} else {
		start_nodes(s, &ops);
	}
	if (session_new(&s->session, s->loop, &o, &err))
		fail("cannot serve the mountpoint", &err);
	client_join_writer(s->client, session_client(s->session));
	if (s->env->starts > 0)
		control_take_over(prefetch_control(s->fs.prefetch));
	tell_ready(s);
}

static void on_path(struct cluster_call *call, int code, const void *reply)
{
	struct server *s = container_of(call, struct server, call);
	const struct stat_reply *stat = reply;

	if (!code && !S_ISDIR(stat->attr.mode))
		code = err_set(&call->err, -ENOTDIR, "not a directory");
	if (code) {
		err_wrap(&call->err, code, "%s", s->env->path);
		fail("cannot mount this namespace path", &call->err);
	}
	s->fs_options.view.root = stat->attr.id;
	start_session(s);
}

/* A path that is not there is better refused at the first start. */
static void find_path(struct server *s)
{
	if (strcmp(s->env->path, "/") == 0)
		start_session(s);
	else
		client_run(s->client, &s->call,
			   client_stat(s->env->path, false), on_path);
}

static void on_master(struct cluster_call *call, int code, const void *reply);

static void ask_master(struct server *s)
{
	client_run(s->client, &s->call, client_leader(), on_master);
}

/* Whether a master takes us at all. */
static void on_master(struct cluster_call *call, int code, const void *)
{
	struct server *s = container_of(call, struct server, call);
	static const char refused[] = "the masters refuse this mountpoint";

	if (code == -ETIMEDOUT) {
		ask_master(s);
	} else if (!role_is_refused(s->env, code, &call->err)) {
		loop_timer_stop(&s->patience);
		if (!s->session)
			find_path(s);
	} else if (!s->session) {
		fail(refused, &call->err);
	} else {
		log_error(refused, "mountpoint=%s why=\"%s\"",
			  s->env->mountpoint, call->err.msg);
	}
}

/* Hosts start in any order: programs wait for the master as they do when it is
 * away later. */
static void on_no_master(struct timer *t)
{
	struct server *s = container_of(t, struct server, patience);

	role_warn_no_master(s->env, "mountpoint", &s->call.err);
	start_session(s);
}

static enum http_state probe_state(void *, struct err *)
{
	if (server.unmounted || role_phase() > ROLE_SERVING)
		return HTTP_DRAINING;
	return server.session ? HTTP_READY : HTTP_STARTING;
}

static struct region_options names_space(const struct role_env *env)
{
	const uint64_t share =
		memory_budget(env->config->memory_limit, "").mountpoint / 2;
	const uint64_t usual = most(share, NAMES_MEMORY);

	return (struct region_options){
		.memory = env->config->memory_limit
				  ? usual
				  : job_memory_cap(JOB_CLIENT_NAMES, usual),
		.disk = env->config->metadata_cache_disk,
		.dir = env->dir,
	};
}

/* Other accounts are judged by the mode, which holds the ACL's mask.  So the
 * umask stays if they can enter.  For root, the master decides. */
static bool defers_umask(const struct role_env *env)
{
	return env->owned && (has_option(env, "owner_only") || geteuid() == 0 ||
			      !fuse_mount_admits_others());
}

static struct fs_settings settings_of(const struct role_env *env)
{
	return (struct fs_settings){
		.path = env->path,
		.mountpoint = env->mountpoint,
		.ttl_ms = env->config->fuse_attr_ttl,
		.passthrough = env->config->fuse_passthrough,
		.aligned_direct = has_option(env, "aligned_direct"),
		.is_volume = env->is_volume,
		.writable = env->writable,
		.async_close = env->writable && has_option(env, "async_close"),
		.root_squash = has_option(env, "root_squash"),
		.acl = has_option(env, "acl"),
		.defers_umask = defers_umask(env),
		.closed = closed_of(env),
		.mount_group = mount_group_of(env),
		.write_type = (enum write_type)env->write_type,
		.commit_interval_ms = env->config->fuse_commit_interval,
	};
}

int fuse_main(const struct role_env *env)
{
	const uint64_t buffers =
		memory_budget(env->config->memory_limit, "").mountpoint;
	const unsigned loops = env->config->fuse_loops;
	const unsigned most = loops ? loops : cores_usable("");
	struct server *s = &server;
	struct err err = { 0 };
	int fd = signals_open(ROLE_RESTART_SIGNAL);

	s->env = env;
	list_init(&s->timer.link);
	list_init(&s->progress.link);
	s->loop = loop_uv_new();
	transport_real_init(s->loop);
	buffer_pool_start(s->loop, buffers);
	memory_ledger_start(s->loop, NULL);
	s->signals = watch_new(s->loop, fd, on_signal, s);
	watch_set(s->signals, WATCH_READ);
	s->fs_options = (struct fs_options){
		.loops = { .masters = env->masters,
			   .most = most,
			   .always = loops > 0,
			   .send_writes = most > 1 },
		.prefetch_memory = buffers / 2,
		.stream_memory = buffers / 8 * 3,
		.env.loop = s->loop,
		.env.receivers = receivers_new(s->loop, most - 1,
					       loops ? RECEIVERS_ALWAYS
						     : RECEIVERS_BY_LOAD),
		.env.o = settings_of(env),
		.env.memory = env->memory_fd,
		.env.device = env->fuse_fd,
		.env.lease_session = role_lease_session(env),
		.successor = env->starts > 0,
		.view.names = names_space(env),
	};
	open_snapshot(s);
	start_client(s);
	start_rpc(s);
	s->fs_options.audit =
		audit_opens_new(env, s->loop, s->fs_options.env.client);
	s->admin.state = probe_state;
	s->admin.tls = (struct http_tls_options){ env->config, "fuse.http",
						  env->starts > 0 };
	if (http_admin_start(&s->admin, s->loop, env->config->fuse_http, &err))
		fail("cannot listen on the fuse.http address", &err);
	if (env->starts > 0) { /* there are programs that wait */
		start_session(s);
	} else {
		ask_master(s);
		loop_timer_start(s->loop, &s->patience,
				 timeout_scaled(READY_MS), on_no_master);
	}
	loop_uv_serve(s->loop);
}
