/*
 * Turns a command into processes (start.h).
 *
 * 1. main.c copies its arguments, and overwrites the values of `--option` in
 *    the original ones so that `ps` shows no secret. launch/command.c parses
 *    the command line. runtime/config/config.c reads the configuration from the
 * file, the environment and `--set`, driven by one table
 * (runtime/config/config_keys.h).
 * 2. With `--background`, the process forks, and the parent waits until the
 *    child is ready (launch/process.c).
 * 3. Each role's folder in the state directory is locked.  The role's process
 *    inherits the lock, so it is held as long as any process uses the folder.
 *    A new start waits for old processes that are about to exit.
 *    launch/shared_home.c keeps hosts with one home directory apart.
 * 4. For the fuse role, a dead acached mount is removed from the mountpoint,
 *    and FUSE is mounted (launch/fuse_mount.c).  The mount's source is
 *    `MASTERS:/PATH`, from which commands find the cluster.
 * 5. A single role other than fuse runs in the process itself.  Otherwise the
 *    supervisor starts the same binary with `--child=ROLE`.  A child gets
 *    descriptor 3 (a socket to the supervisor) and 4 (the lock); the fuse child
 *    also gets 5 (`/dev/fuse`) and 6 (the memory file).  Children die with the
 *    supervisor (`PDEATHSIG`).  The master starts first.  `--ufs` is then
 *    mounted by running `acached fs mount`, which gets its options in a memfd.
 *    Until then the master delays calls about entries
 *    (master/state/root_wait.h).
 * 6. Each child reports its readiness and its logged errors over the socket, so
 *    a failed start can give the cause.
 * 7. On SIGTERM the supervisor unmounts, and then stops the fuse process, the
 *    worker and the master in that order, giving each time to drain.  The
 *    worker first waits until the files that only it has are persisted
 *    (worker/persist/flush.h, master/persist/service/flush.c), and asks for
 * more time meanwhile.  The last step aborts the FUSE connection
 *    (launch/fuse_abort.h).
 */

#include "launch/start.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/closed_files.h"
#include "launch/fuse_abort.h"
#include "launch/fuse_fdstore.h"
#include "launch/fuse_mount.h"
#include "launch/handover/handover.h"
#include "launch/handover/state.h"
#include "launch/managed.h"
#include "launch/mount_obstacle.h"
#include "launch/node.h"
#include "launch/private_mount.h"
#include "launch/process.h"
#include "launch/run_hints.h"
#include "launch/service.h"
#include "launch/supervisor.h"
#include "runtime/config/once.h"
#include "runtime/loop/timeout.h"
#include "runtime/memory/job_memory.h"
#include "runtime/memory/job_page.h"
#include "runtime/report/log_writer.h"
#include "runtime/secrets/core_dump.h"
#include "runtime/system/syscalls.h"
#include "security/login.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

enum { EXIT_FAILED = 1, EXIT_MISUSED = 2 };

#define CSI_LOCK_MS      30000
#define CSI_LOCK_STEP_MS 50

static void init(struct launch *l, const struct command *c)
{
	const struct release none = { .program_fd = -1, .config_fd = -1 };
	unsigned i;

	*l = (struct launch){
		.c = c,
		.mount = { .fd = -1 },
		.api_lock = -1,
		.home_lock = -1,
		.memory_fd = -1,
		.options_fd = -1,
		.abort_fd = -1,
		.handover = { .listen_fd = -1,
			      .peer_fd = -1,
			      .current = none,
			      .next = none },
	};
	for (i = 0; i < COMMAND_MAX_ROLES; i++)
		l->locks[i] = -1;
}

void launch_set_paths(struct launch *l)
{
	free(l->state_dir);
	free(l->key_file);
	config_list_free(l->masters);
	l->state_dir = process_state_dir(&l->config);
	l->key_file = process_key_file(&l->config, l->state_dir);
	l->masters = process_masters(&l->config, l->state_dir);
}

static int load(struct launch *l, const char *config_file, struct err *err)
{
	const struct command *c = l->c;
	const int rv = config_load(&l->config, config_file,
				   (const char *const *)c->sets, err);

	if (rv)
		return rv;
	if (c->managed)
		log_set_volume(c->path);
	core_dump_allow(strcmp(l->config.debug_core_dumps, "on") == 0);
	timeout_set_scale(l->config.cluster_timeout_scale);
	launch_set_paths(l);
	l->mount.words = mem_str("");
	return fuse_mount_options(&l->mount, c->mount_options, err);
}

