/*
 * Deliberate bugs that tests/integration/write/test_contract.py must detect, to
 * prove that its model checks what it claims to check.  "names-expire-late" and
 * "descriptor-scan-is-slow" instead imitate a busy machine, and "high-slots"
 * a namespace of two billion entries.
 *
 * acached_planted is acached linked with these replacements (--wrap).  The
 * environment variable PLANTED_BUG names the one that is active.
 */

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/leases/leases.h"
#include "client/leases/locks.h"
#include "client/write/writer.h"
#include "fuse/session/session.h"
#include "lib/skip_slots.h"

#define WRAPS(function) typeof(function) __real_##function, __wrap_##function

WRAPS(fuse_reply_attr);
WRAPS(fuse_reply_entry);
WRAPS(leases_is_valid);
WRAPS(locks_run);
WRAPS(namespace_apply);
WRAPS(statx);
WRAPS(writer_new);
WRAPS(writer_run);

static bool is_planted(const char *bug)
{
	const char *planted = getenv("PLANTED_BUG");

	return planted && strcmp(planted, bug) == 0;
}

int __wrap_fuse_reply_attr(fuse_req_t req, const struct stat *attr,
			   double timeout)
{
	struct stat st = *attr;

	if (is_planted("removed-file-keeps-its-link") && !st.st_nlink)
		st.st_nlink = 1;
	return __real_fuse_reply_attr(req, &st, timeout);
}

/* The kernel starts a TTL only when the calling program gets the CPU again. */
int __wrap_fuse_reply_entry(fuse_req_t req, const struct fuse_entry_param *e)
{
	struct fuse_entry_param late = *e;

	if (is_planted("names-expire-late") && late.entry_timeout > 0)
		late.entry_timeout += 4;
	return __real_fuse_reply_entry(req, &late);
}

bool __wrap_leases_is_valid(const struct leases *l, uint64_t key,
			    struct lease_stamp stamp)
{
	return (is_planted("leases-never-end") && stamp.position) ||
	       __real_leases_is_valid(l, key, stamp);
}

void __wrap_locks_run(struct locks *l, struct lock_op *op)
{
	if (is_planted("exclusive-lock-is-shared") &&
	    op->lock.range.type == LOCK_EXCLUSIVE)
		op->lock.range.type = LOCK_SHARED;
	__real_locks_run(l, op);
}

/* Delays the first scan of fuse/write/commit_on_close.c. */
int __wrap_statx(int dir, const char *path, int flags, unsigned mask,
		 struct statx *out)
{
	static atomic_bool delayed;

	if (is_planted("descriptor-scan-is-slow") &&
	    flags == AT_STATX_DONT_SYNC && !atomic_exchange(&delayed, true))
		usleep(700000);
	return __real_statx(dir, path, flags, mask, out);
}

struct writer *__wrap_writer_new(struct client *c,
				 const struct writer_options *o)
{
	struct writer_options changed = *o;

	if (is_planted("o-trunc-keeps-old-bytes") && o->attr->length)
		changed.anew = false;
	return __real_writer_new(c, &changed);
}

void __wrap_writer_run(struct writer *w, struct writer_op *op)
{
	if (is_planted("append-overwrites-other-hosts") &&
	    op->verb == WRITER_APPEND)
		op->verb = WRITER_WRITE;
	__real_writer_run(w, op);
}

/* Once the namespace is upgraded, its next slots straddle 2^31. */
void __wrap_namespace_apply(struct namespace *ns,
			    const struct journal_record *record,
			    struct namespace_result *res)
{
	const uint32_t first = (UINT32_C(1) << 31) - 4;

	__real_namespace_apply(ns, record, res);
	if (ns->image->version >= FORMAT_0_3 && ns->image->n_slots < first &&
	    is_planted("high-slots"))
		skip_slots(ns, first);
}
