/*
 * Checks whether a user may remove everything below a directory, as with rm -r.
 * The check runs before the removal, so that a refusal removes nothing.
 */
#pragma once

#include "api/files/files.h"

/* Lists the whole subtree, unless the user has uid 0.  A request can run one
 * check at a time. */
void subtree_check_removal(struct api_request *req,
			   const struct files_found *top, api_request_fn done);
