/*
 * The storage driver for Google Cloud Storage: opens and closes a gs:// mount.
 *
 * The driver uses the JSON API, except for multipart uploads.  Object names are
 * paths, and an object's version is its generation.  HMAC keys work only with
 * the S3-compatible XML API, so a mount that has HMAC keys is handed to the S3
 * driver.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "codec/url.h"
#include "ufs/gcs/gcs_op.h"

static int open_by_s3(struct ufs **out, const struct ufs_env *env,
		      const char *root, const struct gcs_config *c,
		      struct err *err)
{
	static const struct ufs_alias names[] = {
		{ "gs.access-key", "aws.accessKeyId" },
		{ "gs.secret-key", "aws.secretKey" },
		{ "gs.anonymous", "s3.anonymous" },
		{ "gs.verify", "s3.verify" },
		{ "gs.directory-markers", "s3.directory-markers" },
		{ "gs.timeout", "s3.timeout" },
		{ "gs.attempts", "s3.attempts" },
		{ "gs.retry-time", "s3.retry-time" },
		{ "gs.hedge", "s3.hedge" },
		{ "gs.min-requests", "s3.min-requests" },
		{ "gs.max-requests", "s3.max-requests" },
		{ "gs.ca-file", "s3.ca-file" },
		/* These keep their names, which appear in messages. */
		{ "gs.proxy", "gs.proxy" },
		{ "gs.no-proxy", "gs.no-proxy" },
		{ "gs.proxy-user", "gs.proxy-user" },
		{ "gs.proxy-password", "gs.proxy-password" },
	};
	const struct ufs_options o = { env->options, env->n_options,
				       gcs_aliases, NULL };
	struct ufs_option options[ARRAY_SIZE(names) + 2] = {
		{ "s3.dialect", "gcs" },
		{ "s3.endpoint", c->endpoint },
	};
	struct ufs_env its = *env;
	const char *value;
	size_t i;

	if (!ufs_option_text(&o, "gs.access-key", NULL) ||
	    !ufs_option_text(&o, "gs.secret-key", NULL))
		return err_set(err, -EINVAL,
			       "set both gs.access-key and gs.secret-key");
	if (c->user_project)
		return err_set(err, -EINVAL,
			       "gs.user-project does not work with HMAC keys; "
			       "use gs.credentials-file instead of the keys");
	its.scheme = ufs_gcs.scheme;
	its.options = options;
	its.n_options = 2;
	for (i = 0; i < ARRAY_SIZE(names); i++) {
		value = ufs_option_text(&o, names[i].name, NULL);
		if (value)
			options[its.n_options++] =
				(struct ufs_option){ names[i].ours, value };
	}
	return ufs_s3.open(out, &its, root, err);
}

static int open_by_json(struct gcs *g, const struct ufs_env *env,
			const struct ufs_options *o, struct err *err)
{
	struct bearer_config config = {
		.loop = env->loop,
		.ca_file = ufs_option_text(o, "gs.ca-file", NULL),
		.make = gcs_identity_read_token,
		.owner = &g->identity,
	};
	bool tokens;

	if (gcs_identity_find(&g->identity, o, g->config.google, err))
		return -EINVAL;
	tokens = g->identity.credentials || g->identity.metadata_url;
	if (tokens && !url_is_private(g->config.endpoint))
		return err_set(
			err, -EINVAL,
			"tokens are sent only over TLS; check gs.endpoint and "
			"STORAGE_EMULATOR_HOST, or set gs.anonymous=true");
	if (http_storage_open_with(&g->http, env, o, "gs", g->config.uri, err))
		return -EINVAL;
	g->ufs = (struct ufs){ .ops = &ufs_gcs, .env = *env };
	g->ranges = (struct key_ranges){ .ufs = &g->ufs,
					 .driver = &ufs_gcs,
					 .module = "gs",
					 .bucket = g->config.bucket,
					 .prefix = g->config.prefix };
	key_ranges_init(&g->ranges);
	if (!tokens)
		return 0;
	config.proxies = g->http.proxies;
	config.expiry = env->expiry;
	config.origin = g->identity.file          ? g->identity.file
			: g->identity.credentials ? "the mount's options"
						  : "the metadata server";
	g->bearer = bearer_new(&config);
	config.make = gcs_identity_write_token;
	g->write_bearer = bearer_new(&config);
	return 0;
}

static void gcs_free(struct gcs *g)
{
	for (size_t i = 0; i < GCS_LEFT_UPLOADS; i++) {
		free(g->left[i].key);
		free(g->left[i].id);
	}
	gcs_identity_close(&g->identity);
	gcs_config_close(&g->config);
	free(g);
}

static int gcs_open(struct ufs **out, const struct ufs_env *env,
		    const char *root, struct err *err)
{
	const struct ufs_options o = { env->options, env->n_options,
				       gcs_aliases, NULL };
	const bool hmac = ufs_option_text(&o, "gs.access-key", NULL) ||
			  ufs_option_text(&o, "gs.secret-key", NULL);
	struct gcs *g = mem_alloc(sizeof(*g));
	int rv = gcs_config_load(&g->config, root, &o, err);

	if (!rv)
		rv = hmac ? open_by_s3(out, env, root, &g->config, err)
			  : open_by_json(g, env, &o, err);
	if (rv || hmac)
		gcs_free(g);
	else
		*out = &g->ufs;
	return rv;
}

static void gcs_on_ranges_closed(struct ufs *u)
{
	struct gcs *g = container_of(u, struct gcs, ufs);

	bearer_free(g->bearer);
	bearer_free(g->write_bearer);
	http_storage_close(&g->http);
	gcs_free(g);
}

static void gcs_close(struct ufs *u)
{
	key_ranges_close(&container_of(u, struct gcs, ufs)->ranges,
			 gcs_on_ranges_closed);
}

static const char *const other_schemes[] = { "gcs", NULL };

const struct ufs_ops ufs_gcs = {
	.scheme = "gs",
	.other_schemes = other_schemes,
	.options = gcs_option_names,
	.aliases = gcs_aliases,
	.distant = true,
	.lists_recursively = true,
	.lists_versions = true,
	.open = gcs_open,
	.close = gcs_close,
	.stat = gcs_stat,
	.list = gcs_list,
	.read = gcs_read,
	.cancel = http_op_cancel,
	.write = &gcs_writes,
};
