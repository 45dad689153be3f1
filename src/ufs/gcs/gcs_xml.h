/* Parses responses from the XML API of Google Cloud Storage. */
#pragma once

#include "codec/text.h"

/* Returns the text of the first element at `path`, such as "Error/Code", or
 * NULL if it is missing or the document is invalid.  The caller frees it. */
char *gcs_xml_text(const char *document, const char *path) MUST_CHECK;

/* Appends the ID of each listed multipart upload of `key` to `ids`, URL-encoded
 * and with a newline.  No ID is empty. */
void gcs_xml_uploads(const char *document, const char *key, struct text *ids);

/* Whether a response can quote this UTF-8 name. */
bool gcs_xml_allows(const char *key);
