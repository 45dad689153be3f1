/*
 * Parses the URI and the options of an HDFS mount, and derives the HTTP
 * addresses of its name nodes from them and from Hadoop's site files.
 */
#include "ufs/hdfs/hdfs_config.h"

#include <errno.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "codec/url.h"
#include "runtime/secrets/secret.h"
#include "ufs/hdfs/hdfs_site.h"
#include "ufs/http/http_op.h"

#define SEPARATORS ", \t\r\n"
#define HOST_CHARACTERS \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_:[]"

const char *const hdfs_option_names[] = {
	"hdfs.conf-dir",
	"hdfs.endpoint",
	"hdfs.user",
	"hdfs.principal",
	"hdfs.keytab-file",
	"hdfs.ticket-cache",
	"hdfs.token",
	"hdfs.token-file",
	"hdfs.checksum",
	"hdfs.by-name",
	"hdfs.ignore-modes",
	"hdfs.http-proxy-user",
	HTTP_OPTION_NAMES("hdfs"), /* includes hdfs.proxy-user */
	/* These override the same properties in the site files. */
	"fs.defaultFS",
	"dfs.http.policy",
	"dfs.ha.namenodes.*",
	"dfs.namenode.rpc-address",
	"dfs.namenode.rpc-address.*",
	"dfs.namenode.http-address",
	"dfs.namenode.http-address.*",
	"dfs.namenode.https-address",
	"dfs.namenode.https-address.*",
	NULL,
};

const struct ufs_alias hdfs_aliases[] = {
	{ "hadoop.user.name", "hdfs.user" },
	{ "hadoop.token.files", "hdfs.token-file" },
	{ "hadoop.security.kerberos.ticket.cache.path", "hdfs.ticket-cache" },
	{ "dfs.http.client.failover.max.attempts", "hdfs.attempts" },
	{ "dfs.webhdfs.socket.read-timeout", "hdfs.timeout" },
	{ "alluxio.underfs.hdfs.configuration", "hdfs.conf-dir" },
	{ "alluxio.master.principal", "hdfs.principal" },
	{ "alluxio.worker.principal", "hdfs.principal" },
	{ "alluxio.master.keytab.file", "hdfs.keytab-file" },
	{ "alluxio.worker.keytab.file", "hdfs.keytab-file" },
	{ "alluxio.security.underfs.hdfs.kerberos.client.principal",
	  "hdfs.principal" },
	{ "alluxio.security.underfs.hdfs.kerberos.client.keytab.file",
	  "hdfs.keytab-file" },
	{ "alluxio.underfs.hdfs.impl", NULL },
	{ "alluxio.underfs.hdfs.prefixes", NULL },
	{ "alluxio.underfs.hdfs.remote", NULL },
	{ "alluxio.underfs.version", NULL },
	{ "hadoop.security.authentication", NULL },
	{ "dfs.namenode.kerberos.principal", NULL },
	{ "dfs.nameservices", NULL },
	{ "dfs.replication", NULL },
	{ "dfs.client.*", NULL },
	{ NULL, NULL },
};

/* ---- name nodes ---- */

/* State for resolving the name nodes of a mount. */
struct name_node_search {
	struct hdfs_config *config;
	const struct ufs_options *options;
	struct hdfs_site site;
	bool rpc;        /* The port in the URI is Hadoop's RPC port. */
	const char *web; /* "http" or "https" */
	struct err *err;
};

/* Returns the length of the host in "host:port/path" or "[::1]:port". */
static size_t host_length(const char *address)
{
	const char *bracket = address[0] == '[' ? strchr(address, ']') : NULL;

	return bracket ? (size_t)(bracket + 1 - address)
		       : strcspn(address, ":/");
}

static bool has_host(const char *address, const char *host)
{
	return host_length(address) == strlen(host) &&
	       strncasecmp(address, host, strlen(host)) == 0;
}

