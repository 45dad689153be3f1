/*
 * The read-only storage driver for web servers (http://, https://, webdav://
 * and webdavs://): parses the mount options, and opens and closes a mount.
 *
 * File names come from the server's index pages, from WebDAV, or from a list of
 * URLs that the user supplies.  File data is always fetched with GET.
 */
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/secrets/secret.h"
#include "ufs/web/web.h"

static const char *const option_names[] = {
	"http.user",    "http.password",  "http.token",
	"http.list",    "http.titles",    "http.version",
	"http.recheck", "http.spool-dir", HTTP_OPTION_NAMES("http"),
	NULL,
};

static const struct ufs_alias aliases[] = {
	/* The misspelling is Alluxio's. */
	{ "alluxio.underfs.web.connnection.timeout", "http.timeout" },
	{ "alluxio.underfs.web.titles", "http.titles" },
	{ "alluxio.underfs.web.header.last.modified", NULL },
	{ "alluxio.underfs.web.parent.names", NULL },
	{ "fs.http.impl", NULL },
	{ "fs.https.impl", NULL },
	{ NULL, NULL },
};

/* Whether a URL has a user or a query, which may be secrets. */
static bool has_secret(const char *url)
{
	return strpbrk(url, "?#") ||
	       memchr(url, '@', (size_t)(url_path(url) - url));
}

static int take_root(struct web_mount *w, const char *scheme, const char *root,
		     struct err *err)
{
	const size_t host = strcspn(root, "/");
	struct text url = { 0 }, path = { 0 };
	const bool good = web_link_path(&path, root + host);

	w->dav = strncmp(scheme, "webdav", 6) == 0;
	w->uri = mem_printf("%s://%s", scheme, root);
	text_add(&url, strchr(scheme, 's') ? "https://" : "http://");
	text_addn(&url, root, host);
	text_encode(&url, path.at, path.len, true);
	text_add(&url, "/");
	w->root = url.at;
	text_close(&path);
	if (has_secret(w->uri))
		return err_set(err, -EINVAL,
			       "the URI is visible to all users and must not "
			       "contain a user or a query; set http.user and "
			       "http.password, or http.token");
	if (!host || !good)
		return err_set(err, -EINVAL,
			       "expected %s://HOST[:PORT]/DIRECTORY", scheme);
	return 0;
}

static void free_secret(char *secret)
{
	if (secret)
		secret_wipe(secret, strlen(secret));
	free(secret);
}

static int take_credentials(struct web_mount *w, const struct ufs_options *o,
			    struct err *err)
{
	const char *user = ufs_option_text(o, "http.user", NULL);
	const char *password = ufs_option_text(o, "http.password", NULL);
	const char *token = ufs_option_text(o, "http.token", NULL);
	char *pair, *encoded;

	if (user ? token : password)
		return err_set(err, -EINVAL,
			       "set either http.user with http.password, or "
			       "http.token");
	if (token && strpbrk(token, "\r\n"))
		return err_set(err, -EINVAL,
			       "http.token must not contain a line break");
	if (token)
		w->authorization = mem_printf("Bearer %s", token);
	if (!user)
		return 0;
	pair = mem_printf("%s:%s", user, password ? password : "");
	encoded = mem_alloc(2 * strlen(pair) + 4);
	EVP_EncodeBlock((unsigned char *)encoded, (unsigned char *)pair,
			(int)strlen(pair));
	w->authorization = mem_printf("Basic %s", encoded);
	free_secret(pair);
	free_secret(encoded);
	return 0;
}

