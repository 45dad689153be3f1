#include "launch/fuse_mount.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/local_disk.h"
#include "launch/process.h"
#include "launch/spawn.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/id_map.h"
#include "runtime/system/kernel.h"
#include "runtime/system/mountinfo.h"
#include "runtime/system/mountpoint.h"
#include "runtime/system/syscalls.h"
#include "wire/entries.h"

#define ANSWER_MS timeout_scaled(3000)

#define FIRST_LOGIN_UID 1000 /* Lower ones are service accounts. */

#define WRITE_TYPE_WORD "write_type="
#define GROUP_WORD      "mount_group="

#define CLOSED_VARIABLE "_ACACHED_CLOSED" /* see fuse_mount_closed() */

static const struct word {
	const char *name;
	unsigned long flag, clears;
	bool nonempty;
	bool read_only;
	bool allow_other;
	bool role; /* for the fuse role to know */
} words[] = {
	{ .name = "nonempty", .nonempty = true },
	{ .name = "xattr", .role = true },
	{ .name = "noxattr", .role = true },
	{ .name = "dataset", .role = true },
	{ .name = "general", .role = true },
	{ .name = "writable", .role = true },
	{ .name = "async_close", .role = true },
	{ .name = "root_squash", .role = true },
	{ .name = "acl", .role = true },
	{ .name = "aligned_direct", .role = true },
	{ .name = "owner_only", .role = true },  /* from `acached run` */
	{ .name = "like_folder", .role = true }, /* from root's */
	{ .name = "ro", .read_only = true },
	{ .name = "allow_other", .allow_other = true },
	{ .name = "noexec", .flag = MS_NOEXEC },
	{ .name = "exec", .clears = MS_NOEXEC },
	{ .name = "noatime", .flag = MS_NOATIME, .clears = MS_STRICTATIME },
	{ .name = "atime", .clears = MS_NOATIME },
	{ .name = "nodiratime", .flag = MS_NODIRATIME },
	{ .name = "diratime", .clears = MS_NODIRATIME },
	{ .name = "strictatime", .flag = MS_STRICTATIME, .clears = MS_NOATIME },
	{ .name = "nostrictatime", .clears = MS_STRICTATIME },
	{ .name = "lazytime", .flag = MS_LAZYTIME },
	{ .name = "nolazytime", .clears = MS_LAZYTIME },
	{ .name = "sync", .flag = MS_SYNCHRONOUS },
	{ .name = "async", .clears = MS_SYNCHRONOUS },
	{ .name = "dirsync", .flag = MS_DIRSYNC },
	{ .name = "nosymfollow", .flag = SYS_MS_NOSYMFOLLOW },
	{ .name = "symfollow", .clears = SYS_MS_NOSYMFOLLOW },
	/* What holds anyway, or is for mount(8) and systemd. */
	{ .name = "rw" },
	{ .name = "defaults" },
	{ .name = "nosuid" },
	{ .name = "nodev" },
	{ .name = "relatime" },
	{ .name = "norelatime" },
	{ .name = "iversion" },
	{ .name = "noiversion" },
	{ .name = "nomand" },
	{ .name = "silent" },
	{ .name = "loud" },
	{ .name = "default_permissions" },
	{ .name = "auto" },
	{ .name = "noauto" },
	{ .name = "user" },
	{ .name = "users" },
	{ .name = "nouser" },
	{ .name = "owner" },
	{ .name = "group" },
	{ .name = "nofail" },
	{ .name = "_netdev" },
	{ .name = "dev" },
	{ .name = "suid" },
};

/* What a snapshot cannot do: it never changes, and sees no opens to check. */
static const char *const not_with_dataset[] = { "general", "writable",
						"root_squash", "acl" };

static int take_write_type(struct fuse_mount *m, const char *word,
			   struct err *err)
{
	const char *name = word + strlen(WRITE_TYPE_WORD);

