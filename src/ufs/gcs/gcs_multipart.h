/*
 * Uploads a file to Google Cloud Storage in parallel parts, with a multipart
 * upload of the XML API.  Such an upload cannot have a condition.
 *
 * The write must have its `key` and its `publish.inspect`.  Each function
 * without a result ends the write.
 */
#pragma once

#include "ufs/gcs/gcs_step.h"

/* Whether this put or stage should try a multipart upload. */
bool gcs_multipart_suits(const struct gcs_write *x);

/* Puts or stages the file.  If the server refuses at the start,
 * `fallback` continues the write, and no byte has been pulled. */
void gcs_multipart_begin(struct gcs_write *x,
			 void (*fallback)(struct http_write *x));

/* Restores the upload from w->receipt.  Returns false for any other receipt. */
bool gcs_multipart_read_receipt(struct gcs_write *x);
void gcs_multipart_publish(struct gcs_write *x);

/* Aborts the restored upload, or else those that are known to be this
 * write's. */
void gcs_multipart_discard(struct gcs_write *x);
