/* Implements proc_refusals.h. */
#include "runtime/system/proc_refusals.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/stat.h>

enum { SLOTS = 16381 }; /* a prime, so that all bits of a key count */

static _Atomic uint64_t refused[SLOTS];
static atomic_bool any_refused;

/* Returns 0 if the file is gone.  lstat() needs no right to the process, and a
 * process that reuses a pid gets new inode numbers. */
static uint64_t refusal_key(const char *path, enum refusal_scope scope)
{
	struct stat st;

	if (lstat(path, &st))
		return 0;
	return (uint64_t)st.st_uid << 32 |
	       (scope == REFUSAL_OF_FILE ? (uint32_t)st.st_ino : ~st.st_gid);
}

void proc_refusal_note(const char *path, enum refusal_scope scope, int error)
{
	const uint64_t key = error == EACCES || error == EPERM
				     ? refusal_key(path, scope)
				     : 0;

	if (!key)
		return;
	atomic_store(&refused[key % SLOTS], key);
	atomic_store(&any_refused, true);
}

bool proc_is_refused(const char *path, enum refusal_scope scope)
{
	const uint64_t key =
		atomic_load(&any_refused) ? refusal_key(path, scope) : 0;

	return key && atomic_load(&refused[key % SLOTS]) == key;
}

bool proc_shares_namespace(int thread, const char *kind)
{
	struct stat ours, its;
	char path[48];

	snprintf(path, sizeof(path), "/proc/%d/ns/%s", thread, kind);
	if (proc_is_refused(path, REFUSAL_OF_FILE))
		return false;
	if (stat(path, &its)) {
		proc_refusal_note(path, REFUSAL_OF_FILE, errno);
		return false;
	}
	snprintf(path, sizeof(path), "/proc/self/ns/%s", kind);
	return !stat(path, &ours) && its.st_dev == ours.st_dev &&
	       its.st_ino == ours.st_ino;
}
