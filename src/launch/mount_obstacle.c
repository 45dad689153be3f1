/* Implements mount_obstacle.h. */
#include "launch/mount_obstacle.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "runtime/system/proc.h"

static bool proc_has(const char *file, const char *text)
{
	char line[256];

	return proc_read(line, sizeof(line), "%s", file) > 0 &&
	       strstr(line, text);
}

int mount_obstacle_check_device(struct err *err)
{
	const int fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);

	if (fd >= 0)
		return close(fd);
	return err_set(err, -errno,
		       "/dev/fuse: %m; ask the administrator to %s. A program "
		       "that reads s3:// itself needs no FUSE: use `acached "
		       "run --s3 -- COMMAND`",
		       errno == EACCES ? "give it mode 666"
		       : errno == EPERM
			       ? "allow this device for jobs and containers"
			       : "run modprobe fuse, or to add this device to "
				 "the container (--device /dev/fuse)");
}

/* The kernel answers EPERM if a privilege is missing, and EACCES if a security
 * module objects.  fusermount3 translates no message. */
const char *mount_obstacle_of(const char *refusal)
{
	const bool is_policy =
		strstr(refusal, "mount failed: Permission denied") ||
		strstr(refusal, ": mount: Permission denied");

	if (prctl(PR_CAPBSET_READ, CAP_SYS_ADMIN) == 0)
		return "this container or service lacks CAP_SYS_ADMIN: start "
		       "it with --cap-add SYS_ADMIN --security-opt "
		       "apparmor=unconfined, or as a privileged pod";
	if (geteuid() != 0 && prctl(PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0) == 1)
		return "this container or service disables setuid programs "
		       "such as fusermount3: start it as root, or without "
		       "no-new-privileges";
	if (!is_policy)
		return NULL;
	if (geteuid() == 0 || proc_has("/proc/self/attr/current", "(enforce)"))
		return "AppArmor or SELinux seems to forbid mounts here: start "
		       "a container with --security-opt apparmor=unconfined or "
		       "label=disable";
	return "AppArmor seems to forbid this place: choose a folder below "
	       "your home, /tmp, /mnt, /media or /run/user/UID, or make this "
	       "one a symbolic link to such a folder";
}

const char *mount_obstacle_namespace_fix(int code)
{
	if (code == -ENOSPC)
		return "raise the sysctls user.max_user_namespaces and "
		       "user.max_mnt_namespaces";
	if (proc_has("/proc/sys/kernel/unprivileged_userns_clone", "0"))
		return "set the sysctl kernel.unprivileged_userns_clone=1";
	if (proc_has("/proc/sys/kernel/apparmor_restrict_unprivileged_userns",
		     "1"))
		return "give acached an AppArmor profile with the rule "
		       "\"userns,\" (or set the sysctl "
		       "kernel.apparmor_restrict_unprivileged_userns=0)";
	return "allow unprivileged user namespaces, which a container, a "
	       "chroot or a security policy may forbid";
}
