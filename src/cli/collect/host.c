/* Adds the facts and the log files of this host to the archive of `admin
 * collect`. */

#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/collect/collect.h"
#include "runtime/network/this_host.h"

/* Those that a host does not have are skipped. */
static const struct host_file {
	const char *name, *path;
} host_files[] = {
	{ "host/os-release", "/etc/os-release" },
	{ "host/cpuinfo", "/proc/cpuinfo" },
	{ "host/meminfo", "/proc/meminfo" },
	{ "host/loadavg", "/proc/loadavg" },
	{ "host/uptime", "/proc/uptime" },
	{ "host/diskstats", "/proc/diskstats" },
	{ "host/net-dev", "/proc/net/dev" },
	{ "host/mountinfo", "/proc/self/mountinfo" },
	{ "host/pressure-cpu", "/proc/pressure/cpu" },
	{ "host/pressure-io", "/proc/pressure/io" },
	{ "host/pressure-memory", "/proc/pressure/memory" },
};

static void host_add_versions(struct collection *c)
{
	struct utsname host = { 0 };
	char name[THIS_HOST_SIZE], *text;

	uname(&host);
	this_host_load_name(c->cli->config_file, name);
	text = mem_printf("acached %s\nhost %s\nkernel %s %s %s\nmachine %s, "
			  "%ld CPUs, pages of %ld bytes\ncollected by uid %u\n",
			  PACKAGE_VERSION, name, host.sysname, host.release,
			  host.version, host.machine,
			  sysconf(_SC_NPROCESSORS_ONLN), sysconf(_SC_PAGESIZE),
			  geteuid());
	collection_add(c, "versions.txt", text, strlen(text));
	free(text);
}

static void host_add_file(struct collection *c, const char *name,
			  const char *path)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC);

	if (fd >= 0)
		collection_add_file(c, name, fd);
	else if (errno != ENOENT)
		collection_miss(c, name, "%s: %m", path);
}

/* The service account owns the log directory, and root may run this command. So
 * a link in it must not bring another file into the archive. */
static void host_add_log(struct collection *c, const char *path)
{
	char *component = collection_name(strrchr(path, '/') + 1);
	char *name = mem_printf("log/%s", component);
	const int fd =
		open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	struct stat st;

	if (fd < 0) {
		collection_miss(c, name, "%s",
				errno == ELOOP ? "it is a symbolic link"
					       : err_text(-errno));
	} else if (fstat(fd, &st) || !S_ISREG(st.st_mode)) {
		collection_miss(c, name, "it is not a regular file");
		close(fd);
	} else {
		collection_add_file(c, name, fd);
	}
	free(name);
	free(component);
}

/* Returns the pattern of the log files, with the directory's name escaped. */
static char *host_log_pattern(const char *dir)
{
	char *escaped = mem_array(strlen(dir) + 1, 2), *at = escaped, *pattern;

	for (; *dir; dir++) {
		if (strchr("\\*?[{}", *dir))
			*at++ = '\\';
		*at++ = *dir;
	}
	pattern = mem_printf("%s/log/*.log{,.1}", escaped);
	free(escaped);
	return pattern;
}

static void host_add_logs(struct collection *c)
{
	char *dir = mem_printf("%s/log", c->node.dir);
	char *pattern = host_log_pattern(c->node.dir);
	glob_t found = { 0 };

	if (access(dir, R_OK | X_OK) != 0 && errno != ENOENT)
		collection_miss(c, "the log files", "%s: %m", dir);
	else if (glob(pattern, GLOB_BRACE, NULL, &found) == 0)
		for (size_t i = 0; i < found.gl_pathc; i++)
			host_add_log(c, found.gl_pathv[i]);
	globfree(&found);
	free(pattern);
	free(dir);
}

void collect_host(struct collection *c)
{
	host_add_versions(c);
	for (size_t i = 0; i < ARRAY_SIZE(host_files); i++)
		host_add_file(c, host_files[i].name, host_files[i].path);
	host_add_logs(c);
}
