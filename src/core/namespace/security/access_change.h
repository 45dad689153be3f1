/*
 * The rules that decide whether a restricted caller may submit a change:
 * create, rename, link, remove, set_attr, set_xattr or commit.  See access.h.
 *
 * For a caller with a uid these are the rules of the Linux kernel, with
 * protected hard links.  A refusal sets `err` only if it can say more than its
 * code does.
 */
#pragma once

#include "core/namespace/security/access.h"
#include "core/namespace/security/expected.h"

/* Checks that the caller reaches the record's paths as far as they are known.
 * Only then may the missing names be looked up in the storage. */
int access_check_paths(const struct namespace *ns,
		       const struct access_caller *c,
		       const struct journal_record *r,
		       struct err *err) MUST_CHECK;

/*
 * Checks everything, once the names have been looked up.  If the change is
 * allowed, adjusts the record:
 * - A new entry gets the caller's uid, and one of its groups.
 * - Set-group-ID is cleared where the kernel would clear it.
 * - With `drops_set_ids`, a file whose mode or owner is set loses both set-ID
 *   bits.
 * - With a uid, REMOVE_ALL removes only a file or an empty directory, because
 *   the permissions below it are not known.
 * - The stamp's `expected` is set, and points to `expected`.
 */
int access_check_change(const struct namespace *ns,
			const struct access_caller *c, struct journal_record *r,
			uint64_t expected[EXPECTED_MAX],
			struct err *err) MUST_CHECK;
