/*
 * The list of paths of `fs load --index`, or of a wildcard, and its submission.
 *
 * The list is encoded as it is read (wire/path_list.h).  Beyond a few MiB it is
 * kept in a temporary file, so the command's memory does not grow with it.
 * Nothing is submitted before all of it has been read and found valid.
 *
 * Functions that return an int print the failure, and return an exit status.
 */
#pragma once

#include "cli/jobs.h"

struct load_list;

/* `name` must stay valid. */
struct load_list *load_list_new(struct cli *cli, const char *name);
/* Accepts NULL. */
void load_list_free(struct load_list *list);

/* Adds a path as the user has written it. */
int load_list_add(struct load_list *list, const char *word);
/* Adds the lines of the file `name`, or of standard input if that is "-". */
int load_list_read(struct load_list *list);

/* Starts the job.  `how` has no paths yet. */
int load_list_submit(struct load_list *list, struct client_load how,
		     uint64_t *id);

/* After the submission, returns the line of the path that a job's error begins
 * with, or 0. */
unsigned load_list_find_line(struct load_list *list, const char *error);

/* The name of the list's job, "NAME#1/1", which the caller frees. */
char *load_list_job_name(const char *name);
