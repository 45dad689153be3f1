#include "launch/start.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/fuse_abort.h"
#include "launch/fuse_fdstore.h"
#include "launch/fuse_mount.h"
#include "launch/node.h"
#include "launch/process.h"
#include "launch/service.h"
#include "launch/supervisor.h"
#include "runtime/once.h"
#include "runtime/secret.h"

#define LOG_MODULE "start"
#include "runtime/log.h"

#define KEY_FILE_ENV "ACACHED_CLUSTER_KEY_FILE"

enum { EXIT_FAILED = 1, EXIT_MISUSED = 2 };

/* The descriptors of a child after SUPERVISOR_CTL_FD. */
enum {
	LOCK_FD = SUPERVISOR_CTL_FD + 1,
	FUSE_FD,
	MEMORY_FD,
	OPTIONS_FD = LOCK_FD /* of the command that mounts */
};

/* A master reads its journal first, and a worker after a crash looks at all
 * that it has: with many millions of files that takes minutes. */
#define LOADING_MS 3600000

#define UFS_DRAIN_MS  1000
#define API_DRAIN_MS  900
#define FUSE_DRAIN_MS 5000
#define COMMIT_MS     15000 /* in its place, for what is dirty on a mountpoint */

/* What all processes of a command have. */
struct start {
	const struct command *c;
	struct config config;
	char *state_dir, *key_file;
	config_list masters;
	int locks[COMMAND_MAX_ROLES];
	int api_lock; /* -1: this command runs no gateway or web UI */
	struct fuse_mount mount;
	bool detached;   /* No later start can take the mountpoint over. */
	bool taken_over; /* the mountpoint is that of a supervisor before */
	int memory_fd, options_fd;
};

static int load(struct start *s, const struct command *c, struct err *err)
{
	unsigned i;
	int rv;

	*s = (struct start){
		.c = c,
		.mount = { .fd = -1 },
		.api_lock = -1,
		.memory_fd = -1,
		.options_fd = -1,
	};
	for (i = 0; i < COMMAND_MAX_ROLES; i++)
		s->locks[i] = -1;
	rv = config_load(&s->config, once_path(c->config),
			 (const char *const *)c->sets, err);
	if (rv)
		return rv;
	s->state_dir = process_state_dir(&s->config);
	s->key_file = process_key_file(&s->config, s->state_dir);
	s->masters = process_masters(&s->config, s->state_dir);
	s->mount.words = mem_str("");
	return fuse_mount_options(&s->mount, c->mount_options, err);
}

static void unload(struct start *s)
{
	unsigned i;

	for (i = 0; i < COMMAND_MAX_ROLES; i++)
		if (s->locks[i] >= 0)
			close(s->locks[i]);
	if (s->api_lock >= 0)
		close(s->api_lock);
	fuse_mount_close(&s->mount);
	if (s->memory_fd >= 0)
		close(s->memory_fd);
	if (s->options_fd >= 0)
		close(s->options_fd);
	config_list_free(s->masters);
	free(s->state_dir);
	free(s->key_file);
	config_close(&s->config);
}

static char *role_dir(const struct start *s, const char *role)
{
	const bool fuse = strcmp(role, "fuse") == 0;

	return process_role_dir(s->state_dir, role,
				fuse ? s->mount.point : NULL);
}

static char *log_file(const struct start *s, const char *name)
{
	return mem_printf("%s/log/%s.log", s->state_dir, name);
}

/* Where masters are on other hosts, or are joined, a key that is made here is
 * none of theirs, nor is it that of a backup.  Else the role that comes first
 * makes it. */
static bool may_make_key(const struct start *s)
{
	char **a = s->config.master_addresses;

	while (*a && strncmp(*a, "unix:", 5) == 0)
		a++;
	return s->config.cluster_key_file[0] == '\0' &&
	       !*s->config.master_join && !s->c->restore &&
	       (!*a || strcmp(s->c->roles[0], "master") == 0);
}

static int check_key(const struct start *s, struct err *err)
{
	uint8_t key[SECRET_KEY_LEN];
	int rv = secret_key_load(key, once_path(s->key_file), may_make_key(s),
				 err);

	secret_wipe(key, sizeof(key));
	if (rv == -ENOENT)
		err_set(err, rv,
			"the cluster key %s does not exist: copy the master's "
			"cluster.key there, or select a key with --set "
			"cluster.key-file=FILE",
			s->key_file);
	return rv;
}

