/*
 * The storage driver for the Hugging Face Hub: opens and closes an hf:// mount.
 *
 * It reads no environment variables.  `fs mount` turns those of its user into
 * options, so that all hosts use the same endpoint and token.
 */
#include <stdlib.h>
#include <string.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "base/path.h"
#include "codec/url.h"
#include "runtime/secrets/secret.h"
#include "runtime/secrets/validity.h"
#include "ufs/driver.h"
#include "ufs/hub/hub.h"

static void free_secret(char *secret)
{
	if (secret)
		secret_wipe(secret, strlen(secret));
	free(secret);
}

static void hub_close(struct ufs *u)
{
	struct hub_mount *h = container_of(u, struct hub_mount, ufs);

	if (h->http.client)
		http_storage_close(&h->http);
	for (size_t i = 0; i < h->n_extras; i++)
		free(h->extras[i].path);
	free(h->extras);
	hub_trees_close(&h->trees);
	validity_clear(h);
	free(h->listing_dir);
	free(h->cache_dir);
	free(h->snapshot_dir);
	free_secret(h->authorization);
	free(h->web_url);
	free(h->api_url);
	free(h->name);
	hub_uri_close(&h->uri);
	free(h);
}

static bool is_one_word(const char *text)
{
	while (*text > ' ' && *text <= '~')
		text++;
	return !*text;
}

static int hub_take_account(struct hub_mount *h, const struct ufs_options *o,
			    struct err *err)
{
	const char *given = ufs_option_text(o, HUB_ENDPOINT_OPTION, NULL);
	const char *token = ufs_option_text(o, HUB_TOKEN_OPTION, NULL);
	const char *url = given ? given : "https://huggingface.co";
	const int len = (int)path_trimmed(url, strlen(url));
	char *account;

	if (!url_is_web(url) || url_host(url) == url_path(url) ||
	    !is_one_word(url) || strpbrk(url, "?#@"))
		return err_set(err, -EINVAL,
			       "HF_ENDPOINT or hf.endpoint: expected a URL "
			       "such as https://HOST");
	if (token && !is_one_word(token))
		return err_set(err, -EINVAL,
			       "HF_TOKEN, the token file or hf.token: expected "
			       "one word of ASCII; copy the token again");
	h->authorization = token ? mem_printf("Bearer %s", token) : NULL;
	h->api_url = mem_printf("%.*s/api/%s/%s", len, url, h->uri.kind,
				h->uri.repo);
	if (strcmp(h->uri.kind, "models") == 0)
		h->web_url = mem_printf("%.*s/%s", len, url, h->uri.repo);
	else
		h->web_url = mem_printf("%.*s/%s/%s", len, url, h->uri.kind,
					h->uri.repo);
	account = mem_printf("%.*s %s", len, url, token ? token : "");
	hub_hash(h->account, account);
	free_secret(account);
	return 0;
}

static int hub_take_commit(struct hub_mount *h, const struct ufs_options *o,
			   struct err *err)
{
	const char *commit = ufs_option_text(o, HUB_COMMIT_OPTION, NULL);
	const char *mtime = ufs_option_text(o, HUB_MTIME_OPTION, NULL);
	const char *dir = ufs_option_text(o, HUB_LISTING_DIR_OPTION, NULL);
	bool by_name = false;

	if (commit && !hub_is_commit(commit))
		return err_set(err, -EINVAL,
			       "hf.commit: expected 40 hexadecimal digits; a "
			       "branch or tag follows @ in the URI");
	if (ufs_option_bool(ufs_option_find(o, HUB_BY_NAME_OPTION), &by_name,
			    err))
		return -EINVAL;
	if (by_name && h->uri.folder[0])
		return err_set(err, -EINVAL,
			       "hf.by-name needs the whole repository; remove "
			       "the folder from the URI");
	if (commit)
		memcpy(h->revision.commit, commit, HUB_COMMIT_LEN);
	h->revision.mtime_s = mtime ? strtoll(mtime, NULL, 10) : 0;
	h->listing_dir = dir ? mem_str(dir) : NULL;
	h->pinned = commit && mtime;
	if (by_name && h->pinned)
		hub_add_extras(h);
	return 0;
}

static int hub_open(struct ufs **out, const struct ufs_env *env,
		    const char *root, struct err *err)
{
	const struct ufs_options o = { .at = env->options,
				       .n = env->n_options };
	struct hub_mount *h = mem_alloc(sizeof(*h));

	h->ufs = (struct ufs){ .ops = &ufs_hub, .env = *env };
	hub_trees_init(&h->trees);
	h->name = mem_printf("hf://%s", root);
	if (hub_uri_parse(&h->uri, root, err) || ufs_options_check(&o, err) ||
	    hub_take_account(h, &o, err) || hub_take_commit(h, &o, err) ||
	    http_storage_open_with(&h->http, env, &o, "hf", h->name, err)) {
		hub_close(&h->ufs);
		return -EINVAL;
	}
	*out = &h->ufs;
	return 0;
}

static const char *const hub_options[] = {
	HUB_TOKEN_OPTION,        HUB_ENDPOINT_OPTION,
	HUB_COMMIT_OPTION,       HUB_MTIME_OPTION,
	HUB_BY_NAME_OPTION,      HUB_LISTING_DIR_OPTION,
	HTTP_OPTION_NAMES("hf"), NULL,
};

const struct ufs_ops ufs_hub = {
	.scheme = "hf",
	.options = hub_options,
	.distant = true,
	.open = hub_open,
	.close = hub_close,
	.stat = hub_stat,
	.list = hub_list,
	.read = hub_read,
	.cancel = hub_cancel,
};
