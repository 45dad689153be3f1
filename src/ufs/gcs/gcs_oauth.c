/*
 * Builds the OAuth token requests for each type of Google credentials: service
 * accounts, users, workload and workforce federation, and impersonation.
 */
#include "ufs/gcs/gcs_oauth.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "codec/base64.h"
#include "codec/url.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/gcs/gcs_jwt.h"

#define OAUTH_URL      "https://oauth2.googleapis.com/token"
#define READ_SCOPE     "https://www.googleapis.com/auth/devstorage.read_only"
#define WRITE_SCOPE    "https://www.googleapis.com/auth/devstorage.read_write"
#define PLATFORM_SCOPE "https://www.googleapis.com/auth/cloud-platform"
#define OAUTH_URN      "urn:ietf:params:oauth:"
#define IMPERSONATION  "service_account_impersonation_url"

enum { LIFE_S = 3600 }; /* lifetime of assertions and impersonated tokens */

struct gcs_oauth_grant {
	const json_t *json;
	const char *url; /* of the token server */
	const char *scope;
};

/* ---- service accounts ---- */

static char *sign_assertion(const struct gcs_oauth_grant *g, struct err *err)
{
	const json_int_t now = time(NULL);
	json_t *claims = json_pack("{sssssssIsI}", "iss",
				   gcs_json_text(g->json, "client_email"),
				   "scope", g->scope, "aud", OAUTH_URL, "iat",
				   now, "exp", now + LIFE_S);
	char *jwt =
		gcs_jwt_sign(gcs_json_text(g->json, "private_key"),
			     gcs_json_text(g->json, "private_key_id"), claims);

	json_decref(claims);
	if (!jwt)
		err_set(err, -EINVAL,
			"the private key is not an RSA key in PEM format");
	return jwt;
}

static int check_account(const json_t *json, struct err *err)
{
	char *jwt = sign_assertion(&(struct gcs_oauth_grant){ json, NULL, "" },
				   err);
	const int rv = jwt ? 0 : -EINVAL;

	free(jwt);
	return rv;
}

static int build_account_request(const struct gcs_oauth_grant *g,
				 struct bearer_request *q, struct err *err)
{
	char *jwt = sign_assertion(g, err);

	if (!jwt)
		return -EINVAL;
	text_add(&q->url, g->url);
	bearer_add_param(q, "grant_type", OAUTH_URN "grant-type:jwt-bearer");
	bearer_add_param(q, "assertion", jwt);
	q->advice = "check that the service account still has this key, and "
		    "that this host's clock is correct";
	free(jwt);
	return 0;
}

/* ---- users ---- */

static void add_member(struct bearer_request *q,
		       const struct gcs_oauth_grant *g, const char *name)
{
	bearer_add_param(q, name, gcs_json_text(g->json, name));
}

static int build_user_request(const struct gcs_oauth_grant *g,
			      struct bearer_request *q, struct err *)
{
	text_add(&q->url, g->url);
	bearer_add_param(q, "grant_type", "refresh_token");
	add_member(q, g, "client_id");
	add_member(q, g, "client_secret");
	add_member(q, g, "refresh_token");
	q->advice = "run gcloud auth application-default login again";
	return 0;
}

/* ---- identity federation ---- */

/* The security token service takes a client's secret only in a header. */
static void add_client(struct bearer_request *q, const json_t *json)
{
	const char *secret = gcs_json_text(json, "client_secret");
	struct text pair = { 0 }, field = { 0 };

	text_addf(&pair, "%s:%s", gcs_json_text(json, "client_id"),
		  secret ? secret : "");
	text_add(&field, "Basic ");
	base64_add(&field, pair.at, pair.len, false);
	bearer_add_field(q, "Authorization", field.at);
	text_close(&pair);
	text_close(&field);
}

static int build_workforce_request(const struct gcs_oauth_grant *g,
				   struct bearer_request *q, struct err *)
{
	text_add(&q->url, g->url);
	add_client(q, g->json);
	bearer_add_param(q, "grant_type", "refresh_token");
	add_member(q, g, "refresh_token");
	q->advice = "run gcloud auth application-default login again, with "
		    "your --login-config";
	return 0;
}

/* A workforce pool belongs to no project, so an exchange must name one, either
 * directly or through a client. */
static void add_pool_project(struct bearer_request *q, const json_t *json)
{
	const char *project =
		gcs_json_text(json, "workforce_pool_user_project");

	if (gcs_json_text(json, "client_id")) {
		add_client(q, json);
	} else if (project) {
		json_t *options = json_pack("{ss}", "userProject", project);
		char *text = json_dumps(options, JSON_COMPACT);

		bearer_add_param(q, "options", text);
		free(text);
		json_decref(options);
	}
}

/* Whether the external provider's token must first be fetched from a URL. */
static bool fetches_subject(const json_t *json)
{
	const json_t *source = json_object_get(json, "credential_source");

	return !gcs_json_text(source, "file") && gcs_json_text(source, "url");
}

static int check_workload(const json_t *json, struct err *err)
{
	const json_t *source = json_object_get(json, "credential_source");

	if (!json_object_get(source, "environment_id") &&
	    (gcs_json_text(source, "file") || gcs_json_text(source, "url")))
		return 0;
	return err_set(err, -EINVAL,
		       "credential_source must be a file or a url; AWS, "
		       "certificates and programs are not supported");
}

static void build_subject_request(const json_t *source, const char *member,
				  struct bearer_request *q)
{
	json_t *fields = json_object_get(source, "headers"), *value;
	const char *name;

