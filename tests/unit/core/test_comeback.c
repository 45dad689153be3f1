/* Tests that no account gains a right to an object that leaves the cache, stays
 * in the storage, and comes back. */

#include "writing_fixture.h"

#include "core/namespace/persist/recover.h"

enum { OWNER = 7, GROUP = 8, PATH_SIZE = 2048 };

/* The owner of the mount.  Its group is 0. */
static uint32_t mount_uid;

static void remount_for(uint32_t uid)
{
	const struct mount_option o = {
		{ WRITABLE_OPTION, strlen(WRITABLE_OPTION) }, { "true", 4 }
	};

	mount_uid = uid;
	APPLY(0, mount, .path = { "/m", 2 }, .uri = { "x://", 4 }, .uid = uid,
	      .options = { &o, 1 });
}

/* The storage reports each name of a path below /m, without permissions. */
static void find(const char *path)
{
	char dir[PATH_SIZE];

	for (const char *at = path + 3, *end; *at; at = end + !!*end) {
		struct found f = { .uid = mount_uid, .no_owner = true };

		end = strchrnul(at, '/');
		f.name = (schema_bytes){ at, (size_t)(end - at) };
		f.mode = *end ? S_IFDIR | 0755 : S_IFREG | 0644;
		f.version = bytes(*end ? "" : "old");
		f.length = !*end;
		snprintf(dir, sizeof(dir), "%.*s", (int)(at - path - 1), path);
		APPLY(0, learn, .dir = get(dir).id, .found = { &f, 1 });
		assert_false(namespace_is_news(t.ns, get(dir).id, &f));
	}
	namespace_check(t.ns);
}

static void list_whole(const char *dir)
{
	APPLY(0, learn, .dir = get(dir).id, .whole = true);
}

static void set_access(const char *path, uint32_t uid, uint32_t mode)
{
	APPLY(0, set_attr, at(path), GIVEN_MODE | GIVEN_UID | GIVEN_GID, mode,
	      uid, GROUP);
}

static void store_private(const char *path)
{
	find(path);
	set_access(path, OWNER, 0600);
	persist_all();
}

static void write_public(const char *path)
{
	write_file(path, 1);
	set_access(path, OWNER, 0644);
}

/* Whether an account can read the file, or could allow itself to. */
static bool may_read(const char *path, uint32_t uid, uint32_t gid)
{
	char part[PATH_SIZE];

	for (const char *end = path; *end;) {
		struct inode_view v;

		end = strchrnul(end + 1, '/');
		snprintf(part, sizeof(part), "%.*s", (int)(end - path), path);
		v = get(part);
		if (v.uid != uid &&
		    !(v.mode >> (v.gid == gid ? 3 : 0) & (*end ? 1 : 4)))
			return false;
	}
	return true;
}

static void assert_back_private(const char *path)
{
	tree_reopen(&t, TREE_ARENA);
	find(path);
	assert_false(may_read(path, 9, 0));
	assert_false(may_read(path, 9, GROUP));
	assert_false(may_read(path, 9, 9));
	assert_true(!mount_uid || mount_uid == OWNER ||
		    !may_read(path, mount_uid, 0));
}

static void end_first_with(struct persist_op_end end)
{
	struct persist_op_view s;

	assert_true(persist_ops_next(t.ns, 0, &s));
	end.step = s.number;
	APPLY(0, persist, .ends = { &end, 1 });
}

enum ending { REFUSED, DROPPED, UNDONE, FAILURES };

static void fail_first(enum ending how)
{
	const uint32_t action = RECOVER_UNDO;
	struct persist_op_view s;

	assert_true(persist_ops_next(t.ns, 0, &s));
	if (how == UNDONE)
		APPLY(0, recover, .actions = { &action, 1 },
		      .ids = { &s.number, 1 },
		      .made = persist_ops_totals(t.ns).made,
		      .applied = UINT64_MAX);
	else if (how == DROPPED)
		end_first(s.kind == PERSIST_OP_MOVE ? PERSIST_OP_ABANDONED
						    : PERSIST_OP_CONFLICT,
			  "", "");
	else
		end_first_with((struct persist_op_end){
			.result = PERSIST_OP_REFUSED, .trouble = EACCES });
}

