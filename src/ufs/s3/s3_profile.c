#include "ufs/s3/s3_profile.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/s3/s3_ini.h"
#include "ufs/s3/s3_keys.h"
#include "ufs/s3/s3_options.h"

#define FIELD(name) offsetof(struct s3_profile, name)

static const struct setting {
	const char *name;
	size_t at;
} settings[] = {
	{ "aws_access_key_id", FIELD(access_key) },
	{ "aws_secret_access_key", FIELD(secret_key) },
	{ "aws_session_token", FIELD(session_token) },
	{ "aws_security_token", FIELD(old_token) },
	{ "aws_expiration", FIELD(expiration) },
	{ "x_security_token_expires", FIELD(expiration) },
	{ "role_arn", FIELD(role_arn) },
	{ "role_session_name", FIELD(role_session_name) },
	{ "external_id", FIELD(external_id) },
	{ "duration_seconds", FIELD(duration) },
	{ "mfa_serial", FIELD(mfa) },
	{ "web_identity_token_file", FIELD(token_file) },
	{ "source_profile", FIELD(source) },
	{ "credential_source", FIELD(source_kind) },
	{ S3_INI_COMMAND, FIELD(command) },
	{ "sso_session", FIELD(sso) },
	{ "sso_start_url", FIELD(sso) },
	{ "login_session", FIELD(login) },
	{ "region", FIELD(region) },
	{ "ca_bundle", FIELD(ca_file) },
	{ "endpoint_url", FIELD(endpoint) },
	{ "ignore_configured_endpoint_urls", FIELD(ignore_endpoints) },
	{ "use_fips_endpoint", FIELD(fips) },
	{ "use_dualstack_endpoint", FIELD(dualstack) },
	{ "services", FIELD(services) },
	{ "s3.endpoint_url", FIELD(nested_endpoint) },
	{ "s3.addressing_style", FIELD(addressing_style) },
	{ "s3.use_dualstack_endpoint", FIELD(s3_dualstack) },
	{ "s3.payload_signing_enabled", FIELD(signs_payload) },
	{ "s3.signature_version", FIELD(signature_version) },
	{ "response_checksum_validation", FIELD(checksum_validation) },
	{ "ec2_metadata_service_endpoint", FIELD(metadata_endpoint) },
	{ "ec2_metadata_service_endpoint_mode", FIELD(metadata_mode) },
	{ "imds_use_ipv6", FIELD(metadata_ipv6) },
}, services[] = {
	{ "s3.endpoint_url", FIELD(s3_endpoint) },
	{ "sts.endpoint_url", FIELD(sts_endpoint) },
};

static char **field(struct s3_profile *p, const struct setting *s)
{
	return (char **)(void *)((char *)p + s->at);
}

/* Takes a setting of a table, unless it is known already. */
static void take(struct s3_profile *p, const struct s3_ini *i,
		 const struct setting *table, size_t n)
{
	const struct setting *s;

	for (s = table; s < table + n; s++)
		if (i->value[0] && strcmp(s->name, i->name) == 0 &&
		    !*field(p, s)) {
			*field(p, s) = mem_str(i->value);
			s3_ini_warn_of_comment(i);
		}
}

static void continue_command(struct s3_profile *p, const char *more)
{
	char *whole = mem_printf("%s\n%s", p->command ? p->command : "", more);

	s3_keys_wipe(&p->command);
	p->command = whole;
}

/* What `p` does not have yet; `from` is empty then. */
static void merge(struct s3_profile *p, struct s3_profile *from)
{
	const struct setting *s;

	for (s = settings; s < settings + ARRAY_SIZE(settings); s++)
		if (!*field(p, s)) {
			*field(p, s) = *field(from, s);
			*field(from, s) = NULL;
		}
	p->found |= from->found;
	s3_profile_close(from);
}

/* Opens one of the files; *open is false if it is as good as empty. */
static int open_file(struct s3_ini *i, const char *path, bool wanted,
		     bool *open, struct err *err)
{
	int rv = s3_ini_open(i, path, err);

	*open = rv == 0;
	return rv == -ENOENT || rv == -ENOTDIR || rv == -EISDIR ||
			       (rv == -EACCES && !wanted)
		       ? 0
		       : rv;
}

static int read_file(struct s3_profile *p, const struct s3_profile_place *at,
		     bool config, struct err *err)
{
	const bool is_default = strcmp(at->name, "default") == 0;
	struct s3_profile part = { 0 };
	bool open, ours = false, plain, named, was_named = false;
	struct s3_ini i;
	int rv = open_file(&i, config ? at->config : at->credentials,
			   at->by_name, &open, err);

	if (!open)
		return rv;
	while (s3_ini_next(&i)) {
		if (i.name) {
			if (ours && i.continues)
				continue_command(&part, i.value);
			else if (ours)
				take(&part, &i, settings, ARRAY_SIZE(settings));
			continue;
		}
		named = config && s3_ini_is(&i, "profile", at->name);
		plain = (!config || is_default) &&
			s3_ini_is(&i, NULL, at->name);
		ours = named || plain;
		/* Of [default] and [profile default] the last one counts. */
		if (ours && part.found && named != was_named)
			s3_profile_close(&part);
		if (ours)
			was_named = named;
		part.found |= ours;
	}
	s3_ini_close(&i);
	if (part.command && !(config ? at->own_config : at->own_credentials)) {
		s3_keys_wipe(&part.command);
		p->command_is_refused = true;
	}
	if (part.old_token && !part.session_token)
		part.session_token = mem_str(part.old_token);
	merge(p, &part);
	return 0;
}

