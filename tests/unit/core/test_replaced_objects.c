/* Tests the permissions of a file whose object another writer has replaced. */

#include "writing_fixture.h"

#include "core/acl.h"
#include "core/namespace/changes/reset.h"
#include "core/namespace/persist/recover.h"
#include "wire/mount_modes.h"

enum { MOUNT_ID = 50 }; /* the owner and group of what is found */

/* The mode 0644, but the user 9 may not read. */
static const unsigned char denies[] = {
	2, 0, 0, 0, 1, 0, 6,  0, 9, 0, 0, 0, 2, 0, 0,  0, 9, 0, 0, 0, 4, 0,
	4, 0, 9, 0, 0, 0, 16, 0, 4, 0, 9, 0, 0, 0, 32, 0, 4, 0, 9, 0, 0, 0,
};

static schema_str text(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

static void remount(const char *key, const char *value, uint32_t umask)
{
	const struct mount_option o[] = {
		{ text(WRITABLE_OPTION), text("true") },
		{ text(key), text(value) },
	};

	APPLY(0, mount, .path = text("/m"), .uri = text("x://"), .umask = umask,
	      .options = { o, 2 });
}

static struct found object(const char *name, const char *version)
{
	return (struct found){ .name = bytes(name),
			       .mode = S_IFREG | 0644,
			       .uid = MOUNT_ID,
			       .gid = MOUNT_ID,
			       .length = 1,
			       .mtime_ns = 5000000000,
			       .version = bytes(version),
			       .no_owner = true };
}

/* Afterwards, the same answer of the storage must need no record. */
static void learn(struct found f)
{
	APPLY(0, learn, .dir = get("/m").id, .found = { &f, 1 });
	assert_false(namespace_is_news(t.ns, get("/m").id, &f));
	namespace_check(t.ns);
}

static void assert_access(const char *path, uint32_t uid, uint32_t gid,
			  uint32_t mode)
{
	assert_int_equal(get(path).uid, uid);
	assert_int_equal(get(path).gid, gid);
	assert_int_equal(get(path).mode & MODE_BITS, mode);
}

static void make_private(const char *path)
{
	APPLY(0, set_attr, at(path), GIVEN_MODE | GIVEN_UID | GIVEN_GID, 06750,
	      7, 8);
}

enum {
	BY_CREATING = 1,
	BY_CHMOD = 2,
	BY_ACL = 4,
	LINKED = 8,
	BY_SECOND_NAME = 16, /* with LINKED: that object is replaced */
	RENAMED = 32,
	IN_METADATA = 64, /* The first object has stored its permissions. */
	HISTORIES = 128,
};

static void persist_with(unsigned history)
{
	struct persist_op_view s;

	claim_all();
	while (persist_ops_next(t.ns, 0, &s)) {
		const struct persist_op_end end = { s.number, PERSIST_OP_DONE,
						    bytes("1"), bytes("1"),
						    history & IN_METADATA };

		APPLY(0, persist, .ends = { &end, 1 });
	}
	settle();
}

/* Returns the path of the file to replace. */
static const char *play(unsigned history)
{
	const char *path = "/m/g";

	remount("s3.metadata", history & IN_METADATA ? "s3fs" : "none", 0);
	if (history & BY_CREATING)
		write_file(path, 1);
	else
		learn(object("g", "1"));
	if (history & BY_CHMOD)
		make_private(path);
	if (history & BY_ACL)
		set_xattr(path, ACL_ACCESS_NAME,
			  (schema_bytes){ denies, sizeof(denies) }, 0, 0);
	set_xattr(path, "user.checksum", bytes("old"), 0, 0);
	persist_with(history);
	if (history & RENAMED) {
		move(path, "/m/h", 0);
		path = "/m/h";
	}
	if (history & LINKED)
		APPLY(0, link, at(path), at("/m/link"), WRITE_ASYNC_THROUGH);
	persist_with(history);
	return (history & LINKED) && (history & BY_SECOND_NAME) ? "/m/link"
								: path;
}

static void permissions_outlive_the_object(void **state)
{
	for (unsigned history = 0; history < HISTORIES; history++) {
		const char *path = play(history);
		const struct inode_view was = get(path);

		for (const char *version = "234"; *version; version++) {
			const struct inode_view last = get(path);

			learn(object(path + strlen("/m/"), version));
			assert_access(path, was.uid, was.gid, was.mode & 0777);
			assert_int_not_equal(get(path).ino, last.ino);
			assert_int_equal(get(path).mtime_ns, 5000000000);
			assert_null(xattr_of(path, "user.checksum").ptr);
			assert_int_equal(xattr_of(path, ACL_ACCESS_NAME).len,
					 history & BY_ACL ? sizeof(denies) : 0);
			if (history & BY_ACL)
				assert_memory_equal(
					xattr_of(path, ACL_ACCESS_NAME).ptr,
					denies, sizeof(denies));
			assert_int_equal(backlog_of(path), BACKLOG_NONE);
			tree_reopen(&t, TREE_ARENA);
		}
		teardown(state);
		setup(state);
	}
}

/* ---- files that lose their names before the object is found ---- */

static const schema_bytes private_acl = { denies, sizeof(denies) };

static void prepare_private_file(void)
{
	make_private("/m/f");
	set_xattr("/m/f", ACL_ACCESS_NAME, private_acl, 0, 0);
	persist_all();
}

static void assert_private(const char *path)
{
	assert_access(path, 7, 8, 0644);
	assert_int_equal(xattr_of(path, ACL_ACCESS_NAME).len, sizeof(denies));
}

static void assert_public(const char *path)
{
	assert_access(path, MOUNT_ID, MOUNT_ID, 0644);
	assert_null(xattr_of(path, ACL_ACCESS_NAME).ptr);
}

static void end_first_with(struct persist_op_end end)
{
	struct persist_op_view s;

	claim_all();
	assert_true(persist_ops_next(t.ns, 0, &s));
	end.step = s.number;
	APPLY(0, persist, .ends = { &end, 1 });
}

static void end_first_with_conflict(void)
{
	end_first_with((struct persist_op_end){ .result = PERSIST_OP_CONFLICT,
						.version = bytes("2"),
						.mode = S_IFREG,
						.uid = UINT32_MAX,
						.gid = UINT32_MAX,
						.length = 1 });
}

static void recover_file(enum recover_action action)
{
	const uint64_t id = get("/m/f").id;
	const uint32_t step = action;

	APPLY(0, recover, .actions = { &step, 1 }, .ids = { &id, 1 });
	assert_int_equal(tree_id(&t, "/m/f"), 0);
}

static void lose_to_a_mark(void)
{
	const schema_bytes name = bytes("f");
	const uint64_t ino = get("/m/f").ino;
	struct inode_view v;

	APPLY(0, forget, .dir = get("/m").id, .names = { &name, 1 },
	      .uncompared = true);
	assert_int_equal(namespace_get_ino(t.ns, ino, &v), -ESTALE);
}

static void lose_to_a_conflict(void)
{
	APPLY(0, commit, .ino = get("/m/f").ino, .base = get("/m/f").id);
	end_first_with_conflict();
	assert_private("/m/f");
	persist_all();
}

static void lose_to_a_refusal(void)
{
	commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
	end_first_with((struct persist_op_end){ .result = PERSIST_OP_REFUSED,
						.trouble = EEXIST });
	assert_int_equal(tree_id(&t, "/m/f"), 0);
	/* The name is hidden from these listings. */
	tree_learn(&t, "/m", true, true, 0, "f=2", "d/");
	APPLY(0, learn, .dir = get("/m").id, .whole = true);
	persist_all();
}

static void lose_to_a_drop(void)
{
	commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
	recover_file(RECOVER_DROP);
	/* A listing was in progress. */
	APPLY(0, learn, .dir = get("/m").id, .whole = true);
}

static void lose_to_a_keep(void)
{
	commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
	recover_file(RECOVER_KEEP_FILE);
}

static void lose_to_an_uncaching(void)
{
	APPLY(0, remove, at("/m/f"), REMOVE_FILE, true);
}

#define LOSS_TEST(name, lose)                \
	static void name(void **)            \
	{                                    \
		prepare_private_file();      \
		lose();                      \
		namespace_check(t.ns);       \
		tree_reopen(&t, TREE_ARENA); \
		learn(object("f", "2"));     \
		assert_private("/m/f");      \
	}

LOSS_TEST(permissions_outlive_a_mark, lose_to_a_mark)
LOSS_TEST(permissions_outlive_a_conflict, lose_to_a_conflict)
LOSS_TEST(permissions_outlive_a_refusal, lose_to_a_refusal)
LOSS_TEST(permissions_outlive_a_dropped_file, lose_to_a_drop)
LOSS_TEST(permissions_outlive_a_kept_file, lose_to_a_keep)
LOSS_TEST(permissions_outlive_an_uncaching, lose_to_an_uncaching)

/* The ACL is lost, so nobody may have what it has denied to one user. */
static void a_refused_removal_opens_no_file(void **)
{
	prepare_private_file();
	remove_entry("/m/f", REMOVE_FILE, 0);
	end_first_with((struct persist_op_end){ .result = PERSIST_OP_REFUSED,
						.trouble = EACCES });
	settle();
	learn(object("f", "1"));
	assert_access("/m/f", 7, 8, 0600);
}

static void a_dropped_removal_opens_no_file(void **)
{
	prepare_private_file();
	remove_entry("/m/f", REMOVE_FILE, 0);
	end_first_with_conflict();
	settle();
	learn(object("f", "2"));
	assert_access("/m/f", 7, 8, 0600);
}

static void learn_below(const char *dir, const char *name, uint32_t mode)
{
	struct found f = object(name, S_ISDIR(mode) ? "" : "1");

	f.mode = mode;
	APPLY(0, learn, .dir = get(dir).id, .found = { &f, 1 });
	assert_false(namespace_is_news(t.ns, get(dir).id, &f));
	namespace_check(t.ns);
}

static void learn_tree(void)
{
	learn_below("/m", "top", S_IFDIR | 0755);
	learn_below("/m/top", "sub", S_IFDIR | 0755);
	learn_below("/m/top/sub", "f", S_IFREG | 0644);
	APPLY(0, learn, .dir = get("/m/top").id, .whole = true);
	APPLY(0, learn, .dir = get("/m/top/sub").id, .whole = true);
}

static void a_directory_comes_back_closed(void **state)
{
	for (unsigned renames = 0; renames < 2; renames++) {
		learn_tree();
		make_private("/m/top");
		persist_all();
		if (renames)
			move("/m/top", "/m/new", 0);
		else
			remove_entry("/m/top", REMOVE_ALL, 0);
		end_first_with((struct persist_op_end){
			.result = PERSIST_OP_REFUSED, .trouble = EACCES });
		tree_learn(&t, "/m", true, true, 0, "top/");
		settle();
		learn_below("/m", "top", S_IFDIR | 0755);
		assert_access("/m/top", 7, 8, 06750);
		teardown(state);
		setup(state);
	}
}

/* The removals of its directories succeed, but leave them. */
static void a_file_of_a_removed_tree_comes_back_closed(void **)
{
	learn_tree();
	make_private("/m/top/sub");
	make_private("/m/top/sub/f");
	persist_all();
	remove_entry("/m/top/sub/f", REMOVE_FILE, 0);
	remove_entry("/m/top/sub", REMOVE_DIRECTORY, 0);
	remove_entry("/m/top", REMOVE_DIRECTORY, 0);
	end_first_with_conflict();
	persist_all();
	tree_reopen(&t, TREE_ARENA);
	learn_below("/m", "top", S_IFDIR | 0755);
	learn_below("/m/top", "sub", S_IFDIR | 0755);
	learn_below("/m/top/sub", "f", S_IFREG | 0644);
	assert_access("/m/top", MOUNT_ID, MOUNT_ID, 0755);
	assert_access("/m/top/sub", 7, 8, 06750);
	assert_access("/m/top/sub/f", 7, 8, 0750);
}

static void a_listing_without_the_object_ends_them(void **)
{
	prepare_private_file();
	lose_to_a_drop();
	tree_learn(&t, "/m", true, true, 0, "d/");
	learn(object("f", "2"));
	assert_public("/m/f");
}

static void a_stored_file_of_the_name_ends_them(void **)
{
	prepare_private_file();
	lose_to_a_mark();
	write_file("/m/f", 1);
	persist_all();
	remove_entry("/m/f", REMOVE_FILE, 0);
	persist_all();
	learn(object("f", "2"));
	assert_public("/m/f");
}

static void a_reset_ends_them(void **)
{
	prepare_private_file();
	lose_to_a_mark();
	APPLY(0, reset, RESET_ENTRIES);
	namespace_check(t.ns);
	learn(object("f", "2"));
	assert_public("/m/f");
}

static void a_failed_exclusive_creation_passes_nothing(void **)
{
	APPLY(0, create, .at = at("/m/lock"), .mode = S_IFREG | 0666, .uid = 7,
	      .writing = true, .exclusive = true);
	commit_as("/m/lock", 1, WRITE_THROUGH, 0);
	end_first_with_conflict();
	assert_access("/m/lock", 0, 0, 0644);
}

/* The upload has the same bytes, and so the same ETag. */
static void an_object_may_lose_only_its_metadata(void **)
{
	play(BY_CREATING | IN_METADATA);
	learn(object("g", "1"));
	assert_access("/m/g", 7, 8, 0600);
}

/* Another writer has copied the object onto itself with a new mode. */
static void stored_permissions_win_after_a_mark(void **)
{
	const schema_bytes name = bytes("g");
	struct found f = object("g", "1");

	play(BY_CHMOD | IN_METADATA);
	APPLY(0, forget, .dir = get("/m").id, .names = { &name, 1 },
	      .uncompared = true);
	f.mode = S_IFREG | 0600;
	f.no_owner = false;
	learn(f);
	assert_access("/m/g", MOUNT_ID, MOUNT_ID, 0600);
}

static void stored_permissions_outlive_a_mark(void **)
{
	const schema_bytes name = bytes("g");

	play(BY_CHMOD | IN_METADATA);
	APPLY(0, forget, .dir = get("/m").id, .names = { &name, 1 },
	      .uncompared = true);
	learn(object("g", "1"));
	assert_access("/m/g", 7, 8, 0750);
}

/* ---- other entries ---- */

static void older_formats_apply_the_record_as_ever(void **)
{
	tree_finalize(&t, FORMAT_0_7);
	make_private("/m/f");
	persist_all();
	learn(object("f", "2"));
	assert_access("/m/f", MOUNT_ID, MOUNT_ID, 0644);
}

static void the_permissions_of_a_storage_win(void **)
{
	struct found f = object("f", "2");

	make_private("/m/f");
	persist_all();
	f.no_owner = false;
	learn(f);
	assert_access("/m/f", MOUNT_ID, MOUNT_ID, 0644);
}

/* HDFS has no owners of the mount's, but can deny an object to others. */
static void a_private_object_stays_private(void **)
{
	struct found f = object("f", "2");

	prepare_private_file();
	f.mode = S_IFREG | 0600;
	learn(f);
	assert_access("/m/f", 7, 8, 0600);
	assert_null(xattr_of("/m/f", ACL_ACCESS_NAME).ptr);
}

static void a_link_does_not_open_a_file_to_all(void **)
{
	create("/m/l", S_IFLNK | 0777, 0);
	persist_with(0);
	learn(object("l", "2"));
	assert_access("/m/l", MOUNT_ID, MOUNT_ID, 0644);
}

/* The rename finds an object of the same length, but of another version. */
static void a_rename_that_finds_another_object_clears_set_id(void **)
{
	make_private("/m/f");
	persist_all();
	move("/m/f", "/m/g", 0);
	end_first(PERSIST_OP_DONE, "3", "2");
	settle();
	learn(object("g", "3"));
	assert_access("/m/g", 7, 8, 0750);
}

static void other_entries_follow_the_mount(void **)
{
	struct found file = object("f", "2"), dir = object("d", "");

	dir.mode = S_IFDIR | 0755;
	dir.mtime_ns = 0;
	learn(dir);
	write_file("/m/d/new", 1);
	set_xattr("/m/f", "user.a", bytes("1"), 0, 0);
	persist_all();
	remount(DIR_MODE_OPTION, "2775", 027);
	assert_access("/m", 0, 0, 02750);
	dir.mode = S_IFDIR | 0750;
	file.mode = S_IFREG | 0640;
	learn(dir);
	learn(file);
	assert_access("/m/d", MOUNT_ID, MOUNT_ID, 0750);
	assert_access("/m/f", MOUNT_ID, MOUNT_ID, 0640);
}

/* The rename empties the directory, which then gets a marker. */
static void other_changes_set_no_permissions(void **state)
{
	static const char *const paths[] = { "/m/d", "/m/moved", "/m/written",
					     "/m/touched" };

	for (unsigned history = 0; history <= IN_METADATA;
	     history += IN_METADATA) {
		struct found f = object("d", "");

		play(history);
		f.mode = S_IFDIR | 0755;
		f.mtime_ns = 0;
		learn(f);
		tree_learn(&t, "/m/d", true, true, 0, "f=1");
		move("/m/d/f", "/m/moved", 0);
		learn(object("written", "1"));
		commit_as("/m/written", 1, WRITE_ASYNC_THROUGH, 0);
		learn(object("touched", "1"));
		APPLY(0, set_attr, at("/m/touched"), GIVEN_TIME, .mtime_ns = 9);
		persist_with(0);
		for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
			f = object(paths[i] + strlen("/m/"),
				   history ? "2" : "1");
			f.mode = (get(paths[i]).mode & S_IFMT) | 0770;
			f.gid = 60;
			learn(f);
			assert_access(paths[i], MOUNT_ID, 60, 0770);
		}
		teardown(state);
		setup(state);
	}
}