static void drop_file(const char *path)
{
	const uint32_t action = RECOVER_DROP;
	const uint64_t id = get(path).id;

	APPLY(0, recover, .actions = { &action, 1 }, .ids = { &id, 1 });
}

static void start_over(void **state)
{
	teardown(state);
	setup(state);
	mount_uid = 0;
}

/* ---- whole trees ---- */

enum {
	RENAMES = 1,
	PRIVATE_DIR = 2, /* around a public file */
	NEW_BEFORE = 4,  /* The directories are created again, before ... */
	NEW_AFTER = 8,   /* ... or after the failure. */
	NEW_LEAVES = 16, /* The new ones are removed at once. */
	OWNED_MOUNT = 32,
	HISTORIES = 64,
};

static void create_dirs(void)
{
	if (tree_id(&t, "/m/top"))
		return;
	create("/m/top", S_IFDIR | 0755, 0);
	create("/m/top/sub", S_IFDIR | 0755, 0);
}

static void play_tree(unsigned history, enum ending how)
{
	remount_for(history & OWNED_MOUNT ? 50 : 0);
	find("/m/top/sub/f");
	set_access(history & PRIVATE_DIR ? "/m/top/sub" : "/m/top/sub/f", OWNER,
		   0700);
	persist_all();
	if (history & RENAMES)
		move("/m/top", "/m/new", 0);
	else
		remove_entry("/m/top", REMOVE_ALL, 0);
	if (history & NEW_BEFORE)
		create_dirs();
	fail_first(how);
	if (history & NEW_AFTER)
		create_dirs();
	if ((history & NEW_LEAVES) && tree_id(&t, "/m/top") &&
	    !persist_ops_may_be_stored(t.ns, get("/m/top").id))
		remove_entry("/m/top", REMOVE_ALL, 0);
	persist_all();
}

static void the_entries_of_a_tree_come_back_private(void **state)
{
	for (unsigned history = 0; history < HISTORIES; history++)
		for (enum ending how = 0; how < FAILURES; how++) {
			play_tree(history, how);
			assert_back_private("/m/top/sub/f");
			start_over(state);
		}
}

static void a_listing_passes_the_bound_down(void **)
{
	play_tree(0, REFUSED);
	find("/m/top/sub/");
	list_whole("/m/top");
	move("/m/top/sub", "/m/out", 0);
	persist_all();
	assert_back_private("/m/out/f");
}

static void a_moved_directory_keeps_its_bound(void **)
{
	play_tree(0, REFUSED);
	find("/m/top/sub/");
	move("/m/top/sub", "/m/out", 0);
	persist_all();
	assert_back_private("/m/out/f");
}

static void later_objects_follow_the_mount_again(void **)
{
	play_tree(0, REFUSED);
	find("/m/top/sub/f");
	find("/m/beside");
	list_whole("/m/top");
	list_whole("/m/top/sub");
	find("/m/top/sub/later");
	assert_int_equal(get("/m/beside").mode, S_IFREG | 0644);
	assert_int_equal(get("/m/top/sub/later").mode, S_IFREG | 0644);
	assert_back_private("/m/top/sub/f");
}

static void a_public_tree_comes_back_public(void **)
{
	store_private("/m/beside");
	find("/m/other/f");
	set_access("/m/other/f", OWNER, 0644);
	persist_all();
	remove_entry("/m/other", REMOVE_ALL, 0);
	fail_first(REFUSED);
	settle();
	find("/m/other/f");
	assert_true(may_read("/m/other/f", 9, 9));
}

static void a_job_keeps_its_own_files(void **)
{
	remount_for(OWNER);
	store_private("/m/top/f");
	remove_entry("/m/top", REMOVE_ALL, 0);
	fail_first(DROPPED);
	settle();
	assert_back_private("/m/top/f");
	assert_int_equal(get("/m/top/f").uid, OWNER);
	mount_uid = 0;
}