/* The endpoints of the section that the profile names. */
static int read_services(struct s3_profile *p,
			 const struct s3_profile_place *at, struct err *err)
{
	struct s3_ini i;
	bool open, ours = false;
	int rv = open_file(&i, at->config, at->by_name, &open, err);

	if (!open)
		return rv;
	while (s3_ini_next(&i)) {
		if (!i.name)
			ours = s3_ini_is(&i, "services", p->services);
		else if (ours)
			take(p, &i, services, ARRAY_SIZE(services));
	}
	s3_ini_close(&i);
	return 0;
}

int s3_profile_load(struct s3_profile *p, const struct s3_profile_place *at,
		    struct err *err)
{
	int rv;

	*p = (struct s3_profile){ 0 };
	rv = read_file(p, at, false, err);
	if (s3_profile_has_keys(p) && !p->session_token) {
		/* A token of the other file belongs to other keys. */
		p->session_token = mem_str("");
	}
	if (!rv)
		rv = read_file(p, at, true, err);
	if (p->session_token && !p->session_token[0])
		s3_keys_wipe(&p->session_token);
	if (!rv && p->services)
		rv = read_services(p, at, err);
	if (rv)
		s3_profile_close(p);
	return rv;
}

void s3_profile_close(struct s3_profile *p)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(settings); i++)
		s3_keys_wipe(field(p, &settings[i]));
	for (i = 0; i < ARRAY_SIZE(services); i++)
		s3_keys_wipe(field(p, &services[i]));
	p->found = false;
}

bool s3_profile_has_keys(const struct s3_profile *p)
{
	return p->access_key && p->secret_key;
}

const char *s3_setting(const char *variable, const char *setting)
{
	const char *value = s3_variable(variable);

	return value ? value : setting;
}

bool s3_setting_is(const char *setting, const char *value)
{
	return setting && strcasecmp(setting, value) == 0;
}

char *s3_profile_path(const char *path)
{
	const char *home = getenv("HOME");

	if (path[0] != '~' || path[1] != '/')
		return mem_str(path);
	return mem_printf("%s%s", home && home[0] ? home : "/root", path + 1);
}

struct s3_stamp s3_stamp_of(const char *path)
{
	struct s3_stamp s = { 0 };
	struct stat st;

	if (stat(path, &st) == 0) {
		s.inode = st.st_ino;
		s.size = st.st_size;
		s.mtime = st.st_mtim;
		s.ctime = st.st_ctim;
	}
	return s;
}

static bool same_time(const struct timespec *a, const struct timespec *b)
{
	return a->tv_sec == b->tv_sec && a->tv_nsec == b->tv_nsec;
}

bool s3_stamp_equal(const struct s3_stamp *a, const struct s3_stamp *b)
{
	return a->inode == b->inode && a->size == b->size &&
	       same_time(&a->mtime, &b->mtime) &&
	       same_time(&a->ctime, &b->ctime);
}

/* `file` below the home directory, unless it is said where. */
static char *find_file(const struct ufs_options *o, const char *option,
		       const char *variable, const char *file)
{
	const char *given = ufs_option_text(o, option, variable);
	char *usual, *path;

	if (given)
		return s3_profile_path(given);
	usual = mem_printf("~/.aws/%s", file);
	path = s3_profile_path(usual);
	free(usual);
	return path;
}

void s3_profile_find(struct s3_profile_place *at, const struct ufs_options *o)
{
	const char *name = ufs_option_text(o, "aws.profile", "AWS_PROFILE");

	if (!name)
		name = ufs_option_text(o, "aws.profile", "AWS_DEFAULT_PROFILE");
	/* Options that have keys want none of a profile. */
	at->by_name = name && !ufs_option_text(o, "aws.accessKeyId", NULL);
	at->name = mem_str(name ? name : "default");
	at->credentials =
		find_file(o, "aws.credentialsFile",
			  "AWS_SHARED_CREDENTIALS_FILE", "credentials");
	at->config =
		find_file(o, "aws.configFile", "AWS_CONFIG_FILE", "config");
	at->own_credentials = !ufs_option_text(o, "aws.credentialsFile", NULL);
	at->own_config = !ufs_option_text(o, "aws.configFile", NULL);
}

void s3_profile_place_close(struct s3_profile_place *at)
{
	free(at->credentials);
	free(at->config);
	free(at->name);
	*at = (struct s3_profile_place){ 0 };
}
