/* What is configured on this machine. */

#include <errno.h>
#include <glob.h>
#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "launch/node.h"
#include "launch/process.h"
#include "rpc/socket.h"
#include "runtime/config/cache_space.h"
#include "security/token_file.h"

/* Below this a journal soon has no room. */
#define LEAST_FREE_MIB 2048

/* False: it cannot be read; doctor_config() says so. */
static bool load(struct cli *cli, struct config *c)
{
	return config_load(c, cli->config_file, NULL, NULL) == 0;
}

void doctor_config(struct cli *cli, struct finding *f)
{
	const char *file =
		cli->config_file ? cli->config_file : config_default_file();
	struct err err = { 0 };
	struct config c;

	if (config_load(&c, cli->config_file, NULL, &err)) {
		FOUND(f, BAD,
		      "correct the setting (`acached admin config --explain` "
		      "lists all keys)",
		      "%.230s", err.msg);
		return;
	}
	config_close(&c);
	if (access(file, F_OK) == 0)
		FOUND(f, GOOD, NULL, "%.200s is valid", file);
	else
		FOUND(f, GOOD, NULL,
		      "no configuration file; using the defaults");
}

/* The key of the state directory at hand; to be freed. */
static char *key_file(struct cli *cli)
{
	char *dir = cli_state_dir(cli), *file;
	struct config c;

	if (load(cli, &c)) {
		file = process_key_file(&c, dir);
		config_close(&c);
	} else {
		file = mem_printf("%s/cluster.key", dir);
	}
	free(dir);
	return file;
}

void doctor_key(struct cli *cli, struct finding *f)
{
	uint8_t key[SECRET_KEY_LEN];
	char *file = key_file(cli);
	struct err err = { 0 };

	if (access(file, F_OK) < 0)
		FOUND(f, GOOD, NULL,
		      "%.150s does not exist; the first start creates it, "
		      "unless the host joins with a token",
		      file);
	else if (secret_key_load(key, file, false, &err))
		FOUND(f, BAD,
		      "fix the file's owner and mode (chmod 600), or copy the "
		      "cluster key to this host again",
		      "%.230s", err.msg);
	else
		FOUND(f, GOOD, NULL, "%.150s is a valid key", file);
	secret_wipe(key, sizeof(key));
	free(file);
}

/* ---- token files ---- */

static void check_token_file(const char *file, struct finding *f)
{
	unsigned mode = 0;
	const char *fix;

	if (!file || !file[0] || f->level != GOOD)
		return;
	fix = token_file_fix(file, &mode);
	if (fix)
		FOUND(f, WARN, fix,
		      "other users can read the token file %.500s (mode %03o)",
		      file, mode);
	else if (access(file, F_OK) == 0)
		FOUND(f, GOOD, NULL, "other users cannot read %.500s", file);
}

/* Checks this command's file, the configured one, and those of the roles that
 * run in the state directory. */
void doctor_token(struct cli *cli, struct finding *f)
{
	char *dir = cli_state_dir(cli), *file;
	struct local_node node;
	struct config c;

	check_token_file(cli->token_file, f);
	if (load(cli, &c)) {
		check_token_file(c.cluster_token_file, f);
		config_close(&c);
	}
	if (node_read(&node, dir, NULL) == 0) {
		for (size_t i = 0; i < node.n; i++) {
			file = token_file_of_role(node.roles[i].folder);
			check_token_file(file, f);
			free(file);
		}
	}
	node_close(&node);
	free(dir);
}

/* ---- ports ---- */

/* Whether the file, what a role says of itself, names the port. */
static bool names_port(const char *path, const char *port)
{
	FILE *file = fopen(path, "re");
	bool found = false;
	char *line = NULL;
	const char *end;
	size_t size = 0;

	while (file && getline(&line, &size, file) > 0) {
		line[strcspn(line, "\n")] = '\0';
		end = strrchr(line, ':');
		found |= end && strcmp(end, port) == 0;
	}
	if (file)
		fclose(file);
	free(line);
	return found;
}

/* Whether a role of this state directory says that it listens on the port. */
static bool is_own_port(struct cli *cli, const char *endpoint)
{
	const char *port = strrchr(endpoint, ':');
	char *dir = cli_state_dir(cli);
	char *pattern = mem_printf("%s/{*,fuse/*}/address", dir);
	bool found = false;
	glob_t files;
	size_t i;

	if (glob(pattern, GLOB_BRACE, NULL, &files) != 0)
		files.gl_pathc = 0;
	for (i = 0; i < files.gl_pathc && !found; i++)
		found = names_port(files.gl_pathv[i], port);
	globfree(&files);
	free(pattern);
	free(dir);
	return found;
}

