/*
 * The state of `admin import-alluxio`.  Private to cli/alluxio.
 *
 * cmd_import.c reads the input and prints the result.  The two mapping steps
 * mark each property that they use.  All other properties are then listed as
 * not mapped, so none can be lost silently.
 */

#pragma once

#include <jansson.h>

#include "cli/alluxio/mount_table.h"
#include "cli/words.h"

struct import_file {
	char *name; /* for messages; NULL if the file was not given */
	char *path; /* absolute; NULL if the file cannot be read again */
};

struct import {
	struct import_file site_file, table_file;
	struct properties site;
	struct mount_table table;

	json_t *configuration; /* an object of strings */
	json_t *mounts;        /* an array, as --json prints it */
	json_t *unmapped;      /* likewise */
	json_t *notes;         /* sentences that the operator should read */
};

/* Fills im->configuration. */
void import_config(struct import *im);
/* Fills im->mounts. */
void import_mounts(struct import *im);

void import_note(struct import *im, const char *sentence);
/* Adds an entry to im->unmapped. */
void import_unmapped(struct import *im, const struct import_file *file,
		     unsigned line, const char *setting, const char *reason);