static void unload(struct launch *l)
{
	unsigned i;

	handover_close(l);
	launch_free_plan(l);
	if (l->abort_fd >= 0)
		close(l->abort_fd);
	for (i = 0; i < COMMAND_MAX_ROLES; i++)
		if (l->locks[i] >= 0)
			close(l->locks[i]);
	if (l->api_lock >= 0)
		close(l->api_lock);
	fuse_mount_close(&l->mount);
	if (l->memory_fd >= 0)
		close(l->memory_fd);
	if (l->options_fd >= 0)
		close(l->options_fd);
	config_list_free(l->masters);
	free(l->state_dir);
	free(l->key_file);
	config_close(&l->config);
}

char *launch_role_dir(const struct launch *l, const char *role)
{
	const bool fuse = strcmp(role, "fuse") == 0;

	return process_role_dir(l->state_dir, role,
				fuse ? l->mount.point : NULL);
}

char *launch_log_file(const struct launch *l, const char *name)
{
	return mem_printf("%s/log/%s.log", l->state_dir, name);
}

bool launch_wants_api(const struct launch *l)
{
	const struct config *c = &l->config;

	return (c->api_s3[0] || c->api_webhdfs[0] || c->api_web[0]) &&
	       strcmp(l->c->roles[0], "fuse") != 0;
}

/* Of a master and a worker that share a state directory, and so a configuration
 * as a rule, the one that comes first runs the gateways. */
int launch_lock_api(struct launch *l, struct err *err)
{
	char *dir = launch_role_dir(l, ROLE_API);
	int rv = process_lock(dir, &l->api_lock, err);

	if (rv == 0)
		launch_mark_folder(l, dir);
	free(dir);
	if (rv != -EBUSY)
		return rv;
	log_info("another process already runs the gateways", "why=\"%s\"",
		 err->msg);
	return 0;
}

int launch_take_state(struct launch *l, struct err *err)
{
	unsigned i;
	char *dir;
	int rv;

	rv = process_make_dir(l->state_dir, 0755, err);
	for (i = 0; i < l->c->n_roles && rv == 0; i++) {
		dir = launch_role_dir(l, l->c->roles[i]);
		rv = node_lock(l->state_dir, dir, &l->locks[i], err);
		if (rv == 0)
			launch_mark_folder(l, dir);
		free(dir);
	}
	if (rv == 0 && launch_wants_api(l))
		rv = launch_lock_api(l, err);
	if (rv == 0)
		rv = launch_check_key(l, err);
	if (rv == 0)
		rv = launch_place_cache(l, err);
	/* A mountpoint that is added to a node leaves the node its name. */
	if (rv || (l->c->n_roles == 1 && l->c->mountpoint &&
		   node_is_named(l->state_dir)))
		return rv;
	return process_pid_write(l->state_dir, err);
}

static char *source_of(const struct launch *l)
{
	char *all = mem_str(""), *more;
	unsigned i;

	for (i = 0; l->masters[i]; i++) {
		more = mem_printf("%s%s%s", all, i ? "," : "", l->masters[i]);
		free(all);
		all = more;
	}
	more = mem_printf("%s:%s", all, l->c->path);
	free(all);
	return more;
}

static int take_mountpoint(struct launch *l, struct err *err)
{
	int rv;

	if (l->c->managed && l->c->takeover) {
		l->taken_over = true;
		return managed_resume(&l->mount, &l->memory_fd, l->state_dir,
				      err);
	}
	l->taken_over = fuse_fdstore_take(&l->mount, &l->memory_fd);
	if (l->taken_over)
		return 0;
	l->memory_fd = memfd_create("acached-fuse", MFD_CLOEXEC);
	if (l->memory_fd < 0)
		return err_set(err, -errno, "memfd_create: %m");
	if (l->c->owned)
		return private_mount_attach(&l->mount, err);
	rv = fuse_mount_prepare(&l->mount, err);
	if (rv)
		return rv;
	rv = fuse_mount_attach(&l->mount, err);
	if (rv == 0)
		fuse_fdstore_save(&l->mount, l->memory_fd);
	else if (mount_obstacle_of(err->msg))
		err_set(err, rv, "%s; %s", err->msg,
			mount_obstacle_of(err->msg));
	return rv;
}

