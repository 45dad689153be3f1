#include "launch/private_mount.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/capability.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "launch/mount_obstacle.h"
#include "launch/spawn.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/id_map.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

/* The user's groups outside the namespace, as ",GID,GID,". */
#define GROUPS_VARIABLE "_ACACHED_OUTER_GROUPS"

#define LOCK_MS      timeout_scaled(10000)
#define LOCK_STEP_MS 10

/* The C library has it, but no header for it. */
int capset(cap_user_header_t header, cap_user_data_t data);

static struct {
	const char *groups; /* NULL unless some owners are hidden */
	bool is_remapped;   /* The whole job is root in a user namespace. */
	uint32_t uid, gid;
} user;

static int capabilities_drop(void)
{
	struct __user_cap_header_struct header = {
		.version = _LINUX_CAPABILITY_VERSION_3
	};
	struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = { 0 };

	return geteuid() != 0 && capset(&header, none) ? -errno : 0;
}

/* ---- creating the namespaces ---- */

static int proc_write(const char *file, const char *text)
{
	const int fd = open(file, O_WRONLY | O_CLOEXEC);
	const int rv = fd < 0 || write(fd, text, strlen(text)) < 0 ? -errno : 0;

	if (fd >= 0)
		close(fd);
	return rv;
}

/* Returns ",GID,GID,", which the caller frees. */
static char *groups_text(void)
{
	gid_t *groups = mem_array(NGROUPS_MAX, sizeof(*groups));
	const int n = getgroups(NGROUPS_MAX, groups);
	char *text = mem_array(NGROUPS_MAX + 2, sizeof("4294967295"));
	char *end = text + sprintf(text, ",%u,", getegid());

	for (int i = 0; i < n; i++)
		end += sprintf(end, "%u,", groups[i]);
	free(groups);
	return mem_resize(text, strlen(text) + 1, 1);
}

/* If the variable is set, an outer namespace has hidden the groups. */
static void groups_export(void)
{
	char *text = groups_text();

	setenv(GROUPS_VARIABLE, text, 0);
	free(text);
}

static int namespaces_create(void)
{
	char uids[32], gids[32];
	int rv;

	if (geteuid() == 0 && unshare(CLONE_NEWNS) == 0)
		return 0;
	snprintf(uids, sizeof(uids), "%u %u 1", geteuid(), geteuid());
	snprintf(gids, sizeof(gids), "%u %u 1", getegid(), getegid());
	groups_export();
	if (unshare(CLONE_NEWUSER | CLONE_NEWNS))
		return -errno;
	rv = proc_write("/proc/self/setgroups", "deny");
	if (!rv)
		rv = proc_write("/proc/self/uid_map", uids);
	return rv ? rv : proc_write("/proc/self/gid_map", gids);
}

/* Mounts of the host keep arriving, as the automounter needs, except on the
 * file system that holds `point`.  Otherwise a later job's mountpoint would
 * follow ours in the mount table, where programs look for their cluster. */
static int namespace_isolate(const char *point)
{
	char *dir, *slash;

	if (mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL))
		return -errno;
	dir = mem_str(point);
	while ((slash = strrchr(dir, '/'))) {
		*slash = '\0';
		if (mount(NULL, *dir ? dir : "/", NULL, MS_PRIVATE, NULL) == 0)
			break;
	}
	free(dir);
	return 0;
}

/* A child tries it, since a process cannot leave a namespace that is of no use.
 */
static bool namespaces_allow_mount(struct fuse_mount *m)
{
	const pid_t pid = fork();

	if (pid == 0)
		_exit(namespaces_create() || namespace_isolate(m->point) ||
		      fuse_mount_attach_directly(m, NULL));
	return pid > 0 && spawn_wait(pid) == 0;
}

/* ---- mounting ---- */

/* Keeps two jobs from both finding the directory free.  The lock is an abstract
 * socket, which works among users and leaves nothing behind.  Returns it or -1.
 */