static bool wants_api(const struct start *s)
{
	const struct config *c = &s->config;

	return (c->api_s3[0] || c->api_webhdfs[0] || c->api_web[0]) &&
	       strcmp(s->c->roles[0], "fuse") != 0;
}

/* Of a master and a worker that share a state directory, and so a configuration
 * as a rule, the one that comes first runs the gateways. */
static int lock_api(struct start *s, struct err *err)
{
	char *dir = role_dir(s, ROLE_API);
	int rv = process_lock(dir, &s->api_lock, err);

	free(dir);
	if (rv != -EBUSY)
		return rv;
	log_info("another process already runs the gateways", "why=\"%s\"",
		 err->msg);
	return 0;
}

/* The state directory, the locks of its folders and the key. */
static int take_state(struct start *s, struct err *err)
{
	unsigned i;
	char *dir;
	int rv;

	rv = process_make_dir(s->state_dir, 0755, err);
	for (i = 0; i < s->c->n_roles && rv == 0; i++) {
		dir = role_dir(s, s->c->roles[i]);
		rv = node_lock(s->state_dir, dir, &s->locks[i], err);
		free(dir);
	}
	if (rv == 0 && wants_api(s))
		rv = lock_api(s, err);
	if (rv == 0)
		rv = check_key(s, err);
	/* A mountpoint that is added to a node leaves the node its name. */
	if (rv || (s->c->n_roles == 1 && s->c->mountpoint &&
		   node_is_named(s->state_dir)))
		return rv;
	return process_pid_write(s->state_dir, err);
}

static char *source_of(const struct start *s)
{
	char *all = mem_str(""), *more;
	unsigned i;

	for (i = 0; s->masters[i]; i++) {
		more = mem_printf("%s%s%s", all, i ? "," : "", s->masters[i]);
		free(all);
		all = more;
	}
	more = mem_printf("%s:%s", all, s->c->path);
	free(all);
	return more;
}

static int take_mountpoint(struct start *s, struct err *err)
{
	int rv;

	s->mount.source = source_of(s);
	s->taken_over = fuse_fdstore_take(&s->mount, &s->memory_fd);
	if (s->taken_over)
		return 0;
	rv = fuse_mount_prepare(&s->mount, err);
	if (rv)
		return rv;
	s->memory_fd = memfd_create("acached-fuse", MFD_CLOEXEC);
	if (s->memory_fd < 0)
		return err_set(err, -errno, "memfd_create: %m");
	rv = fuse_mount_attach(&s->mount, err);
	if (rv == 0)
		fuse_fdstore_save(&s->mount, s->memory_fd);
	return rv;
}

/* The options of --ufs as a file, so that no command line has them. */
static int write_options(struct start *s, struct err *err)
{
	const struct command *c = s->c;
	unsigned i;
	int rv = 0;

	s->options_fd = memfd_create("options", MFD_CLOEXEC);
	if (s->options_fd < 0)
		return err_set(err, -errno, "memfd_create: %m");
	for (i = 0; i < c->n_ufs_options && rv == 0; i++)
		if (dprintf(s->options_fd, "%s\n", c->ufs_options[i]) < 0)
			rv = err_set(err, -errno, "options of --ufs: %m");
	return rv;
}

/* The command that mounts --ufs, as cli/ has it. */
static char **ufs_argv(const struct start *s)
{
	const struct command *c = s->c;
	char **argv = mem_array(20, sizeof(*argv));
	unsigned n = 0;

	argv[n++] = mem_str("acached");
	argv[n++] = mem_str("fs");
	argv[n++] = mem_str("mount");
	argv[n++] = mem_str("--keep");
	/* Ours, whatever ACACHED_MASTER says. */
	argv[n++] = mem_str("--master");
	argv[n++] = mem_printf("unix:%s/master/sock", s->state_dir);
	argv[n++] = mem_str("--state");
	argv[n++] = mem_str(s->state_dir);
	if (c->config) {
		argv[n++] = mem_str("--config");
		argv[n++] = mem_str(once_path(c->config));
	}
	argv[n++] = mem_str("--option-file");
	argv[n++] = mem_printf("/proc/self/fd/%d", OPTIONS_FD);
	if (c->option_file) {
		argv[n++] = mem_str("--option-file");
		argv[n++] = mem_str(once_path(c->option_file));
	}
	if (c->replace)
		argv[n++] = mem_str("--replace");
	if (fuse_mount_is_writable(&s->mount))
		argv[n++] = mem_str("--writable");
	argv[n++] = mem_str("/");
	argv[n++] = mem_str(c->ufs);
	return argv;
}