	m->write_type = write_type_named(name, strlen(name));
	if (m->write_type == WRITE_INHERITED)
		return err_set(
			err, -EINVAL,
			"-o %s: unknown write type; expected async_through, "
			"cache_through, through or must_cache",
			word);
	return 0;
}

static void add_role_word(struct fuse_mount *m, const char *word)
{
	char *more = mem_printf("%s%s%s", m->words, *m->words ? "," : "", word);

	free(m->words);
	m->words = more;
}

/* The highest number means "no group" to the kernel. */
static int take_group(struct fuse_mount *m, const char *word, struct err *err)
{
	const char *digits = word + strlen(GROUP_WORD);

	if (!*digits || digits[strspn(digits, "0123456789")] ||
	    strtoull(digits, NULL, 10) >= UINT32_MAX)
		return err_set(
			err, -EINVAL,
			"-o %s: not a group ID; expected a number from 0 "
			"to %u",
			word, UINT32_MAX - 1);
	add_role_word(m, word);
	return 0;
}

bool fuse_mount_group(const char *role_words, uint32_t *gid)
{
	const char *at = role_words;
	bool found = false;

	while ((at = strstr(at, GROUP_WORD))) {
		at += strlen(GROUP_WORD);
		*gid = (uint32_t)strtoull(at, NULL, 10);
		found = true;
	}
	return found;
}

static int take_word(struct fuse_mount *m, const char *word, struct err *err)
{
	const struct word *w;

	if (strncmp(word, "x-", 2) == 0 || strncmp(word, "comment=", 8) == 0)
		return 0;
	if (strncmp(word, WRITE_TYPE_WORD, strlen(WRITE_TYPE_WORD)) == 0)
		return take_write_type(m, word, err);
	if (strncmp(word, GROUP_WORD, strlen(GROUP_WORD)) == 0)
		return take_group(m, word, err);
	for (w = words; w < words + ARRAY_SIZE(words); w++)
		if (strcmp(w->name, word) == 0)
			break;
	if (w == words + ARRAY_SIZE(words))
		return err_set(
			err, -EINVAL,
			"-o %s: unknown mount option; expected "
			"nonempty, xattr, dataset, general, writable, "
			"write_type=TYPE, async_close, root_squash, acl, "
			"aligned_direct, mount_group=GID, noxattr, noexec, "
			"noatime, or a generic option of mount(8)",
			word);
	m->flags = (m->flags & ~w->clears) | w->flag;
	m->nonempty |= w->nonempty;
	m->read_only |= w->read_only;
	m->allow_other |= w->allow_other;
	if (w->role)
		add_role_word(m, word);
	return 0;
}

static int check_words(const struct fuse_mount *m, struct err *err)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(not_with_dataset); i++)
		if (strstr(m->words, "dataset") &&
		    strstr(m->words, not_with_dataset[i]))
			return err_set(err, -EINVAL,
				       "-o dataset, -o %s: give only one of "
				       "them",
				       not_with_dataset[i]);
	if ((m->flags & SYS_MS_NOSYMFOLLOW) && kernel_is_before(5, 10))
		return err_set(err, -EINVAL,
			       "-o nosymfollow: this kernel would ignore it; "
			       "remove it, or use Linux 5.10 or later");
	if (strstr(m->words, "acl") && strstr(m->words, "noxattr"))
		return err_set(err, -EINVAL,
			       "-o acl, -o noxattr: give only one of them");
	if (m->write_type != WRITE_INHERITED && !strstr(m->words, "writable"))
		return err_set(err, -EINVAL,
			       "-o write_type: the mountpoint is read-only; "
			       "add -o writable");
	if (strstr(m->words, "async_close") && !strstr(m->words, "writable"))
		return err_set(err, -EINVAL,
			       "-o async_close: the mountpoint is read-only; "
			       "add -o writable");
	return 0;
}