/* The options of --ufs as a file, so that no command line has them. */
static int write_options(struct launch *l, struct err *err)
{
	const struct command *c = l->c;
	unsigned i;
	int rv = 0;

	l->options_fd = memfd_create("options", MFD_CLOEXEC);
	if (l->options_fd < 0)
		return err_set(err, -errno, "memfd_create: %m");
	for (i = 0; i < c->n_ufs_options && rv == 0; i++)
		if (dprintf(l->options_fd, "%s\n", c->ufs_options[i]) < 0)
			rv = err_set(err, -errno, "options of --ufs: %m");
	return rv;
}

static bool mount_is_gone(void *owner)
{
	const struct launch *l = owner;

	return fuse_mount_is_gone(&l->mount);
}

static void end_mount(void *owner)
{
	struct launch *l = owner;
	int *lock = &l->locks[l->c->n_roles - 1]; /* fuse is the last role */
	const bool unmounted = fuse_mount_is_gone(&l->mount);

	if (l->c->managed)
		return;
	fuse_fdstore_clear();
	if (!l->detached && !getenv(PRIVATE_MOUNT_HELD))
		fuse_mount_detach(&l->mount);
	l->detached = true;
	/* It may be served again, while our other roles go on. */
	if (unmounted && *lock >= 0) {
		close(*lock);
		*lock = -1;
	}
}

/* Leaves a dead mountpoint, which `status` and `doctor` report.  After an
 * unmount, programs would read and write the empty directory below it. */
static void abandon_mount(void *owner)
{
	struct launch *l = owner;

	fuse_abort(l->abort_fd);
	l->abort_fd = -1;
	fuse_mount_disconnect(&l->mount);
	l->detached = true;
}

static void on_ready(void *owner, const char *addresses)
{
	const struct launch *l = owner;

	if (l->c->managed)
		managed_note_ready(&l->mount, l->memory_fd, l->state_dir);
	process_ready(addresses);
}

static void on_warning(void *, const char *what)
{
	process_warn(what);
}

/* All commands of a dead owner stop at once, but a mountpoint needs the worker
 * until it has ended, and the worker needs the master.  The job's processes
 * must end first, or they would write into the directory below the mountpoint.
 */
static void on_orphaned(void *owner)
{
	const struct launch *l = owner;
	const bool worker = command_has_role(l->c, "worker");
	struct err err = { 0 };

	run_job_await_end(l->state_dir);
	if ((worker || command_has_role(l->c, "master")) &&
	    node_end(l->state_dir, worker ? NODE_MOUNTPOINT : NODE_WORKER,
		     &err))
		log_warn("stopping before the other roles", "why=%s", err.msg);
}

/* Runs the children that launch_plan() has listed. */
static int supervise(struct launch *l, struct err *err)
{
	const struct supervisor_options o = {
		.program = "/proc/self/exe",
		.children = l->children,
		.n = l->n_children,
		.owner = l,
		.ready = on_ready,
		.warn = on_warning,
		.is_over = mount_is_gone,
		.ending = end_mount,
		/* A service manager restarts only a command that has failed. */
		.abandon = service_has_manager() ? NULL : abandon_mount,
		/* The owner ends the job first, and unmounts then. */
		.abandons_last = l->c->owned && !service_has_manager(),
		.orphaned = on_orphaned,
		.announced = l->c->inherit_fd != 0,
		.begin = handover_continue,
		.request = handover_serve,
		.request_fd = &l->handover.listen_fd,
	};
	int rv;

	launch_export_secrets(l);
	rv = supervisor_run(&o, err);
	if (l->detached) {
		fuse_abort(l->abort_fd);
		l->abort_fd = -1;
	}
	return rv;
}

/* Prepares a start that continues no other process. */
static int prepare_children(struct launch *l, struct err *err)
{
	int rv = 0;

	if (l->c->ufs)
		rv = write_options(l, err);
	if (rv == 0 && l->c->mountpoint)
		rv = take_mountpoint(l, err);
	if (rv)
		return rv;
	if (l->c->mountpoint)
		l->abort_fd = fuse_open_abort_file(&l->mount);
	launch_plan(l, false);
	return 0;
}

