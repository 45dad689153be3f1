/*
 * A profile of Amazon's command line: what ~/.aws/credentials and ~/.aws/config
 * say under one name.
 *
 * The credentials file goes before the other.  In it a section is "[NAME]", in
 * the config file "[profile NAME]", or "[default]".  Reads two small files;
 * strings are the profile's.
 *
 * Source: "Configuration and credential file settings" of the AWS CLI's guide.
 */
#pragma once

#include <sys/types.h>
#include <time.h>

#include "base/err.h"

struct s3_profile {
	char *access_key, *secret_key, *session_token; /* NULL: none */
	char *old_token;  /* aws_security_token, the former name */
	char *expiration; /* of the token, as login tools note it */
	char *role_arn, *role_session_name, *external_id, *duration, *mfa;
	char *token_file;  /* of a web identity */
	char *source;      /* source_profile: whose keys ask for the role */
	char *source_kind; /* credential_source: or which place's */
	char *command;     /* credential_process, from a file of this process */
	char *sso;         /* set if it uses single sign-on */
	char *login;       /* set if it comes from `aws login` */
	char *region, *ca_file;
	char *endpoint, *s3_endpoint, *sts_endpoint;
	char *nested_endpoint; /* below "s3 =" in the profile itself */
	char *ignore_endpoints, *fips, *dualstack; /* "true" */
	char *addressing_style, *s3_dualstack,
		*signs_payload; /* below "s3 =" */
	char *signature_version, *checksum_validation;
	char *metadata_endpoint, *metadata_mode, *metadata_ipv6;
	char *services;          /* the section with endpoints */
	bool found;              /* a section of the name */
	bool command_is_refused; /* a file that a mount option names has one */
};

struct s3_profile_place;

/* A file that is not there is an empty one; one that is no text is refused,
 * and so is one that may not be read if the profile was asked for. */
int s3_profile_load(struct s3_profile *p, const struct s3_profile_place *at,
		    struct err *err) MUST_CHECK;
void s3_profile_close(struct s3_profile *p); /* wipes the keys */

bool s3_profile_has_keys(const struct s3_profile *p);

/* Returns the environment variable if it is set, or else a profile's setting.
 */
const char *s3_setting(const char *variable, const char *setting);
/* Ignores case.  `setting` may be NULL. */
bool s3_setting_is(const char *setting, const char *value);

/* How a file looks from outside, to see that it was written anew. */
struct s3_stamp {
	ino_t inode;
	off_t size;
	struct timespec mtime, ctime;
};

struct s3_stamp s3_stamp_of(const char *path);
bool s3_stamp_equal(const struct s3_stamp *a, const struct s3_stamp *b);

/* Where a profile is: what options say, else the environment, else as the
 * command line has it. */
struct s3_profile_place {
	char *credentials, *config, *name;
	bool by_name; /* it was asked for, and ought to be there */
	/* The process uses the file without any mount option.  Only such a file
	 * may name a command. */
	bool own_credentials, own_config;
};

struct ufs_options;
void s3_profile_find(struct s3_profile_place *at, const struct ufs_options *o);
void s3_profile_place_close(struct s3_profile_place *at);

/* A path in which ~ may be the home directory; the caller's. */
char *s3_profile_path(const char *path) MUST_CHECK;