int fuse_mount_options(struct fuse_mount *m, const char *options,
		       struct err *err)
{
	char *all = mem_str(options), *word, *save;
	int rv = 0;

	for (word = strtok_r(all, ",", &save); word && rv == 0;
	     word = strtok_r(NULL, ",", &save))
		rv = take_word(m, word, err);
	free(all);
	return rv ? rv : check_words(m, err);
}

bool fuse_mount_is_writable(const struct fuse_mount *m)
{
	return strstr(m->words, "writable") && !m->read_only;
}

/* The path of `arg` with links resolved above its last name: that one may be a
 * dead mountpoint, which answers nothing. */
static char *resolve(const char *arg)
{
	char *path = mem_str(arg), *slash, *parent, *full = NULL;
	size_t len = strlen(path);
	const char *name;

	while (len > 1 && path[len - 1] == '/')
		path[--len] = '\0';
	slash = strrchr(path, '/');
	name = slash ? slash + 1 : path;
	if (*name == '\0' || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
		full = realpath(path, NULL);
	else if (slash)
		*slash = '\0';
	parent = full ? NULL
		      : realpath(slash ? (*path ? path : "/") : ".", NULL);
	if (parent)
		full = mem_printf("%s/%s", parent[1] ? parent : "", name);
	free(parent);
	free(path);
	return full;
}

/* The type of what is mounted on top at `point`, to be freed; NULL: nothing. */
static char *mounted_type(const char *point)
{
	const struct mountinfo_entry *top;
	struct mountinfo t;
	char *type;

	mountinfo_read(&t, MOUNTINFO_OWN);
	top = mountinfo_top(&t, point);
	type = top ? mem_str(top->type) : NULL;
	mountinfo_close(&t);
	return type;
}

int fuse_mount_resolve(struct fuse_mount *m, const char *arg, struct err *err)
{
	struct stat st;
	char *link, *type;

	m->point = resolve(arg);
	if (!m->point)
		return err_set(err, -errno, "%s: cannot be a mountpoint: %m",
			       arg);
	type = mounted_type(m->point);
	free(type);
	if (type || lstat(m->point, &st) < 0 || !S_ISLNK(st.st_mode))
		return 0;
	link = realpath(m->point, NULL);
	if (!link)
		return err_set(err, -errno, "%s: cannot be a mountpoint: %m",
			       arg);
	free(m->point);
	m->point = link;
	return 0;
}

/* In a process of its own: whether a mountpoint says that nobody serves it. The
 * kernel must not answer from what it remembers. */
static bool is_cut(const char *point)
{
	struct statx st;

	sys_close_range(STDERR_FILENO + 1, ~0u); /* locks must not hang on it */
	return statx(AT_FDCWD, point, AT_STATX_FORCE_SYNC, STATX_BASIC_STATS,
		     &st) < 0 &&
	       (errno == ENOTCONN || errno == ECONNABORTED);
}

/* Whether nobody serves a mountpoint any more.  One that is served badly may
 * never answer, whoever asks. */
static bool is_dead(const char *point)
{
	const pid_t pid = fork();
	struct sys_process child;
	int status;

	if (pid == 0)
		_exit(is_cut(point));
	if (pid < 0)
		return false;
	if (sys_process_open(&child, pid) ||
	    !sys_process_wait(&child, (int)ANSWER_MS))
		kill(pid, SIGKILL);
	sys_process_close(&child);
	/* A killed one may be stuck for ever: it is not waited for. */
	return waitpid(pid, &status, WNOHANG) == pid && WIFEXITED(status) &&
	       WEXITSTATUS(status) == 1;
}

static int fuse_mount_try_detach(const struct fuse_mount *m, bool lazy,
				 struct err *err);

static int clear_dead(struct fuse_mount *m, const char *type, struct err *err)
{
	if (strcmp(type, MOUNTPOINT_TYPE) != 0)
		return err_set(err, -EBUSY,
			       "%s: another file system (%s) is mounted there",
			       m->point, type);
	if (!is_dead(m->point))
		return err_set(err, -EBUSY,
			       "%s: another acached process serves this "
			       "mountpoint; unmount it first",
			       m->point);
	return fuse_mount_try_detach(m, true, err);
}

static int check_dir(const struct fuse_mount *m, struct err *err)
{
	DIR *d = opendir(m->point);
	struct dirent *e;
	int rv = 0;

	if (!d)
		return err_set(err, -errno, "%s: cannot be a mountpoint: %m",
			       m->point);
	while ((e = readdir(d)) && rv == 0)
		if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
			rv = -ENOTEMPTY;
	closedir(d);
	if (rv && !m->nonempty)
		return err_set(err, rv,
			       "%s: directory is not empty; use -o nonempty to "
			       "mount over its contents",
			       m->point);
	return 0;
}

int fuse_mount_prepare(struct fuse_mount *m, struct err *err)
{
	char *type;
	unsigned i;
	int rv = 0;

	/* Dead mountpoints may lie on top of each other. */
	for (i = 0; i < 16 && rv == 0 && (type = mounted_type(m->point)); i++) {
		rv = clear_dead(m, type, err);
		free(type);
	}
	return rv ? rv : check_dir(m, err);
}

static const char *fuse_mount_max_read(const struct fuse_mount *m)
{
	return strstr(m->words, "async_close") ? MOUNTPOINT_MAX_READ_ASYNC_CLOSE
					       : MOUNTPOINT_MAX_READ;
}

/* Returns the permissions that our umask or the covered folder withholds from
 * the group *gid and from others. */
static uint32_t fuse_mount_examine_folder(const struct fuse_mount *m,
					  uint32_t *gid)
{
	const mode_t mask = umask(0);
	struct statx st;
	uint32_t closed;

	umask(mask);
	/* With an ACL, the mode does not tell whom the folder admits. */
	if (statx(AT_FDCWD, m->point, AT_STATX_DONT_SYNC,
		  STATX_MODE | STATX_GID, &st) < 0 ||
	    (!fuse_mount_exists(m) &&
	     getxattr(m->point, "system.posix_acl_access", NULL, 0) > 0))
		return 077;
	/* Files do not get the umask.  So search needs read permission. */
	closed = (mask | (mask & 044) >> 2 | ~(uint32_t)st.stx_mode) & 077;
	closed |= (closed & 011) * 7;
	*gid = st.stx_gid;
	return id_map_has_group(*gid) ? closed
				      : ((closed | closed >> 3) & 7) * 011;
}

/* Tells the role about the folder, which the mount is about to hide. */
static void fuse_mount_note_folder(const struct fuse_mount *m)
{
	uint32_t gid = 0, closed;
	char text[32];

	if (!m->words || !strstr(m->words, "like_folder"))
		return;
	closed = fuse_mount_examine_folder(m, &gid);
	snprintf(text, sizeof(text), "%o %u", closed, gid);
	setenv(CLOSED_VARIABLE, text, 1);
}

/* /etc/fuse.conf may have changed since the mount, so the kernel is asked. */
static bool fuse_mount_kernel_bars_others(const struct fuse_mount *m)
{
	struct mountinfo t;

	mountinfo_read(&t, MOUNTINFO_OWN);
	const struct mountinfo_entry *top = mountinfo_top(&t, m->point);
	const bool bars = top && strcmp(top->type, MOUNTPOINT_TYPE) == 0 &&
			  !mountinfo_has_option(top->fs_options, "allow_other");

	mountinfo_close(&t);
	return bars;
}

void fuse_mount_limit_to_owner(struct fuse_mount *m)
{
	if (!m->allow_other && geteuid() >= FIRST_LOGIN_UID &&
	    !fuse_mount_kernel_bars_others(m))
		add_role_word(m, "owner_only");
}

uint32_t fuse_mount_closed(const char *role_words, uint32_t *gid)
{
	const char *text = getenv(CLOSED_VARIABLE);
	uint32_t closed;
	char *end;

	if (!strstr(role_words, "like_folder"))
		return strstr(role_words, "owner_only") ? 077 : 0;
	if (!text)
		return 077;
	closed = (uint32_t)strtoul(text, &end, 8);
	*gid = (uint32_t)strtoul(end, NULL, 10);
	return closed;
}

int fuse_mount_attach_directly(struct fuse_mount *m, struct err *err)
{
	const unsigned long flags = MS_NOSUID | MS_NODEV | m->flags |
				    (fuse_mount_is_writable(m) ? 0 : MS_RDONLY);
	char *options;
	int rv = 0;

	fuse_mount_note_folder(m);
	m->fd = open("/dev/fuse", O_RDWR | O_CLOEXEC | O_NONBLOCK);
	if (m->fd < 0)
		return err_set(err, -errno,
			       "/dev/fuse: %m (is the fuse module loaded?)");
	options = mem_printf("fd=%d,rootmode=40000,user_id=%u,group_id=%u,"
			     "default_permissions,allow_other,%s",
			     m->fd, getuid(), getgid(), fuse_mount_max_read(m));
	if (mount(m->source, m->point, MOUNTPOINT_TYPE, flags, options) < 0)
		rv = err_set(err, -errno, "%s: mount: %m", m->point);
	free(options);
	if (rv) {
		close(m->fd);
		m->fd = -1;
	}
	return rv;
}

/* Reads /etc/fuse.conf as fusermount3 does. */
bool fuse_mount_admits_others(void)
{
	FILE *f = fopen("/etc/fuse.conf", "re");
	bool allowed = false;
	char line[256], word[32], more;

	/* It ignores a last line without a newline. */
	while (f && fgets(line, sizeof(line), f) && !feof(f)) {
		line[strcspn(line, "#")] = '\0';
		if (sscanf(line, "%31s %c", word, &more) == 1 &&
		    strcmp(word, "user_allow_other") == 0)
			allowed = true;
	}
	if (f)
		fclose(f);
	return allowed;
}

/* The source with what fusermount3 wants before a comma. */
static char *escaped_source(const struct fuse_mount *m)
{
	char *out = mem_array(2 * strlen(m->source) + 1, 1), *to = out;
	const char *from;

	for (from = m->source; *from; from++) {
		if (*from == ',' || *from == '\\')
			*to++ = '\\';
		*to++ = *from;
	}
	return out;
}

/* The descriptor that came by the socket, or -1. */
static int receive_fd(int sock)
{
	char byte, control[CMSG_SPACE(sizeof(int))];
	struct iovec iov = { &byte, 1 };
	struct msghdr msg = { .msg_iov = &iov,
			      .msg_iovlen = 1,
			      .msg_control = control,
			      .msg_controllen = sizeof(control) };
	struct cmsghdr *c;
	int fd;

	if (recvmsg(sock, &msg, MSG_CMSG_CLOEXEC) <= 0)
		return -1;
	c = CMSG_FIRSTHDR(&msg);
	if (!c || c->cmsg_type != SCM_RIGHTS)
		return -1;
	memcpy(&fd, CMSG_DATA(c), sizeof(fd));
	return fd;
}

/* The options as fusermount3 takes them.  Older ones refuse the other flags
 * about times, which change nothing here. */
static char *user_options(const struct fuse_mount *m)
{
	char *source = escaped_source(m), *options;

	options = mem_printf(
		"%s,nosuid,nodev,default_permissions,%s"
		",subtype=acached,fsname=%s%s%s%s%s%s%s",
		fuse_mount_is_writable(m) ? "rw" : "ro", fuse_mount_max_read(m),
		source, fuse_mount_admits_others() ? ",allow_other" : "",
		m->flags & MS_NOEXEC ? ",noexec" : "",
		m->flags & MS_NOATIME ? ",noatime" : "",
		m->flags & MS_SYNCHRONOUS ? ",sync" : "",
		m->flags & MS_DIRSYNC ? ",dirsync" : "",
		m->flags & SYS_MS_NOSYMFOLLOW ? ",nosymfollow" : "");
	free(source);
	return options;
}

/* Runs fusermount3, which sends /dev/fuse by `sock`; its pid. */
static pid_t run_fusermount(const struct fuse_mount *m, int sock, int said)
{
	char *options = user_options(m);
	char *const argv[] = { (char *)(uintptr_t)"fusermount3",
			       (char *)(uintptr_t)"-o",
			       options,
			       (char *)(uintptr_t)"--",
			       m->point,
			       NULL };
	const struct spawn s = { .program = "fusermount3",
				 .argv = argv,
				 .variable = "_FUSE_COMMFD=3",
				 .fds = { sock },
				 .n_fds = 1,
				 .out_fd = said,
				 .err_fd = said };
	const pid_t pid = spawn(&s);

	free(options);
	return pid;
}

static int refused(const struct fuse_mount *m, int said, struct err *err)
{
	char text[256];
	const ssize_t n = pread(said, text, sizeof(text) - 1, 0);

	text[n > 0 ? n : 0] = '\0';
	text[strcspn(text, "\n")] = '\0';
	return err_set(err, -EPERM, "%s: %s", m->point,
		       *text ? text : "fusermount3 is missing: install fuse3");
}

/* A person's own mountpoint is expected to be private, but a service account's
 * is of no use then. */
static void fuse_mount_warn_if_private(const struct fuse_mount *m)
{
	char *what;

	if ((!m->allow_other && geteuid() >= FIRST_LOGIN_UID) ||
	    fuse_mount_admits_others())
		return;
	what = mem_printf(
		"%s: %sother users cannot enter this mountpoint, because "
		"/etc/fuse.conf lacks the line user_allow_other; "
		"add that line and mount again, or mount as root, as the unit "
		"acached-fuse@ does",
		m->point,
		m->allow_other ? "-o allow_other has no effect: " : "");
	process_warn(what);
	free(what);
}

static int attach_as_user(struct fuse_mount *m, struct err *err)
{
	const int said = memfd_create("said", MFD_CLOEXEC);
	int sp[2], rv = 0;
	pid_t pid;

	if (said < 0)
		return err_set(err, -errno, "memfd_create: %m");
	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sp) < 0) {
		rv = err_set(err, -errno, "socketpair: %m");
		close(said);
		return rv;
	}
	pid = run_fusermount(m, sp[1], said);
	close(sp[1]);
	if (pid > 0)
		m->fd = receive_fd(sp[0]);
	close(sp[0]);
	if (pid < 0 || spawn_wait(pid) != 0 || m->fd < 0)
		rv = refused(m, said, err);
	else
		fcntl(m->fd, F_SETFL, O_NONBLOCK);
	close(said);
	if (rv == 0)
		fuse_mount_warn_if_private(m);
	return rv;
}