static int call_role(struct launch *l, const char *role, start_role_fn run,
		     int ctl_fd, struct login *login)
{
	char *dir = launch_role_dir(l, role);
	const bool fuse = strcmp(role, "fuse") == 0;
	const struct role_env env = {
		.config = &l->config,
		.state_dir = l->state_dir,
		.dir = dir,
		.key_file = once_path(l->key_file),
		.login = login,
		.masters = (const char *const *)l->masters,
		.restore = l->c->restore,
		.ufs = l->c->ufs,
		.ctl_fd = ctl_fd,
		.bootstrap = l->c->bootstrap,
		.alone = l->c->alone,
		.fuse_fd = fuse ? FUSE_FD : -1,
		.memory_fd = fuse ? MEMORY_FD : -1,
		.starts = l->c->starts,
		.mountpoint = l->mount.point,
		.path = l->c->path,
		.options = l->mount.words,
		.writable = fuse_mount_is_writable(&l->mount),
		.write_type = l->mount.write_type,
		.is_volume = l->c->managed,
		.owned = l->c->owned,
	};
	int status;

	config_set_in_use(&l->config);
	status = run(role, &env);
	free(dir);
	return status;
}

/* The login is not freed, since threads may use it until the process exits. */
static int run_role(struct launch *l, const char *role, start_role_fn run,
		    int ctl_fd)
{
	char *dir = launch_role_dir(l, role);
	const bool idle = strcmp(role, ROLE_IDLE) == 0;
	static struct login *login;
	struct err err = { 0 };

	process_init(role);
	if (ctl_fd >= 0 && !idle)
		takeover_fence(dir);
	free(dir);
	if (idle)
		return call_role(l, role, run, -1, NULL);
	if (launch_login(l, role, &login, &err) == 0)
		return call_role(l, role, run, ctl_fd, login);
	log_error("cannot load the credential", "why=\"%s\"", err.msg);
	return EXIT_FAILED;
}

/* One role, no supervisor. */
static int start_alone(struct launch *l, start_role_fn run)
{
	char why[512];
	int status;

	role_set_exit_hook(handover_end_alone, l);
	handover_watch_alone(l);
	status = run_role(l, l->c->roles[0], run, -1);
	handover_end_alone(l);
	process_pid_remove(l->state_dir);
	if (status != 0 && l->c->background) {
		log_last_error(why, sizeof(why));
		process_failed(why[0] ? why : "see the log");
	}
	return status;
}

static int go_to_background(const struct launch *l, const char *name,
			    struct err *err)
{
	char *dir = mem_printf("%s/log", l->state_dir);
	char *log = launch_log_file(l, name);
	int rv;

	rv = process_make_dir(dir, 0755, err);
	if (rv == 0)
		rv = process_background(err);
	if (rv == 0)
		rv = process_detach(log, err);
	free(dir);
	free(log);
	return rv;
}

/* Who ends a node in the background by the number in acached.pid means all of
 * it, as acached stop does: without it nothing serves its other mountpoints. */
static int end_mountpoints(const struct launch *l, struct err *err)
{
	if (!l->c->background || !l->c->mountpoint || l->c->n_roles == 1)
		return 0;
	return node_end(l->state_dir, NODE_MOUNTPOINT, err);
}

/* The role that needs no supervisor, or NULL.  In a container, the supervisor
 * reaps orphans, and restarts a role sooner than the kubelet would. */
static const char *only_role(const struct launch *l)
{
	const struct command *c = l->c;

	return c->n_roles == 1 && !c->mountpoint && !c->ufs &&
			       !launch_wants_api(l) && !c->stay && !c->owned &&
			       !process_is_init()
		       ? c->roles[0]
		       : NULL;
}

/* The CSI driver would take a failure for one of a start. */
static int check_closed_files(const struct launch *l, struct err *err)
{
	char *dir;
	int rv;

	if (!l->c->mountpoint || l->c->managed)
		return 0;
	dir = launch_role_dir(l, "fuse");
	rv = closed_files_check(dir, getpid(), l->mount.point, err);
	free(dir);
	return rv;
}

