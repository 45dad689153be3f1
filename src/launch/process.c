#include "launch/process.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "launch/account.h"
#include "launch/service.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/this_host.h"
#include "runtime/report/log.h"
#include "runtime/system/permission.h"
#include "runtime/system/proc.h"
#include "runtime/system/rlimits.h"
#include "runtime/system/syscalls.h"

#define DEAD_HOLDER_WAIT_MS timeout_scaled(5000)
#define DEAD_HOLDER_STEP_MS 20
#define END_MS              timeout_scaled(10000)

static int tell_fd = -1; /* to the process that was started; see background */

char *process_host_dir(const char *dir)
{
	char host[THIS_HOST_SIZE];

	this_host_name(NULL, host);
	return mem_printf("%s@%s", dir, host);
}

/* Takes ownership of `shared`. */
static char *prefer_host_dir(char *shared)
{
	char *own = process_host_dir(shared);
	const bool exists = access(own, F_OK) == 0;

	free(exists ? shared : own);
	return exists ? own : shared;
}

char *process_state_dir(const struct config *c)
{
	const char *xdg = getenv("XDG_STATE_HOME"), *home = getenv("HOME");
	struct stat st;
	char *own;

	if (c->state_dir[0] != '\0')
		return mem_str(c->state_dir);
	if (geteuid() == 0)
		return mem_str(ACCOUNT_STATE_DIR);
	if (xdg && xdg[0] == '/')
		return prefer_host_dir(mem_printf("%s/acached", xdg));
	own = prefer_host_dir(
		mem_printf("%s/.local/state/acached", home ? home : ""));
	if (access(own, F_OK) == 0 || stat(ACCOUNT_STATE_DIR, &st) < 0 ||
	    st.st_uid != geteuid())
		return own;
	free(own);
	return mem_str(ACCOUNT_STATE_DIR);
}

/* FNV-1a: a name of fixed length for a path of any. */
static uint64_t hash(const char *s)
{
	uint64_t h = 0xcbf29ce484222325;

	for (; *s; s++)
		h = (h ^ (unsigned char)*s) * 0x100000001b3;
	return h;
}

char *process_role_dir(const char *state_dir, const char *role,
		       const char *mountpoint)
{
	if (!mountpoint)
		return mem_printf("%s/%s", state_dir, role);
	return mem_printf("%s/%s/%016" PRIx64, state_dir, role,
			  hash(mountpoint));
}

char *process_key_file(const struct config *c, const char *state_dir)
{
	if (c->cluster_key_file[0] != '\0')
		return mem_str(c->cluster_key_file);
	return mem_printf("%s/cluster.key", state_dir);
}

config_list process_masters(const struct config *c, const char *state_dir)
{
	config_list list;
	size_t n = 0, i;

	while (c->master_addresses[n])
		n++;
	list = mem_array(n + 2, sizeof(*list));
	for (i = 0; i < n; i++)
		list[i] = mem_str(c->master_addresses[i]);
	if (n == 0)
		list[0] = mem_printf("unix:%s/master/sock", state_dir);
	return list;
}

int process_make_dir(const char *dir, int mode, struct err *err)
{
	char *path = mem_str(dir), *slash;
	int rv = 0, above = 0;

	for (slash = path + 1; (slash = strchr(slash, '/')); slash++) {
		*slash = '\0';
		if (mkdir(path, 0755) < 0 && errno != EEXIST && !above)
			above = -errno;
		*slash = '/';
	}
	if (mkdir(path, (mode_t)mode) < 0 && errno != EEXIST) {
		/* Of a missing one above it that one's reason tells more. */
		rv = errno == ENOENT && above ? above : -errno;
		err_set(err, rv, "%s: cannot create directory: %s", dir,
			err_text(rv));
		permission_explain_dir(err, rv, dir);
	}
	free(path);
	return rv;
}

static pid_t read_pid(int fd)
{
	char text[32] = "";

	if (pread(fd, text, sizeof(text) - 1, 0) < 0)
		return 0;
	return (pid_t)atoi(text);
}

/* Overwrites the old number in place, which needs no free space. */
static int write_pid(int fd)
{
	char text[32];
	const int n = snprintf(text, sizeof(text), "%d\n", (int)getpid());

	if (pwrite(fd, text, (size_t)n, 0) != n || ftruncate(fd, n) < 0)
		return errno ? -errno : -EIO;
	return 0;
}

static void sleep_ms(long ms)
{
	const struct timespec t = { ms / 1000, ms % 1000 * 1000000 };

	nanosleep(&t, NULL);
}

static int lock(int fd, const char *dir, struct err *err)
{
	unsigned waited;
	pid_t pid;

	for (waited = 0; flock(fd, LOCK_EX | LOCK_NB) < 0;
	     waited += DEAD_HOLDER_STEP_MS) {
		if (errno != EWOULDBLOCK)
			return err_set(err, -errno, "%s: cannot be locked: %m",
				       dir);
		pid = read_pid(fd);
		/* Process 1 may be that of another container, which is ending.
		 */
		if ((proc_is_alive(pid) && !(pid == 1 && process_is_init())) ||
		    waited >= DEAD_HOLDER_WAIT_MS)
			return err_set(err, -EBUSY,
				       "%s is in use by process %d", dir,
				       (int)pid);
		sleep_ms(DEAD_HOLDER_STEP_MS);
	}
	return 0;
}