int fuse_mount_attach(struct fuse_mount *m, struct err *err)
{
	struct err ignored;
	int rv;

	if (geteuid() != 0)
		return attach_as_user(m, err);
	rv = fuse_mount_attach_directly(m, err);
	/* In a pod without CAP_SYS_ADMIN or the device, the platform may
	 * provide a fusermount3 that mounts on the pod's behalf. */
	if ((rv == -EPERM || rv == -EACCES || rv == -ENOENT) &&
	    !attach_as_user(m, &ignored))
		return 0;
	return rv;
}

bool fuse_mount_is_gone(const struct fuse_mount *m)
{
	struct pollfd p = { .fd = m->fd };

	return poll(&p, 1, 0) > 0 && (p.revents & (POLLERR | POLLNVAL));
}

/* A pipe without a reader reports POLLERR, as a cut connection does. */
void fuse_mount_disconnect(struct fuse_mount *m)
{
	int ends[2];

	close(m->fd);
	m->fd = -1;
	if (pipe2(ends, O_CLOEXEC) == 0) {
		close(ends[0]);
		m->fd = ends[1];
	}
}

/* fusermount3 has one exit status for all errors, and translates none. */
static bool says_busy(int said)
{
	char text[PATH_MAX + 128] = "";

	return pread(said, text, sizeof(text) - 1, 0) > 0 &&
	       strstr(text, " busy\n");
}

