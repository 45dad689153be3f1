/*
 * Whether a user may remove all that lies below a directory, as rm -r could:
 * asked before, so that either all of it goes or nothing.
 */
#pragma once

#include "api/files/files.h"

/* Lists the whole subtree, unless the user has uid 0.  One at a time for a
 * visit. */
void subtree_check_removal(struct api_request *req,
			   const struct files_found *top, api_request_fn done);
