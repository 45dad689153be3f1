/* Implements settings.h. */
#include "cli/run/settings.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "base/path.h"
#include "cli/places.h"
#include "cli/run/run_memory.h"
#include "cli/run/run_s3.h"
#include "cli/run/run_s3_options.h"
#include "launch/job_s3.h"
#include "runtime/config/config.h"
#include "runtime/config/once.h"
#include "runtime/config/textfile.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/address.h"
#include "runtime/secrets/core_dump.h"
#include "security/login.h"
#include "ufs/place.h"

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

/* Returns the first address that other hosts can reach, or one with port 0. */
static struct address settings_public_address(config_list addresses)
{
	struct address a;

	for (; *addresses; addresses++)
		if (!address_is_loopback(*addresses) &&
		    !address_parse(&a, *addresses, NULL))
			return a;
	return (struct address){ 0 };
}

/* The task's variables are not cleaned, and none of them sets these keys. */
struct job_ports settings_ports(const struct run_options *o)
{
	char key[] = "ACACHED_CLUSTER_KEY_FILE=/dev/null";
	char *variables[] = { key, NULL }, **saved = environ;
	struct job_ports ports = { 0 };
	struct address master;
	struct err ignored;
	struct config c;
	int rv;

	if (!o->config && !o->sets.n)
		return ports;
	once_read(o->config);
	environ = variables;
	rv = config_load(&c, o->config ? once_path(o->config) : "/dev/null",
			 (const char *const *)o->sets.at, &ignored);
	environ = saved;
	if (rv)
		return ports;
	master = settings_public_address(c.master_listen);
	ports.master = master.port;
	ports.worker = settings_public_address(c.worker_listen).port;
	if (master.numeric && !matches("@(0.0.0.0|::)", master.host))
		snprintf(ports.master_ip, sizeof(ports.master_ip), "%.63s",
			 master.host);
	config_close(&c);
	return ports;
}

static int settings_load_keys(struct run_settings *s,
			      const struct run_options *o, struct err *err)
{
	struct config c;
	int rv;

	/* Listeners are refused without a key file, which is not known yet. */
	setenv("ACACHED_CLUSTER_KEY_FILE", "/dev/null", 1);
	rv = config_load(&c, o->config ? once_path(o->config) : NULL,
			 (const char *const *)o->sets.at, err);
	unsetenv("ACACHED_CLUSTER_KEY_FILE");
	if (rv)
		return rv;
	/* The keeper has persisted all that it can before a worker stops. */
	run_words_add(&s->sets, "worker.stop-timeout=0");
	run_words_add(&s->sets, "storage.proxy=environment");
	run_memory_export(&s->sets, o, c.metadata_cache_disk);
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
	s->space = (struct collector_options){
		.min_free = c.worker_min_free.bytes,
		.min_free_percent = c.worker_min_free.percent,
	};
	s->host_name = mem_str(c.host_name);
	timeout_set_scale(c.cluster_timeout_scale);
	core_dump_allow(strcmp(c.debug_core_dumps, "on") == 0);
	config_close(&c);
	return rv;
}

static int settings_load_options(struct run_words *lines,
				 const struct run_storage *s, struct err *err)
{
	struct textfile f;
	const char *line;

	for (unsigned i = 0; i < s->option_files.n; i++) {
		const int rv = textfile_open(&f, s->option_files.at[i],
					     OPTION_FILE_MAX, err);

		if (rv)
			return rv;
		while ((line = textfile_line(&f))) {
			char *place = place_new(s->option_files.at[i], f.line);

			run_words_add(lines, PLACE_COMMENT "%s", place);
			run_words_add(lines, "%s", line);
			free(place);
		}
		textfile_close(&f);
	}
	for (unsigned i = 0; i < s->ufs_options.n; i++)
		run_words_add(lines, "%s", s->ufs_options.at[i]);
	return 0;
}

/* Without --ufs, the options of the first storage are those of --s3. */
static int settings_load_s3(struct run_settings *s, const struct run_options *o,
			    struct err *err)
{
	struct run_words lines = { 0 };
	int rv = settings_load_options(&lines, &o->s3_storage, err);