/* Whether the text before the first slash is a valid HOST[:PORT]. */
static bool is_address(const char *address)
{
	const char *port = address + host_length(address);
	const char *end = address + strcspn(address, "/");
	unsigned long number;
	char *behind;

	if (port == address ||
	    address + strspn(address, HOST_CHARACTERS) != end)
		return false;
	if (port == end)
		return true;
	number = strtoul(port + 1, &behind, 10);
	return behind == end && number >= 1 && number <= UINT16_MAX;
}

/* Takes ownership of `url`.  Errors omit a URL that may contain a password. */
static int add_url(struct name_node_search *s, char *url)
{
	struct hdfs_config *c = s->config;
	int rv = 0;

	if (strpbrk(url, "@?#"))
		rv = err_set(s->err, -EINVAL,
			     "a name node address must not contain a user or a "
			     "query; use hdfs.user and hdfs.token instead");
	else if (!url_is_web(url) || !is_address(strstr(url, "://") + 3))
		rv = err_set(s->err, -EINVAL,
			     "%s is not a valid HTTP address for a name node",
			     url);
	else if (c->n_name_nodes == HDFS_MAX_NAME_NODES)
		rv = err_set(s->err, -EINVAL, "more than %d name nodes",
			     HDFS_MAX_NAME_NODES);
	if (rv)
		free(url);
	else
		c->name_nodes[c->n_name_nodes++] = url;
	return rv;
}

/* Adds the host of one address with the port of another, which may be NULL. */
static int add_address(struct name_node_search *s, const char *host_of,
		       const char *port_of)
{
	const char *port = port_of ? port_of + host_length(port_of) : "";

	if (!port[0])
		port = strcmp(s->web, "https") == 0 ? ":9871" : ":9870";
	return add_url(s, mem_printf("%s://%.*s%s", s->web,
				     (int)host_length(host_of), host_of, port));
}

static int add_endpoint(struct name_node_search *s, const char *endpoint)
{
	const char *api = strstr(endpoint, "/webhdfs/v1");

	if (!strstr(endpoint, "://"))
		return add_address(s, endpoint, endpoint);
	return add_url(
		s, mem_strn(endpoint,
			    api ? (size_t)(api - endpoint)
				: path_trimmed(endpoint, strlen(endpoint))));
}

/* A server can listen on a wildcard address, but clients cannot use it. */
static bool is_wildcard(const char *address)
{
	return has_host(address, "0.0.0.0") || has_host(address, "[::]");
}

/* Adds the name node whose properties end in `id`: SERVICE or SERVICE.NODE. */
static int add_configured(struct name_node_search *s, const char *id)
{
	const char *rpc =
		hdfs_site_get(&s->site, "dfs.namenode.rpc-address.%s", id);
	const char *web = hdfs_site_get(&s->site, "dfs.namenode.%s-address.%s",
					s->web, id);

	if (web && !is_wildcard(web))
		return add_address(s, web, web);
	if (!rpc)
		return err_set(
			s->err, -EINVAL,
			"dfs.namenode.%s-address.%s does not specify a host",
			s->web, id);
	if (!web)
		web = hdfs_site_get(&s->site, "dfs.namenode.%s-address",
				    s->web);
	return add_address(s, rpc, web);
}

static int add_member(struct name_node_search *s, const char *node)
{
	char *id = mem_printf("%s.%s", s->config->host, node);
	int rv = add_configured(s, id);

	free(id);
	return rv;
}

static int add_each(struct name_node_search *s, const char *list,
		    int (*add)(struct name_node_search *s, const char *word))
{
	char *copy = mem_str(list), *rest = copy, *word;
	int rv = 0;

	while (!rv && (word = strsep(&rest, SEPARATORS)))
		if (word[0])
			rv = add(s, word);
	free(copy);
	if (!rv && !s->config->n_name_nodes)
		return err_set(s->err, -EINVAL, "\"%s\" contains no name node",
			       list);
	return rv;
}

