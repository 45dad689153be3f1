/* Maps Alluxio's properties to configuration keys.  Each value is checked by
 * the parser of its key before it is accepted. */

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cli/alluxio/import.h"
#include "cli/alluxio/settings.h"
#include "codec/text.h"
#include "runtime/config/config_value.h"
#include "runtime/network/address.h"
#include "show/json.h"

#define MASTER_PORT "19998"
#define WORKER_PORT "29999"
#define ANY_HOST    "0.0.0.0"
#define KEY_FILE    "/etc/acached/cluster.key"
#define MAX_LEVELS  3

/* The properties from which one value is made. */
struct import_sources {
	struct property *at[4 * MAX_LEVELS + 4];
	size_t n;
};

/* Returns the value of a property or of its former name `old`, which may be
 * NULL.  Adds the property to `sources`.  Returns NULL if it is not set. */
static const char *import_get(struct import *im, struct import_sources *sources,
			      const char *key, const char *old)
{
	struct property *p = properties_find(&im->site, key);

	if (!p && old)
		p = properties_find(&im->site, old);
	if (!p)
		return NULL;
	assert(sources->n < ARRAY_SIZE(sources->at));
	sources->at[sources->n++] = p;
	return p->value;
}

static void import_refuse(const struct import_sources *sources,
			  const char *reason)
{
	for (size_t i = 0; i < sources->n; i++)
		property_refuse(sources->at[i], "%s", reason);
}

/* Returns 0 if acached accepts the value for the key at `index`. */
static int import_check(size_t index, const char *value, const char **why)
{
#define IMPORT_KIND(name, kind, field, dflt, accepts, help) &config_kind_##kind,
	static const struct config_kind *const kinds[] = { CONFIG_KEYS(
		IMPORT_KIND) };
	union {
		struct config_dirs dirs;
		struct config_size size;
		config_list list;
		char *text;
	} field = { 0 };
	int rv;

	for (const char *c = value; *c; c++)
		if ((unsigned char)*c < ' ' || *c == 0x7f)
			return -1;
	rv = kinds[index]->parse(value, config_docs[index].accepts, &field,
				 why);
	if (!rv && kinds[index]->clear)
		kinds[index]->clear(&field);
	return rv;
}

/* Sets a key, or records in `sources` why that is impossible. */
static bool import_set(struct import *im, const struct import_sources *sources,
		       enum config_key_index index, const char *value)
{
	const struct config_doc *key = &config_docs[index];
	const char *why = NULL;
	char *reason;

	if (import_check(index, value, &why) == 0) {
		json_object_set_new(im->configuration, key->name,
				    text_json(value, strlen(value)));
		for (size_t i = 0; i < sources->n; i++)
			sources->at[i]->used = true;
		return true;
	}
	reason =
		why ? mem_printf("as %s, the value %s", key->name, why)
		    : mem_printf("%s accepts only %s", key->name, key->accepts);
	import_refuse(sources, reason);
	free(reason);
	return false;
}

/* Splits a comma-separated list, which may be NULL. */
static struct words import_split(const char *list)
{
	struct words all = { 0 };
	char *copy = mem_str(list ? list : ""), *rest = copy, *one;

	while ((one = strsep(&rest, ",")))
		if (*(one = textfile_trim(one)))
			words_add(&all, mem_str(one));
	free(copy);
	return all;
}

/* ---- addresses ---- */

static bool import_is_local(const char *host)
{
	char *endpoint = mem_printf("%s:0", host);
	const bool is_local = address_is_loopback(endpoint);

	free(endpoint);
	return is_local;
}

/* Sets a key to HOST:PORT, and the key file that other hosts then need. */
static bool import_set_endpoint(struct import *im,
				const struct import_sources *sources,
				enum config_key_index index, const char *host,
				const char *port)
{
	const bool is_ipv6 =
		strchr(host, ':') != strrchr(host, ':') && *host != '[';
	char *text = is_ipv6 ? mem_printf("[%s]:%s", host, port)
			     : mem_printf("%s:%s", host, port);
	const bool done = import_set(im, sources, index, text);

	if (done && !address_is_loopback(text))
		import_set(im, &(struct import_sources){ 0 },
			   CONFIG_AT_cluster_key_file, KEY_FILE);
	free(text);
	return done;
}

/* Returns the host on which "master" or "worker" should listen, or NULL.  A
 * name is preferred to the wildcard address, since others connect to it.  A
 * name that differs from the bind address becomes the key `advertise`. */
static const char *import_listen_host(struct import *im,
				      struct import_sources *sources,
				      const char *role,
				      enum config_key_index advertise)
{
	char key[64];
	const char *bind, *name;