	if (!rv && !o->n_storages)
		rv = settings_load_options(&lines, &o->storages[0], err);
	if (!rv)
		rv = run_s3_options_take(&s->s3_options, &lines, err);
	run_words_close(&lines);
	return rv ? rv : run_s3_check(s, err);
}

int settings_load(struct run_settings *s, const struct run_options *o,
		  struct err *err)
{
	for (unsigned i = 0; i < o->n_storages; i++) {
		const int rv = settings_load_options(&s->ufs_options[i],
						     &o->storages[i], err);

		if (rv)
			return rv;
		if (o->default_refresh &&
		    !settings_has_option(&s->ufs_options[i],
					 JOB_S3_INTERVAL_OPTION))
			run_words_add(&s->ufs_options[i],
				      JOB_S3_INTERVAL_OPTION "=%s",
				      o->default_refresh);
	}
	if (hub_names_choose(s, o, err))
		return -EINVAL;
	if (settings_load_keys(s, o, err))
		return err->code;
	return o->s3 ? settings_load_s3(s, o, err) : 0;
}

bool settings_has_option(const struct run_words *options, const char *key)
{
	char *pattern = mem_printf("*([ \t])%s*([ \t])=*", key);
	bool found = false;

	for (unsigned i = 0; i < options->n; i++)
		found |= matches(pattern, options->at[i]);
	free(pattern);
	return found;
}

/* ---- identities ---- */

uint64_t settings_hash(const char *text)
{
	return XXH3_64bits(text, path_trimmed(text, strlen(text)));
}

struct parsed_options {
	struct ufs_option *at;
	struct run_words copies; /* one for each of them */
};

static struct parsed_options parsed_options_of(const struct run_words *lines)
{
	struct parsed_options p = { .at = mem_array(lines->n + 1,
						    sizeof(*p.at)) };

	for (unsigned i = 0; i < lines->n; i++) {
		struct ufs_option *o = &p.at[p.copies.n];
		char *value;

		if (!matches("+([!#=])=*", lines->at[i]))
			continue;
		run_words_add(&p.copies, "%s", lines->at[i]);
		value = p.copies.at[p.copies.n - 1];
		o->key = textfile_unquote(strsep(&value, "="));
		o->value = textfile_unquote(value);
	}
	return p;
}

static void parsed_options_close(struct parsed_options *p)
{
	run_words_close(&p->copies);
	free(p->at);
}

char *settings_option(const struct run_words *options, const char *key)
{
	struct parsed_options p = parsed_options_of(options);
	char *value = NULL;

	for (unsigned i = p.copies.n; !value && i-- > 0;)
		if (strcmp(p.at[i].key, key) == 0)
			value = mem_str(p.at[i].value);
	parsed_options_close(&p);
	return value;
}

char *settings_uri(const char *uri, const struct run_words *options)
{
	struct parsed_options p = parsed_options_of(options);
	char *canonical = ufs_canonical_uri(uri, p.at, p.copies.n);

	parsed_options_close(&p);
	return canonical;
}

/* The identity that the storage `uri` has on the server of `via`. */
static uint64_t settings_identity_via(const char *uri, const char *via,
				      const struct run_words *options)
{
	struct parsed_options p = parsed_options_of(options);
	char *place = ufs_place(via, p.at, p.copies.n);
	char *canonical = ufs_canonical_uri(uri, p.at, p.copies.n);
	const uint64_t identity = XXH3_64bits_withSeed(
		place, strlen(place), settings_hash(canonical));

	free(canonical);
	free(place);
	parsed_options_close(&p);
	return identity;
}

uint64_t settings_identity(const char *uri, const struct run_words *options)
{
	return settings_identity_via(uri, uri, options);
}

bool settings_share_server(const char *uri, const struct run_words *options,
			   const char *other, uint64_t identity)
{
	static const char *const styles[] = { "true", "false" };
	bool shares = false;

	for (size_t i = 0; !shares && i < ARRAY_SIZE(styles); i++) {
		struct run_words lines = { 0 };

		/* The first option with a key counts. */
		run_words_add(&lines, "s3.path-style=%s", styles[i]);
		for (unsigned k = 0; k < options->n; k++)
			run_words_add(&lines, "%s", options->at[k]);
		shares = settings_identity_via(other, uri, &lines) == identity;
		run_words_close(&lines);
	}
	return shares;
}

