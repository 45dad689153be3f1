/* Implements identity.h. */

#include "ufs/identity.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/snapshot_mount.h"
#include "ufs/driver.h"
#include "ufs/place.h"

static const char *identity_option(const struct ufs_option *options, unsigned n,
				   const char *key)
{
	for (unsigned i = 0; i < n; i++)
		if (strcmp(options[i].key, key) == 0)
			return options[i].value;
	return "";
}

static const char *identity_missing_slash(const char *text)
{
	return *text && text[strlen(text) - 1] != '/' ? "/" : "";
}

/* Whether appending a directory to the URI gives the URI of that directory. For
 * example, hf://a/b is another repository than hf://a. */
static bool identity_is_plain(const struct ufs_ops *driver, const char *rest)
{
	return driver != &ufs_hub && driver != &ufs_web &&
	       !strpbrk(rest, "%?#") && !strstr(rest, "//");
}

/* The lengths keep the parts of the text apart. */
void ufs_identity_init(struct ufs_identity *id, const char *uri,
		       const struct ufs_option *options, unsigned n)
{
	const char *prefix = "", *rest;
	char *place, *canonical;

	if (uri_is_snapshot(uri, strlen(uri))) {
		uri = identity_option(options, n, SNAPSHOT_STORAGE);
		prefix = identity_option(options, n, SNAPSHOT_PREFIX);
	}
	*id = (struct ufs_identity){ .driver = ufs_driver_for(uri) };
	if (!id->driver)
		return;
	uri = canonical = ufs_canonical_uri(uri, options, n);
	place = ufs_place(uri, options, n);
	rest = strstr(uri, "://") + strlen("://");
	/* The schemes of S3 differ only in their default servers. */
	if (id->driver == &ufs_s3)
		uri = rest - strlen("://");
	id->root = mem_printf("%zu %s %zu %s%s%s%s", strlen(place), place,
			      identity_is_plain(id->driver, rest) ? 0
								  : strlen(uri),
			      uri, identity_missing_slash(uri), prefix,
			      identity_missing_slash(prefix));
	free(canonical);
	free(place);
}

void ufs_identity_close(struct ufs_identity *id)
{
	free(id->root);
	*id = (struct ufs_identity){ 0 };
}

static bool identity_begins(const struct ufs_version *v, const char *text)
{
	return v->len >= strlen(text) &&
	       memcmp(v->bytes, text, strlen(text)) == 0;
}

/* Some gateways give all objects an ETag of zeros, or of zeros and "-1". */
static bool identity_is_placeholder(const struct ufs_version *v)
{
	size_t zeros = 0;

	while (zeros < v->len && v->bytes[zeros] == '0')
		zeros++;
	return zeros == v->len || v->bytes[zeros] == '-';
}

struct ufs_version ufs_identity_version(const struct ufs_identity *id,
					const struct ufs_version *v)
{
	struct ufs_version live = ufs_version_live(v);

	/* HDFS may give no inode, and a web server no ETag. */
	if (!id->root || identity_is_placeholder(&live) ||
	    identity_begins(&live, "W/") ||
	    (id->driver == &ufs_hdfs && identity_begins(&live, "0:")) ||
	    (id->driver == &ufs_web && live.bytes[live.len - 1] == ','))
		live.len = 0;
	return live;
}

bool ufs_identity_needs_read(const struct ufs_identity *id)
{
	return id->driver == &ufs_local || id->driver == &ufs_web;
}
