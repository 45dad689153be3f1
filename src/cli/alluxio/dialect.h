/* The tables that describe Alluxio's commands and options in the terms of
 * acached.  Private to cli/alluxio. */

#pragma once

#include "cli/cli.h"

/* Exactly one of `becomes` and `advice` is set. */
struct alluxio_command {
	const char *words;   /* "fsadmin journal quorum elect" */
	const char *becomes; /* "admin quorum transfer" */
	const char *advice;  /* completes "not supported; " */
};

/* An option that the acached command does not have, or a value that it does not
 * accept.  With neither `becomes` nor `advice`, the option is ignored. */
struct alluxio_option {
	const char *commands; /* names of acached commands, between spaces */
	const char *name;     /* with its dashes */
	/* NULL: no value is consumed.  "*": the row applies to any value.
	 * Otherwise it applies to this value, in either case. */
	const char *value;
	const char *becomes;
	const char *advice;
};

/* Each table ends with a zeroed row.  The first option that fits applies. */
extern const struct alluxio_command alluxio_commands[];
extern const struct alluxio_option alluxio_options[];

/* `fsadmin report`, which prints in Alluxio's format. */
extern const struct cli_command alluxio_report_command;
