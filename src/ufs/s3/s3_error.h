/*
 * What an S3 server or the way to it has against a request: as a code, and as a
 * sentence that says what to do.
 *
 *	403, 401: -EACCES      404: -ENOENT      412: ERR_CHANGED
 *	404 that is not the storage's, or of the whole bucket: -EIO
 *	all others, and no answer in time: -EIO
 *
 * A code that is known counts more than the status it came with.
 *
 * -ETIMEDOUT is kept for the wait for a role that is missing
 * (see acached-errors(7)).
 */
#pragma once

#include "base/err.h"
#include "ufs/s3/s3_answer.h"
#include "ufs/s3/s3_config.h"
#include "ufs/s3/s3_xml.h"

/* Whether the same request may succeed a little later. */
bool s3_error_is_transient(int status, const struct s3_error *e);
bool s3_error_is_throttling(const struct s3_error *e);
/* Whether the storage says that the credentials have expired. */
bool s3_error_is_expiry(const struct s3_error *e);

/* Whether other keys may make the difference.  An answer to HEAD has no code;
 * `region` is the one that it was signed for. */
bool s3_error_is_of_keys(int status, const struct s3_answer *a,
			 const struct s3_error *e, const char *region);

/* The region of the bucket, if it is another's that was asked: "" if the answer
 * does not tell which.  NULL: that is not the reason. */
const char *s3_error_region(int status, const struct s3_answer *a,
			    const struct s3_error *e);

/* Whether a download should go to `location`, which may be NULL, without
 * credentials.  `region` is the result of s3_error_region(): a redirect to
 * another region needs a new signature instead. */
bool s3_error_is_redirect(const struct s3_config *c, const char *location,
			  const char *region);

/* An answer that was not what was asked for. */
int s3_error_answer(struct err *err, const struct s3_config *c, int status,
		    const struct s3_answer *a, const struct s3_error *e);

/* No answer, or not a whole one; `rv` and the sentence are http_req's. */
int s3_error_transport(struct err *err, const struct s3_config *c, int rv,
		       const char *sentence);

/* Whether the error code says that a body does not match its MD5 or CRC. */
bool s3_error_is_bad_checksum(const char *code);
