/* Gets credentials from a profile's credential_process. */
#pragma once

#include "ufs/http/login_process.h"
#include "ufs/s3/s3_keys.h"

/* Like login_process_open() and login_process_poll(). */
struct login_process *s3_process_open(const char *line);
int s3_process_poll(struct login_process *p, uint64_t *seen,
		    struct s3_keys *out, struct err *err) MUST_CHECK;

/* Parses the command's output, which an error never quotes. */
int s3_process_parse(struct s3_keys *out, const char *output,
		     struct err *err) MUST_CHECK;
