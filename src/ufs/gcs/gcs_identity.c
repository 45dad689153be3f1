/*
 * Searches the mount options, the environment and gcloud's files for Google
 * credentials, and falls back on the metadata server.
 */
#include "ufs/gcs/gcs_identity.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/config/textfile.h"
#include "ufs/gcs/gcs_config.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/gcs/gcs_oauth.h"

#define LOG_MODULE "gs"
#include "runtime/report/log.h"

#define GCLOUD_FILE "application_default_credentials.json"

enum { MAX_FILE = 64 << 10 };

/* The meaning of the option gs.auth. */
enum gcs_auth {
	AUTH_ANY,
	AUTH_OPTIONS,
	AUTH_DEFAULT,
	AUTH_METADATA,
	AUTH_NONE
};

static int read_auth(const struct ufs_options *o, enum gcs_auth *auth,
		     struct err *err)
{
	static const struct {
		const char *word;
		enum gcs_auth auth;
	} words[] = {
		{ "application-default", AUTH_DEFAULT },
		{ "metadata", AUTH_METADATA },
		/* These are Hadoop's. */
		{ "APPLICATION_DEFAULT", AUTH_DEFAULT },
		{ "COMPUTE_ENGINE", AUTH_METADATA },
		{ "SERVICE_ACCOUNT_JSON_KEYFILE", AUTH_OPTIONS },
		{ "USER_CREDENTIALS", AUTH_OPTIONS },
		{ "WORKLOAD_IDENTITY_FEDERATION_CREDENTIAL_CONFIG_FILE",
		  AUTH_OPTIONS },
		{ "UNAUTHENTICATED", AUTH_NONE },
	};
	const char *given = ufs_option_text(o, "gs.auth", NULL);
	bool anonymous = false;
	size_t i;

	if (ufs_option_bool(ufs_option_find(o, "gs.anonymous"), &anonymous,
			    err))
		return -EINVAL;
	*auth = anonymous ? AUTH_NONE : AUTH_ANY;
	if (anonymous || !given)
		return 0;
	for (i = 0; i < ARRAY_SIZE(words); i++) {
		if (strcasecmp(given, words[i].word) == 0) {
			*auth = words[i].auth;
			return 0;
		}
	}
	return err_set(err, -EINVAL,
		       "gs.auth=%s: expected application-default or metadata",
		       given);
}

/* Takes ownership of `json`, and keeps it if it is valid.  The JSON parser's
 * error message is not reported, because it quotes the secret text. */
static int take_credentials(struct gcs_identity *id, json_t *json,
			    const char *place, struct err *err)
{
	if (!json)
		return err_set(
			err, -EINVAL,
			"%s is not valid JSON; P12 keys are not supported",
			place);
	if (gcs_oauth_check(json, err)) {
		json_decref(json);
		return err_wrap(err, -EINVAL, "%s", place);
	}
	json_decref(id->credentials);
	id->credentials = json;
	return 0;
}

static int read_credentials(struct gcs_identity *id, struct err *err)
{
	struct err cause = { 0 };
	struct textfile f;
	json_t *json;

	if (textfile_open(&f, id->file, MAX_FILE, &cause))
		return err_set(
			err, -EINVAL,
			"%s; every master and worker needs this JSON file",
			cause.msg);
	json = json_loads(f.text, 0, NULL);
	textfile_close(&f);
	return take_credentials(id, json, id->file, err);
}

static int find_in_options(struct gcs_identity *id, const struct ufs_options *o,
			   struct err *err)
{
	const char *text = ufs_option_text(o, "gs.credentials", NULL);
	const char *file = ufs_option_text(o, "gs.credentials-file", NULL);
	const char *key = ufs_option_text(o, "gs.private-key", NULL);
	const char *email = ufs_option_text(o, "gs.client-email", NULL);
	const char *token = ufs_option_text(o, "gs.refresh-token", NULL);
	const char *client = ufs_option_text(o, "gs.client-id", NULL);
	json_t *json;

	if (text) /* Skip a byte order mark copied from the key file. */
		return take_credentials(
			id, json_loads(strchrnul(text, '{'), 0, NULL),
			"gs.credentials", err);
	if (file && file[0] != '/')
		return err_set(
			err, -EINVAL,
			"gs.credentials-file: expected an absolute path");
	if (file) {
		id->file = mem_str(file);
		return read_credentials(id, err);
	}
	if (key || email)
		json = json_pack("{ssss*ss*ss*}", "type", "service_account",
				 "client_email", email, "private_key", key,
				 "private_key_id",
				 ufs_option_text(o, "gs.private-key-id", NULL));
	else if (token || client)
		json = json_pack("{ssss*ss*ss*}", "type", "authorized_user",
				 "refresh_token", token, "client_id", client,
				 "client_secret",
				 ufs_option_text(o, "gs.client-secret", NULL));
	else
		return 0;
	return take_credentials(id, json,
				"the credentials in the mount options", err);
}

