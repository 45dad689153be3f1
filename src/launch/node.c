/*
 * Lists and stops the acached processes that run in a state directory, for
 * `acached status` and `acached stop`.  Works from lock files and /proc, so it
 * needs no reply from those processes.
 */
#include "launch/node.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/closed_files.h"
#include "launch/process.h"
#include "launch/role.h"
#include "launch/stop_files.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/io.h"
#include "runtime/system/mountinfo.h"
#include "runtime/system/mountpoint.h"
#include "runtime/system/proc.h"
#include "runtime/system/syscalls.h"

/* Longer than all roles take to drain. */
#define END_MS timeout_scaled(60000)
/* For a fuse process to exit after an unmount. */
#define UNMOUNT_MS timeout_scaled(5000)
#define STEP_MS    20
#define SCOPE_SIZE 64

static const char *const servers[] = { "master", "worker", ROLE_API };
static const char *const csi_roles[] = { ROLE_CSI, ROLE_CSI_STANDBY };

/* Has the state directory of each CSI mountpoint (csi/mountpoints/record.h). */
#define VOLUMES_DIR    "/mountpoints/"
#define VOLUME_KEY_LEN 24

static void sleep_step(void)
{
	const struct timespec step = { 0, STEP_MS * 1000000 };

	nanosleep(&step, NULL);
}

/* Returns the process ID in a lock or PID file, or 0 if there is none. */
static pid_t read_pid(const char *file)
{
	FILE *f = fopen(file, "re");
	int pid = 0;

	if (f && fscanf(f, "%d", &pid) != 1)
		pid = 0;
	if (f)
		fclose(f);
	return (pid_t)pid;
}

/* Tests whether a process holds the role's lock.  The test takes the lock for a
 * moment; a starting process that collides with it retries. */
static int read_lock(struct node_role *r)
{
	char *file = mem_printf("%s/lock", r->folder);
	const int fd = open(file, O_RDONLY | O_CLOEXEC);
	int rv = fd < 0 ? -errno : 0;
	struct stat st;

	if (fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) < 0 &&
	    fstat(fd, &st) == 0) {
		r->runs = true;
		r->since = st.st_mtime;
		r->pid = read_pid(file);
	}
	if (fd >= 0)
		close(fd);
	free(file);
	return rv == -ENOENT ? 0 : rv;
}

/* Whether the process has this role's lock file open.  The recorded process ID
 * may have been reused, or may belong to another PID namespace. */
static bool has_lock(const struct node_role *r)
{
	char *fds = mem_printf("/proc/%d/fd", (int)r->pid);
	char *lock = mem_printf("%s/lock", r->folder), *file;
	DIR *d = opendir(fds);
	struct stat wanted, st;
	struct dirent *e;
	bool has = false;

	if (stat(lock, &wanted) < 0)
		wanted = (struct stat){ 0 };
	while (d && !has && (e = readdir(d))) {
		file = mem_printf("%s/%s", fds, e->d_name);
		has = stat(file, &st) == 0 && st.st_ino == wanted.st_ino &&
		      st.st_dev == wanted.st_dev;
		free(file);
	}
	if (d)
		closedir(d);
	free(lock);
	free(fds);
	return has;
}

/* Processes with the same scope see each other's locks on any file system. */
static void lock_scope(const char *folder, char out[SCOPE_SIZE])
{
	char boot[PROC_BOOT_ID_SIZE];
	struct stat st;

	out[0] = '\0';
	if (proc_boot_id(boot) && stat(folder, &st) == 0)
		snprintf(out, SCOPE_SIZE, "%s/%llx", boot,
			 (unsigned long long)st.st_dev);
}

static struct node_holder read_holder(const char *folder)
{
	char *file = mem_printf("%s/host", folder), ours[THIS_HOST_SIZE];
	FILE *f = fopen(file, "re");
	struct node_holder h = { 0 };
	char scope[SCOPE_SIZE];

	if (f && fscanf(f, "%255[^\n] %63s", h.host, scope) == 2) {
		lock_scope(folder, ours);
		h.shares_locks = strcmp(scope, ours) == 0;
	}
	this_host_name(NULL, ours);
	h.is_this_host = f && strcmp(h.host, ours) == 0;
	if (h.is_this_host)
		h.host[0] = '\0';
	if (f)
		fclose(f);
	free(file);
	return h;
}

struct node_holder node_holder_of(const char *folder)
{
	struct node_holder h = read_holder(folder);
	struct node_role r = { .folder = mem_str(folder) };

