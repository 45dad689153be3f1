/* Locates a cluster's masters and key from options, the environment and local
 * files, and maps local paths to paths of the namespace. */

#include "launch/find.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/process.h"
#include "runtime/network/address.h"

/* ---- masters and key ---- */

/* Returns the key file in `dir`, or the configured one if `dir` has none. */
static char *key_in(const char *dir, const char *config_file)
{
	char *file = mem_printf("%s/cluster.key", dir);
	struct config config;

	if (access(file, F_OK) == 0 ||
	    config_load(&config, config_file, NULL, NULL))
		return file;
	free(file);
	file = process_key_file(&config, dir);
	config_close(&config);
	return file;
}

/* Returns the key file for `masters`: the one in the state directory of their
 * Unix socket, else the configured one, else the one in hints->state_dir. */
static char *key_for(const char *masters, const struct find_hints *hints)
{
	const char *end = strstr(masters, "/master/sock");
	struct config config;
	char *dir, *file = NULL;

	if (strncmp(masters, "unix:", 5) == 0 && end) {
		dir = mem_strn(masters + 5, (size_t)(end - masters - 5));
		file = key_in(dir, hints->config_file);
		free(dir);
		return file;
	}
	if (config_load(&config, hints->config_file, NULL, NULL) == 0) {
		if (config.cluster_key_file[0])
			file = mem_str(config.cluster_key_file);
		config_close(&config);
	}
	if (!file && hints->state_dir)
		file = key_in(hints->state_dir, hints->config_file);
	return file;
}

/* Finds the master whose state directory is `dir`. */
static int find_in(const char *dir, const char *config_file,
		   struct found_cluster *out, struct err *err)
{
	char *path = mem_printf("%s/master/sock", dir);
	int code = access(path, F_OK) == 0 ? 0 : errno;

	if (!code) {
		out->masters = mem_printf("unix:%s", path);
		out->by_state_dir = true;
		if (!out->key_file)
			out->key_file = key_in(dir, config_file);
	}
	free(path);
	if (!code)
		return 0;
	if (code == EACCES)
		return err_set(err, -EACCES,
			       "%s: Permission denied: run this as the user "
			       "that runs the cluster, or with sudo",
			       dir);
	return err_set(err, -ENOENT,
		       "no cluster runs in %s: start one (acached "
		       "--role=master,worker,fuse ...) or select another with "
		       "--config, --master or --state; with `acached run`, do "
		       "this inside the job",
		       dir);
}

static char *join(config_list list)
{
	char *all = mem_str(""), *longer;

	for (; *list; list++) {
		longer = mem_printf("%s%s%s", all, all[0] ? "," : "", *list);
		free(all);
		all = longer;
	}
	return all;
}

static int find_in_config(const char *config_file, struct found_cluster *out,
			  struct err *err)
{
	struct config config;
	char *dir;
	int rv = config_load(&config, config_file, NULL, err);

	if (rv)
		return rv;
	if (config.cluster_key_file[0])
		out->key_file = mem_str(config.cluster_key_file);
	if (config.master_addresses[0]) {
		out->masters = join(config.master_addresses);
	} else {
		dir = process_state_dir(&config);
		rv = find_in(dir, config_file, out, err);
		free(dir);
	}
	config_close(&config);
	return rv;
}

/* Returns the canonical form of a master's address, or NULL. */
static char *canonical_master(const char *typed, struct err *err)
{
	const char *why = "is not valid";
	struct address a;

	if (address_is_unix(typed))
		return mem_str(typed);
	if (address_parse(&a, typed, &why)) {
		err_set(err, -EINVAL,
			"the master address \"%s\" %s; expected HOST:PORT or "
			"unix:/PATH",
			typed, why);
		return NULL;
	}
	if (a.port == ADDRESS_NO_PORT)
		a.port = ADDRESS_MASTER_PORT;
	return address_format(&a);
}

static int take_masters(const char *typed, struct found_cluster *out,
			struct err *err)
{
	config_list list = mem_array(strlen(typed) + 1, sizeof(*list));
	unsigned n = 0;
	char *item;
	int rv = 0;

	while (!rv && (item = address_list_next(&typed))) {
		list[n] = canonical_master(item, err);
		rv = list[n++] ? 0 : -EINVAL;
		free(item);
	}
	if (!n)
		rv = err_set(err, -EINVAL, "the list of masters is empty");
	if (!rv)
		out->masters = join(list);
	config_list_free(list);
	return rv;
}

/* If both masters and a state directory are given, the key comes from that
 * directory.  Otherwise key_for() chooses it. */
int find_cluster(const struct find_hints *hints, struct found_cluster *out,
		 struct err *err)
{
	const char *env = getenv("ACACHED_MASTER");
	int rv = 0;

	*out = (struct found_cluster){ 0 };
	if (hints->masters) {
		rv = take_masters(hints->masters, out, err);
		if (hints->state_dir)
			out->key_file =
				key_in(hints->state_dir, hints->config_file);
	} else if (env && env[0]) {
		rv = take_masters(env, out, err);
	} else if (hints->state_dir) {
		rv = find_in(hints->state_dir, hints->config_file, out, err);
	} else {
		rv = find_in_config(hints->config_file, out, err);
	}
	if (!rv && !out->key_file)
		out->key_file = key_for(out->masters, hints);
	if (rv)
		found_cluster_close(out);
	return rv;
}

