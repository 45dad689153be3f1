/*
 * Fuzzes the namespace with random journal records, and checks that it stays
 * consistent.
 *
 * No correct leader would write most of these records.  Persist operations end
 * in any order and with any result, and mounts appear and disappear around
 * files that are being written.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/persist/persist_ops.h"
#include "lib/tree.h"

/* Record initializers list only the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

/* The last kinds in apply_any() require write support. */
enum { NEW_KINDS = 9 };

static struct tree t;
static uint64_t dice;
static const char *write_option = WRITABLE_OPTION; /* of mounts */

static uint32_t roll(uint32_t n)
{
	dice = dice * 6364136223846793005U + 1442695040888963407U;
	return (uint32_t)(dice >> 33) % n;
}

static schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

static const char *any_text(void)
{
	static const char *const texts[] = {
		"",     "/",      "/m",       "/m/f",   "/m/d", "/m/d/a",
		"/m/a", "/m/a/a", "/x",       "/x/a",   "a",    "f",
		"/m",   "/m/..",  "/m/a/m/a", "/m/a/m",
	};

	return texts[roll(ARRAY_SIZE(texts))];
}

static uint64_t any_id(void)
{
	const char *path = any_text();
	const uint64_t generation = roll(3);

	return roll(4) && *path == '/' ? tree_id(&t, path)
				       : generation << 32 | roll(9);
}

static struct path_at any_at(void)
{
	const uint64_t dir = roll(4) ? NAMESPACE_ROOT : any_id();

	return (struct path_at){ dir, bytes(any_text()) };
}

/* Without `writes`, applies only records of releases without write support. */
static void apply_any(bool writes)
{
	static const uint32_t workers[7],
		modes[] = { S_IFDIR, S_IFDIR, S_IFREG, S_IFLNK, S_IFSOCK, 0 };
	static const char list[] =
		"\2\0\0\0\1\0\7\0....\2\0\7\0....\4\0\7\0...."
		"\20\0\7\0....\40\0\7\0....";
	const uint64_t id = any_id();
	const uint64_t step =
		(writes ? persist_ops_totals(t.ns).made : 0) - roll(4);
	const uint32_t mode = modes[roll(6)] | 02750, few = roll(7);
	const uint32_t bits = roll(256), new = writes ? bits : 0;
	const schema_bytes text = bytes(any_text());
	const schema_str path = { text.ptr, text.len };
	const struct path_at a = any_at(), b = any_at();
	const struct persist_op_end end = {
		step,       few % 5,  text,
		text,       bits & 1, .trouble = bits & 2 ? EEXIST : 0,
		.why = text
	};
	const struct found f = { bytes(bits & 1 ? "a" : "f"), mode,
				 .mtime_ns = bits & 8, .version = text };
	const struct mount_option writable = {
		{ write_option, strlen(write_option) }, { "true", 4 }
	};
	const struct xattr acl = { bytes(bits & 1 ? "system.posix_acl_access"
						  : "system.posix_acl_default"),
				   { list, sizeof(list) - 1 - (few == 1) } };
	struct journal_record all[] = {
		{ JOURNAL_create,
		  .create = { a,
			      mode,
			      1,
			      2,
			      bits & 1,
			      { text.ptr, writes ? text.len : 0 },
			      new & 2,
			      new,
			      new % 6,
			      .unchecked = new & 16 } },
		{ JOURNAL_rename, .rename = { a, b, few == 1, few == 2, new & 1,
					      .unchecked = new & 16 } },
		{ JOURNAL_remove, .remove = { a, few % 4, new & 1 } },
		{ JOURNAL_set_attr,
		  .set_attr = { a, bits, ~few, few, few, few } },
		{ JOURNAL_learn, .learn = { id,
					    { &f, 1 },
					    bits & 2,
					    bits & 4,
					    few == 1,
					    .moving = new & 16 } },
		{ JOURNAL_forget, .forget = { id, { &f.name, 1 }, false } },
		{ JOURNAL_mount,
		  .mount = { path,
			     { "x://", 4 },
			     .options = { &writable, writes && few } } },
		{ JOURNAL_unmount, .unmount = { path, new & 1 } },
		{ JOURNAL_rule, .rule = { text,
					  (bits & 25) | (new & 32),
					  { .pinned = few & 1,
					    .ttl_end_ms = 1,
					    .ttl_delete = true,
					    .quota = few,
					    .write_type = new % 6 } } },
		{ JOURNAL_expire, .expire = { text, 1 } },
		{ JOURNAL_reclaim, .reclaim = { few } },
		{ JOURNAL_commit, .commit = { id,
					      0,
					      { bits & 3, 1, { workers, few } },
					      bits & 4,
					      0,
					      bits % 6 } },
		{ JOURNAL_set_xattr, .set_xattr = { a, { text, text }, few } },
		{ JOURNAL_set_xattr, .set_xattr = { a, acl, few } },
		{ JOURNAL_restage, .restage = { id, { workers, few } } },
		{ JOURNAL_persist,
		  .persist = { { &end, 1 }, { &id, bits & 1 }, { &id, 1 } } },
		{ JOURNAL_moved, .moved = { step,
					    { &text, 1 },
					    { &text, few > 0 },
					    { &a.path, 1 } } },
		{ JOURNAL_settle, .settle = { step } },
		{ JOURNAL_link, .link = { a, b, few } },
		{ JOURNAL_link, .link = { { id }, b, 0 } },
	};
	struct journal_record *r =
		&all[roll(ARRAY_SIZE(all) - (writes ? 0 : NEW_KINDS))];

	t.now_ms += roll(2);
	r->stamp = (struct journal_stamp){ .time_ms = t.now_ms,
					   .client = few % 3,
					   .sequence = ++t.sequence };
	namespace_apply(t.ns, r, &t.res);
}

