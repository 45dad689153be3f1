/*
 * Parses the URI and the options of a Google Cloud Storage mount, including the
 * option names of Hadoop's connector and of Alluxio.
 */
#include "ufs/gcs/gcs_config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "codec/url.h"
#include "ufs/http/http_op.h"

const char *const gcs_option_names[] = {
	"gs.endpoint",
	"gs.user-project",
	"gs.verify",
	"gs.directory-markers",
	"gs.multipart",
	"gs.auth",
	"gs.anonymous",
	"gs.credentials",
	"gs.credentials-file",
	"gs.client-email",
	"gs.private-key",
	"gs.private-key-id",
	"gs.client-id",
	"gs.client-secret",
	"gs.refresh-token",
	"gs.oauth-endpoint",
	"gs.metadata-endpoint",
	"gs.access-key",
	"gs.secret-key",
	"fs.gs.requester.pays.mode",
	"fs.gs.project.id",
	HTTP_OPTION_NAMES("gs"),
	NULL,
};

/* Hadoop's connector accepts its authentication options with either prefix. */
#define HADOOP(name, ours)                 \
	{ "fs.gs." name, ours },           \
	{                                  \
		"google.cloud." name, ours \
	}

const struct ufs_alias gcs_aliases[] = {
	HADOOP("auth.type", "gs.auth"),
	HADOOP("auth.null.enable", GCS_NULL_OPTION),
	HADOOP("auth.service.account.json.keyfile", "gs.credentials-file"),
	HADOOP("auth.workload.identity.federation.credential.config.file",
	       "gs.credentials-file"),
	HADOOP("auth.service.account.email", "gs.client-email"),
	HADOOP("auth.service.account.private.key", "gs.private-key"),
	HADOOP("auth.service.account.private.key.id", "gs.private-key-id"),
	HADOOP("auth.client.id", "gs.client-id"),
	HADOOP("auth.client.secret", "gs.client-secret"),
	HADOOP("auth.refresh.token", "gs.refresh-token"),
	HADOOP("token.server.url", "gs.oauth-endpoint"),
	HADOOP("auth.service.account.enable", NULL),
	{ "fs.gs.storage.root.url", "gs.endpoint" },
	{ "fs.gs.requester.pays.project.id", "gs.user-project" },
	{ "fs.gs.impl", NULL },
	{ "fs.AbstractFileSystem.gs.impl", NULL },
	{ "fs.gs.application.name.suffix", NULL },
	{ "fs.gs.block.size", NULL },
	{ "fs.gs.working.dir", NULL },
	{ "fs.gs.reported.permissions", NULL },
	{ "fs.gs.batch.*", NULL },
	{ "fs.gs.glob.*", NULL },
	{ "fs.gs.implicit.*", NULL },
	{ "fs.gs.list.*", NULL },
	{ "fs.gs.max.*", NULL },
	{ "fs.gs.performance.*", NULL },
	{ "fs.gs.status.*", NULL },
	{ "fs.gs.http.*", NULL },
	{ "fs.gs.inputstream.*", NULL },
	{ "fs.gs.outputstream.*", NULL },

	/* These are Alluxio's. */
	{ "fs.gcs.credential.path", "gs.credentials-file" },
	{ "fs.gcs.accessKeyId", "gs.access-key" },
	{ "fs.gcs.secretAccessKey", "gs.secret-key" },
	{ "alluxio.underfs.gcs.*", NULL },
	{ NULL, NULL },
};

static size_t length_without_slashes(const char *s)
{
	size_t len = strlen(s);

	while (len && s[len - 1] == '/')
		len--;
	return len;
}

int gcs_option_url(const struct ufs_options *o, const char *name,
		   const char *variable, const char *scheme, char **url,
		   struct err *err)
{
	const char *given = ufs_option_text(o, name, variable);