static void a_chmod_after_the_rename_counts(void **)
{
	find("/m/top/f");
	find("/m/g");
	move("/m/top", "/m/new", 0);
	move("/m/g", "/m/h", 0);
	set_access("/m/new/f", OWNER, 0600);
	set_access("/m/h", OWNER, 0600);
	fail_first(REFUSED);
	fail_first(REFUSED);
	persist_all();
	assert_back_private("/m/top/f");
	assert_back_private("/m/g");
}

/* Nothing has recorded what was below the directory. */
static void a_tree_of_an_older_format_is_closed(void **)
{
	tree_finalize(&t, FORMAT_0_9);
	store_private("/m/top/f");
	remove_entry("/m/top", REMOVE_ALL, 0);
	tree_finalize(&t, FORMAT_0_10);
	fail_first(REFUSED);
	settle();
	assert_back_private("/m/top/f");
}

/* The owner of a directory need not own its entries. */
static void an_older_tree_does_not_go_to_its_owner(void **)
{
	tree_finalize(&t, FORMAT_0_9);
	remount_for(50);
	store_private("/m/top/f");
	tree_finalize(&t, FORMAT_0_10);
	remove_entry("/m/top", REMOVE_ALL, 0);
	fail_first(REFUSED);
	settle();
	assert_back_private("/m/top/f");
	mount_uid = 0;
}

/* ---- single files ---- */

static void a_long_path_comes_back_private(void **)
{
	char path[PATH_SIZE] = "/m";
	size_t len = strlen(path);

	for (int depth = 0; depth < 6; depth++)
		len += (size_t)sprintf(path + len, "/%0250d", depth);
	store_private(path);
	remove_entry(path, REMOVE_FILE, 0);
	for (char *end; (end = strrchr(path, '/')) > path + 2;) {
		*end = '\0';
		list_whole(path);
		remove_entry(path, REMOVE_DIRECTORY, 0);
	}
	for (size_t i = 0; i < len; i++)
		path[i] = path[i] ? path[i] : '/';
	fail_first(DROPPED);
	persist_all();
	assert_back_private(path);
}

static void a_new_directory_does_not_expose_a_file(void **)
{
	find("/m/top/f");
	list_whole("/m/top");
	set_access("/m/top", OWNER, 0700);
	persist_all();
	remove_entry("/m/top/f", REMOVE_FILE, 0);
	remove_entry("/m/top", REMOVE_DIRECTORY, 0);
	create("/m/top", S_IFDIR | 0755, 0);
	claim_all();
	fail_first(DROPPED);
	persist_all();
	assert_back_private("/m/top/f");
}

static void a_later_rename_takes_the_permissions_along(void **)
{
	store_private("/m/top/f");
	remove_entry("/m/top/f", REMOVE_FILE, 0);
	move("/m/top", "/m/new", 0);
	fail_first(REFUSED);
	persist_all();
	assert_back_private("/m/new/f");
}

static void a_new_file_does_not_open_the_old_one(void **state)
{
	for (unsigned history = 0; history < 4; history++) {
		store_private("/m/f");
		remove_entry("/m/f", REMOVE_FILE, 0);
		if (history & 1)
			write_public("/m/f");
		fail_first(REFUSED);
		if (!(history & 1))
			write_public("/m/f");
		settle();
		list_whole("/m");
		if (history & 2) {
			remove_entry("/m/f", REMOVE_FILE, 0);
		} else {
			claim_all();
			end_first_with((struct persist_op_end){
				.result = PERSIST_OP_REFUSED,
				.trouble = EEXIST });
		}
		settle();
		assert_back_private("/m/f");
		start_over(state);
	}
}

static void a_failed_rename_does_not_open_its_target(void **state)
{
	for (enum ending how = 0; how < FAILURES; how += UNDONE) {
		store_private("/m/f");
		write_public("/m/g");
		persist_all();
		move("/m/g", "/m/f", 0);
		fail_first(how);
		settle();
		assert_back_private("/m/f");
		start_over(state);
	}
}

