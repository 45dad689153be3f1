/*
 * The version log: a file in which the master of `acached run` notes the stored
 * versions that the job replaces, moves, removes or produces.  The namespace
 * forgets them, but the next run needs them to tell who has changed an object.
 *
 * The log is derived from the journal, whose replay restores a lost tail.  So
 * it is not synced.  An object whose version is lost all the same counts as
 * another writer's, which destroys nothing.  So does one that a removal in
 * flight has taken, since the journal does not have the starts of removals.
 *
 * A log that has doubled is *compacted*: it is replaced by one with only the
 * last uploads, and the objects that pending changes concern.
 *
 * The masters of a standing cluster need the versions only for backups, and
 * keep a bounded log *in memory*.  Each record sweeps a few of its objects.  It
 * omits the entries of a moved directory, which the namespace still has.
 *
 * A restore writes the backup's versions to a file.  A log in memory begins
 * with that file, adds the findings and the results of restored operations to
 * it, and removes it once everything is persisted.  Without the file, it begins
 * empty at each start.
 */
#pragma once

#include "core/namespace/namespace.h"
#include "master/leftovers/stored_objects.h"

struct version_log {
	int fd;
	char *path;
	const char *state_dir;
	unsigned uploads; /* that the current record has reported so far */
	bool job_goes_on; /* as of the first of them */
	uint64_t size, compacted_size;
	uint64_t next; /* namespace_totals.applied after the last logged record
			*/
	char *frame;   /* the events of the current record */
	size_t len, capacity;
	bool is_settled;        /* The last event is KNOWN_SETTLED. */
	struct known *follower; /* also gets each new event, unless NULL */

	bool in_memory;     /* `follower` is the log */
	size_t objects_max; /* It ignores events while it has that many. */
	size_t objects;     /* after the last sweep */
	bool is_restored;   /* The events are those of a restored operation. */
};

/* After a failure, nothing is logged.  `state_dir` must stay valid. */
void version_log_open(struct version_log *log, const char *state_dir);
void version_log_open_in_memory(struct version_log *log, const char *dir,
				struct known *follower);
/* Creates the file for that from version_log_export() and the namespace of the
 * same backup.  Returns 0 or -errno; close the log in either case. */
int version_log_restore(struct version_log *log, const char *dir,
			const struct namespace *ns,
			schema_bytes events) MUST_CHECK;
void version_log_close(struct version_log *log);
/* Call it before each record is applied, also in a replay. */
void version_log_applying(struct version_log *log, const struct namespace *ns,
			  const struct journal_record *r);
/* Call it before each attempt at a removal. */
void version_log_removing(struct version_log *log, uint32_t mount,
			  schema_bytes path);
/* Logs KNOWN_FOREIGN durably.  Returns 0 or -errno. */
int version_log_foreign(struct version_log *log, uint32_t mount,
			const char *path) MUST_CHECK;
void version_log_load(struct version_log *log, struct known *into);

/* Returns the events of a log in memory that the pending changes need, as far
 * as they fit into 1 MiB.  The caller frees them.  NULL if there are none. */
char *version_log_export(const struct version_log *log,
			 const struct namespace *ns, size_t *len);
