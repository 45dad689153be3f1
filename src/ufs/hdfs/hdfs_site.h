/*
 * Reads Hadoop's configuration properties from its site files, core-site.xml
 * and hdfs-site.xml.  Supports XInclude, <final>, XML attributes in place of
 * elements, and ${...} variables.
 */
#pragma once

#include <jansson.h>

#include "base/err.h"

struct hdfs_site {
	/* private */
	json_t *values;   /* unexpanded */
	json_t *finals;   /* Later files cannot change these. */
	json_t *expanded; /* owns the strings that hdfs_site_get() returns */
};

void hdfs_site_init(struct hdfs_site *s);
void hdfs_site_close(struct hdfs_site *s);

/* `places` is a colon- or comma-separated list of files and directories.  A
 * directory must contain at least one site file.  Later entries win. */
int hdfs_site_read(struct hdfs_site *s, const char *places,
		   struct err *err) MUST_CHECK;

/* Overrides a property from the files, even a final one. */
void hdfs_site_set(struct hdfs_site *s, const char *name, const char *value);

/* Returns the value with its variables expanded, or NULL if it is missing or
 * empty.  The string is valid until `s` is closed. */
const char *hdfs_site_get(struct hdfs_site *s, const char *name_fmt, ...)
	ATTR_PRINTF(2, 3);

/* Looks for a property with this value whose name begins with `prefix`, and
 * returns the rest of its name, or NULL. */
const char *hdfs_site_find(struct hdfs_site *s, const char *prefix,
			   const char *value);
