/*
 * The *siblings* of an object that leftovers would destroy: a copy of the names
 * that the namespace has in its directory.  That is the job's last listing plus
 * its own changes.
 */
#pragma once

#include "master/leftovers/pending.h"
#include "master/leftovers/stored_objects.h"

struct sibling {
	enum {
		SIBLING_IGNORED, /* The storage may have anything there. */
		SIBLING_FILE,    /* or a symbolic link */
		SIBLING_DIRECTORY,
	} kind;
	bool is_found;
	struct known_version version; /* empty if it is not known */
	char *path;
};

/* All zeros is empty. */
struct siblings {
	struct map by_path; /* by pending_key() */
	bool is_complete;
};

/* Leaves `s` empty and incomplete if the directory is unknown or too large. */
void siblings_load(struct siblings *s, const struct namespace *ns,
		   const struct pending *pending, uint32_t mount,
		   const char *dir);
void siblings_clear(struct siblings *s);

/* The caller frees the result.  `dir` is empty for the root. */
char *sibling_path(const char *dir, schema_bytes name) MUST_CHECK;
/* Whether a name or a path is that of a kept file or a conflict file. */
bool sibling_is_aside(schema_bytes path);
/* The same for any name that acached makes up. */
bool sibling_is_internal(schema_bytes name);
