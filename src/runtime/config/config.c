#include "runtime/config/config.h"

#include <ctype.h>
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/distance.h"
#include "base/mem.h"
#include "runtime/config/config_value.h"
#include "runtime/config/config_yaml.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/address.h"

#define ENV_PREFIX "ACACHED_"
/* A second name for ACACHED_CLUSTER_TIMEOUT_SCALE, which release 0.3.0 refuses.
 * A live rollback cannot remove a variable from the environment. */
#define ENV_TIMEOUT_SCALE "ACACHED_TIMEOUT_SCALE"

extern char **environ;

/* How a key is stored; what it is stands in config_docs. */
static const struct slot {
	const struct config_kind *kind;
	size_t offset;
} slots[CONFIG_N_KEYS] = {
#define CONFIG_SLOT(name, kind, field, dflt, accepts, help) \
	{ &config_kind_##kind, offsetof(struct config, field) },
	CONFIG_KEYS(CONFIG_SLOT)
#undef CONFIG_SLOT
};

const struct config_doc config_docs[CONFIG_N_KEYS] = {
#define CONFIG_DOC(name, kind, field, dflt, accepts, help) \
	{ name, dflt, accepts, help },
	CONFIG_KEYS(CONFIG_DOC)
#undef CONFIG_DOC
};

/* What reads one source of values. */
struct reader {
	struct config *c;
	const char *file;
	bool seen[CONFIG_N_KEYS]; /* in this file */
};

static int find_key(const char *name)
{
	int i;

	for (i = 0; i < CONFIG_N_KEYS; i++)
		if (strcmp(config_docs[i].name, name) == 0)
			return i;
	return -1;
}

static int refuse_key(const char *where, const char *key, struct err *err)
{
	const struct config_doc *d, *best = config_docs;

	for (d = config_docs; d < config_docs + CONFIG_N_KEYS; d++)
		if (edit_distance(key, d->name) <
		    edit_distance(key, best->name))
			best = d;
	if (edit_distance(key, best->name) <= 3)
		return err_set(err, -EINVAL,
			       "%s: unknown key %s; did you mean %s? (acached "
			       "admin config --explain lists all keys)",
			       where, key, best->name);
	return err_set(err, -EINVAL,
		       "%s: unknown key %s; acached admin config --explain "
		       "lists all keys",
		       where, key);
}

static int assign(struct config *c, int key, const char *text,
		  const char *where, struct err *err)
{
	const struct config_doc *d = &config_docs[key];
	const char *why = NULL;
	int rv;

	rv = slots[key].kind->parse(text, d->accepts,
				    (char *)c + slots[key].offset, &why);
	if (rv &&
	    key == CONFIG_AT_cluster_token_file) /* It may be the token. */
		return err_set(err, rv,
			       "%s: %s: expected the absolute path of a file "
			       "that contains the token",
			       where, d->name);
	if (rv && (key == CONFIG_AT_storage_proxy ||
		   key == CONFIG_AT_storage_proxy_password_file))
		return err_set(err, rv,
			       "%s: %s: expected %s; credentials belong in "
			       "storage.proxy-user and in the file that "
			       "storage.proxy-password-file names",
			       where, d->name, d->accepts);
	if (rv)
		return err_set(err, rv, "%s: %s: \"%s\" %s; expected %s", where,
			       d->name, text, why ? why : "is not valid",
			       d->accepts);
	free(c->sources[key].text);
	free(c->sources[key].where);
	c->sources[key].text = mem_str(text);
	c->sources[key].where = mem_str(where);
	return 0;
}

int config_set(struct config *c, int key, const char *text, const char *where,
	       struct err *err)
{
	return assign(c, key, text, where, err);
}

static bool is_key(const char *name)
{
	return find_key(name) >= 0;
}

static int set_from_file(void *owner, const char *name, const char *value,
			 unsigned line, struct err *err)
{
	struct reader *r = owner;
	const int key = find_key(name);
	char *where = mem_printf("%s:%u", r->file, line);
	int rv;

	if (key < 0)
		rv = refuse_key(where, name, err);
	else if (r->seen[key])
		rv = err_set(err, -EINVAL, "%s: %s is set twice (also at %s)",
			     where, name, r->c->sources[key].where);
	else
		rv = assign(r->c, key, value, where, err);
	if (rv == 0)
		r->seen[key] = true;
	free(where);
	return rv;
}

const char *config_default_file(void)
{
	const char *file = getenv("ACACHED_CONFIG");

	return file && *file ? file : CONFIG_FILE;
}

static int load_file(struct config *c, const char *file, struct err *err)
{
	struct reader r = { .c = c,
			    .file = file ? file : config_default_file() };
	const struct config_yaml_reader yaml = { .is_key = is_key,
						 .set = set_from_file,
						 .owner = &r };
	const int rv = config_yaml_read(&yaml, r.file, err);

	return rv == -ENOENT && !file ? 0 : rv;
}

char *config_env_name(const char *key)
{
	char *name = mem_printf("%s%s", ENV_PREFIX, key), *p;

	for (p = name; *p; p++)
		*p = *p == '.' || *p == '-' ? '_'
					    : (char)toupper((unsigned char)*p);
	return name;
}

/* Whether NAME=... could be meant for a key: it begins like one. */
static bool looks_like_key(const char *name)
{
	const size_t len = strcspn(name, "=");
	const char *word;
	size_t i, n;

	/* Scripts for 0.3.0 may have a variable such as ACACHED_STORAGE_URI. */
	if (strncasecmp(name, "STORAGE_", 8) == 0)
		return memmem(name, len, "PROXY", 5) != NULL;
	for (i = 0; i < CONFIG_N_KEYS; i++) {
		word = config_docs[i].name;
		n = strcspn(word, ".");
		if (len > n + 1 && name[n] == '_' &&
		    strncasecmp(name, word, n) == 0)
			return true;
	}
	return false;
}

static bool is_number(const char *text, const char **end)
{
	*end = text + strspn(text, "0123456789");
	return *end != text;
}

/* Kubernetes gives every pod these variables for each service NAME of its
 * namespace: NAME_SERVICE_HOST, NAME_SERVICE_PORT[_...], NAME_PORT=tcp://...,
 * and NAME_PORT_7000_TCP[_...]. */
static bool describes_service(const char *name, const char *value)
{
	const char *at = name, *end;

	if (strstr(name, "_SERVICE_HOST") || strstr(name, "_SERVICE_PORT"))
		return true;
	while ((at = strstr(at, "_PORT"))) {
		at += strlen("_PORT");
		if (!*at)
			return strstr(value, "://") != NULL;
		if (*at == '_' && is_number(at + 1, &end) && *end == '_')
			return true;
	}
	return false;
}

/* One NAME=VALUE; those that are none of ours are left alone. */
static int load_variable(struct config *c, const char *variable,
			 struct err *err)
{
	const size_t len = strcspn(variable, "=");
	int key, rv = 0;
	char *name, *env;

	if (variable[len] == '\0' ||
	    strncmp(variable, ENV_PREFIX, sizeof(ENV_PREFIX) - 1) != 0)
		return 0;
	name = mem_strn(variable, len);
	for (key = 0; key < CONFIG_N_KEYS; key++) {
		env = config_env_name(config_docs[key].name);
		if (strcmp(env, name) == 0) {
			free(env);
			break;
		}
		free(env);
	}
	if (key < CONFIG_N_KEYS)
		rv = assign(c, key, variable + len + 1, name, err);
	else if (looks_like_key(name + sizeof(ENV_PREFIX) - 1) &&
		 !describes_service(name, variable + len + 1))
		rv = err_set(
			err, -EINVAL,
			"environment variable %s matches no configuration "
			"key; acached admin config --explain lists all keys",
			name);
	free(name);
	return rv;
}

static int load_environment(struct config *c, struct err *err)
{
	const char *scale = getenv(ENV_TIMEOUT_SCALE);
	char **e;
	int rv = 0;

	if (scale)
		rv = assign(c, CONFIG_AT_cluster_timeout_scale, scale,
			    ENV_TIMEOUT_SCALE, err);
	for (e = environ; e && *e && rv == 0; e++)
		rv = load_variable(c, *e, err);
	return rv;
}

static int load_set(struct config *c, const char *set, struct err *err)
{
	const char *equals = strchr(set, '=');
	char *name;
	int key, rv;

	if (!equals)
		return err_set(err, -EINVAL,
			       "--set: \"%s\" has no =; expected KEY=VALUE",
			       set);
	name = mem_strn(set, (size_t)(equals - set));
	key = find_key(name);
	rv = key < 0 ? refuse_key("--set", name, err)
		     : assign(c, key, equals + 1, "--set", err);
	free(name);
	return rv;
}

static bool is_default(const struct config *c, int key)
{
	return strcmp(c->sources[key].where, "default") == 0;
}

/* Where a key was given, and the key. */
static int conflict(const struct config *c, int key, struct err *err,
		    const char *why)
{
	return err_set(err, -EINVAL, "%s: %s: %s", c->sources[key].where,
		       config_docs[key].name, why);
}

/* Addresses that others can reach need a key that others have.  A worker or a
 * mountpoint may have a token instead. */
static int check_reach(const struct config *c, struct err *err)
{
	const struct {
		int key;
		const char *one;
		config_list list;
	} all[] = {
		{ CONFIG_AT_master_listen, NULL, c->master_listen },
		{ CONFIG_AT_worker_listen, NULL, c->worker_listen },
		{ CONFIG_AT_master_http, c->master_http, NULL },
		{ CONFIG_AT_worker_http, c->worker_http, NULL },
		{ CONFIG_AT_fuse_http, c->fuse_http, NULL },
	};
	const char *token = getenv("ACACHED_TOKEN");
	const bool has_token = c->cluster_token_file[0] || (token && token[0]);
	bool near = true;
	size_t i, j;

	if (c->cluster_key_file[0] != '\0')
		return 0;
	for (i = 0; i < ARRAY_SIZE(all); i++) {
		if (has_token && all[i].key != CONFIG_AT_master_listen &&
		    all[i].key != CONFIG_AT_master_http)
			continue;
		if (all[i].one && all[i].one[0] != '\0')
			near = address_is_loopback(all[i].one);
		for (j = 0; all[i].list && all[i].list[j] && near; j++)
			near = address_is_loopback(all[i].list[j]);
		if (!near)
			return conflict(
				c, all[i].key, err,
				"a non-loopback address requires "
				"cluster.key-file; set it to a key file "
				"that all hosts share, or join with a token");
	}
	return 0;
}

static const char *address_of(const struct config *c, int key)
{
	return slots[key].kind == &config_kind_door
		       ? *(char *const *)((const char *)c + slots[key].offset)
		       : c->sources[key].text;
}

/* One address, one use. */
static int check_twice(const struct config *c, struct err *err)
{
	static const int keys[] = {
		CONFIG_AT_master_listen, CONFIG_AT_worker_listen,
		CONFIG_AT_master_http,   CONFIG_AT_worker_http,
		CONFIG_AT_fuse_http,     CONFIG_AT_api_s3,
		CONFIG_AT_api_webhdfs,   CONFIG_AT_api_web,
		CONFIG_AT_api_http,      CONFIG_AT_csi_http
	};
	const char *text, *port;
	size_t i, j;

	for (i = 1; i < ARRAY_SIZE(keys); i++) {
		text = address_of(c, keys[i]);
		port = strrchr(text, ':');
		if (!port || strcmp(port, ":0") == 0)
			continue;
		for (j = 0; j < i; j++)
			if (strcmp(text, address_of(c, keys[j])) == 0)
				return conflict(c, keys[i], err,
						"another key already uses this "
						"address");
	}
	return 0;
}

static int check(const struct config *c, struct err *err)
{
	int rv;

	if (c->worker_dirs.n > 0 && !is_default(c, CONFIG_AT_worker_capacity))
		return conflict(
			c, CONFIG_AT_worker_capacity, err,
			"cannot be combined with worker.dirs, which "
			"sets a capacity for each directory; remove this key");
	if (c->worker_idle_time < 1000)
		return conflict(c, CONFIG_AT_worker_idle_time, err,
				"is too short; set it to 1s or more");
	if (*c->master_advertise && !*c->master_listen)
		return conflict(c, CONFIG_AT_master_advertise, err,
				"requires master.listen; set that to the local "
				"address, such as 0.0.0.0:7000");
	if (*c->worker_advertise && !*c->worker_listen)
		return conflict(c, CONFIG_AT_worker_advertise, err,
				"requires worker.listen; set that to the local "
				"address, such as 0.0.0.0:7001");
	if (c->http_cert_file[0] && !c->http_key_file[0])
		return conflict(c, CONFIG_AT_http_cert_file, err,
				"requires http.key-file; set that to the "
				"certificate's private key");
	if (c->http_key_file[0] && !c->http_cert_file[0])
		return conflict(c, CONFIG_AT_http_key_file, err,
				"requires http.cert-file; set that to the "
				"certificate for this key");
	if (c->storage_proxy_password_file[0] && !c->storage_proxy_user[0])
		return conflict(c, CONFIG_AT_storage_proxy_password_file, err,
				"requires storage.proxy-user; set that too");
	if (strcmp(c->audit_opens, "on") == 0 &&
	    strcmp(c->audit_level, "none") == 0)
		return conflict(c, CONFIG_AT_audit_opens, err,
				"cannot be combined with audit.level=none; "
				"remove one of them");
	rv = check_reach(c, err);
	return rv ? rv : check_twice(c, err);
}

static bool config_names_plain(const struct config *c, const char *listener)
{
	for (size_t i = 0; c->http_plain[i]; i++)
		if (strcmp(c->http_plain[i], listener) == 0)
			return true;
	return false;
}

bool config_uses_https(const struct config *c, const char *listener)
{
	return c->http_cert_file[0] && !config_names_plain(c, listener);
}

bool config_takes_secrets(const char *listener)
{
	return strcmp(listener, "api.web") == 0 ||
	       strcmp(listener, "api.webhdfs") == 0;
}

bool config_keeps_to_loopback(const struct config *c, const char *listener)
{
	return config_takes_secrets(listener) && !c->http_cert_file[0] &&
	       !config_names_plain(c, listener);
}

static int load(struct config *c, const char *file, const char *const *sets,
		struct err *err)
{
	int i, rv;

	for (i = 0; i < CONFIG_N_KEYS; i++) {
		rv = assign(c, i, config_docs[i].dflt, "default", err);
		if (rv)
			return rv;
	}
	rv = load_file(c, file, err);
	if (rv == 0)
		rv = load_environment(c, err);
	for (; sets && *sets && rv == 0; sets++)
		rv = load_set(c, *sets, err);
	return rv ? rv : check(c, err);
}

int config_load(struct config *c, const char *file, const char *const *sets,
		struct err *err)
{
	int rv;

	*c = (struct config){ 0 };
	rv = load(c, file, sets, err);
	if (rv)
		config_close(c);
	return rv;
}

void config_close(struct config *c)
{
	int i;

	for (i = 0; i < CONFIG_N_KEYS; i++) {
		if (slots[i].kind->clear)
			slots[i].kind->clear((char *)c + slots[i].offset);
		free(c->sources[i].text);
		free(c->sources[i].where);
	}
	*c = (struct config){ 0 };
}

void config_load_timeout_scale(const char *file)
{
	struct config c;

	if (config_load(&c, file, NULL, NULL) &&
	    config_load(&c, "/dev/null", NULL, NULL))
		return;
	timeout_set_scale(c.cluster_timeout_scale);
	config_close(&c);
}

static const struct config *in_use;

const struct config *config_in_use(void)
{
	return in_use;
}

void config_set_in_use(const struct config *c)
{
	in_use = c;
}
