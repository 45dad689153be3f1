/*
 * Leads from a FUSE request to the state of the module that handles it.
 *
 * libfuse gives all handlers of a session the same pointer, session_owner(),
 * which points to this table.  The types are incomplete here, so a folder can
 * use only the modules whose headers src/LAYERS lets it include.
 */
#pragma once

#include "fuse/session/session.h"

struct fs_modules {
	const struct fs_env *env;
	struct fs_view *view;
	struct coherence *coherence;
	struct fs_reads *reads;
	struct fs_metadata *meta;
	struct fs_dataset *dataset;
	struct fs_writes *writes;
};

static inline struct fs_modules *modules_of(fuse_req_t req)
{
	return session_owner(req);
}
