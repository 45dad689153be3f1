/*
 * Parses the XML response to Azure's List Blobs request into objects and
 * prefixes (subdirectories).
 */
#pragma once

#include "ufs/http/keys.h"

/* Replaces the contents of `l`, which the caller closes even on failure.
 * Returns 0, or -EIO if the document is not a valid blob listing. */
int azure_listing_read(struct keys_listing *l, const char *document, size_t len,
		       struct err *err) MUST_CHECK;

/* Whether this metadata entry marks an empty blob as a directory. */
bool azure_marks_directory(const char *name, const char *value);
