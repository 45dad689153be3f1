/*
 * Implements the AWS credential provider chain: finds static credentials for a
 * mount, or the service that issues temporary ones.
 */
#include "ufs/s3/s3_source.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "ufs/http/login_command.h"
#include "ufs/s3/s3_endpoint.h"

#define LOG_MODULE "s3"
#include "runtime/report/log.h"
#include "runtime/system/iso_time.h"

#define INSTANCE      "http://169.254.169.254"
#define INSTANCE_IPV6 "http://[fd00:ec2::254]"
#define CONTAINER     "http://169.254.170.2"

void s3_source_close(struct s3_source *s)
{
	unsigned i;

	s3_keys_close(&s->keys);
	for (i = 0; i < S3_MAX_ROLES; i++) {
		s3_profile_close(&s->profiles[i]);
		s3_keys_close(&s->issuers[i].keys);
	}
	for (i = 0; i < s->n_strings; i++)
		free(s->strings[i]);
	*s = (struct s3_source){ 0 };
}

/* Passes ownership of `string` to the source. */
static char *keep(struct s3_source *s, char *string)
{
	return s->strings[s->n_strings++] = string;
}

/* Returns a copy of `url` without trailing slashes. */
static char *trim_url(const char *url)
{
	size_t len = strlen(url);

	while (len && url[len - 1] == '/')
		len--;
	return mem_strn(url, len);
}

static char *tokens_url(const struct s3_source_config *c,
			const struct s3_profile *p)
{
	const char *url = s3_endpoint_configured(S3_TOKENS, c->options, p);
	char *host, *made;

	if (url && strstr(url, "://"))
		return trim_url(url);
	host = url ? trim_url(url)
		   : s3_endpoint_host(S3_TOKENS, s3_endpoint_wanted(p),
				      c->region);
	made = mem_printf("https://%s", host);
	free(host);
	return made;
}

static void set_keys(struct s3_keys *k, const char *id, const char *secret,
		     const char *token)
{
	*k = (struct s3_keys){ mem_str(id), mem_str(secret),
			       token ? mem_str(token) : NULL, 0 };
}

static void set_expiry(struct s3_keys *k, const char *text)
{
	if (k->session_token)
		k->expires = iso_time_parse(text);
}

static void set_web_identity(struct s3_source *s, struct s3_issuer_config *to,
			     const struct s3_source_config *c, const char *role,
			     const char *token_file, const char *session)
{
	*to = (struct s3_issuer_config){
		.kind = S3_WEB_IDENTITY,
		.url = keep(s, tokens_url(c, &s->profiles[0])),
		.ca_file = c->ca_file,
		.role_arn = role,
		.token_file = keep(s, s3_profile_path(token_file)),
		.session_name = session,
	};
}

/* Providers.  Each returns 1 if it supplies the credentials, 0 if it does not
 * apply, or an error code. */

static int from_options(struct s3_source *s, const struct s3_source_config *c,
			struct err *err)
{
	const struct ufs_options *o = c->options;
	const char *id = ufs_option_text(o, "aws.accessKeyId", NULL);
	const char *secret = ufs_option_text(o, "aws.secretKey", NULL);
	const char *role = ufs_option_text(o, "aws.roleArn", NULL);
	const char *file = ufs_option_text(o, "aws.identityTokenFile", NULL);

	if (!id != !secret)
		return err_set(err, -EINVAL,
			       "%s is missing: it is required with %s",
			       id ? "aws.secretKey" : "aws.accessKeyId",
			       id ? "aws.accessKeyId" : "aws.secretKey");
	if (!role != !file)
		return err_set(err, -EINVAL,
			       "%s is missing: it is required with %s",
			       role ? "aws.identityTokenFile" : "aws.roleArn",
			       role ? "aws.roleArn" : "aws.identityTokenFile");
	if (id) {
		set_keys(&s->keys, id, secret,
			 ufs_option_text(o, "aws.sessionToken", NULL));
		s->origin =
			"aws.sessionToken, aws.accessKeyId and aws.secretKey";
		return 1;
	}
	if (!role)
		return 0;
	s->issuer = &s->issuers[0];
	set_web_identity(s, &s->issuers[0], c, role, file,
			 ufs_option_text(o, "aws.roleSessionName", NULL));
	s->origin = keep(s, mem_printf("the web identity token in %s", file));
	return 1;
}

