/*
 * The options of a mount of S3 or of a relative: their names, and those that
 * users of Hadoop and of Alluxio have in their scripts for the same thing.
 *
 * Of what these have and we have no use for, what does no harm is taken and
 * logged; the rest is refused like every unknown name.
 */
#pragma once

#include "ufs/ufs_option.h"

/* These have values that no option of ours has, so they keep their names. */
#define S3_OPTION_ENCRYPT  "alluxio.underfs.s3.server.side.encryption.enabled"
#define S3_OPTION_PROVIDER "fs.s3a.aws.credentials.provider"
#define S3_OPTION_LIST_V1  "alluxio.underfs.s3.list.objects.v1"
#define S3_OPTION_APP_ID   "fs.cos.app.id"

extern const char *const s3_option_names[];
extern const struct ufs_alias s3_option_aliases[];

/* A variable of the environment; NULL: not set, or empty. */
const char *s3_variable(const char *name);