static void a_lost_file_does_not_open_its_target(void **)
{
	store_private("/m/f");
	write_public("/m/tmp");
	move("/m/tmp", "/m/f", 0);
	list_whole("/m");
	drop_file("/m/f");
	assert_back_private("/m/f");
}

static void a_stored_file_ends_those_of_its_target(void **)
{
	store_private("/m/f");
	write_public("/m/tmp");
	move("/m/tmp", "/m/f", 0);
	persist_all();
	find("/m/f");
	assert_true(may_read("/m/f", 9, 9));
}

static void that_also_holds_in_a_renamed_directory(void **)
{
	store_private("/m/top/f");
	write_public("/m/tmp");
	persist_all();
	move("/m/tmp", "/m/top/f", 0);
	move("/m/top", "/m/new", 0);
	persist_all();
	find("/m/new/f");
	assert_true(may_read("/m/new/f", 9, 9));
}

static void a_first_rename_does_not_open_a_second_target(void **)
{
	store_private("/m/f");
	write_public("/m/tmp");
	persist_all();
	move("/m/tmp", "/m/g", 0);
	move("/m/g", "/m/f", 0);
	end_first_with((struct persist_op_end){ .version = bytes("new") });
	fail_first(REFUSED);
	settle();
	assert_back_private("/m/f");
}

static void a_spared_object_stays_private(void **)
{
	store_private("/m/top/f");
	remove_entry("/m/top", REMOVE_ALL, 0);
	create("/m/top", S_IFDIR | 0755, 0);
	write_public("/m/top/f");
	claim_all();
	end_first_with((struct persist_op_end){
		.was = bytes("old"), .heir = persist_ops_totals(t.ns).made });
	end_first(PERSIST_OP_DONE, "", "");
	end_first(PERSIST_OP_ABANDONED, "", "");
	settle();
	drop_file("/m/top/f");
	assert_back_private("/m/top/f");
}

static void a_conflict_name_stays_private(void **)
{
	const schema_bytes name = bytes("f"), aside = bytes("f.conflict-1");

	store_private("/m/top/f");
	move("/m/top", "/m/new", 0);
	APPLY(0, moved, .step = persist_ops_totals(t.ns).made,
	      .collided = { &name, 1 }, .asides = { &aside, 1 });
	persist_all();
	assert_back_private("/m/new/f.conflict-1");
	assert_int_equal(get("/m/new/f.conflict-1").uid, OWNER);
}

static void a_file_outlives_a_directory_of_its_name(void **)
{
	store_private("/m/f");
	find("/m/f/");
	list_whole("/m");
	assert_back_private("/m/f");
}

TEST_MAIN(TEST_WITH(the_entries_of_a_tree_come_back_private),
	  TEST_WITH(a_listing_passes_the_bound_down),
	  TEST_WITH(a_moved_directory_keeps_its_bound),
	  TEST_WITH(later_objects_follow_the_mount_again),
	  TEST_WITH(a_public_tree_comes_back_public),
	  TEST_WITH(a_job_keeps_its_own_files),
	  TEST_WITH(a_chmod_after_the_rename_counts),
	  TEST_OLD(a_tree_of_an_older_format_is_closed),
	  TEST_OLD(an_older_tree_does_not_go_to_its_owner),
	  TEST_WITH(a_long_path_comes_back_private),
	  TEST_WITH(a_new_directory_does_not_expose_a_file),
	  TEST_WITH(a_later_rename_takes_the_permissions_along),
	  TEST_WITH(a_new_file_does_not_open_the_old_one),
	  TEST_WITH(a_failed_rename_does_not_open_its_target),
	  TEST_WITH(a_lost_file_does_not_open_its_target),
	  TEST_WITH(a_stored_file_ends_those_of_its_target),
	  TEST_WITH(that_also_holds_in_a_renamed_directory),
	  TEST_WITH(a_first_rename_does_not_open_a_second_target),
	  TEST_WITH(a_spared_object_stays_private),
	  TEST_WITH(a_conflict_name_stays_private),
	  TEST_WITH(a_file_outlives_a_directory_of_its_name))
