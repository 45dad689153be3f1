/*
 * Tests which journal records upgrade the namespace's format, and so prevent a
 * rollback (core/namespace/format.h).
 */

#include "lib/test.h"

#include <string.h>

#include "core/namespace/format.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/policy/rules.h"
#include "lib/tree.h"

/* A move job removes its sources by version.  Release 0.2.0 applies the same
 * record as a plain delete, and its workers cannot check a condition. */
static void a_delete_is_conditional_only_after_the_upgrade(void **)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};
	struct journal_record mount = {
		.type = JOURNAL_mount,
		.mount = { .path = { "/w", 2 },
			   .uri = { "s3://w", 6 },
			   .options = { &writable, 1 } },
	};
	struct journal_record remove = { .type = JOURNAL_remove,
					 .remove.at.path = { "f", 1 } };
	struct journal_record upgrade = { .type = JOURNAL_upgrade };
	struct persist_op_view op;
	struct tree t;

	for (unsigned upgraded = 0; upgraded < 2; upgraded++) {
		tree_open(&t, TREE_ARENA);
		tree_apply(&t, &mount, 0);
		if (upgraded)
			tree_apply(&t, &upgrade, 0);
		tree_learn(&t, "/w", true, true, 0, "f=v1");
		remove.remove.at.dir = tree_id(&t, "/w");
		remove.remove.only = tree_id(&t, "/w/f");
		tree_apply(&t, &remove, 0);
		assert_int_equal(namespace_has_format(t.ns, FORMAT_0_3),
				 upgraded);
		assert_true(persist_ops_next(t.ns, 0, &op));
		assert_int_equal(op.kind, PERSIST_OP_DELETE);
		assert_int_equal(op.target.len != 0, upgraded);
		tree_close(&t);
	}
}

/* Release 0.2.0 does not record when a rename changes a file's policies. */
static void policies_have_a_version_only_after_the_upgrade(void **)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};
	struct journal_record mount = {
		.type = JOURNAL_mount,
		.mount = { .path = { "/w", 2 },
			   .uri = { "s3://w", 6 },
			   .options = { &writable, 1 } },
	};
	struct journal_record pin = {
		.type = JOURNAL_rule,
		.rule = { { "/w/d", 4 }, GIVEN_PIN, { .pinned = true } },
	};
	struct journal_record move = {
		.type = JOURNAL_rename,
		.rename = { .from = { NAMESPACE_ROOT, { "/w/f", 4 } },
			    .to = { NAMESPACE_ROOT, { "/w/d/f", 6 } } },
	};
	struct journal_record upgrade = { .type = JOURNAL_upgrade };
	uint64_t before;
	struct tree t;

	for (unsigned upgraded = 0; upgraded < 2; upgraded++) {
		tree_open(&t, TREE_ARENA);
		tree_apply(&t, &mount, 0);
		if (upgraded)
			tree_apply(&t, &upgrade, 0);
		tree_learn(&t, "/w", true, true, 0, "f=v1", "d/");
		tree_learn(&t, "/w/d", true, true, 0, "g=v1");
		tree_apply(&t, &pin, 0);
		before = namespace_ruled_ms(t.ns);
		t.now_ms++;
		tree_apply(&t, &move, 0);
		assert_int_equal(namespace_ruled_ms(t.ns) != before, upgraded);
		tree_close(&t);
	}
}

TEST_MAIN(TEST_OLD_WITH(policies_have_a_version_only_after_the_upgrade, NULL,
			NULL),
	  TEST_OLD_WITH(a_delete_is_conditional_only_after_the_upgrade, NULL,
			NULL))