static const struct s3_key_variables aws_variables = {
	"AWS_ACCESS_KEY_ID",
	"AWS_SECRET_ACCESS_KEY",
	"AWS_SESSION_TOKEN",
};

/* Returns false if the variables hold no credentials. */
static bool take_environment(struct s3_keys *k,
			     const struct s3_key_variables *v)
{
	const char *id = s3_variable(v->id), *secret = s3_variable(v->secret);
	const char *token = s3_variable(v->token);

	if (!token && v == &aws_variables)
		token = s3_variable("AWS_SECURITY_TOKEN");
	if (id && secret)
		set_keys(k, id, secret, token);
	return id && secret;
}

static int from_environment(struct s3_source *s,
			    const struct s3_source_config *c)
{
	const struct s3_profile *p = &s->profiles[0];
	const char *role = s3_variable("AWS_ROLE_ARN");
	const char *file = s3_variable("AWS_WEB_IDENTITY_TOKEN_FILE");

	if (take_environment(&s->keys, &aws_variables)) {
		set_expiry(&s->keys, s3_variable("AWS_CREDENTIAL_EXPIRATION"));
		s->origin = "AWS_SESSION_TOKEN and its keys in the environment";
		return 1;
	}
	/* A variable completes a profile that has half of a web identity. */
	if (!p->role_arn != !p->token_file && !p->source && !p->source_kind &&
	    !s3_profile_has_keys(p)) {
		role = role ? role : p->role_arn;
		file = file ? file : p->token_file;
	}
	if (!role || !file)
		return 0;
	s->issuer = &s->issuers[0];
	set_web_identity(
		s, &s->issuers[0], c, role, file,
		s3_setting("AWS_ROLE_SESSION_NAME", p->role_session_name));
	s->origin = keep(s, mem_printf("the web identity token in %s", file));
	return 1;
}

/* Returns whether the container's token may be sent to `url`: over HTTPS, or in
 * clear text only to this host or to the container agent. */
static bool is_safe_for_token(const char *url)
{
	static const char *const hosts[] = { "localhost", "169.254.170.2",
					     "169.254.170.23", "[::1]",
					     "[fd00:ec2::23]" };
	struct in_addr address;
	char host[64];
	size_t i, len;

	if (strncasecmp(url, "https://", 8) == 0)
		return true;
	if (strncasecmp(url, "http://", 7) != 0)
		return false;
	url += 7;
	len = url[0] == '[' ? strcspn(url, "]") + 1 : strcspn(url, ":/?#");
	if (len >= sizeof(host) || !strchr(":/?#", url[len]))
		return false;
	memcpy(host, url, len);
	host[len] = '\0';
	for (i = 0; i < ARRAY_SIZE(hosts); i++)
		if (strcasecmp(host, hosts[i]) == 0)
			return true;
	return inet_pton(AF_INET, host, &address) == 1 &&
	       ntohl(address.s_addr) >> 24 == 127;
}

static int from_container(struct s3_source *s, struct s3_issuer_config *to,
			  const struct s3_source_config *c, struct err *err)
{
	const char *path =
		s3_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
	const char *full = s3_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI");

	if (!path && !full)
		return 0;
	if (!path && !is_safe_for_token(full))
		return err_set(err, -EINVAL,
			       "AWS_CONTAINER_CREDENTIALS_FULL_URI=%s: the URL "
			       "must use https or point to this host",
			       full);
	*to = (struct s3_issuer_config){
		.kind = S3_CONTAINER,
		.url = path ? keep(s, mem_printf(CONTAINER "%s", path)) : full,
		.ca_file = c->ca_file,
		.token = s3_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"),
		.token_file =
			s3_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
	};
	return 1;
}

