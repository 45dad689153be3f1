/* Implements settings.h. */
#include "cli/run/settings.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "base/path.h"
#include "runtime/config.h"
#include "runtime/core_dump.h"
#include "runtime/textfile.h"
#include "runtime/timeout.h"
#include "security/login.h"

#define OPTION_FILE_MAX (1 << 20)

/* The keys that `acached run` sets itself. */
#define OWN_KEYS "state.dir|cluster.*-file|master.addresses|master.join"
/* These may be given, but in the environment they belong to another cluster. */
#define HOST_KEYS                                                          \
	"host.name|*.listen|*.advertise|*.http|*.dir|*.dirs|api.*|http.*|" \
	"master.*-file"

static bool matches(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

void settings_isolate(void)
{
	for (size_t i = 0; i < CONFIG_N_KEYS; i++) {
		char *name = config_env_name(config_docs[i].name);

		if (matches("@(" OWN_KEYS "|" HOST_KEYS ")",
			    config_docs[i].name))
			unsetenv(name);
		free(name);
	}
	unsetenv("ACACHED_MASTER");
	unsetenv(LOGIN_TOKEN_ENV);
	unsetenv(LOGIN_ACCESS_KEY_ENV);
	unsetenv(LOGIN_SECRET_KEY_ENV);
	setenv("ACACHED_CONFIG", "/dev/null", 1);
}

void settings_export(const char *master, const char *state_dir,
		     const char *host_name)
{
	char *key_file = mem_printf("%s/cluster.key", state_dir);

	setenv("ACACHED_MASTER", master, 1);
	setenv("ACACHED_STATE_DIR", state_dir, 1);
	setenv("ACACHED_CLUSTER_KEY_FILE", key_file, 1);
	if (*host_name)
		setenv("ACACHED_HOST_NAME", host_name, 1);
	free(key_file);
}

void settings_export_hub_cache(const char *mountpoint)
{
	setenv("HF_HUB_CACHE", mountpoint, 1);
	setenv("HF_HUB_OFFLINE", "1", 0); /* A job that uploads has set 0. */
}

static bool has_by_name(const struct run_words *options)
{
	bool on = false;

	for (unsigned i = 0; i < options->n; i++)
		if (matches("*([ \t])" HUB_BY_NAME_OPTION "*([ \t])=*",
			    options->at[i]))
			on = strcasestr(options->at[i], "true") ||
			     strchr(options->at[i], '1');
	return on;
}

static int settings_load_keys(struct run_settings *s,
			      const struct run_options *o, struct err *err)
{
	struct config c;
	int rv;

	/* Listeners are refused without a key file, which is not known yet. */
	setenv("ACACHED_CLUSTER_KEY_FILE", "/dev/null", 1);
	rv = config_load(&c, o->config, (const char *const *)o->sets.at, err);
	unsetenv("ACACHED_CLUSTER_KEY_FILE");
	if (rv)
		return rv;
	/* The keeper has persisted all that it can before a worker stops. */
	run_words_add(&s->sets, "worker.stop-timeout=0");
	run_words_add(&s->sets, "storage.proxy=environment");
	for (size_t i = 0; i < CONFIG_N_KEYS; i++) {
		const struct config_source *from = &c.sources[i];
		const char *key = config_docs[i].name;

		if (matches("@(default|ACACHED_CLUSTER_KEY_FILE)", from->where))
			continue;
		if (matches("@(" OWN_KEYS ")", key))
			rv = err_set(err, -EINVAL,
				     "%s: %s cannot be set, because a job has "
				     "its own cluster; --cache-dir chooses its "
				     "directory",
				     from->where, key);
		run_words_add(&s->sets, "%s=%s", key, from->text);
	}
	s->host_name = mem_str(c.host_name);
	timeout_set_scale(c.cluster_timeout_scale);
	core_dump_allow(strcmp(c.debug_core_dumps, "on") == 0);
	config_close(&c);
	return rv;
}

static void settings_add_endpoint(struct run_settings *s, const char *endpoint)
{
	char *copy = mem_str(endpoint ? endpoint : ""), *old = s->storage;

	s->storage = mem_printf("%s%s%s", old, *copy ? " " : "",
				textfile_unquote(copy));
	free(old);
	free(copy);
}

/* One URI can name different storages at different endpoints.  Credentials do
 * not count, so that better ones can persist what a run has left. */
static void settings_identify_storage(struct run_settings *s, const char *uri)
{
	const size_t len = path_trimmed(uri, strlen(uri));

	s->storage = mem_strn(uri, len);
	for (unsigned i = 0; i < s->ufs_options.n; i++)
		if (matches("*([!#=]).endpoint*([ \t])=*",
			    s->ufs_options.at[i]))
			settings_add_endpoint(
				s, strchr(s->ufs_options.at[i], '=') + 1);
	if (!s->storage[len] && matches("s3*", uri))
		settings_add_endpoint(s, getenv("AWS_ENDPOINT_URL_S3"));
	if (!s->storage[len] && matches("s3*", uri))
		settings_add_endpoint(s, getenv("AWS_ENDPOINT_URL"));
	if (!s->storage[len] && matches("hf:*", uri))
		settings_add_endpoint(s, getenv("HF_ENDPOINT"));
}

int settings_load(struct run_settings *s, const struct run_options *o,
		  struct err *err)
{
	struct textfile f;
	const char *line;

	for (unsigned i = 0; i < o->option_files.n; i++) {
		const int rv = textfile_open(&f, o->option_files.at[i],
					     OPTION_FILE_MAX, err);

		if (rv)
			return rv;
		while ((line = textfile_line(&f)))
			run_words_add(&s->ufs_options, "%s", line);
		textfile_close(&f);
	}
	for (unsigned i = 0; i < o->ufs_options.n; i++)
		run_words_add(&s->ufs_options, "%s", o->ufs_options.at[i]);
	settings_identify_storage(s, o->ufs);
	s->is_hub_cache = has_by_name(&s->ufs_options);
	return settings_load_keys(s, o, err);
}
