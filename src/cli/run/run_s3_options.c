/* Implements run_s3_options.h. */
#include "cli/run/run_s3_options.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/option.h"
#include "cli/text.h"
#include "launch/job_s3.h"
#include "runtime/config/textfile.h"
#include "runtime/secrets/secret.h"
#include "ufs/s3/s3_config.h"

enum { REQUESTS_MAX = 1000000 }; /* as the master accepts */

/* Free the result with split_free(), before `words`. */
static struct ufs_option *split_options(const struct run_words *words)
{
	struct ufs_option *at = mem_array(words->n + 1, sizeof(*at));

	for (unsigned i = 0; i < words->n; i++) {
		const size_t len = strcspn(words->at[i], "=");

		at[i] = (struct ufs_option){ mem_strn(words->at[i], len),
					     words->at[i] + len + 1 };
	}
	at[words->n].key = NULL;
	return at;
}

static void split_free(struct ufs_option *at)
{
	for (const struct ufs_option *o = at; o->key; o++)
		free((void *)(uintptr_t)o->key);
	free(at);
}

/* The master would refuse a wrong value only at the first read, unnoticed. */
static int run_s3_check_key(const char *key, const char *value, struct err *err)
{
	const struct ufs_option given = { key, value };
	unsigned n;

	if (strcmp(key, JOB_S3_PRELOAD_OPTION) == 0)
		return strcmp(value, "true") == 0 || strcmp(value, "false") == 0
			       ? 0
			       : err_set(err, -EINVAL,
					 "%s=%s: expected true or false", key,
					 value);
	if (strcmp(key, JOB_S3_REQUESTS_OPTION) == 0)
		return strcmp(value, "unlimited") == 0
			       ? 0
			       : ufs_option_number(&given, REQUESTS_MAX, "", &n,
						   err);
	return ufs_option_is_known(&ufs_s3, key)
		       ? 0
		       : err_set(err, -EINVAL, "s3:// has no option %s", key);
}

static int run_s3_take_line(struct run_words *options, char *line,
			    struct places *places, const char *place,
			    struct err *err)
{
	const char *key = textfile_unquote(strsep(&line, "="));
	const char *value = line ? textfile_unquote(line) : NULL;
	char here[PATH_MAX];

	if (key[0] == '#' || (!key[0] && !value))
		return 0;
	if (!value)
		return err_set(
			err, -EINVAL,
			"expected KEY=VALUE on each line of an option file");
	if (run_s3_check_key(key, value, err))
		return err->code;
	if (option_proxy_has_login(key, strlen(key), value, strlen(value)))
		return err_set(err, -EINVAL, "%s " OPTION_PROXY_HAS_LOGIN, key);
	if (option_uri_has_secret(value, strlen(value)))
		return err_set(err, -EINVAL, "%s " OPTION_URI_HAS_SECRET, key);
	places_add_option(places, key, value, place);
	if (option_is_path(key, strlen(key)) && value[0] != '/' &&
	    access(value, F_OK) == 0 && getcwd(here, sizeof(here)))
		run_words_add(options, "%s=%s/%s", key, here, value);
	else
		run_words_add(options, "%s=%s", key, value);
	return 0;
}

/*
 * The gateway forwards writes as they are.  It serves all buckets from one
 * server, by which its cache is identified, so no option may be about one.
 */
static int run_s3_check_options(const struct ufs_options *o, struct err *err)
{
	static const char *const unfit[] = {
		"s3.custom-domain",     S3_OPTION_APP_ID, "s3.metadata",
		"s3.directory-markers", "s3.encryption",  S3_OPTION_ENCRYPT,
		"s3.kms-key",           "s3.copy-cutoff", "s3.spill-part-size",
		"s3.parallel-copy",
	};
	const struct ufs_option *found = NULL;
	struct s3_config config;

	for (size_t i = 0; !found && i < ARRAY_SIZE(unfit); i++)
		found = ufs_option_find(o, unfit[i]);
	for (unsigned i = 0; !found && i < o->n; i++)
		if (strstr(o->at[i].key, "s3a.bucket."))
			found = &o->at[i];
	if (found)
		return err_set(err, -EINVAL,
			       "%s applies only to a --ufs; remove it",
			       found->key);
	if (s3_config_load(&config, "s3", "bucket", o, err))
		return err->code;
	s3_config_close(&config);
	return 0;
}

int run_s3_options_take(struct run_words *options, struct run_words *lines,
			struct err *err)
{
	struct places places = { 0 };
	const char *place = NULL;
	int rv = 0;

	for (unsigned i = 0; !rv && i < lines->n; i++) {
		place = i ? place_in_comment(lines->at[i - 1]) : NULL;
		if (!place_in_comment(lines->at[i]))
			rv = run_s3_take_line(options, lines->at[i], &places,
					      place, err);
	}
	if (!rv && options->n) {
		struct ufs_option *at = split_options(options);
		const struct ufs_options o = { at, options->n,
					       s3_option_aliases, NULL };

		rv = run_s3_check_options(&o, err);
		place = rv ? places_find(&places, err->msg) : NULL;
		split_free(at);
	}
	if (rv)
		err_wrap(err, rv, "%s", place ? place : "--s3");
	places_close(&places);
	return rv;
}

void run_s3_options_encode(const struct run_words *options, struct text *t)
{
	struct ufs_option *at = split_options(options);

	for (const struct ufs_option *o = at; o->key; o++) {
		text_add(t, " option ");
		text_encode(t, o->key, strlen(o->key), true);
		text_add(t, " ");
		text_encode(t, o->value, strlen(o->value), true);
	}
	split_free(at);
}

/* The caller frees out->sealed, also after an error. */
static int run_s3_seal(struct cli *cli, const struct ufs_option *o,
		       struct mount_option *out)
{
	const size_t len = strlen(o->value) + SECRET_OVERHEAD;
	uint8_t *sealed;

	*out = (struct mount_option){ .key = text_str(o->key),
				      .value = text_str(o->value) };
	if (!option_is_secret(o->key, strlen(o->key)))
		return 0;
	sealed = mem_alloc(len);
	out->value = text_str("");
	out->sealed = (schema_bytes){ sealed, len };
	return cli_seal(cli, OPTION_SEAL_PURPOSE, o->key, o->value, sealed);
}

int run_s3_options_apply(const struct run_words *options, struct cli *cli,
			 const char *path)
{
	struct ufs_option *given = split_options(options);
	struct mount_option *sent = mem_array(options->n + 1, sizeof(*sent));
	const struct client_mount_update update = {
		.path = path,
		.options = { sent, options->n },
		.replace = true,
		.unchecked = true,
	};
	unsigned n;
	int rv = 0;

	for (n = 0; !rv && given[n].key; n++)
		rv = run_s3_seal(cli, &given[n], &sent[n]);
	if (!rv)
		rv = cli_call(cli, client_update_mount(&update), NULL, NULL);
	while (n--)
		free((void *)(uintptr_t)sent[n].sealed.ptr);
	free(sent);
	split_free(given);
	return rv;
}
