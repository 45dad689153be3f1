/* What this machine is. */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/timex.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "cli/doctor/doctor.h"
#include "cli/mountpoint_probe.h"
#include "runtime/system/kernel.h"
#include "runtime/system/mountinfo.h"
#include "runtime/system/mountpoint.h"
#include "runtime/system/proc.h"

void doctor_kernel(struct cli *, struct finding *f)
{
	static const char fix[] = "upgrade to Linux 5.10 or later";
	struct utsname u;

	uname(&u);
	if (kernel_is_before(4, 18))
		FOUND(f, BAD, fix, "Linux %s is too old for acached",
		      u.release);
	else if (kernel_is_before(5, 10))
		FOUND(f, WARN, fix,
		      "Linux %s is expected to work, but is not tested",
		      u.release);
	else if (kernel_is_before(6, 9))
		FOUND(f, GOOD, NULL,
		      "Linux %s; reads and writes are faster from 6.9 on",
		      u.release);
	else
		FOUND(f, GOOD, NULL, "Linux %s", u.release);
}

void doctor_fuse(struct cli *, struct finding *f)
{
	static const char fix[] =
		"run `modprobe fuse`, check that this user may open the "
		"device, and in a container pass --device /dev/fuse";
	int fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
	struct stat st;

	if (fd < 0) {
		FOUND(f, BAD, fix, "/dev/fuse: %m");
		return;
	}
	if (fstat(fd, &st) == 0 && S_ISCHR(st.st_mode) &&
	    st.st_rdev == makedev(10, 229))
		FOUND(f, GOOD, NULL, "/dev/fuse can be opened");
	else
		FOUND(f, BAD, fix, "/dev/fuse is not the FUSE device");
	close(fd);
}

void doctor_fusermount(struct cli *, struct finding *f)
{
	if (geteuid() == 0)
		FOUND(f, GOOD, NULL, "root does not need fusermount3");
	else if (access("/usr/bin/fusermount3", X_OK) == 0 ||
		 access("/bin/fusermount3", X_OK) == 0)
		FOUND(f, GOOD, NULL, "fusermount3 is installed");
	else
		FOUND(f, BAD,
		      "install it, for example with `apt-get install fuse3`",
		      "fusermount3 is not installed, and users other than root "
		      "need it to mount");
}

void doctor_descriptors(struct cli *, struct finding *f)
{
	struct rlimit l;

	getrlimit(RLIMIT_NOFILE, &l);
	if (l.rlim_max >= 65536)
		FOUND(f, GOOD, NULL, "up to %llu open descriptors",
		      (unsigned long long)l.rlim_max);
	else
		FOUND(f, WARN,
		      "raise the hard limit to 65536 or more (LimitNOFILE= in "
		      "the systemd unit, or limits.conf)",
		      "the limit is only %llu open descriptors",
		      (unsigned long long)l.rlim_max);
}

void doctor_clock(struct cli *, struct finding *f)
{
	struct timex t = { 0 };

	if (adjtimex(&t) < 0 || t.status & STA_UNSYNC)
		FOUND(f, WARN,
		      "run chrony or systemd-timesyncd, because storages "
		      "reject requests if the clock is off by 15 minutes",
		      "the clock is not synchronised");
	else
		FOUND(f, GOOD, NULL, "the clock is synchronised");
}

void doctor_memory(struct cli *, struct finding *f)
{
	char mode[8];

	proc_read(mode, sizeof(mode), "/proc/sys/vm/overcommit_memory");
	if (strcmp(mode, "2") == 0)
		FOUND(f, WARN,
		      "run `sysctl vm.overcommit_memory=1`, because a master "
		      "forks to write its checkpoints",
		      "memory overcommit is disabled");
	else
		FOUND(f, GOOD, NULL, "memory overcommit is enabled");
}

/* Adds one more that does not work to those that are named. */
static void add_broken(struct finding *f, const char *point, const char *how)
{
	char names[sizeof(f->what)] = "";

	if (f->level == BAD)
		snprintf(names, sizeof(names), "%.110s, ", f->what);
	FOUND(f, BAD,
	      "start acached on it again, or remove it with `umount -l`",
	      "%.113s%.110s %s", names, point, how);
}

void doctor_mountpoints(struct cli *, struct finding *f)
{
	struct mountinfo t;
	unsigned ours = 0;
	int code;

	FOUND(f, GOOD, NULL, "no acached mountpoint");
	mountinfo_read(&t, MOUNTINFO_OWN);
	mountinfo_each (m, &t) {
		if (strcmp(m->type, MOUNTPOINT_TYPE) != 0)
			continue;
		ours++;
		code = mountpoint_probe(m->point);
		if (code == -ENOTCONN)
			add_broken(f, m->point, "is dead");
		else if (code == -ETIMEDOUT)
			add_broken(f, m->point, "does not respond");
		else if (f->level == GOOD)
			FOUND(f, GOOD, NULL,
			      "%u acached mountpoints, all alive", ours);
	}
	mountinfo_close(&t);
}