static int point_lock(const char *point)
{
	const int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
	struct sockaddr_un name = { .sun_family = AF_UNIX };

	if (fd < 0)
		return -1;
	sprintf(name.sun_path + 1, "acached-mount-%08x",
		crc32c(0, point, strlen(point)));
	for (unsigned ms = 0; ms < LOCK_MS; ms += LOCK_STEP_MS) {
		if (bind(fd, (struct sockaddr *)&name, sizeof(name)) == 0)
			return fd;
		usleep(LOCK_STEP_MS * 1000);
	}
	close(fd);
	return -1;
}

/* `refusal` is why the ordinary mount has failed, or NULL if the directory is
 * in use. */
static int private_mount_create(struct fuse_mount *m, const char *refusal,
				struct err *err)
{
	const char *obstacle = refusal ? mount_obstacle_of(refusal) : NULL;
	int rv = mount_obstacle_check_device(err);

	if (rv)
		return rv;
	rv = namespaces_create();
	if (!rv)
		rv = namespace_isolate(m->point);
	if (!rv)
		rv = fuse_mount_attach_directly(m, err);
	if (!rv)
		rv = capabilities_drop();
	if (rv && obstacle)
		return err_set(err, rv,
			       "cannot mount: %s. Or ask the administrator to "
			       "%s (user namespace: %s; %s)",
			       obstacle, mount_obstacle_namespace_fix(rv),
			       err_text(rv), refusal);
	if (rv && refusal)
		return err_set(err, rv,
			       "cannot mount: ask the administrator to install "
			       "fuse3 with a setuid-root fusermount3, or to %s "
			       "(user namespace: %s; %s)",
			       mount_obstacle_namespace_fix(rv), err_text(rv),
			       refusal);
	if (rv)
		return err_set(err, rv,
			       "%s: another acached has mounted it, and a user "
			       "namespace was refused (%s); give each job its "
			       "own mountpoint, or ask the administrator to %s",
			       m->point, err_text(rv),
			       mount_obstacle_namespace_fix(rv));
	m->is_private = true;
	log_info("mounted in a private namespace", "why=\"%s\"",
		 refusal ? refusal : "the directory is in use");
	return 0;
}

static ino_t user_namespace_of(pid_t pid)
{
	struct stat st;
	char path[48];

	snprintf(path, sizeof(path), "/proc/%d/ns/user", (int)pid);
	return stat(path, &st) ? 0 : st.st_ino;
}

static int private_mount_follow(struct err *err)
{
	const char *text = getenv(PRIVATE_MOUNT_FOLLOW);
	const pid_t pid = text ? (pid_t)strtol(text, NULL, 10) : 0;

	if (!pid)
		return 0;
	if (user_namespace_of(pid) != user_namespace_of(getpid()))
		groups_export();
	return private_mount_join(pid, err);
}

/* A mountpoint that may stay behind is still better than none. */
static int shared_mount_attach(struct fuse_mount *m, struct err *err)
{
	if (geteuid() != 0 && fuse_mount_may_be_hidden_from_root(m) &&
	    namespaces_allow_mount(m))
		return err_set(err, -EACCES,
			       "fusermount3 may be unable to unmount in a "
			       "private network directory");
	return fuse_mount_attach(m, err);
}

static int held_mount_attach(struct fuse_mount *m, struct err *err)
{
	const int lock = point_lock(m->point);
	struct err why;
	int rv = fuse_mount_prepare(m, err);

	if (!rv && fuse_mount_attach(m, &why)) {
		const char *obstacle = mount_obstacle_of(why.msg);

		rv = mount_obstacle_check_device(err);
		if (!rv)
			rv = err_set(err, why.code,
				     "cannot mount %s%s%s. To do without "
				     "fusermount3, use `acached run --ufs "
				     "STORAGE FOLDER -- COMMAND`; the command "
				     "can be a shell or `jupyter lab`",
				     why.msg, obstacle ? "; " : "",
				     obstacle ? obstacle : "");
	}
	if (lock >= 0)
		close(lock);
	return rv;
}

