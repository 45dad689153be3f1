/*
 * Finds the size of an object whose HEAD has no Content-Length.  Cloudflare
 * omits it for objects that it would compress, and may make their ETags weak.
 *
 * A GET of the first byte gives the size.  If that fails, as it does for an
 * empty object, a listing does.  The size, the ETag and the encoding are then
 * put into the response to the HEAD, so its caller sees no difference.  If they
 * belong to another version, the HEAD counts as a transient failure.
 */
#pragma once

#include "ufs/s3/s3_call.h"

/* Implements `measure` of http_call_ops. */
void s3_size_measure(struct s3_call *head);
/* Cancels a HEAD that has a `sizer`. */
void s3_size_cancel(struct s3_call *head);