/* False: nobody could listen there, and `f` says why. */
static bool check_port(struct cli *cli, const char *endpoint, struct finding *f)
{
	struct err err = { 0 };
	int fd = socket_listen(endpoint, NULL, &err);

	if (fd >= 0) {
		close(fd);
		return true;
	}
	if (fd == -EADDRINUSE && is_own_port(cli, endpoint))
		return true;
	FOUND(f, BAD,
	      fd == -EADDRINUSE ? "stop the process that uses the port (`ss "
				  "-ltnp` shows it), or configure another port"
				: "configure an address of this host, and a "
				  "port that this user may listen on",
	      "%.230s", err.msg);
	return false;
}

void doctor_ports(struct cli *cli, struct finding *f)
{
	struct config c;
	unsigned n = 0, i;
	char **at;

	if (!load(cli, &c)) {
		FOUND(f, WARN, "fix the configuration first", "not known");
		return;
	}
	const config_list lists[] = {
		c.master_listen,
		c.worker_listen,
		(char *[]){ c.master_http, NULL },
		(char *[]){ c.worker_http, NULL },
		(char *[]){ c.fuse_http, NULL },
		(char *[]){ c.csi_http, NULL },
		(char *[]){ c.api_s3, c.api_webhdfs, c.api_web, c.api_http,
			    NULL },
	};
	FOUND(f, GOOD, NULL,
	      "no ports are configured; the kernel chooses free ones");
	for (i = 0; i < ARRAY_SIZE(lists); i++)
		for (at = lists[i]; at && *at && f->level == GOOD; at++) {
			if ((*at)[0] == '\0' || !check_port(cli, *at, f))
				continue;
			FOUND(f, GOOD, NULL,
			      "%u configured, each free or in use by acached",
			      ++n);
		}
	config_close(&c);
}

/* ---- directories ---- */

/* The nearest directory above that exists. */
static void existing(char *path)
{
	char *slash;

	while (access(path, F_OK) < 0 && (slash = strrchr(path, '/')))
		slash[slash == path] = '\0';
}

/* Whether one could write below `path`, which may not be there yet. */
static bool is_usable(const char *path, struct finding *f)
{
	char *dir = mem_str(path);
	struct stat st;

	existing(dir);
	if (stat(dir, &st) < 0 || access(dir, W_OK) < 0)
		FOUND(f, BAD,
		      "choose a directory that this user can write to, or "
		      "mount its file system read-write",
		      "%.200s: %m", dir);
	else if (!S_ISDIR(st.st_mode))
		FOUND(f, BAD, "choose another path, or move the file away",
		      "%.200s is not a directory", dir);
	else
		FOUND(f, GOOD, NULL, "%.200s", path);
	free(dir);
	return f->level == GOOD;
}

static bool in_memory(const char *path)
{
	struct statfs fs;

	return statfs(path, &fs) == 0 &&
	       (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC);
}

void doctor_state(struct cli *cli, struct finding *f)
{
	char *dir = cli_state_dir(cli);
	unsigned long long free_mib;
	struct statvfs fs;

	if (!is_usable(dir, f)) {
		free(dir);
		return;
	}
	existing(dir);
	if (statvfs(dir, &fs) < 0) {
		FOUND(f, BAD, "choose another state.dir", "%.200s: %m", dir);
		free(dir);
		return;
	}
	free_mib = (unsigned long long)fs.f_bavail * fs.f_frsize >> 20;
	if (in_memory(dir))
		FOUND(f, WARN, "choose a state.dir on a disk",
		      "%.150s is on a file system in memory, so the mounts are "
		      "lost when the host restarts",
		      dir);
	else if (free_mib < LEAST_FREE_MIB)
		FOUND(f, WARN,
		      "free some disk space, or choose another state.dir",
		      "only %llu MiB free for %.150s", free_mib, dir);
	else
		FOUND(f, GOOD, NULL, "%llu MiB free for %.150s", free_mib, dir);
	free(dir);
}

/* The cache lies in a worker's folder if no directory is configured. */
static bool check_dirs(const struct config_dirs *dirs, struct finding *f)
{
	struct err err = { 0 };
	unsigned i;

	for (i = 0; i < dirs->n; i++)
		if (!is_usable(dirs->at[i].path, f))
			return false;
	if (!cache_space_check(dirs, &err))
		return true;
	FOUND(f, BAD,
	      "reduce the capacity in worker.dirs or worker.capacity, or put "
	      "each directory on its own disk",
	      "%.230s", err.msg);
	return false;
}

void doctor_cache(struct cli *cli, struct finding *f)
{
	char *state = cli_state_dir(cli);
	struct config_dir own = { .path = mem_printf("%s/worker/cache",
						     state) };
	struct config_dirs dirs = { &own, 1 };
	struct config c;

	if (load(cli, &c)) {
		own.capacity = c.worker_capacity;
		if (c.worker_dirs.n)
			dirs = c.worker_dirs;
		if (check_dirs(&dirs, f) && c.worker_dirs.n)
			FOUND(f, GOOD, NULL,
			      "%u directories, each with enough space", dirs.n);
		else if (f->level == GOOD)
			FOUND(f, GOOD, NULL, "in the state directory");
		config_close(&c);
	} else {
		FOUND(f, WARN, "fix the configuration first", "not known");
	}
	free(own.path);
	free(state);
}