static void no_record_damages_the_tree(void **)
{
	const char *many = getenv("SEEDS");
	const unsigned seeds = many ? (unsigned)strtoul(many, NULL, 10) : 40;
	struct file_strings strings;
	struct inode_view v;
	struct file_info f;

	for (unsigned seed = 1; seed <= seeds; seed++) {
		dice = seed;
		tree_open(&t, TREE_ARENA);
		for (unsigned i = 1; i <= 2000; i++) {
			apply_any(i > seed % 2 * 200);
			if (namespace_get(t.ns, any_id(), &v) == 0)
				assert_int_equal(namespace_locate(t.ns, &v, &f,
								  &strings),
						 0);
			if (i % 200 == 0)
				namespace_check(t.ns);
		}
		tree_close(&t);
	}
}

static void no_record_persists_a_scratch_entry(void **)
{
	struct backlog_view b;

	write_option = SCRATCH_OPTION;
	for (unsigned seed = 1; seed <= 40; seed++) {
		dice = seed;
		tree_open(&t, TREE_ARENA);
		for (unsigned i = 1; i <= 2000; i++) {
			apply_any(true);
			assert_false(backlog_next(t.ns, BACKLOG_QUEUED, 0, &b));
			if (i % 200 == 0)
				namespace_check(t.ns);
		}
		assert_int_equal(persist_ops_totals(t.ns).made, 0);
		tree_apply(&t,
			   &(struct journal_record){
				   JOURNAL_reset, .reset = { RESET_SCRATCH } },
			   0);
		namespace_check(t.ns);
		tree_close(&t);
	}
	write_option = WRITABLE_OPTION;
}

/* The expected checksum comes from the release before write support, on a
 * little-endian machine.  The images include the results of the commands. */
static void older_records_give_the_same_image(void **)
{
	uint64_t sum = 0;

	for (unsigned seed = 1; seed <= 200; seed++) {
		dice = seed;
		tree_open(&t, TREE_ARENA);
		for (unsigned i = 0; i < 500; i++) {
			apply_any(false);
			sum = sum * 31 + (uint64_t)t.res.code + t.res.n_changes;
		}
		sum += namespace_digest(t.ns);
		tree_close(&t);
	}
	if (__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__)
		assert_int_equal(sum, UINT64_C(0xc50c1a95daf5e10));
}

TEST_MAIN(TEST(no_record_damages_the_tree),
	  TEST(no_record_persists_a_scratch_entry),
	  TEST_OLD_WITH(older_records_give_the_same_image, NULL, NULL))