	if (!h.is_this_host && read_lock(&r) == 0 && r.runs) {
		if (has_lock(&r)) /* The host may have been renamed. */
			h = (struct node_holder){ .is_this_host = true };
		else
			h.runs_elsewhere = true;
	}
	free(r.folder);
	return h;
}

/* A role must be able to start on a full disk, so this may fail. */
void node_set_holder(const char *folder)
{
	const struct node_holder h = read_holder(folder);
	char host[THIS_HOST_SIZE], scope[SCOPE_SIZE], *text;

	if (h.is_this_host && h.shares_locks)
		return;
	this_host_name(NULL, host);
	lock_scope(folder, scope);
	text = mem_printf("%s\n%s\n", host, scope);
	(void)io_replace_file(folder, "host", text, strlen(text));
	free(text);
}

/* Adds the role if it is running or its mountpoint is still mounted.  Takes
 * ownership of `folder`. */
static int add_role(struct local_node *n, const char *name, char *folder,
		    const char *mountpoint)
{
	struct node_role r = { .name = name, .folder = folder };
	const struct node_holder h = read_holder(folder);
	const int rv = read_lock(&r);

	if (r.runs && h.host[0] && !has_lock(&r)) {
		memcpy(n->other_host, h.host, sizeof(h.host));
		r.runs = false;
	}
	if (rv || (!r.runs && !mountpoint)) {
		free(folder);
		return rv;
	}
	r.mountpoint = mountpoint ? mem_str(mountpoint) : NULL;
	n->roles = mem_resize(n->roles, n->n + 1, sizeof(*n->roles));
	n->roles[n->n++] = r;
	return 0;
}

/* Returns the mountpoint that belongs to the role directory `folder`, or NULL
 * if it is not mounted.  The caller frees the result. */
static char *mountpoint_of_folder(const char *dir, const char *folder)
{
	char *found = NULL, *its;
	struct mountinfo t;

	mountinfo_read(&t, MOUNTINFO_OWN);
	mountinfo_each (m, &t) {
		if (found || strcmp(m->type, MOUNTPOINT_TYPE) != 0)
			continue;
		its = process_role_dir(dir, "fuse", m->point);
		if (strcmp(its, folder) == 0)
			found = mem_str(m->point);
		free(its);
	}
	mountinfo_close(&t);
	return found;
}

static int compare_mountpoints(const void *a, const void *b)
{
	const struct node_role *x = a, *y = b;

	return strcmp(x->mountpoint ? x->mountpoint : "",
		      y->mountpoint ? y->mountpoint : "");
}

static int read_mountpoints(struct local_node *n, const char *dir)
{
	const size_t first = n->n;
	char *all = process_role_dir(dir, "fuse", NULL), *folder, *point;
	DIR *d = opendir(all);
	int rv = d || errno == ENOENT ? 0 : -errno;
	struct dirent *e;

	while (d && rv == 0 && (e = readdir(d))) {
		if (e->d_name[0] == '.')
			continue;
		folder = mem_printf("%s/%s", all, e->d_name);
		point = mountpoint_of_folder(dir, folder);
		rv = add_role(n, "fuse", folder, point);
		/* The service account cannot inspect root's mountpoints. */
		if (rv == -EACCES && first > 0)
			rv = 0;
		free(point);
	}
	if (d)
		closedir(d);
	free(all);
	if (n->n > first)
		qsort(n->roles + first, n->n - first, sizeof(*n->roles),
		      compare_mountpoints);
	return rv;
}

static bool is_state_dir(const char *dir)
{
	static const char *const parts[] = { "master", "worker", "fuse",
					     ROLE_CSI, ROLE_CSI_STANDBY };
	bool found = false;
	unsigned i;
	char *path;

	for (i = 0; i < ARRAY_SIZE(parts) && !found; i++) {
		path = process_role_dir(dir, parts[i], NULL);
		found = access(path, F_OK) == 0;
		free(path);
	}
	return found;
}

int node_read(struct local_node *out, const char *dir, struct err *err)
{
	unsigned i;
	int rv = 0;

	*out = (struct local_node){ .dir = mem_str(dir) };
	if (!is_state_dir(dir))
		return err_set(err, -ENOENT,
			       "%s: not an acached state directory", dir);
	for (i = 0; i < ARRAY_SIZE(servers) && rv == 0; i++)
		rv = add_role(out, servers[i],
			      process_role_dir(dir, servers[i], NULL), NULL);
	if (rv == 0)
		rv = read_mountpoints(out, dir);
	return rv ? err_set(err, rv, "%s: %s", dir, err_text(rv)) : 0;
}

static bool is_volume_key(const char *name)
{
	return strspn(name, "0123456789abcdef") == VOLUME_KEY_LEN &&
	       !name[VOLUME_KEY_LEN];
}