/* Returns what follows "hdfs://" in fs.defaultFS, or NULL. */
static const char *default_address(struct name_node_search *s)
{
	const char *uri = hdfs_site_get(&s->site, "fs.defaultFS");

	if (!uri)
		uri = hdfs_site_get(&s->site, "fs.default.name");
	return uri && strncmp(uri, "hdfs://", 7) == 0 ? uri + 7 : NULL;
}

/* Adds the only name node of a cluster.  If the site files describe another
 * host, only their port is used, so that the wrong cluster is not mounted. */
static int add_single(struct name_node_search *s)
{
	char *name = mem_printf("dfs.namenode.%s-address", s->web);
	const char *web = hdfs_site_get(&s->site, "%s", name);
	const char *rpc = hdfs_site_get(&s->site, "dfs.namenode.rpc-address");
	const char *host = s->config->host;

	if (!rpc)
		rpc = default_address(s);
	if (web && !is_wildcard(web) &&
	    (!rpc || has_host(rpc, host) || ufs_option_find(s->options, name)))
		host = web;
	free(name);
	return add_address(s, host, web);
}

static int add_name_nodes(struct name_node_search *s, const char *address)
{
	const char *list = ufs_option_text(s->options, "hdfs.endpoint", NULL);
	const char *host = s->config->host, *id;

	if (list)
		return add_each(s, list, add_endpoint);
	list = hdfs_site_get(&s->site, "dfs.ha.namenodes.%s", host);
	if (list)
		return add_each(s, list, add_member);
	if (!s->rpc && strcmp(address, host) != 0)
		return add_address(s, address, address);
	if (hdfs_site_get(&s->site, "dfs.namenode.rpc-address.%s", host) ||
	    hdfs_site_get(&s->site, "dfs.namenode.%s-address.%s", s->web, host))
		return add_configured(s, host);
	id = hdfs_site_find(&s->site, "dfs.namenode.rpc-address.", address);
	return id ? add_configured(s, id) : add_single(s);
}

static int read_site(struct name_node_search *s)
{
	const struct ufs_options *o = s->options;
	const char *places =
		ufs_option_text(o, "hdfs.conf-dir", "HADOOP_CONF_DIR");
	const int rv = places ? hdfs_site_read(&s->site, places, s->err) : 0;
	unsigned i;

	if (rv)
		return err_wrap(s->err, rv, "%s",
				ufs_option_find(o, "hdfs.conf-dir")
					? "hdfs.conf-dir"
					: "HADOOP_CONF_DIR");
	for (i = 0; i < o->n; i++)
		if (strncmp(o->at[i].key, "hdfs.", 5) != 0)
			hdfs_site_set(&s->site, o->at[i].key, o->at[i].value);
	return 0;
}

static int find_name_nodes(struct name_node_search *s, const char *scheme,
			   const char *rest)
{
	const char *policy = hdfs_site_get(&s->site, "dfs.http.policy");
	char *address;
	bool tls;
	int rv;

	s->rpc = strcmp(scheme, "hdfs") == 0;
	tls = s->rpc ? policy && strcasecmp(policy, "HTTPS_ONLY") == 0
		     : strcmp(scheme, "swebhdfs") == 0;
	s->web = tls ? "https" : "http";
	if (!rest[0] || rest[0] == '/') {
		rest = default_address(s);
		s->rpc = true;
	}
	if (!rest)
		return err_set(s->err, -EINVAL,
			       "no name node is specified; put its host in the "
			       "URI, or set hdfs.conf-dir to site files that "
			       "define fs.defaultFS");
	if (!is_address(rest))
		return err_set(s->err, -EINVAL,
			       "expected %s://HOST[:PORT]/PATH; to specify a "
			       "user, set hdfs.user",
			       scheme);
	s->config->host = mem_strn(rest, host_length(rest));
	address = mem_strn(rest, strcspn(rest, "/"));
	rv = add_name_nodes(s, address);
	free(address);
	return rv;
}