static void free_argv(char *const *argv)
{
	unsigned i;

	for (i = 0; argv[i]; i++)
		free(argv[i]);
	free((void *)(uintptr_t)argv);
}

static bool mount_is_gone(void *owner)
{
	const struct start *s = owner;

	return fuse_mount_is_gone(&s->mount);
}

static void end_mount(void *owner)
{
	struct start *s = owner;
	int *lock = &s->locks[s->c->n_roles - 1]; /* fuse is the last role */
	const bool unmounted = fuse_mount_is_gone(&s->mount);

	fuse_fdstore_clear();
	fuse_mount_detach(&s->mount);
	s->detached = true;
	/* It may be served again, while our other roles go on. */
	if (unmounted && *lock >= 0) {
		close(*lock);
		*lock = -1;
	}
}

static void on_ready(void *owner ATTR_UNUSED, const char *addresses)
{
	process_ready(addresses);
}

static void on_warning(void *owner ATTR_UNUSED, const char *what)
{
	process_warn(what);
}

#define UFS_CHILD "mounting --ufs"

static struct supervised plan_child(const struct start *s, const char *name,
				    int lock)
{
	const struct command *c = s->c;
	char *log = c->background ? log_file(s, name) : NULL;
	const struct supervised child = {
		.name = name,
		.argv = command_child_argv(c, name, log, s->mount.point),
		.fds = { lock },
		.n_fds = 1,
		.after = name != c->roles[0] ? c->roles[0] : NULL,
	};

	free(log);
	return child;
}

/* The children of a command. */
static unsigned plan(struct start *s, struct supervised *children)
{
	const struct command *c = s->c;
	struct supervised *child = children;
	unsigned i;

	for (i = 0; i < c->n_roles; i++, child++) {
		*child = plan_child(s, c->roles[i], s->locks[i]);
		child->ready_ms = LOADING_MS;
		if (strcmp(c->roles[i], "fuse") == 0) {
			child->fds[1] = s->mount.fd;
			child->fds[2] = s->memory_fd;
			child->n_fds = 3;
			child->ready_ms = 0;
			child->drain_ms = FUSE_DRAIN_MS;
			if (fuse_mount_is_writable(&s->mount))
				child->drain_ms = child->over_ms = COMMIT_MS;
			child->can_be_over = true;
			child->starts = s->taken_over;
			/* A snapshot would keep the root empty for good. */
			if (c->ufs && !s->taken_over &&
			    strstr(s->mount.words, "dataset"))
				child->after = UFS_CHILD;
		}
		if (c->ufs && strcmp(c->roles[i], "master") == 0) {
			*++child = (struct supervised){
				.name = UFS_CHILD,
				.argv = ufs_argv(s),
				.fds = { s->options_fd },
				.n_fds = 1,
				.drain_ms = UFS_DRAIN_MS,
				.after = "master",
				.command = true,
			};
		}
	}
	if (s->api_lock >= 0) {
		*child = plan_child(s, ROLE_API, s->api_lock);
		child++->drain_ms = API_DRAIN_MS;
	}
	return (unsigned)(child - children);
}

static int supervise(struct start *s, struct err *err)
{
	struct supervised children[SUPERVISOR_CHILDREN];
	const struct supervisor_options o = {
		.program = "/proc/self/exe",
		.children = children,
		.n = plan(s, children),
		.owner = s,
		.ready = on_ready,
		.warn = on_warning,
		.is_over = mount_is_gone,
		.ending = end_mount,
	};
	unsigned i;
	int rv;

	rv = supervisor_run(&o, err);
	for (i = 0; i < o.n; i++)
		free_argv(children[i].argv);
	return rv;
}

static int start_supervised(struct start *s, struct err *err)
{
	int rv = 0, abort_fd = -1;

	/* For children, and for the command that seals options with it. */
	if (s->config.cluster_key_file[0] != '\0')
		setenv(KEY_FILE_ENV, once_path(s->key_file), 1);
	if (s->c->ufs)
		rv = write_options(s, err);
	if (rv == 0 && s->c->mountpoint)
		rv = take_mountpoint(s, err);
	if (rv)
		return rv;
	if (s->c->mountpoint)
		abort_fd = fuse_open_abort_file(&s->mount);
	rv = supervise(s, err);
	if (s->detached)
		fuse_abort(abort_fd);
	else if (abort_fd >= 0)
		close(abort_fd);
	return rv;
}