int process_lock(const char *dir, int *fd, struct err *err)
{
	char *file = mem_printf("%s/lock", dir);
	int rv;

	rv = process_make_dir(dir, 0700, err);
	if (rv == 0) {
		*fd = open(file, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC,
			   0644);
		if (*fd < 0)
			rv = err_set(err, -errno, "%s: %m", file);
		permission_explain_dir(err, rv, dir);
	}
	free(file);
	if (rv)
		return rv;
	rv = lock(*fd, dir, err);
	if (rv == 0 && (rv = write_pid(*fd)))
		err_set(err, rv, "%s: cannot be written: %s", dir,
			err_text(rv));
	if (rv) {
		close(*fd);
		*fd = -1;
	}
	return rv;
}

int process_pid_write(const char *state_dir, struct err *err)
{
	char *file = mem_printf("%s/acached.pid", state_dir);
	const int flags = O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC;
	int rv = 0, fd;

	fd = open(file, flags, 0644);
	/* A mountpoint of root shares the service account's state directory. */
	if (fd < 0 && errno == EACCES) {
		unlink(file);
		fd = open(file, flags, 0644);
	}
	rv = fd < 0 ? -errno : write_pid(fd);
	if (rv)
		err_set(err, rv, "%s: %s", file, err_text(rv));
	if (fd >= 0)
		close(fd);
	if (rv == -ENOSPC || rv == -EDQUOT) {
		unlink(file);
		process_warn(err->msg);
		rv = 0;
	}
	free(file);
	return rv;
}

void process_pid_remove(const char *state_dir)
{
	char *file = mem_printf("%s/acached.pid", state_dir);
	const int fd = open(file, O_RDONLY | O_CLOEXEC);

	if (fd >= 0) {
		if (read_pid(fd) == getpid())
			unlink(file);
		close(fd);
	}
	free(file);
}

/* Who has failed still has its state directory for a moment: who is told of
 * that may start again at once. */
static void wait_for_end(pid_t pid)
{
	struct sys_process p;

	if (sys_process_open(&p, pid) == 0)
		sys_process_wait(&p, (int)END_MS);
	sys_process_close(&p);
}

/* In the process that was started: what the other says, then the end.  A line
 * that begins with W is a warning; R or F is the last one. */
static void wait_for_word(int fd, pid_t pid)
{
	FILE *f = fdopen(fd, "r");
	char *line = NULL;
	size_t size = 0;

	while (f && getline(&line, &size, f) > 0) {
		line[strcspn(line, "\n")] = '\0';
		if (*line == 'R') {
			printf("ready %s\n", line + 1);
			fflush(stdout);
			_exit(0);
		}
		fprintf(stderr, "acached: %s%s\n",
			*line == 'W' ? "warning: " : "", line + 1);
		if (*line == 'F') {
			wait_for_end(pid);
			_exit(1);
		}
	}
	fputs("acached: the background process exited without reporting an "
	      "error\n",
	      stderr);
	_exit(1);
}

int process_background(struct err *err)
{
	int ends[2];
	pid_t pid;

	if (pipe2(ends, O_CLOEXEC) < 0)
		return err_set(err, -errno, "pipe: %m");
	pid = fork();
	if (pid < 0)
		return err_set(err, -errno, "fork: %m");
	if (pid > 0) {
		close(ends[1]);
		wait_for_word(ends[0], pid);
	}
	close(ends[0]);
	tell_fd = ends[1];
	setsid();
	return 0;
}

int process_detach(const char *log, struct err *err)
{
	const int null = open("/dev/null", O_RDWR | O_CLOEXEC);
	int rv;

	if (null < 0)
		return err_set(err, -errno, "/dev/null: %m");
	rv = log_to_file(log);
	if (rv)
		return err_set(err, rv, "%s: %s", log, err_text(rv));
	dup2(null, STDIN_FILENO);
	dup2(null, STDOUT_FILENO);
	close(null);
	return 0;
}

void process_say(const char *before, const char *what)
{
	char *text = utf8_for_terminal(what, strlen(what));

	fprintf(stderr, "acached: %s%s\n", before, text);
	free(text);
}

/* The last word is R or F. */
static void tell(char kind, const char *text)
{
	char *line = utf8_for_terminal(text, strlen(text));
	char *all = mem_printf("%c%s\n", kind, kind == 'R' ? text : line);

	if (write(tell_fd, all, strlen(all)) < 0) {
		/* Whoever asked is gone. */
	}
	free(all);
	free(line);
	if (kind == 'W')
		return;
	close(tell_fd);
	tell_fd = -1;
}

void process_warn(const char *what)
{
	if (tell_fd >= 0)
		tell('W', what);
	else
		process_say("warning: ", what);
}

void process_ready(const char *addresses)
{
	if (tell_fd >= 0) {
		tell('R', addresses);
	} else {
		printf("ready %s\n", addresses);
		fflush(stdout);
	}
	service_notify("READY=1");
}

void process_failed(const char *why)
{
	process_say("", why);
	if (tell_fd >= 0)
		tell('F', why);
}

void process_open_standard(void)
{
	int fd;

	do
		fd = open("/dev/null", O_RDONLY);
	while (fd >= 0 && fd <= STDERR_FILENO);
	if (fd >= 0)
		close(fd);
}

bool process_is_init(void)
{
	return getpid() == 1;
}

static void exit_at_once(int)
{
	_exit(0);
}

void process_exit_on_signals(void)
{
	signal(SIGTERM, exit_at_once);
	signal(SIGINT, exit_at_once);
}

void process_init(const char *role)
{
	struct rlimit files;
	char name[16];

	rlimits_adapt();
	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		setrlimit(RLIMIT_NOFILE, &files);
	}
	if (role) {
		snprintf(name, sizeof(name), "acached-%s", role);
		prctl(PR_SET_NAME, name);
	}
}