/* ---- root directory and credentials ---- */

static int read_root(struct hdfs_config *c, const char *path, struct err *err)
{
	struct text root = { 0 };
	size_t len;
	int rv = 0;

	text_add(&root, "");
	for (; *(path += strspn(path, "/")); path += len) {
		len = strcspn(path, "/");
		if (len <= 2 && strncmp(path, "..", len) == 0)
			rv = err_set(err, -EINVAL,
				     "the path must not contain . or ..");
		text_addf(&root, "/%.*s", (int)len, path);
	}
	c->root = root.at;
	return rv;
}

static char *copy_option(const struct ufs_options *o, const char *name,
			 const char *variable)
{
	const char *value = ufs_option_text(o, name, variable);

	return value ? mem_str(value) : NULL;
}

/* In a container, the user ID may have no passwd entry. */
static char *user_of_process(void)
{
	struct passwd entry, *found = NULL;
	char room[4096];

	getpwuid_r(geteuid(), &entry, room, sizeof(room), &found);
	return mem_str(found ? found->pw_name : PACKAGE_NAME);
}

static int read_identity(struct hdfs_config *c, const struct ufs_options *o,
			 struct err *err)
{
	c->user = copy_option(o, "hdfs.user", "HADOOP_USER_NAME");
	if (!c->user)
		c->user = user_of_process();
	c->proxy_user = copy_option(o, "hdfs.proxy-user", "HADOOP_PROXY_USER");
	c->principal = copy_option(o, "hdfs.principal", NULL);
	c->keytab_file = copy_option(o, "hdfs.keytab-file", NULL);
	c->ticket_cache = copy_option(o, "hdfs.ticket-cache", NULL);
	c->token = copy_option(o, "hdfs.token", NULL);
	c->token_file = copy_option(o, "hdfs.token-file", NULL);
	if (!!c->token + !!c->token_file + !!c->keytab_file +
		    !!c->ticket_cache >
	    1)
		return err_set(err, -EINVAL,
			       "set only one of hdfs.token, hdfs.token-file, "
			       "hdfs.keytab-file and hdfs.ticket-cache");
	if (c->keytab_file && access(c->keytab_file, R_OK))
		return err_set(err, -EINVAL,
			       "hdfs.keytab-file=%s: %m; every master and "
			       "worker needs this file",
			       c->keytab_file);
	return 0;
}

int hdfs_config_read(struct hdfs_config *c, const struct ufs_options *o,
		     const char *scheme, const char *rest, struct err *err)
{
	struct name_node_search s = { .config = c, .options = o, .err = err };
	bool failed;

	*c = (struct hdfs_config){ .uri = mem_printf("%s://%s", scheme, rest) };
	hdfs_site_init(&s.site);
	failed = ufs_options_check(o, err) || read_site(&s) ||
		 find_name_nodes(&s, scheme, rest) ||
		 read_root(c, rest + strcspn(rest, "/"), err) ||
		 read_identity(c, o, err) ||
		 ufs_option_bool(ufs_option_find(o, "hdfs.checksum"),
				 &c->checksum, err) ||
		 ufs_option_bool(ufs_option_find(o, "hdfs.by-name"),
				 &c->by_name, err) ||
		 ufs_option_bool(ufs_option_find(o, "hdfs.ignore-modes"),
				 &c->ignore_modes, err);
	hdfs_site_close(&s.site);
	if (failed && err)
		err->code = -EINVAL;
	return failed ? -EINVAL : 0;
}

void hdfs_config_close(struct hdfs_config *c)
{
	while (c->n_name_nodes)
		free(c->name_nodes[--c->n_name_nodes]);
	if (c->token)
		secret_wipe(c->token, strlen(c->token));
	free(c->uri);
	free(c->host);
	free(c->root);
	free(c->user);
	free(c->proxy_user);
	free(c->principal);
	free(c->keytab_file);
	free(c->ticket_cache);
	free(c->token);
	free(c->token_file);
}