static int run_role(struct start *s, const char *role, start_role_fn run,
		    int ctl_fd)
{
	char *dir = role_dir(s, role);
	const bool fuse = strcmp(role, "fuse") == 0;
	const struct role_env env = {
		.config = &s->config,
		.state_dir = s->state_dir,
		.dir = dir,
		.key_file = once_path(s->key_file),
		.masters = (const char *const *)s->masters,
		.restore = s->c->restore,
		.ctl_fd = ctl_fd,
		.bootstrap = s->c->bootstrap,
		.alone = s->c->alone,
		.fuse_fd = fuse ? FUSE_FD : -1,
		.memory_fd = fuse ? MEMORY_FD : -1,
		.starts = s->c->starts,
		.mountpoint = s->mount.point,
		.path = s->c->path,
		.options = s->mount.words,
		.writable = fuse_mount_is_writable(&s->mount),
		.write_type = s->mount.write_type,
	};
	int status;

	process_init(role);
	config_set_in_use(&s->config);
	status = run(role, &env);
	free(dir);
	return status;
}

/* One role, no supervisor. */
static int start_alone(struct start *s, start_role_fn run)
{
	const int status = run_role(s, s->c->roles[0], run, -1);
	char why[512];

	if (status != 0 && s->c->background) {
		log_last_error(why, sizeof(why));
		process_failed(why[0] ? why : "see the log");
	}
	return status;
}

static int go_to_background(const struct start *s, const char *name,
			    struct err *err)
{
	char *dir = mem_printf("%s/log", s->state_dir);
	char *log = log_file(s, name);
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
static int end_mountpoints(const struct start *s, struct err *err)
{
	if (!s->c->background || !s->c->mountpoint || s->c->n_roles == 1)
		return 0;
	return node_end(s->state_dir, NODE_MOUNTPOINT, err);
}

/* The role that needs no supervisor, or NULL. */
static const char *only_role(const struct start *s)
{
	const struct command *c = s->c;

	return c->n_roles == 1 && !c->mountpoint && !c->ufs && !wants_api(s)
		       ? c->roles[0]
		       : NULL;
}

static int start(struct start *s, start_role_fn run)
{
	const char *alone = only_role(s);
	struct err err = { 0 };
	int rv = 0, status = 0;

	if (s->c->mountpoint)
		rv = fuse_mount_resolve(&s->mount, s->c->mountpoint, &err);
	if (rv == 0 && s->c->background)
		rv = go_to_background(s, alone ? alone : "acached", &err);
	log_configure(s->config.log_level, s->config.log_format, alone);
	if (rv == 0)
		rv = take_state(s, &err);
	if (rv == 0 && alone)
		status = start_alone(s, run);
	else if (rv == 0 && (rv = start_supervised(s, &err)) == 0)
		rv = end_mountpoints(s, &err);
	if (rv) {
		process_failed(err.msg);
		status = EXIT_FAILED;
	}
	process_pid_remove(s->state_dir);
	return status;
}

/* The configuration is read when descriptors are closed already. */
static void read_key_once(const struct command *c)
{
	const char *file = getenv(KEY_FILE_ENV), *given;
	unsigned i;

	for (i = 0; i < c->n_sets; i++) {
		given = command_key_file(c->sets[i]);
		file = given ? given : file;
	}
	once_read(file);
}

int start_roles(const struct command *c, start_role_fn run)
{
	struct err err = { 0 };
	struct start s;
	int status;

	process_init(NULL);
	once_read(c->config);
	once_read(c->option_file);
	read_key_once(c);
	service_inherit();
	if (load(&s, c, &err) == 0) {
		status = start(&s, run);
	} else {
		process_say("", err.msg);
		status = EXIT_MISUSED;
	}
	unload(&s);
	return status;
}

int start_child(const struct command *c, start_role_fn run)
{
	struct err err = { 0 };
	struct start s;
	int status = EXIT_FAILED;

	if (c->log && log_to_file(c->log) < 0)
		log_warn("cannot open the log file", "file=%s", c->log);
	log_copy_errors(SUPERVISOR_CTL_FD);
	if (load(&s, c, &err) == 0) {
		log_configure(s.config.log_level, s.config.log_format,
			      c->child);
		if (c->mountpoint)
			s.mount.point = mem_str(c->mountpoint);
		status = run_role(&s, c->child, run, SUPERVISOR_CTL_FD);
	} else {
		log_error("bad configuration", "why=%s", err.msg);
	}
	unload(&s);
	return status;
}