	snprintf(key, sizeof(key), "alluxio.%s.bind.host", role);
	bind = import_get(im, sources, key, NULL);
	snprintf(key, sizeof(key), "alluxio.%s.hostname", role);
	name = import_get(im, sources, key, NULL);
	if (!name || !bind || strcmp(bind, ANY_HOST) == 0)
		return name ? name : bind;
	if (strcmp(bind, name) != 0 &&
	    !(import_is_local(bind) && import_is_local(name)))
		import_set(im,
			   &(struct import_sources){
				   { sources->at[--sources->n] }, 1 },
			   advertise, name);
	return bind;
}

/* Sets master.addresses unless the only master is on the loopback address.
 * Returns whether it has set the key. */
static bool import_master_addresses(struct import *im, const char *port)
{
	struct import_sources s = { 0 };
	const char *rpc =
		import_get(im, &s, "alluxio.master.rpc.addresses", NULL);
	const char *journal = import_get(
		im, &s, "alluxio.master.embedded.journal.addresses", NULL);
	struct words all = import_split(
		rpc ? rpc
		: journal
			? journal
			: import_get(im, &s, "alluxio.master.hostname", NULL));
	struct text list = { 0 };
	bool done = false;

	for (size_t i = 0; i < all.n; i++) {
		char *colon = strrchr(all.at[i], ':');
		const bool has_port = colon && !strchr(colon, ']');

		if (has_port)
			*colon = '\0';
		text_addf(&list, "%s%s:%s", i ? ", " : "", all.at[i],
			  rpc && has_port ? colon + 1 : port);
	}
	if (all.n > 1 || (all.n && !import_is_local(all.at[0])))
		done = import_set(im, &s, CONFIG_AT_master_addresses, list.at);
	else
		for (size_t i = 0; i < s.n; i++)
			s.at[i]->used = true;
	if (done)
		import_set(im, &s, CONFIG_AT_cluster_key_file, KEY_FILE);
	if (done && all.n > 1) {
		import_set(im, &s, CONFIG_AT_master_join, list.at);
		import_note(im, "Create the cluster by starting one master "
				"with --bootstrap, once. The others join it.");
	}
	text_close(&list);
	words_close(&all);
	return done;
}

/* Returns the port of the first of alluxio.master.rpc.addresses, or NULL. */
static char *import_listed_port(struct import *im)
{
	const struct property *p =
		properties_find(&im->site, "alluxio.master.rpc.addresses");
	const size_t len = p ? strcspn(p->value, ", ") : 0;
	const char *colon = p ? memrchr(p->value, ':', len) : NULL;

	return colon ? mem_strn(colon + 1, (size_t)(p->value + len - colon - 1))
		     : NULL;
}

static void import_addresses(struct import *im)
{
	struct import_sources master = { 0 }, worker = { 0 };
	char *listed = import_listed_port(im);
	const char *port = import_get(im, &master, "alluxio.master.rpc.port",
				      "alluxio.master.port");
	const char *host = import_listen_host(im, &master, "master",
					      CONFIG_AT_master_advertise);
	const char *fallback;
	bool remote;

	port = port ? port : listed ? listed : MASTER_PORT;
	remote = import_master_addresses(im, port);
	fallback = remote ? ANY_HOST : "127.0.0.1";
	/* Other masters may share this file, so the name is not for binding. */
	if (remote && !properties_find(&im->site, "alluxio.master.bind.host"))
		host = NULL;
	if (master.n || remote)
		import_set_endpoint(im, &master, CONFIG_AT_master_listen,
				    host ? host : fallback, port);
	port = import_get(im, &worker, "alluxio.worker.rpc.port",
			  "alluxio.worker.port");
	host = import_listen_host(im, &worker, "worker",
				  CONFIG_AT_worker_advertise);
	if (worker.n || remote)
		import_set_endpoint(im, &worker, CONFIG_AT_worker_listen,
				    host ? host : fallback,
				    port ? port : WORKER_PORT);
	free(listed);
}

/* Maps the HTTP server PREFIX.port to a key, if that port is set. */
static void import_server(struct import *im, const char *prefix,
			  enum config_key_index index)
{
	struct import_sources s = { 0 };
	const char *port, *host;
	char key[64];

	snprintf(key, sizeof(key), "%s.port", prefix);
	port = import_get(im, &s, key, NULL);
	snprintf(key, sizeof(key), "%s.bind.host", prefix);
	host = import_get(im, &s, key, NULL);
	if (port &&
	    import_set_endpoint(im, &s, index, host ? host : "127.0.0.1",
				port) &&
	    !host)
		import_note(im, "HTTP ports listen on the loopback address, "
				"unlike in Alluxio. To reach them from other "
				"hosts, replace 127.0.0.1.");
}