static int detach_as_user(const struct fuse_mount *m, bool lazy,
			  struct err *err)
{
	const int said = memfd_create("said", MFD_CLOEXEC);
	char *const argv[] = { (char *)(uintptr_t)"fusermount3",
			       (char *)(uintptr_t)"-u",
			       (char *)(uintptr_t)(lazy ? "-z" : "-u"),
			       (char *)(uintptr_t)"--",
			       m->point,
			       NULL };
	const struct spawn s = { .program = "fusermount3",
				 .argv = argv,
				 .out_fd = -1,
				 .err_fd = said };
	const pid_t pid = spawn(&s);
	int rv = pid < 0 || spawn_wait(pid) ? refused(m, said, err) : 0;

	if (rv && says_busy(said))
		rv = -EBUSY;
	if (said >= 0)
		close(said);
	return rv;
}

bool fuse_mount_exists(const struct fuse_mount *m)
{
	char *type = mounted_type(m->point);
	const bool exists = type && strcmp(type, MOUNTPOINT_TYPE) == 0;

	free(type);
	return exists;
}

static int fuse_mount_try_detach(const struct fuse_mount *m, bool lazy,
				 struct err *err)
{
	struct err why;
	int rv = -EPERM;

	/* Somebody else's may have taken its place. */
	if (m->is_private || !fuse_mount_exists(m))
		return 0;
	if (geteuid() == 0)
		rv = umount2(m->point,
			     (lazy ? MNT_DETACH : 0) | UMOUNT_NOFOLLOW)
			     ? err_set(&why, -errno, "%s: %m", m->point)
			     : 0;
	if (rv == -EPERM)
		rv = detach_as_user(m, lazy, &why);
	if (!rv || !fuse_mount_exists(m))
		return 0;
	return err_set(err, rv,
		       "cannot unmount %s; let root enter the directories "
		       "above it (chmod o+x) and run `fusermount3 -uz` on it, "
		       "or ask the administrator",
		       why.msg);
}

