/* The options of the storage of `acached run --s3`, as words KEY=VALUE. */
#pragma once

#include "cli/cli.h"
#include "cli/run/options.h"
#include "codec/text.h"

/* Adds the options in the lines of an option file, which it overwrites.  Fails
 * if one is invalid, or does not apply to --s3. */
int run_s3_options_take(struct run_words *options, struct run_words *lines,
			struct err *err) MUST_CHECK;
/* Appends them to JOB_S3_VARIABLE. */
void run_s3_options_encode(const struct run_words *options, struct text *t);
/* Replaces the options of the mount at `path`. */
int run_s3_options_apply(const struct run_words *options, struct cli *cli,
			 const char *path);