	*url = NULL;
	if (!given)
		return 0;
	*url = strstr(given, "://") ? mem_str(given)
				    : mem_printf("%s://%s", scheme, given);
	(*url)[length_without_slashes(*url)] = '\0';
	if (url_is_web(*url) && !strpbrk(*url, "@?#\\ \t\r\n"))
		return 0;
	free(*url);
	*url = NULL;
	return err_set(err, -EINVAL,
		       "%s: expected http[s]://HOST[:PORT][/PATH]", name);
}

static bool ends_with(const char *s, size_t len, const char *end)
{
	const size_t n = strlen(end);

	return len >= n && memcmp(s + len - n, end, n) == 0;
}

static int load_endpoint(struct gcs_config *c, const struct ufs_options *o,
			 struct err *err)
{
	static const char api[] = "/storage/v1";
	const bool given = ufs_option_text(o, "gs.endpoint", NULL) != NULL;
	const char *host;
	size_t len;

	if (gcs_option_url(o, "gs.endpoint", "STORAGE_EMULATOR_HOST",
			   given ? "https" : "http", &c->endpoint, err))
		return -EINVAL;
	if (!c->endpoint)
		c->endpoint = mem_str("https://storage.googleapis.com");
	len = strlen(url_path(c->endpoint));
	if (ends_with(url_path(c->endpoint), len, api)) /* gcloud's format */
		c->endpoint[strlen(c->endpoint) - strlen(api)] = '\0';
	host = strstr(c->endpoint, "://") + strlen("://");
	c->google = url_is_https(c->endpoint) &&
		    ends_with(host, strcspn(host, ":/"), ".googleapis.com");
	return 0;
}

static int load_root(struct gcs_config *c, const char *root, struct err *err)
{
	const size_t len = strcspn(root, "/");
	const char *below = root + len + strspn(root + len, "/");
	const int below_len = (int)length_without_slashes(below);

	if (!len || root[0] == '.' ||
	    strspn(root, "abcdefghijklmnopqrstuvwxyz0123456789-_.") != len)
		return err_set(
			err, -EINVAL,
			"expected gs://BUCKET[/PREFIX]; a bucket name may "
			"contain only lowercase letters, digits and - _ .");
	c->bucket = mem_strn(root, len);
	c->prefix =
		mem_printf("%.*s%s", below_len, below, below_len ? "/" : "");
	c->uri = mem_printf("gs://%s/%s", c->bucket, c->prefix);
	return 0;
}

static bool has_paying_mode(const struct ufs_options *o, const char *wanted)
{
	const char *mode =
		ufs_option_text(o, "fs.gs.requester.pays.mode", NULL);

	return mode && strcasecmp(mode, wanted) == 0;
}

static const char *paying_project(const struct ufs_options *o)
{
	const char *project = ufs_option_text(o, "gs.user-project", NULL);

	if (has_paying_mode(o, "DISABLED"))
		return NULL;
	if (!project && has_paying_mode(o, "ENABLED"))
		return ufs_option_text(o, "fs.gs.project.id", NULL);
	return project;
}

int gcs_config_load(struct gcs_config *c, const char *root,
		    const struct ufs_options *o, struct err *err)
{
	const char *project = paying_project(o);
	const char *verify = ufs_option_text(o, "gs.verify", NULL);

	*c = (struct gcs_config){
		.user_project = project ? mem_str(project) : NULL,
		.never_pays = has_paying_mode(o, "DISABLED"),
		.multipart = true,
		.verify = !verify || strcmp(verify, "crc32c") == 0,
	};
	if (verify && !c->verify && strcmp(verify, "none") != 0)
		return err_set(err, -EINVAL,
			       "gs.verify=%s: expected crc32c or none", verify);
	if (ufs_options_check(o, err) || load_root(c, root, err) ||
	    ufs_option_bool(ufs_option_find(o, "gs.multipart"), &c->multipart,
			    err) ||
	    ufs_option_bool(ufs_option_find(o, "gs.directory-markers"),
			    &c->directory_markers, err))
		return -EINVAL;
	return load_endpoint(c, o, err);
}

void gcs_config_close(struct gcs_config *c)
{
	free(c->uri);
	free(c->bucket);
	free(c->prefix);
	free(c->endpoint);
	free(c->user_project);
}