static int take_list(struct web_mount *w, const char *list, struct err *err)
{
	if (!list)
		return 0;
	if (w->ufs.env.secondary) /* Each loop would keep the whole list. */
		return err_set(err, UFS_DECLINED,
			       "a mount with http.list uses one loop");
	if (w->dav)
		return err_set(
			err, -EINVAL,
			"http.list works only with http:// and https://");
	if (list[0] != '/' && has_secret(list))
		return err_set(err, -EINVAL,
			       "http.list is visible to all users and must not "
			       "contain a user or a query; download the list, "
			       "and set http.list to its local path");
	w->catalog = web_catalog_new(
		w, mem_printf("%s%s",
			      list[0] == '/' || url_is_web(list) ? "" : w->root,
			      list));
	return 0;
}

static int take_options(struct web_mount *w, const struct ufs_options *o,
			struct err *err)
{
	const char *titles = ufs_option_text(o, "http.titles", NULL);
	const char *dir = ufs_option_text(o, "http.spool-dir", "TMPDIR");
	const char *trust = ufs_option_text(o, "http.version", NULL);

	w->titles = mem_str(titles ? titles : "Index of,Directory listing");
	w->spool_dir = mem_str(dir ? dir : "/var/tmp");
	if (!trust || strcmp(trust, "etag") == 0)
		w->trust = WEB_BY_ETAG;
	else if (strcmp(trust, "time") == 0)
		w->trust = WEB_BY_TIME;
	else if (strcmp(trust, "size") == 0)
		w->trust = WEB_BY_SIZE;
	else
		return err_set(err, -EINVAL,
			       "http.version=%s: expected etag, time or size",
			       trust);
	w->recheck = w->trust != WEB_BY_SIZE;
	return ufs_option_bool(ufs_option_find(o, "http.recheck"), &w->recheck,
			       err);
}

int web_check_strict(const struct web_mount *w, struct err *err)
{
	if (w->trust != WEB_BY_SIZE && w->recheck)
		return 0;
	return err_set(err, -EINVAL,
		       "with %s, a snapshot could read a changed file without "
		       "noticing; mount the storage without that option",
		       w->trust == WEB_BY_SIZE ? "http.version=size"
					       : "http.recheck=false");
}

static void web_free(struct web_mount *w)
{
	if (w->catalog)
		web_catalog_free(w->catalog);
	free_secret(w->authorization);
	free(w->uri);
	free(w->root);
	free(w->titles);
	free(w->spool_dir);
	free(w);
}

static int web_open(struct ufs **out, const struct ufs_env *env,
		    const char *root, struct err *err)
{
	const struct ufs_options o = { .at = env->options,
				       .n = env->n_options,
				       .aliases = aliases };
	struct web_mount *w = mem_alloc(sizeof(*w));

	w->ufs = (struct ufs){ .ops = &ufs_web, .env = *env };
	w->references = 1;
	list_init(&w->listings);
	list_init(&w->spools);
	if (ufs_options_check(&o, err) ||
	    take_root(w, env->scheme, root, err) ||
	    take_credentials(w, &o, err) || take_options(w, &o, err) ||
	    (env->strict_versions && web_check_strict(w, err)) ||
	    take_list(w, ufs_option_text(&o, "http.list", NULL), err) ||
	    http_storage_open_with(&w->http, env, &o, "http", w->uri, err)) {
		web_free(w);
		return -EINVAL;
	}
	*out = &w->ufs;
	return 0;
}

void web_unref(struct web_mount *w)
{
	if (--w->references)
		return;
	http_storage_close(&w->http);
	web_free(w);
}

static void web_close(struct ufs *u)
{
	struct web_mount *w = container_of(u, struct web_mount, ufs);

	w->closed = true;
	web_listings_close(w);
	web_spools_close(w);
	if (w->catalog)
		web_catalog_stop(w->catalog);
	web_unref(w);
}

const struct ufs_ops ufs_web = {
	.scheme = "http",
	.other_schemes =
		(const char *const[]){ "https", "webdav", "webdavs", NULL },
	.options = option_names,
	.aliases = aliases,
	.distant = true,
	.open = web_open,
	.close = web_close,
	.stat = web_stat,
	.list = web_list,
	.read = web_read,
	.cancel = web_cancel,
};