static int read_volumes(struct local_node *n)
{
	char *top = mem_printf("%s" VOLUMES_DIR, n->dir), *dir;
	DIR *d = opendir(top);
	int rv = d || errno == ENOENT || errno == ENOTDIR ? 0 : -errno;
	const size_t first = n->n;
	struct dirent *e;

	while (d && rv == 0 && (e = readdir(d))) {
		if (!is_volume_key(e->d_name))
			continue;
		dir = mem_printf("%s%s", top, e->d_name);
		rv = read_mountpoints(n, dir);
		free(dir);
	}
	if (d)
		closedir(d);
	free(top);
	if (n->n > first)
		qsort(n->roles + first, n->n - first, sizeof(*n->roles),
		      compare_mountpoints);
	return rv;
}

int node_read_all(struct local_node *out, const char *dir, struct err *err)
{
	int rv = node_read(out, dir, err);
	const size_t first = out->n;

	if (rv)
		return rv;
	for (size_t i = 0; i < ARRAY_SIZE(csi_roles) && rv == 0; i++)
		rv = add_role(out, csi_roles[i],
			      process_role_dir(dir, csi_roles[i], NULL), NULL);
	if (rv == 0)
		rv = read_volumes(out);
	for (size_t i = first; i < out->n; i++)
		out->roles[i].csi = true;
	/* The service account cannot inspect root's driver. */
	if (rv == 0 || (rv == -EACCES && first > 0))
		return 0;
	return err_set(err, rv, "%s: %s", dir, err_text(rv));
}

bool node_has_csi(const struct local_node *n)
{
	return n->n && n->roles[n->n - 1].csi;
}

bool node_is_only_csi(const struct local_node *n)
{
	return n->n && n->roles[0].csi;
}

void node_close(struct local_node *n)
{
	size_t i;

	for (i = 0; i < n->n; i++) {
		free(n->roles[i].folder);
		free(n->roles[i].mountpoint);
	}
	free(n->roles);
	free(n->dir);
	*n = (struct local_node){ 0 };
}

const struct node_role *node_mountpoint(const struct local_node *n,
					const char *point)
{
	size_t i;

	for (i = 0; i < n->n; i++)
		if (n->roles[i].mountpoint &&
		    strcmp(n->roles[i].mountpoint, point) == 0)
			return &n->roles[i];
	return NULL;
}

enum node_rank node_rank(const struct local_node *n, pid_t pid)
{
	enum node_rank rank = NODE_MOUNTPOINT;
	size_t i;

	for (i = 0; i < n->n; i++) {
		if (n->roles[i].pid != pid)
			continue;
		if (strcmp(n->roles[i].name, "master") == 0)
			return NODE_MASTER;
		if (strcmp(n->roles[i].name, "worker") == 0)
			rank = NODE_WORKER;
	}
	return rank;
}

int node_lock(const char *dir, const char *folder, int *fd, struct err *err)
{
	const bool fuse = strcmp(strrchr(folder, '/'), "/master") != 0 &&
			  strcmp(strrchr(folder, '/'), "/worker") != 0;
	struct err why = { 0 };
	struct node_holder h;
	char *point = NULL;
	unsigned ms;
	int rv;

	for (ms = 0; (rv = process_lock(folder, fd, &why)) == -EBUSY && fuse &&
		     ms < UNMOUNT_MS;
	     ms += STEP_MS) {
		point = mountpoint_of_folder(dir, folder);
		if (point || read_holder(folder).host[0])
			break;
		sleep_step();
	}
	if (rv == -EBUSY && (h = node_holder_of(folder)).host[0])
		err_set(err, rv,
			"%s on the host %s; give each host its own directory "
			"with --state",
			why.msg, h.host);
	else if (rv == -EBUSY)
		err_set(err, rv, "%s; stop it with acached stop %s%s", why.msg,
			point ? point : dir,
			fuse ? ""
			     : ", or add a mountpoint to it with --role=fuse");
	else if (rv)
		err_set(err, rv, "%s", why.msg);
	free(point);
	return rv;
}

bool node_is_named(const char *dir)
{
	char *file = mem_printf("%s/acached.pid", dir);
	const pid_t pid = read_pid(file);
	bool found = false;
	struct local_node n;
	size_t i;

	free(file);
	if (pid > 0 && node_read(&n, dir, NULL) == 0)
		for (i = 0; i < n.n; i++)
			found |= n.roles[i].runs && n.roles[i].pid == pid;
	if (pid > 0)
		node_close(&n);
	return found;
}