/* Returns the configured instance metadata service, or NULL. */
static const char *instance_url(const struct s3_source *s,
				const struct s3_source_config *c)
{
	const char *url = ufs_option_text(c->options, "aws.metadataEndpoint",
					  "AWS_EC2_METADATA_SERVICE_ENDPOINT");

	return url ? url : s->profiles[0].metadata_endpoint;
}

static bool instance_has_ipv6(const struct s3_profile *p)
{
	const char *mode = s3_setting("AWS_EC2_METADATA_SERVICE_ENDPOINT_MODE",
				      p->metadata_mode);
	const char *old = s3_setting("AWS_IMDS_USE_IPV6", p->metadata_ipv6);

	return mode ? s3_setting_is(mode, "ipv6") : s3_setting_is(old, "true");
}

static int from_instance(struct s3_source *s, struct s3_issuer_config *to,
			 const struct s3_source_config *c)
{
	const char *off = s3_variable("AWS_EC2_METADATA_DISABLED");
	const char *url = instance_url(s, c);

	if (off && strcasecmp(off, "true") == 0)
		return 0;
	s->guessed = !url;
	if (!url)
		url = instance_has_ipv6(&s->profiles[0]) ? INSTANCE_IPV6
							 : INSTANCE;
	*to = (struct s3_issuer_config){ .kind = S3_INSTANCE,
					 .url = keep(s, trim_url(url)) };
	return 1;
}

/*
 * Profiles.  A profile with a role assumes it with the credentials of its
 * source.  The source of profile n may itself be a profile with a role; it is
 * stored as profile n + 1, with issuer n + 1.
 */

enum found { NOTHING, KEYS /* in the profile */, ISSUER };

static int from_chain(struct s3_source *s, unsigned n, const char *name,
		      const struct s3_source_config *c, struct err *err);

static int set_command(struct s3_issuer_config *to, const char *line,
		       struct err *err)
{
	char **argv = login_command_split(line);

	if (!argv)
		return err_set(err, -EINVAL,
			       "credential_process has an unclosed quote, or "
			       "ends in a backslash");
	free(argv);
	*to = (struct s3_issuer_config){ .kind = S3_PROCESS, .command = line };
	return ISSUER;
}

/* Finds the credentials that a profile has without any role. */
static int from_profile_itself(const struct s3_profile *p, const char *name,
			       struct s3_issuer_config *to, struct err *err)
{
	const char *quote = strpbrk(name, " \t'") ? "\"" : "";

	/* The AWS CLI prefers a command to keys in the configuration file, but
	 * release 0.3.0 used those keys. */
	if (s3_profile_has_keys(p))
		return KEYS;
	if (p->command)
		return set_command(to, p->command, err);
	if (p->command_is_refused)
		return err_set(
			err, -EINVAL,
			"credential_process is not run from a file that a "
			"mount option names: remove the option, and set "
			"AWS_CONFIG_FILE or AWS_SHARED_CREDENTIALS_FILE for "
			"the masters and workers");
	if (p->sso || p->login)
		return err_set(
			err, -EINVAL,
			"%s needs the AWS CLI; add this line to "
			"the profile: credential_process = aws configure "
			"export-credentials --profile %s%s%s --format process",
			p->sso ? "single sign-on" : "`aws login`", quote, name,
			quote);
	return NOTHING;
}

/* Sets up the role of profile `n` to be assumed with its credential_source. */
static int set_credential_source(struct s3_source *s, unsigned n,
				 const struct s3_source_config *c,
				 struct err *err)
{
	struct s3_issuer_config *to = &s->issuers[n], *next = to + 1;
	const char *place = s->profiles[n].source_kind;
	int rv = 0;