/* ---- cache directories ---- */

/* Appends a size in the largest unit that divides it.  Returns false, and
 * records that in `sources`, if the text is not a size. */
static bool import_add_size(struct text *out, const char *text,
			    const struct import_sources *sources)
{
	const char *unit = " KMGT";
	uint64_t n;

	if (!alluxio_parse_size(text, &n)) {
		import_refuse(sources, "a value is not a size such as 64MB");
		return false;
	}
	if (n % 1024 && n >> 30) /* rounded down from a size such as 1.3GB */
		n = n >> 20 << 20;
	for (; n && n % 1024 == 0 && unit[1]; unit++)
		n /= 1024;
	text_addf(out, "%" PRIu64 "%.*s", n, *unit != ' ', unit);
	return true;
}

static const char *import_tier(const char *medium)
{
	return strcasecmp(medium, "MEM") == 0   ? ":memory"
	       : strcasecmp(medium, "SSD") == 0 ? ":ssd"
	       : strcasecmp(medium, "HDD") == 0 ? ":hdd"
						: "";
}

/* Appends directories to a value of worker.dirs.  As in Alluxio, the last size
 * and the last medium also apply to further directories. */
static bool import_add_dirs(struct text *out, const struct import_sources *s,
			    const char *path_list, const char *size_list,
			    const char *medium_list)
{
	struct words paths = import_split(path_list);
	struct words sizes = import_split(size_list);
	struct words media = import_split(medium_list);
	bool ok = true;

	for (size_t i = 0; i < paths.n && ok; i++) {
		text_addf(out, "%s%s=", out->len ? ", " : "", paths.at[i]);
		if (sizes.n)
			ok = import_add_size(
				out, sizes.at[i < sizes.n ? i : sizes.n - 1],
				s);
		else
			text_add(out, "50%");
		if (media.n)
			text_add(out,
				 import_tier(
					 media.at[i < media.n ? i
							      : media.n - 1]));
	}
	words_close(&paths);
	words_close(&sizes);
	words_close(&media);
	return ok;
}

static const char *import_get_level(struct import *im, struct import_sources *s,
				    unsigned level, const char *name)
{
	char key[80];

	snprintf(key, sizeof(key), "alluxio.worker.tieredstore.level%u.%s",
		 level, name);
	return import_get(im, s, key, NULL);
}

/* Appends the directories of one level of the tiered store. */
static bool import_add_level(struct import *im, struct import_sources *s,
			     unsigned level, struct text *out)
{
	const char *paths = import_get_level(im, s, level, "dirs.path");
	const char *sizes = import_get_level(im, s, level, "dirs.quota");
	const char *alias = import_get_level(im, s, level, "alias");
	const char *media = import_get_level(im, s, level, "dirs.mediumtype");

	if (level == 0 && !sizes)
		sizes = import_get(im, s, "alluxio.worker.ramdisk.size",
				   "alluxio.worker.memory.size");
	if (level == 0 && !paths)
		paths = "/mnt/ramdisk";
	if (paths && strstr(paths, "/mnt/ramdisk"))
		import_note(im,
			    "Alluxio's start script mounted /mnt/ramdisk. "
			    "Mount a tmpfs there yourself, or remove it from "
			    "worker.dirs.");
	return import_add_dirs(out, s, paths, sizes, media ? media : alias);
}

/* Without any directory, Alluxio cached in a RAM disk that its scripts mounted.
 * The default cache directory gets that size. */
static void import_capacity(struct import *im, struct import_sources *s)
{
	const char *size = import_get_level(im, s, 0, "dirs.quota");
	struct text value = { 0 };

	if (!size)
		size = import_get(im, s, "alluxio.worker.ramdisk.size",
				  "alluxio.worker.memory.size");
	if (size && import_add_size(&value, size, s) &&
	    import_set(im, s, CONFIG_AT_worker_capacity, value.at))
		import_note(im,
			    "The cache is on the disk of the state directory "
			    "instead of a RAM disk. Set worker.dirs to choose "
			    "other directories.");
	text_close(&value);
}