void fuse_mount_detach(struct fuse_mount *m)
{
	struct err err;

	if (fuse_mount_try_detach(m, true, &err))
		process_warn(err.msg);
}

int fuse_mount_detach_if_idle(const struct fuse_mount *m, struct err *err)
{
	return fuse_mount_try_detach(m, false, err);
}

/* A client cannot ask its server.  These two refuse root by default. */
static bool may_squash_root(const char *dir)
{
	const char *type;

	return disk_kind_of(dir, &type) == DISK_NETWORK &&
	       (strcmp(type, "NFS") == 0 || strcmp(type, "FUSE") == 0);
}

bool fuse_mount_may_be_hidden_from_root(const struct fuse_mount *m)
{
	char *dir = mem_str(m->point), *slash;
	bool hidden = false;
	struct stat st;

	while (!hidden && (slash = strrchr(dir, '/'))) {
		*slash = '\0';
		hidden = stat(dir, &st) == 0 && !(st.st_mode & S_IXOTH) &&
			 may_squash_root(dir);
	}
	free(dir);
	return hidden;
}

void fuse_mount_close(struct fuse_mount *m)
{
	if (m->fd >= 0)
		close(m->fd);
	free(m->point);
	free(m->source);
	free(m->words);
	*m = (struct fuse_mount){ .fd = -1 };
}
