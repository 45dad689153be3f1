/*
 * Reads alluxio-site.properties, in the syntax of java.util.Properties and with
 * Alluxio's ${KEY} references.  Private to cli/alluxio.
 */

#pragma once

#include "runtime/config/textfile.h"

struct property {
	char *key;
	char *raw;   /* as written, without escapes, quotes and blanks */
	char *value; /* with references replaced; NULL if that is impossible */
	unsigned line;
	bool used; /* it has been mapped, or another property refers to it */
	char *problem; /* why it has not been mapped, if that is known */
};

struct properties {
	struct property *at; /* in the order of the file */
	size_t n;
};

/* Reads the rest of `file`.  `home` is the default of ${alluxio.home}, or NULL.
 * A syntax error is in line file->line.  Close `p` even after a failure. */
int properties_read(struct properties *p, struct textfile *file,
		    const char *home, struct err *err) MUST_CHECK;
void properties_close(struct properties *p);

/* Returns the last property with this key, or NULL if there is none or it has
 * no value. */
struct property *properties_find(const struct properties *p, const char *key);

/* Records why a property cannot be mapped, unless a reason is recorded
 * already.  `property` may be NULL. */
void property_refuse(struct property *property, const char *fmt, ...)
	ATTR_PRINTF(2, 3);