	if (strcmp(place, "Environment") == 0) {
		rv = take_environment(&to->keys, &aws_variables);
		return rv ? ISSUER
			  : err_set(err, -EINVAL,
				    "there are no credentials in the "
				    "environment");
	}
	if (strcmp(place, "EcsContainer") == 0)
		rv = from_container(s, next, c, err);
	else if (strcmp(place, "Ec2InstanceMetadata") == 0)
		rv = from_instance(s, next, c);
	else
		return err_set(err, -EINVAL,
			       "expected Environment, EcsContainer or "
			       "Ec2InstanceMetadata");
	s->guessed = false;
	to->source = next;
	return rv < 0 ? rv
	       : rv   ? ISSUER
		      : err_set(err, -EINVAL,
				"this source is disabled or not configured on "
				"this host");
}

/* Sets up the role of profile `n` to be assumed with its source_profile, which
 * may be the same profile. */
static int set_source_profile(struct s3_source *s, unsigned n, const char *name,
			      const struct s3_source_config *c, struct err *err)
{
	struct s3_profile *p = &s->profiles[n], *from = p;
	struct s3_issuer_config *to = &s->issuers[n];
	struct s3_profile_place place = *c->place;
	int rv;

	if (strcmp(p->source, name) == 0) {
		rv = from_profile_itself(p, name, to + 1, err);
	} else {
		if (n + 2 >= S3_MAX_ROLES)
			return err_set(err, -ELOOP,
				       "the chain of source profiles is too "
				       "long or circular");
		from = p + 1;
		place.name = p->source;
		rv = s3_profile_load(from, &place, err);
		if (!rv && !from->found)
			rv = err_set(err, -ENOENT, "there is no such profile");
		if (!rv)
			rv = from_chain(s, n + 1, p->source, c, err);
	}
	if (rv == NOTHING)
		return err_set(err, -EINVAL, "that profile has no credentials");
	if (rv == KEYS)
		set_keys(&to->keys, from->access_key, from->secret_key,
			 from->session_token);
	else if (rv == ISSUER)
		to->source = to + 1;
	return rv < 0 ? rv : ISSUER;
}

static int set_role(struct s3_source *s, unsigned n, const char *name,
		    const struct s3_source_config *c, struct err *err)
{
	const struct s3_profile *p = &s->profiles[n];
	int rv;

	if (p->mfa)
		return err_set(err, -EINVAL,
			       "mfa_serial: roles that require an MFA code are "
			       "not supported");
	if (!p->source == !p->source_kind)
		return err_set(err, -EINVAL,
			       "role_arn requires either source_profile or "
			       "credential_source%s",
			       p->source ? ", not both" : "");
	s->issuers[n] = (struct s3_issuer_config){
		.kind = S3_ROLE,
		.url = keep(s, tokens_url(c, &s->profiles[0])),
		.region = c->region,
		.ca_file = c->ca_file,
		.role_arn = p->role_arn,
		.session_name = p->role_session_name,
		.external_id = p->external_id,
		.duration = p->duration,
	};
	if (p->source) {
		rv = set_source_profile(s, n, name, c, err);
		return rv < 0 ? err_wrap(err, rv, "source_profile=%s",
					 p->source)
			      : rv;
	}
	rv = set_credential_source(s, n, c, err);
	return rv < 0 ? err_wrap(err, rv, "credential_source=%s",
				 p->source_kind)
		      : rv;
}

/* Earlier releases ignored a profile's role and used its static keys.  To keep
 * such mounts working, an unusable role is an error only if the profile has no
 * keys. */
