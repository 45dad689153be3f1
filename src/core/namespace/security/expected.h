/*
 * Ties a journal record to the entries for which it was authorized.
 *
 * The leader checks a restricted caller's change before it submits the record,
 * and earlier records may rename or replace entries in the meantime.  So the
 * record's stamp lists what each of its paths led to.  If one leads elsewhere
 * when the record is applied, the record fails with -EAGAIN and changes
 * nothing, and the leader checks it again.
 */
#pragma once

#include "core/namespace/namespace.h"

/* The numbers for one path, in the order of the stamp's `expected`. */
enum {
	EXPECTED_DIR,   /* the ino of the last directory before its end */
	EXPECTED_ENTRY, /* the ino of the entry at its end, or 0 */
	EXPECTED_OWNER, /* that entry's uid */
	EXPECTED_PER_PATH,
	EXPECTED_MAX = 2 * EXPECTED_PER_PATH,
};

#define EXPECTED_ANY UINT64_MAX /* matches every number */

/* Writes the present numbers for the record's paths, and returns their count.
 */
size_t expected_now(const struct namespace *ns, const struct journal_record *r,
		    uint64_t out[EXPECTED_MAX]);

/* Whether the record may be applied.  True if it expects nothing. */
bool expected_holds(const struct namespace *ns, const struct journal_record *r);

/* A list that never holds.  A record with it can only fetch the remembered
 * result of an earlier attempt. */
schema_u64_array expected_never(void);