/* Supervises unless `rv` is an error already.  Returns the exit status. */
static int run_supervisor(struct launch *l, int rv, struct err *err)
{
	if (rv == 0)
		rv = supervise(l, err);
	if (l->handover.step == HANDOVER_GIVEN)
		return 0;
	if (rv == 0)
		rv = end_mountpoints(l, err);
	if (rv == 0)
		rv = check_closed_files(l, err);
	if (rv && l->c->managed)
		managed_note_failure(err->msg);
	else if (rv)
		process_failed(err->msg);
	/* A process in another PID namespace may have our process ID. */
	if (!l->c->takeover || l->handover.listen_fd >= 0)
		process_pid_remove(l->state_dir);
	return rv ? EXIT_FAILED : 0;
}

/* A pod that was deleted by force may still run when its successor starts. */
static int lock_csi_role(struct launch *l, const char *role, struct err *err)
{
	char *dir = launch_role_dir(l, role);
	int rv = process_make_dir(l->state_dir, 0755, err);

	if (rv == 0)
		rv = process_lock(dir, &l->locks[0], err);
	if (rv == -EBUSY)
		log_warn("waiting for another process to exit", "why=%s",
			 err->msg);
	for (unsigned ms = 0; rv == -EBUSY && ms < CSI_LOCK_MS;
	     ms += CSI_LOCK_STEP_MS) {
		usleep(CSI_LOCK_STEP_MS * 1000);
		rv = process_lock(dir, &l->locks[0], err);
	}
	free(dir);
	return rv;
}

/* These roles have no credential, supervisor or handover.  They share a state
 * directory, so neither writes acached.pid. */
static int start_csi_role(struct launch *l, start_role_fn run)
{
	const char *role = l->c->roles[0];
	struct err err = { 0 };

	log_configure(l->config.log_level, l->config.log_format, role);
	if (lock_csi_role(l, role, &err)) {
		process_failed(err.msg);
		return EXIT_FAILED;
	}
	process_init(role);
	return call_role(l, role, run, -1, NULL);
}

static int start(struct launch *l, start_role_fn run)
{
	const char *alone = only_role(l);
	struct err err = { 0 };
	int rv = 0;

	if (l->c->mountpoint)
		rv = fuse_mount_resolve(&l->mount, l->c->mountpoint, &err);
	if (rv == 0)
		rv = launch_choose_home(l, &err);
	if (rv == 0 && l->c->background)
		rv = go_to_background(l, alone ? alone : "acached", &err);
	log_configure(l->config.log_level, l->config.log_format, alone);
	if (!l->handover.current.path)
		release_init_own(&l->handover.current, l->c);
	if (rv == 0 && l->c->mountpoint)
		launch_find_masters(l);
	if (l->c->mountpoint)
		l->mount.source = source_of(l);
	if (rv == 0 && l->c->stay)
		rv = stay_acquire_role(l, &err);
	else if (rv == 0 && l->c->takeover)
		rv = takeover_request(l, &err);
	if (l->handover.step == HANDOVER_TAKE) {
		launch_plan(l, true);
		return run_supervisor(l, 0, &err);
	}
	if (rv == 0 && !l->c->stay)
		rv = launch_take_state(l, &err);
	launch_unlock_home(l);
	if (rv == 0)
		handover_listen(l);
	if (rv == 0 && alone)
		return start_alone(l, run);
	if (rv == 0)
		rv = prepare_children(l, &err);
	return run_supervisor(l, rv, &err);
}

/* ---- a binary that replaces a running command (handover/state.h) ---- */

/* A dry run checks the configuration file itself.  The real start reads a copy,
 * so that it does not depend on later edits. */
static int inherit(struct launch *l, struct message *m, bool dry_run,
		   struct err *err)
{
	int rv = state_check(m, err);
	char copy[32];

	if (rv)
		return rv;
	state_load_files(m);
	l->handover.current.config_fd = message_take_fd(m, "config");
	snprintf(copy, sizeof(copy), "/proc/self/fd/%d",
		 l->handover.current.config_fd);
	rv = load(l, dry_run ? once_path(l->c->config) : copy, err);
	if (rv == 0 && dry_run &&
	    strcmp(l->state_dir, message_get(m, "state-dir")) != 0)
		rv = err_set(err, -EINVAL,
			     "state.dir has changed from %s to %s; that needs "
			     "a stop and a start",
			     message_get(m, "state-dir"), l->state_dir);
	if (rv == 0)
		rv = state_load_roles(l, m, err);
	if (rv == 0 && dry_run)
		rv = launch_check_key(l, err);
	if (rv)
		return rv;
	launch_plan(l, true);
	state_load_process(l, m);
	return 0;
}