/* Truncates the state directory of a CSI mountpoint to that of its driver. */
static void volume_to_driver_dir(char *dir)
{
	const size_t len = strlen(dir), skip = strlen(VOLUMES_DIR);
	char *tail;

	if (len <= skip + VOLUME_KEY_LEN)
		return;
	tail = dir + len - skip - VOLUME_KEY_LEN;
	if (strncmp(tail, VOLUMES_DIR, skip) == 0 && is_volume_key(tail + skip))
		*tail = '\0';
}

static bool is_role_name(const char *name)
{
	for (size_t i = 0; i < ARRAY_SIZE(servers); i++)
		if (strcmp(name, servers[i]) == 0)
			return true;
	for (size_t i = 0; i < ARRAY_SIZE(csi_roles); i++)
		if (strcmp(name, csi_roles[i]) == 0)
			return true;
	return false;
}

/* Truncates "DIR/master/lock" or "DIR/fuse/HASH/lock" in place to the state
 * directory DIR.  Returns false if `path` is not a role's lock file. */
static bool lock_to_state_dir(char *path)
{
	char *slash = strrchr(path, '/');

	if (!slash || strcmp(slash, "/lock") != 0)
		return false;
	*slash = '\0';
	slash = strrchr(path, '/');
	if (slash && is_role_name(slash + 1)) {
		*slash = '\0';
		return true;
	}
	if (slash)
		*slash = '\0';
	slash = strrchr(path, '/');
	if (!slash || strcmp(slash, "/fuse") != 0)
		return false;
	*slash = '\0';
	volume_to_driver_dir(path);
	return true;
}

static void add_dir(char ***dirs, size_t *n, const char *dir)
{
	size_t i;

	for (i = 0; i < *n; i++)
		if (strcmp((*dirs)[i], dir) == 0)
			return;
	*dirs = mem_resize(*dirs, *n + 2, sizeof(**dirs));
	(*dirs)[(*n)++] = mem_str(dir);
	(*dirs)[*n] = NULL;
}

/* Whether process `pid` runs a role; with `own`, only as our effective user. */
static bool is_role(pid_t pid, bool own)
{
	char path[32], name[PROC_NAME_SIZE];
	struct stat st;

	snprintf(path, sizeof(path), "/proc/%d/fd", (int)pid);
	return proc_name(pid, name) && strncmp(name, "acached-", 8) == 0 &&
	       (!own || (stat(path, &st) == 0 && st.st_uid == geteuid()));
}

/* Adds the state directory of process `pid`, found from its open lock file. */
static void add_dir_of(char ***dirs, size_t *n, pid_t pid)
{
	char *fds = mem_printf("/proc/%d/fd", (int)pid), path[4096], *link;
	DIR *d = opendir(fds);
	struct dirent *e;
	ssize_t len;

	while (d && (e = readdir(d))) {
		link = mem_printf("%s/%s", fds, e->d_name);
		len = readlink(link, path, sizeof(path) - 1);
		free(link);
		if (len <= 0)
			continue;
		path[len] = '\0';
		if (lock_to_state_dir(path)) {
			add_dir(dirs, n, path);
			break;
		}
	}
	if (d)
		closedir(d);
	free(fds);
}

char **node_find(const char *first, bool own)
{
	char **dirs = NULL, *real = realpath(first, NULL);
	DIR *d = opendir("/proc");
	size_t n = 0;
	pid_t pid;

	add_dir(&dirs, &n, real ? real : first);
	free(real);
	while ((pid = proc_next(d)))
		if (is_role(pid, own))
			add_dir_of(&dirs, &n, pid);
	if (d)
		closedir(d);
	return dirs;
}

char **node_find_process(pid_t pid, const char *otherwise)
{
	char **dirs = NULL;
	size_t n = 0;

	add_dir_of(&dirs, &n, pid);
	if (!n)
		add_dir(&dirs, &n, otherwise);
	return dirs;
}

static bool is_owned(pid_t pid)
{
	char *file = mem_printf("/proc/%d/cmdline", (int)pid), *word = NULL;
	FILE *f = fopen(file, "re");
	bool owned = false;
	size_t size = 0;

	while (f && !owned && getdelim(&word, &size, '\0', f) > 0)
		owned = strcmp(word, "--owned") == 0;
	if (f)
		fclose(f);
	free(word);
	free(file);
	return owned;
}

int node_check_stoppable(const struct local_node *n, struct err *err)
{
	if (!n->n && n->other_host[0])
		return err_set(
			err, -EBUSY,
			"%s is in use on the host %s; run acached stop there",
			n->dir, n->other_host);
	for (size_t i = 0; i < n->n; i++)
		if (n->roles[i].runs && is_owned(n->roles[i].pid))
			return err_set(
				err, -EBUSY,
				"%s belongs to a job of acached run, and "
				"stops with it; end the job's command, or "
				"after `acached mount`, run `acached unmount "
				"FOLDER`",
				n->dir);
	return 0;
}