TEST_MAIN(TEST_WITH(permissions_outlive_the_object),
	  TEST_WITH(permissions_outlive_a_mark),
	  TEST_WITH(permissions_outlive_a_conflict),
	  TEST_WITH(permissions_outlive_a_refusal),
	  TEST_WITH(permissions_outlive_a_dropped_file),
	  TEST_WITH(permissions_outlive_a_kept_file),
	  TEST_WITH(permissions_outlive_an_uncaching),
	  TEST_WITH(a_refused_removal_opens_no_file),
	  TEST_WITH(a_dropped_removal_opens_no_file),
	  TEST_WITH(a_directory_comes_back_closed),
	  TEST_WITH(a_file_of_a_removed_tree_comes_back_closed),
	  TEST_WITH(a_listing_without_the_object_ends_them),
	  TEST_WITH(a_stored_file_of_the_name_ends_them),
	  TEST_WITH(a_reset_ends_them),
	  TEST_WITH(a_failed_exclusive_creation_passes_nothing),
	  TEST_WITH(an_object_may_lose_only_its_metadata),
	  TEST_WITH(stored_permissions_win_after_a_mark),
	  TEST_WITH(stored_permissions_outlive_a_mark),
	  TEST_WITH(other_changes_set_no_permissions),
	  TEST_OLD(older_formats_apply_the_record_as_ever),
	  TEST_WITH(the_permissions_of_a_storage_win),
	  TEST_WITH(a_private_object_stays_private),
	  TEST_WITH(a_link_does_not_open_a_file_to_all),
	  TEST_WITH(a_rename_that_finds_another_object_clears_set_id),
	  TEST_WITH(other_entries_follow_the_mount))