static void import_tiered_store(struct import *im, struct import_sources *s)
{
	const char *given =
		import_get(im, s, "alluxio.worker.tieredstore.levels", NULL);
	const unsigned levels = given ? (unsigned)(given[0] - '0') : 1;
	struct import_sources others = { 0 };
	struct text dirs = { 0 };
	bool ok = true;

	if (levels < 1 || levels > MAX_LEVELS || (given && given[1])) {
		import_refuse(s, "expected 1, 2 or 3");
		return;
	}
	for (unsigned level = levels; level < MAX_LEVELS; level++) {
		import_get_level(im, &others, level, "dirs.path");
		import_get_level(im, &others, level, "dirs.quota");
		import_get_level(im, &others, level, "dirs.mediumtype");
		import_get_level(im, &others, level, "alias");
	}
	import_refuse(&others, "Alluxio did not use this level, because of "
			       "alluxio.worker.tieredstore.levels");
	if (levels == 1 && !import_get_level(im, &others, 0, "dirs.path")) {
		import_capacity(im, s);
		return;
	}
	for (unsigned level = 0; level < levels; level++)
		ok &= import_add_level(im, s, level, &dirs);
	if (ok)
		import_set(im, s, CONFIG_AT_worker_dirs,
			   dirs.len ? dirs.at : "");
	else
		import_refuse(
			s, "another property of the tiered store is invalid");
	text_close(&dirs);
}

static void import_dirs(struct import *im)
{
	struct import_sources s = { 0 };
	const char *type =
		import_get(im, &s, "alluxio.worker.block.store.type", NULL);
	const char *paths, *sizes;
	struct text dirs = { 0 };

	/* Alluxio 3 has only the page store, and no such property. */
	if (type ? strcasecmp(type, "PAGE") != 0
		 : !properties_find(&im->site,
				    "alluxio.worker.page.store.dirs") ||
			    properties_find(&im->site,
					    "alluxio.worker.tieredstore.level0."
					    "dirs.path")) {
		import_tiered_store(im, &s);
		return;
	}
	paths = import_get(im, &s, "alluxio.worker.page.store.dirs", NULL);
	sizes = import_get(im, &s, "alluxio.worker.page.store.sizes", NULL);
	if (import_add_dirs(&dirs, &s, paths ? paths : "/tmp/alluxio_cache",
			    sizes ? sizes : "512MB", NULL))
		import_set(im, &s, CONFIG_AT_worker_dirs,
			   dirs.len ? dirs.at : "");
	text_close(&dirs);
}

/* ---- single values ---- */

static void import_block_size(struct import *im)
{
	struct import_sources s = { 0 };
	const char *size = import_get(
		im, &s, "alluxio.user.block.size.bytes.default", NULL);
	struct text value = { 0 };

	if (size && import_add_size(&value, size, &s))
		import_set(im, &s, CONFIG_AT_block_size, value.at);
	text_close(&value);
}

static void import_evictor(struct import *im, const char *key, const char *old)
{
	struct import_sources s = { 0 };
	const char *name = import_get(im, &s, key, old);

	if (name && strstr(name, ".LRU") &&
	    import_set(im, &s, CONFIG_AT_worker_evictor, "lru"))
		import_note(im,
			    "If a data set is larger than the cache, remove "
			    "worker.evictor: the default policy gets more "
			    "hits than lru.");
	else
		import_refuse(&s, "worker.evictor has only retain and lru");
}

static void import_single_values(struct import *im)
{
	struct import_sources durable = { 0 }, audit = { 0 }, ui = { 0 };
	const char *value = import_get(
		im, &durable, "alluxio.user.file.replication.durable", NULL);

	if (value)
		import_set(im, &durable, CONFIG_AT_replication_durable, value);
	value = import_get(im, &audit, "alluxio.master.audit.logging.enabled",
			   NULL);
	if (value &&
	    (!strcasecmp(value, "true") || !strcasecmp(value, "false")))
		import_set(im, &audit, CONFIG_AT_audit_level,
			   strcasecmp(value, "true") == 0 ? "all" : "none");
	import_refuse(&audit, "expected true or false");
	value = import_get(im, &ui, "alluxio.web.ui.enabled", NULL);
	if (value && strcasecmp(value, "false") == 0)
		ui.at[0]->used = true;
	else
		import_server(im, "alluxio.master.web", CONFIG_AT_api_web);
	import_refuse(&ui, "set api.web to enable the web UI");
}

void import_config(struct import *im)
{
	import_addresses(im);
	import_dirs(im);
	import_block_size(im);
	import_evictor(im, "alluxio.worker.block.annotator.class",
		       "alluxio.worker.evictor.class");
	import_evictor(im, "alluxio.worker.page.store.evictor.class", NULL);
	import_single_values(im);
	import_server(im, "alluxio.worker.web", CONFIG_AT_worker_http);
	import_server(im, "alluxio.proxy.web", CONFIG_AT_api_s3);
	if (json_object_get(im->configuration, "cluster.key-file"))
		import_note(im, "Create " KEY_FILE ", with the same key on all "
				"hosts: (umask 077; od -An -v -tx1 -N32 "
				"/dev/urandom | tr -d ' \\n' >" KEY_FILE ")");
	if (json_object_get(im->configuration, "master.listen"))
		import_note(im, "The ports are Alluxio's. Change them if both "
				"systems must run at the same time.");
}