bool settings_names_server(const char *uri, const struct run_words *options)
{
	return matches("file:*", uri) ||
	       settings_has_option(options, "+([!#=]).endpoint");
}

static bool settings_implies_server(const char *uri,
				    const struct run_words *options)
{
	struct parsed_options p = parsed_options_of(options);
	const bool is_implied = ufs_place_is_implied(uri, p.at, p.copies.n);

	parsed_options_close(&p);
	return is_implied;
}

/* Sums up where the environment leads a mount whose options name no server. */
static uint64_t settings_environment(void)
{
	static const char *const uris[] = { "s3://bucket", "gs://bucket",
					    "az://container", "hdfs://host" };
	const char *profiles = getenv("AWS_CONFIG_FILE");
	const struct run_words none = { 0 };
	uint64_t sum = settings_hash(profiles ? profiles : "");
	char *named = azure_place_of_named_account();

	for (size_t i = 0; i < ARRAY_SIZE(uris); i++)
		sum += settings_identity(uris[i], &none);
	if (named)
		sum += settings_hash(named);
	free(named);
	return sum;
}

static void settings_add_endpoint(char **name, const char *endpoint)
{
	char *copy = mem_str(endpoint ? endpoint : ""), *old = *name;

	*name = mem_printf("%s%s%s", old, *copy ? " " : "",
			   textfile_unquote(copy));
	free(old);
	free(copy);
}

/* Release 0.4.0 names the slots of a storage by its URI, and by an endpoint
 * from an option or from some variables.  It records no other choice of a
 * server. */
static void settings_set_old_key(struct slot_storage *s, const char *uri,
				 const struct run_words *options)
{
	const size_t len = path_trimmed(uri, strlen(uri));
	char *name = mem_strn(uri, len);

	for (unsigned i = 0; i < options->n; i++)
		if (matches("*([!#=]).endpoint*([ \t])=*", options->at[i]))
			settings_add_endpoint(&name,
					      strchr(options->at[i], '=') + 1);
	if (!name[len] && matches("s3*", uri))
		settings_add_endpoint(&name, getenv("AWS_ENDPOINT_URL_S3"));
	if (!name[len] && matches("s3*", uri))
		settings_add_endpoint(&name, getenv("AWS_ENDPOINT_URL"));
	if (!name[len] && matches("hf:*", uri))
		settings_add_endpoint(&name, getenv("HF_ENDPOINT"));
	s->old_key = XXH3_64bits(name, strlen(name));
	s->owns_old_key = name[len] || settings_implies_server(uri, options);
	free(name);
}

/* The output and the model change more often than the data set. */
static unsigned settings_data_set(const struct run_options *o)
{
	for (unsigned i = 0; i < o->n_storages; i++)
		if (!o->storages[i].writable &&
		    !matches("hf://!(datasets/*)", o->storages[i].ufs))
			return i;
	return 0;
}

void settings_identify(struct run_settings *s, const struct run_options *o)
{
	struct slot_use *use = &s->use;

	use->n = o->n_storages;
	for (unsigned i = 0; i < use->n; i++) {
		char *uri =
			settings_uri(o->storages[i].ufs, &s->ufs_options[i]);

		use->storages[i] = (struct slot_storage){
			.identity = settings_identity(uri, &s->ufs_options[i]),
			.uri = settings_hash(uri),
			.path = settings_hash(o->storages[i].path),
			.writable = o->storages[i].writable,
		};
		settings_set_old_key(&use->storages[i], uri,
				     &s->ufs_options[i]);
		free(uri);
	}
	if (o->s3)
		run_s3_identify(s, o);
	use->environment = settings_environment();
	/* A single storage has another path, so its cache is of no use. */
	use->key = use->storages[settings_data_set(o)].identity + (use->n > 1);
}
