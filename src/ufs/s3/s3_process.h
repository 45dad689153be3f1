/*
 * Gets credentials from a profile's credential_process.
 *
 * All mounts and loops of this process that name the same command share its
 * runs and their results.  Each run has a thread, and callers poll for its end,
 * so no function blocks and any thread may call it.
 */
#pragma once

#include <stdint.h>

#include "ufs/s3/s3_keys.h"

struct s3_process;

/* s3_command_split() must accept `line`.  Runs nothing yet. */
struct s3_process *s3_process_open(const char *line);
/* The last user kills a running command. */
void s3_process_close(struct s3_process *p);

/*
 * Copies credentials that the caller has not had yet, and starts the command if
 * there are none.  *seen is the caller's position, and 0 at first.  Errors:
 * - -EINPROGRESS: call it again later.
 * - -EACCES: the command has failed, and has never succeeded.
 * - -EAGAIN: it has failed, but may recover, for example after a new login.
 */
int s3_process_poll(struct s3_process *p, uint64_t *seen, struct s3_keys *out,
		    struct err *err) MUST_CHECK;

/* Parses the command's output, which an error never quotes. */
int s3_process_parse(struct s3_keys *out, const char *output,
		     struct err *err) MUST_CHECK;