/* A command that is being stopped. */
struct stopping_command {
	const struct node_role *role; /* any one of its roles */
	/* Not open if it has exited; its children will exit soon. */
	struct sys_process process;
	bool signalled;
};

/* A command has no lock file open while it executes a new binary for a restart,
 * so this is repeated until it has sent the signal. */
static int signal_once(struct stopping_command *e, struct err *err)
{
	int rv;

	if (e->signalled || e->process.fd < 0 || !has_lock(e->role))
		return 0;
	e->signalled = true;
	rv = sys_process_signal(&e->process, SIGTERM);
	if (rv && rv != -ESRCH)
		return err_set(err, rv, "process %d: %s", (int)e->role->pid,
			       err_text(rv));
	return 0;
}

static int send_sigterm(const struct node_role *r, struct stopping_command *e,
			struct err *err)
{
	const int rv = sys_process_open(&e->process, r->pid);

	e->role = r;
	if (rv == -ESRCH)
		return 0;
	if (rv)
		return err_set(err, rv, "process %d: %s", (int)r->pid,
			       err_text(rv));
	if (sys_process_signal(&e->process, 0) == -EPERM)
		return err_set(
			err, -EPERM,
			"process %d belongs to another user; stop it as that "
			"user or as root",
			(int)r->pid);
	return signal_once(e, err);
}

static bool stop_makes_progress(const struct local_node *n)
{
	for (size_t i = 0; i < n->n; i++)
		if (strcmp(n->roles[i].name, "fuse") == 0 &&
		    closed_files_make_progress(n->roles[i].folder))
			return true;
	return stop_status_is_fresh(n->dir);
}

/* Waits until the command and the children that hold its locks have exited.
 * *left_ms is a timeout shared by all commands.  It is reset while the node
 * is still committing or persisting files. */
static int wait_for_end(const struct local_node *n, struct stopping_command *e,
			int *left_ms, struct err *err)
{
	struct node_role now;
	int rv;

	for (; *left_ms > 0; *left_ms -= STEP_MS) {
		rv = signal_once(e, err);
		if (rv)
			return rv;
		if (stop_makes_progress(n))
			*left_ms = (int)END_MS;
		if (e->process.fd >= 0 &&
		    !sys_process_wait(&e->process, STEP_MS))
			continue;
		now = (struct node_role){ .folder = e->role->folder };
		if (read_lock(&now) || !now.runs || now.pid != e->role->pid)
			return 0;
		sleep_step();
	}
	return err_set(err, -ETIMEDOUT,
		       "process %d did not exit within %d s of SIGTERM",
		       (int)e->role->pid, END_MS / 1000);
}

/* Whether `r` is the first role in the list that has its process ID. */
static bool is_first(const struct local_node *n, const struct node_role *r)
{
	const struct node_role *before = n->roles;

	while (before->pid != r->pid)
		before++;
	return before == r;
}

/* Stops the command `only`, or all commands of this rank if `only` is 0.  Each
 * gets one SIGTERM, because a second one would make it stop without draining.
 */
static int end_commands(const char *dir, enum node_rank rank, pid_t only,
			struct err *err)
{
	const struct node_role *r;
	int left_ms = (int)END_MS, rv;
	size_t n_ending = 0, i;
	struct stopping_command *ending;
	struct local_node n;

	rv = node_read(&n, dir, err);
	ending = mem_array(n.n + 1, sizeof(*ending));
	for (r = n.roles; r < n.roles + n.n && rv == 0; r++)
		if (r->runs && r->pid != getpid() && is_first(&n, r) &&
		    (only ? r->pid == only : node_rank(&n, r->pid) == rank))
			rv = send_sigterm(r, &ending[n_ending++], err);
	for (i = 0; i < n_ending; i++) {
		if (rv == 0)
			rv = wait_for_end(&n, &ending[i], &left_ms, err);
		sys_process_close(&ending[i].process);
	}
	free(ending);
	node_close(&n);
	return rv;
}

int node_end(const char *dir, enum node_rank top, struct err *err)
{
	unsigned rank;
	int rv = 0;

	for (rank = 0; rank <= top && rv == 0; rank++)
		rv = end_commands(dir, rank, 0, err);
	return rv;
}

int node_end_command(const char *dir, pid_t pid, struct err *err)
{
	return end_commands(dir, NODE_MASTER, pid, err);
}