static int find_default_file(struct gcs_identity *id, struct err *err)
{
	const char *named = getenv("GOOGLE_APPLICATION_CREDENTIALS");
	const char *gcloud = getenv("CLOUDSDK_CONFIG"), *home = getenv("HOME");

	if (named && strpbrk(named, "{\n"))
		return err_set(err, -EINVAL,
			       "GOOGLE_APPLICATION_CREDENTIALS must be the "
			       "path of a file, not its contents");
	if (named && named[0]) {
		id->file = mem_str(named);
		return read_credentials(id, err);
	}
	if (gcloud && gcloud[0])
		id->file = mem_printf("%s/" GCLOUD_FILE, gcloud);
	else if (home && home[0])
		id->file = mem_printf("%s/.config/gcloud/" GCLOUD_FILE, home);
	if (id->file && access(id->file, F_OK) == 0)
		return read_credentials(id, err);
	free(id->file);
	id->file = NULL;
	return 0;
}

static int find_metadata(struct gcs_identity *id, const struct ufs_options *o,
			 bool google, bool ambient, struct err *err)
{
	const char *off = getenv("NO_GCE_CHECK");

	if (gcs_option_url(o, "gs.metadata-endpoint",
			   ambient ? "GCE_METADATA_HOST" : NULL, "http",
			   &id->metadata_url, err))
		return -EINVAL;
	if (!id->metadata_url && google &&
	    (!off || strcasecmp(off, "true") != 0))
		id->metadata_url = mem_str("http://metadata.google.internal");
	return 0;
}

int gcs_identity_find(struct gcs_identity *id, const struct ufs_options *o,
		      bool google, struct err *err)
{
	enum gcs_auth auth = AUTH_ANY;
	bool options_only = false;
	int rv = 0;

	*id = (struct gcs_identity){ 0 };
	if (read_auth(o, &auth, err) ||
	    ufs_option_bool(ufs_option_find(o, GCS_NULL_OPTION), &options_only,
			    err) ||
	    gcs_option_url(o, "gs.oauth-endpoint", NULL, "https",
			   &id->oauth_url, err))
		return -EINVAL;
	if (id->oauth_url && !url_is_private(id->oauth_url))
		return err_set(err, -EINVAL,
			       "gs.oauth-endpoint must use https://");
	if (auth == AUTH_ANY || auth == AUTH_OPTIONS)
		rv = find_in_options(id, o, err);
	if (rv || id->credentials || auth == AUTH_NONE ||
	    (auth == AUTH_ANY && options_only))
		return rv;
	if (auth == AUTH_DEFAULT || (auth == AUTH_ANY && google))
		rv = find_default_file(id, err);
	if (!rv && !id->credentials && auth != AUTH_OPTIONS)
		rv = find_metadata(id, o, google, google || auth != AUTH_ANY,
				   err);
	if (rv || id->credentials || id->metadata_url || auth == AUTH_ANY)
		return rv;
	return err_set(err, -EINVAL,
		       "gs.auth=%s: no credentials found; set "
		       "gs.credentials-file or gs.metadata-endpoint",
		       ufs_option_text(o, "gs.auth", NULL));
}

void gcs_identity_close(struct gcs_identity *id)
{
	json_decref(id->credentials);
	free(id->file);
	free(id->oauth_url);
	free(id->metadata_url);
}

const char *gcs_identity_quota_project(const struct gcs_identity *id)
{
	const char *project = getenv("GOOGLE_CLOUD_QUOTA_PROJECT");

	if (project && project[0])
		return project;
	return gcs_json_text(id->credentials, "quota_project_id");
}

static int build_request(struct gcs_identity *id, bool writes,
			 struct bearer_request *q, struct err *err)
{
	struct err unread = { 0 };

	if (id->file && !q->step && read_credentials(id, &unread))
		log_warn("cannot reload credentials, keeping the old ones",
			 "error=\"%s\"", unread.msg);
	if (id->credentials)
		return gcs_oauth_build_request(id->credentials, id->oauth_url,
					       writes, q, err);
	text_addf(
		&q->url,
		"%s/computeMetadata/v1/instance/service-accounts/default/token",
		id->metadata_url);
	q->direct = true;
	bearer_add_field(q, "Metadata-Flavor", "Google");
	q->advice = "attach a service account to this machine or pod, set "
		    "gs.credentials-file, or set gs.anonymous=true for a "
		    "public bucket";
	return 0;
}

int gcs_identity_read_token(void *identity, struct bearer_request *q,
			    struct err *err)
{
	return build_request(identity, false, q, err);
}

int gcs_identity_write_token(void *identity, struct bearer_request *q,
			     struct err *err)
{
	return build_request(identity, true, q, err);
}