static int set_role_or_keys(struct s3_source *s, unsigned n, const char *name,
			    const struct s3_source_config *c, struct err *err)
{
	struct err why = { 0 };
	int rv = set_role(s, n, name, c, &why);

	if (rv >= 0)
		return rv;
	if (!s3_profile_has_keys(&s->profiles[n]))
		return err_set(err, rv, "%s", why.msg);
	log_warn("cannot assume role, using the profile's own credentials",
		 "profile=%s role=%s error=\"%s\"", name,
		 s->profiles[n].role_arn, why.msg);
	return KEYS;
}

/* Resolves the credentials of profile `n`, which is loaded and called
 * `name`. */
static int from_chain(struct s3_source *s, unsigned n, const char *name,
		      const struct s3_source_config *c, struct err *err)
{
	const struct s3_profile *p = &s->profiles[n];
	int rv;

	if (p->role_arn && p->token_file) {
		set_web_identity(s, &s->issuers[n], c, p->role_arn,
				 p->token_file, p->role_session_name);
		return ISSUER;
	}
	/* Only the first profile's role takes precedence over its own keys. */
	if (p->role_arn && (n == 0 || !s3_profile_has_keys(p)))
		return set_role_or_keys(s, n, name, c, err);
	rv = from_profile_itself(p, name, &s->issuers[n], err);
	if (rv == NOTHING && (p->source || p->source_kind))
		return err_set(err, -EINVAL,
			       "source_profile and credential_source require "
			       "role_arn, which is missing");
	return rv;
}

static int from_profile(struct s3_source *s, const struct s3_source_config *c,
			struct err *err)
{
	const struct s3_profile_place *at = c->place;
	struct s3_profile *p = &s->profiles[0];
	int rv;

	s->watched = true;
	if (!p->found)
		return at->by_name
			       ? err_set(err, -ENOENT,
					 "profile %s is neither in %s nor "
					 "in %s",
					 at->name, at->credentials, at->config)
			       : 0;
	rv = from_chain(s, 0, at->name, c, err);
	if (rv < 0)
		return err_wrap(err, rv,
				"cannot get credentials from profile %s",
				at->name);
	if (rv == KEYS)
		set_keys(&s->keys, p->access_key, p->secret_key,
			 p->session_token);
	else if (rv == ISSUER)
		s->issuer = &s->issuers[0];
	set_expiry(&s->keys, p->expiration);
	if (rv != NOTHING)
		s->origin = keep(s, mem_printf("the profile %s in %s or %s",
					       at->name, at->credentials,
					       at->config));
	return rv != NOTHING;
}

int s3_source_read_profile(struct s3_source *s,
			   const struct s3_source_config *c, struct err *err)
{
	int rv = s3_profile_load(&s->profiles[0], c->place, err);

	if (!rv)
		rv = from_profile(s, c, err);
	return rv < 0 ? rv : 0;
}

int s3_source_find(struct s3_source *s, const struct s3_source_config *c,
		   struct err *err)
{
	int rv = s3_profile_load(&s->profiles[0], c->place, err);

	if (!rv)
		rv = from_options(s, c, err);
	if (!rv && c->variables &&
	    !ufs_option_text(c->options, "aws.profile", NULL) &&
	    !ufs_option_text(c->options, "aws.credentialsFile", NULL)) {
		if (take_environment(&s->keys, c->variables))
			s->origin = keep(
				s,
				mem_printf(
					"%s and its token in the environment",
					c->variables->id));
		return 0;
	}
	if (!rv && !c->variables &&
	    !ufs_option_text(c->options, "aws.profile", NULL))
		rv = from_environment(s, c);
	if (!rv)
		rv = from_profile(s, c, err);
	if (!rv && !c->variables) {
		rv = from_container(s, &s->issuers[0], c, err);
		if (!rv && (c->amazon || instance_url(s, c)))
			rv = from_instance(s, &s->issuers[0], c);
		if (rv > 0) {
			s->issuer = &s->issuers[0];
			s->origin = s->issuer->kind == S3_CONTAINER
					    ? "the container's role"
					    : "the instance's role";
		}
	}
	return rv < 0 ? rv : 0;
}