	text_add(&q->url, gcs_json_text(source, "url"));
	/* Without TLS, this is the metadata service of another cloud. */
	q->direct = !url_is_https(q->url.at);
	json_object_foreach(fields, name, value)
	{
		if (json_is_string(value))
			bearer_add_field(q, name, json_string_value(value));
	}
	q->member = member;
	q->plain = !member;
	q->advice = "check credential_source";
}

static int build_workload_request(const struct gcs_oauth_grant *g,
				  struct bearer_request *q, struct err *err)
{
	const json_t *source = json_object_get(g->json, "credential_source");
	const char *member = gcs_json_text(json_object_get(source, "format"),
					   "subject_token_field_name");

	if (q->previous) {
		bearer_add_param(q, "subject_token", q->previous);
	} else if (fetches_subject(g->json)) {
		build_subject_request(source, member, q);
		return 0;
	} else if (bearer_add_file(q, "subject_token",
				   gcs_json_text(source, "file"), member,
				   err)) {
		return -EAGAIN;
	}
	text_add(&q->url, g->url);
	bearer_add_param(q, "grant_type",
			 OAUTH_URN "grant-type:token-exchange");
	bearer_add_param(q, "requested_token_type",
			 OAUTH_URN "token-type:access_token");
	bearer_add_param(q, "scope", g->scope);
	add_member(q, g, "audience");
	add_member(q, g, "subject_token_type");
	q->advice = "check the audience and the provider of the workload "
		    "identity pool";
	if (strstr(gcs_json_text(g->json, "audience"), "/workforcePools/")) {
		add_pool_project(q, g->json);
		q->advice = "check the audience, the provider and "
			    "workforce_pool_user_project";
	}
	return 0;
}

/* ---- dispatch by credential type ---- */

static const struct grant_type {
	const char *name;
	const char *url_member;
	const char *needs[4];
	int (*check)(const json_t *json, struct err *err);
	int (*build_request)(const struct gcs_oauth_grant *g,
			     struct bearer_request *q, struct err *err);
} grant_types[] = {
	{ "service_account",
	  "token_uri",
	  { "client_email", "private_key" },
	  check_account,
	  build_account_request },
	{ "authorized_user",
	  "token_uri",
	  { "client_id", "client_secret", "refresh_token" },
	  NULL,
	  build_user_request },
	{ "external_account",
	  "token_url",
	  { "audience", "subject_token_type", "token_url" },
	  check_workload,
	  build_workload_request },
	{ "external_account_authorized_user",
	  "token_url",
	  { "client_id", "client_secret", "refresh_token", "token_url" },
	  NULL,
	  build_workforce_request },
};

/* Returns the credentials that obtain the first token, before impersonation. */
static const json_t *source_of(const json_t *credentials)
{
	const json_t *source =
		json_object_get(credentials, "source_credentials");

	return source && gcs_json_text(credentials, IMPERSONATION)
		       ? source
		       : credentials;
}

static const struct grant_type *type_of(const json_t *json, struct err *err)
{
	const char *name = gcs_json_text(json, "type");
	size_t i;

	for (i = 0; name && i < ARRAY_SIZE(grant_types); i++)
		if (strcmp(grant_types[i].name, name) == 0)
			return &grant_types[i];
	err_set(err, -EINVAL,
		"the type must be service_account, authorized_user, "
		"external_account, external_account_authorized_user, or an "
		"impersonation based on one of them");
	return NULL;
}

int gcs_oauth_check(const json_t *credentials, struct err *err)
{
	const json_t *json = source_of(credentials);
	const struct grant_type *type = type_of(json, err);
	size_t i;

	if (!type)
		return -EINVAL;
	for (i = 0; i < ARRAY_SIZE(type->needs) && type->needs[i]; i++)
		if (!gcs_json_text(json, type->needs[i]))
			return err_set(err, -EINVAL, "%s is missing",
				       type->needs[i]);
	return type->check ? type->check(json, err) : 0;
}

static void build_impersonation_request(const json_t *credentials,
					const char *scope,
					struct bearer_request *q)
{
	char *delegates = json_dumps(json_object_get(credentials, "delegates"),
				     JSON_COMPACT);
	struct text authorization = { 0 };

	text_add(&q->url, gcs_json_text(credentials, IMPERSONATION));
	text_addf(&authorization, "Bearer %s", q->previous);
	bearer_add_field(q, "Authorization", authorization.at);
	bearer_add_field(q, "Content-Type", "application/json");
	text_addf(&q->body,
		  "{\"scope\":[\"%s\"],\"lifetime\":\"%ds\",\"delegates\":%s}",
		  scope, LIFE_S, delegates ? delegates : "[]");
	q->member = "accessToken";
	q->life_s = LIFE_S;
	q->advice = "grant iam.serviceAccounts.getAccessToken on the "
		    "impersonated service account";
	text_close(&authorization);
	free(delegates);
}

int gcs_oauth_build_request(const json_t *credentials, const char *endpoint,
			    bool writes, struct bearer_request *q,
			    struct err *err)
{
	const bool impersonates = gcs_json_text(credentials, IMPERSONATION);
	const char *scope = writes ? WRITE_SCOPE : READ_SCOPE;
	struct gcs_oauth_grant g = { source_of(credentials), endpoint,
				     impersonates ? PLATFORM_SCOPE : scope };
	const struct grant_type *type = type_of(g.json, err);
	const unsigned steps = fetches_subject(g.json) ? 2 : 1;

	if (!type)
		return -EINVAL;
	if (q->step == steps) {
		build_impersonation_request(credentials, scope, q);
		return 0;
	}
	if (!g.url)
		g.url = gcs_json_text(g.json, type->url_member);
	if (!g.url)
		g.url = OAUTH_URL;
	q->more = impersonates || q->step + 1 < steps;
	return type->build_request(&g, q, err);
}