static int answer_dry_run(const struct launch *l, int rv, const struct err *err)
{
	struct message m = { 0 };

	message_add(&m, "type", rv ? "error" : "accept");
	message_add(&m, "text", rv ? err->msg : "");
	message_add_number(&m, "api", rv == 0 && launch_wants_api(l));
	message_send(l->c->inherit_fd, &m);
	message_close(&m);
	return rv ? EXIT_FAILED : 0;
}

/* Restores what an execve(2) through a descriptor has reset. */
static void restore_process(const struct launch *l)
{
	const char *slash = strrchr(l->handover.current.path, '/');
	char *log = launch_log_file(l, "acached");

	prctl(PR_SET_NAME, slash ? slash + 1 : "acached");
	if (l->c->background && log_to_file(log) < 0)
		log_warn("cannot open the log file", "file=%s", log);
	free(log);
	log_configure(l->config.log_level, l->config.log_format, NULL);
}

static int start_inherited(struct launch *l)
{
	const int fd = l->c->inherit_fd;
	struct message m = { 0 };
	struct err err = { 0 };
	bool dry_run;
	int rv;

	if (fd > SPAWN_FIRST_FD)
		sys_close_range(SPAWN_FIRST_FD, (unsigned)fd - 1);
	sys_close_range((unsigned)fd + 1, ~0u);
	rv = message_receive(fd, &m, 0);
	dry_run = message_number(&m, "dry-run");
	rv = rv ? err_set(&err, rv, "--inherit is for internal use only")
		: inherit(l, &m, dry_run, &err);
	message_close(&m);
	if (dry_run)
		return answer_dry_run(l, rv, &err);
	if (rv) {
		process_failed(err.msg);
		return EXIT_FAILED;
	}
	close(fd);
	restore_process(l);
	return run_supervisor(l, 0, &err);
}

/* ---- entry points ---- */

/* After each takeover, a command with --stay starts anew, but takes nothing
 * over: that would undo the upgrade.  Returns the exit status. */
static int finish(struct launch *l, int status, start_role_fn run)
{
	struct command again = *l->c;

	again.takeover = false;
	again.inherit_fd = 0;
	while (l->handover.stays) {
		stay_release_role(l);
		l->c = &again;
		status = start(l, run);
	}
	unload(l);
	return status;
}

int start_roles(const struct command *c, start_role_fn run)
{
	struct err err = { 0 };
	struct launch l;
	int status;

	process_init(NULL);
	init(&l, c);
	if (c->owned) /* The service is the job, not this command. */
		unsetenv("NOTIFY_SOCKET");
	if (c->stay || process_is_init())
		process_exit_on_signals();
	if (c->inherit_fd)
		return finish(&l, start_inherited(&l), run);
	once_read(c->config);
	once_read(c->option_file);
	launch_read_secrets(c);
	service_inherit();
	if (load(&l, once_path(c->config), &err) == 0) {
		status = command_is_csi_role(c->roles[0])
				 ? start_csi_role(&l, run)
				 : start(&l, run);
	} else {
		process_say("", err.msg);
		status = EXIT_MISUSED;
	}
	return finish(&l, status, run);
}

int start_child(const struct command *c, start_role_fn run)
{
	struct err err = { 0 };
	struct launch l;
	int status = EXIT_FAILED;

	if (c->log && log_to_file(c->log) < 0)
		log_warn("cannot open the log file", "file=%s", c->log);
	log_copy_errors(SUPERVISOR_CTL_FD);
	private_mount_inherit(c->owned);
	job_memory_inherit();
	job_page_inherit();
	init(&l, c);
	if (load(&l, c->config, &err) == 0) {
		log_configure(l.config.log_level, l.config.log_format,
			      c->child);
		log_start_writer();
		if (c->mountpoint)
			l.mount.point = mem_str(c->mountpoint);
		if (c->mountpoint && !c->owned) /* A job's keeper decides. */
			fuse_mount_limit_to_owner(&l.mount);
		status = run_role(&l, c->child, run, SUPERVISOR_CTL_FD);
	} else {
		log_error("invalid configuration", "why=%s", err.msg);
	}
	unload(&l);
	log_drain();
	return status;
}
