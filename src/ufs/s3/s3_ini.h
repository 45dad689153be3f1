/*
 * Iterates over the settings in the INI files of the AWS CLI:
 * ~/.aws/credentials and ~/.aws/config.
 *
 * A setting without a value may be followed by indented settings, which get
 * names such as "s3.endpoint_url".  Names are converted to lower case.  Quotes
 * and trailing comments are removed from values, but an unquoted secret key
 * extends to the end of its line.  The value of credential_process is taken as
 * it is, and may go on in indented lines.
 *
 * Follows "Configuration and credential file settings" in the AWS CLI guide,
 * and the behaviour of botocore.
 */
#pragma once

#include "runtime/config/textfile.h"

#define S3_INI_COMMAND "credential_process"

struct s3_ini {
	/* The current section, such as "profile a b" for [profile a b].  NULL
	 * before the first section. */
	char *section;
	/* The current setting, or NULL at a section header. */
	const char *name, *value;
	/* The value is a secret that keeps what looks like a comment. */
	bool has_comment;
	bool continues; /* the value is a further line of credential_process */

	/* private */
	struct textfile file;
	const char *path;
	char *parent;  /* the setting that indented ones belong to, or NULL */
	size_t indent; /* of the last setting that was not nested */
	char *joined;
};

/* `path` must stay valid until s3_ini_close(). */
int s3_ini_open(struct s3_ini *i, const char *path, struct err *err) MUST_CHECK;
void s3_ini_close(struct s3_ini *i);

/* Advances to the next section header or setting.  Returns false at the end. */
bool s3_ini_next(struct s3_ini *i);

/* Call it for a setting that is used.  Logs a warning if `has_comment`. */
void s3_ini_warn_of_comment(const struct s3_ini *i);

/* Returns whether the current section is [KIND NAME], with NAME quoted or not.
 * If `kind` is NULL, the section must be [NAME]. */
bool s3_ini_is(const struct s3_ini *i, const char *kind, const char *name);