void found_cluster_close(struct found_cluster *c)
{
	free(c->masters);
	free(c->key_file);
	*c = (struct found_cluster){ 0 };
}

/* An unusable configuration is reported by find_cluster(), if it matters. */
static int find_open_login(const struct find_hints *hints, const char *key_file,
			   struct login **login, enum login_kind *kind,
			   struct err *err)
{
	struct config config;
	const bool loaded =
		!config_load(&config, hints->config_file, NULL, NULL);
	const struct login_options o = {
		.use = LOGIN_FOR_PROGRAM,
		.given = hints->secrets,
		.config = loaded ? &config : NULL,
		.key_file = key_file,
	};
	const int rv = login_open(login, &o, kind, err);

	if (loaded)
		config_close(&config);
	return rv;
}

/* Whether a master admits this process by its uid. */
static bool find_uid_suffices(const char *masters)
{
	char *first = address_list_next(&masters);
	struct stat st;
	const bool trusted = first && address_is_unix(first) &&
			     stat(first + strlen("unix:"), &st) == 0 &&
			     (geteuid() == 0 || geteuid() == st.st_uid);

	free(first);
	return trusted;
}

/* A token file of the configuration is usually readable only by the roles. */
static bool find_lacks_secret(const struct find_hints *hints,
			      const char *masters, enum login_kind kind,
			      int code)
{
	if (kind == LOGIN_CLUSTER_KEY)
		return code && !find_uid_suffices(masters);
	return (code == -EACCES || code == -ENOENT) &&
	       !hints->secrets.token_file;
}

int find_login(const struct find_hints *hints, struct found_cluster *out,
	       struct login **login, struct err *err)
{
	const int found = find_cluster(hints, out, err);
	struct err failure = { 0 };
	enum login_kind kind;
	int rv;

	*login = NULL;
	if (found && found != -ENOENT && found != -EACCES)
		return found;
	rv = find_open_login(hints, out->key_file, login, &kind, &failure);
	if (kind == LOGIN_TOKEN && (found || out->by_state_dir)) {
		free(out->masters);
		out->masters = mem_str(rv ? "" : (*login)->masters);
		if (!rv && !out->masters[strspn(out->masters, ",")]) {
			rv = err_set(&failure, -EINVAL,
				     "%s names no master: give the masters' "
				     "addresses too",
				     (*login)->source);
			login_free(*login);
			*login = NULL;
		}
	} else if (found) {
		login_free(*login);
		*login = NULL;
		return found;
	}
	out->lacks_secret = find_lacks_secret(hints, out->masters, kind, rv);
	if (!rv || (kind == LOGIN_CLUSTER_KEY && address_is_unix(out->masters)))
		return 0;
	return err_set(err, rv, "%s", failure.msg);
}

/* ---- paths ---- */

/* Makes `path` absolute and removes ".", ".." and "//".  Does not resolve
 * symbolic links. */
static char *absolute(const char *path)
{
	char *cwd = path[0] == '/' ? NULL : getcwd(NULL, 0), *joined, *out;
	char *part, *save, *slash;

	joined = mem_printf("%s/%s", cwd ? cwd : "", path);
	out = mem_alloc(strlen(joined) + 2);
	for (part = strtok_r(joined, "/", &save); part;
	     part = strtok_r(NULL, "/", &save)) {
		if (strcmp(part, ".") == 0)
			continue;
		if (strcmp(part, "..") == 0) {
			slash = strrchr(out, '/');
			if (slash)
				*slash = '\0';
			continue;
		}
		strcat(strcat(out, "/"), part);
	}
	if (!out[0])
		strcpy(out, "/");
	free(joined);
	free(cwd);
	return out;
}

/* Converts a local path below the mountpoint `m` to a path of the namespace. */
static char *namespace_path(const struct mountpoint *m, const char *path)
{
	const char *rest =
		strcmp(m->point, "/") == 0 ? path : path + strlen(m->point);
	char *joined = mem_printf("%s/%s", m->path, rest), *out;

	out = absolute(joined);
	free(joined);
	return out;
}

int find_path(const struct mountpoints *mountpoints, const char *path,
	      char **out, const struct mountpoint **at, struct err *err)
{
	static const char scheme[] = "acached:";
	char *whole;

	*at = NULL;
	if (strncmp(path, scheme, sizeof(scheme) - 1) == 0) {
		path += sizeof(scheme) - 1;
		if (path[0] != '/')
			return err_set(err, -EINVAL,
				       "acached:%s: expected acached:/PATH",
				       path);
		*out = absolute(path);
		return 0;
	}
	whole = absolute(path);
	*at = mountpoints_find(mountpoints, whole);
	if (*at || path[0] == '/') {
		*out = *at ? namespace_path(*at, whole) : whole;
		if (*at)
			free(whole);
		return 0;
	}
	free(whole);
	return err_set(err, -EINVAL,
		       "%s: not below an acached mountpoint (paths of the "
		       "namespace begin with /)",
		       path);
}