int private_mount_attach(struct fuse_mount *m, struct err *err)
{
	struct err refusal = { 0 };
	int lock, rv = private_mount_follow(err);
	bool in_use, refused;

	if (rv)
		return rv;
	if (getenv(PRIVATE_MOUNT_HELD))
		return held_mount_attach(m, err);
	lock = point_lock(m->point);
	if (lock < 0)
		return private_mount_create(m, NULL, err);
	in_use = fuse_mount_exists(m);
	rv = fuse_mount_prepare(m, err);
	refused = !rv && shared_mount_attach(m, &refusal);
	close(lock);
	if (refused || (rv && in_use))
		rv = private_mount_create(m, refused ? refusal.msg : NULL, err);
	return rv;
}

/* ---- joining ---- */

/* Returns 1 if it has entered the namespace, 0 if it is ours, or -errno. */
static int namespace_enter(pid_t pid, const char *kind)
{
	struct stat ours, theirs;
	char path[48];
	int fd, rv = 0;

	snprintf(path, sizeof(path), "/proc/self/ns/%s", kind);
	if (stat(path, &ours)) /* The kernel may lack this kind. */
		return errno == ENOENT ? 0 : -errno;
	snprintf(path, sizeof(path), "/proc/%d/ns/%s", (int)pid, kind);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	if (fstat(fd, &theirs) || theirs.st_ino != ours.st_ino)
		rv = setns(fd, 0) ? -errno : 1;
	close(fd);
	return rv;
}

/* setns(2) resets both the root and the working directory. */
int private_mount_join(pid_t fuse_command, struct err *err)
{
	char cwd[PATH_MAX], root[32];
	int rv;

	if (!getcwd(cwd, sizeof(cwd)))
		cwd[0] = '\0';
	snprintf(root, sizeof(root), "/proc/%d/root", (int)fuse_command);
	rv = namespace_enter(fuse_command, "user");
	if (rv >= 0)
		rv = namespace_enter(fuse_command, "mnt");
	if (rv == 0)
		return 0;
	if (rv > 0)
		rv = chroot(root) ? -errno : capabilities_drop();
	if (rv)
		return err_set(err, rv,
			       "cannot enter the namespaces of process %d, "
			       "which has the mountpoint: %s",
			       (int)fuse_command, err_text(rv));
	if (chdir(cwd))
		return err_set(err, -errno,
			       "cannot return to the working directory %s: %m; "
			       "start the job in another one",
			       cwd);
	return 0;
}

/* ---- owners ---- */

void private_mount_inherit(bool is_job)
{
	user.groups = getenv(GROUPS_VARIABLE);
	user.is_remapped =
		is_job && !user.groups && geteuid() == 0 && !id_map_is_whole();
	if (user.is_remapped)
		user.groups = groups_text();
	user.uid = geteuid();
	user.gid = getegid();
}

bool private_mount_hides_owners(void)
{
	return user.is_remapped ? id_map_is_single() : user.groups != NULL;
}

bool private_mount_is_remapped(void)
{
	return user.is_remapped;
}

void private_mount_show(uint32_t *uid, uint32_t *gid, uint32_t *mode)
{
	char group[16];

	if (!user.groups || (user.is_remapped && id_map_has_user(*uid) &&
			     id_map_has_group(*gid)))
		return;
	if (*uid != user.uid) {
		snprintf(group, sizeof(group), ",%u,", *gid);
		*mode = (*mode & ~(uint32_t)S_IRWXU) |
			(strstr(user.groups, group) ? (*mode & S_IRWXG) << 3
						    : (*mode & S_IRWXO) << 6);
	}
	*uid = user.uid;
	*gid = user.gid;
}
