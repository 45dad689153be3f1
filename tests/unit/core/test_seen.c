/*
 * Implied conditions (core/namespace/conditions/seen.h).
 *
 * Random programs run against a model of an object store that changes versions
 * when it copies.  Alone, each operation must have a condition that holds
 * exactly.  Beside a second writer, no object may be destroyed that the
 * namespace has not seen.  SEED=n runs a single seed, and SEEDS=n that many.
 */

#include "writing_fixture.h"

#include <stdlib.h>

#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/conditions/seen.h"
#include "storage_model.h"

enum { SEEDS = 150, ACTIONS = 150, FOREIGN = 1 << 20 };

static struct objects storage;
static struct {
	unsigned seed, dirs;
	uint64_t drafts, state;
	/* The contents that the second writer has stored, and must stay. */
	bool unseen[ACTIONS];
	unsigned foreign;
	/* By each content of the program: whether the second writer has
	 * overwritten it, and the file whose last version it is. */
	bool overwritten[ACTIONS + 1];
	uint64_t ino_of[ACTIONS + 1];
	bool has_rival;
} m;

static const char *const names[] = { "a", "b", "c", "d/a", "d/b", "e/a" };

static unsigned rnd(unsigned n)
{
	m.state = m.state * 6364136223846793005U + 1442695040888963407U;
	return (unsigned)(m.state >> 33) % n;
}

static int try_record(const struct journal_record *r)
{
	struct journal_record stamped = *r;

	stamped.stamp.time_ms = ++t.now_ms;
	namespace_apply(t.ns, &stamped, &t.res);
	return t.res.code;
}

#define TRY(name, ...)                                               \
	try_record(&(struct journal_record){ .type = JOURNAL_##name, \
					     .name = { __VA_ARGS__ } })

static const char *mounted(const char *path, char buf[MODEL_PATH])
{
	path_join(buf, "/m", path);
	return buf;
}

static const char *text_of(schema_bytes b, char buf[MODEL_PATH])
{
	snprintf(buf, MODEL_PATH, "%.*s", (int)b.len, (const char *)b.ptr);
	return buf;
}

static int setup_seen(void **)
{
	tree_open(&t, TREE_ARENA);
	APPLY(0, finalize_0_10);
	mount_at("/m", true, 0);
	tree_learn(&t, "/m", true, true, 0, "f=1", "g=2");
	return 0;
}

/* ---- the storage ---- */

static void report_moved(uint64_t step, const char *below, const char *was,
			 const char *version)
{
	const schema_bytes b[] = { bytes(below), bytes(was), bytes(version) };

	APPLY(0, moved, step, { &b[0], 1 }, { &b[1], 1 }, { &b[2], 1 });
}

static bool has_version(const struct object *o, schema_bytes version)
{
	return version.len == strlen(o->version) &&
	       !memcmp(version.ptr, o->version, version.len);
}

/* Returns the object that fails the operation's condition, or NULL. */
static struct object *check_condition(const struct persist_op_view *op)
{
	char path[MODEL_PATH];
	struct object *o = objects_find(
		&storage,
		text_of(op->kind == PERSIST_OP_MOVE ? op->to : op->path, path));
	struct persist_op_condition c;
	uint64_t tag;

	if (!S_ISREG(op->mode) || op->kind == PERSIST_OP_ATTRS)
		return NULL;
	if (!persist_ops_seen(t.ns, op, &c) &&
	    !persist_ops_condition(t.ns, op, &c, &tag)) {
		/* Only a name that is unique to the file needs none. */
		assert_true(strstr(path, CONFLICT_INFIX) || m.has_rival);
		return NULL;
	}
	if (!m.has_rival && c.implied)
		assert_int_equal(c.kind,
				 o ? REQUIRES_VERSION : REQUIRES_ABSENT);
	if (!o || (c.kind == REQUIRES_VERSION && has_version(o, c.version)) ||
	    (o->content < FOREIGN && !c.implied))
		return NULL;
	assert_true(m.has_rival);
	return o;
}

static void end_with_conflict(const struct persist_op_view *op,
			      const struct object *o)
{
	const uint64_t before = conflicts_count(t.ns);
	const struct persist_op_end end = { .step = op->number,
					    .result = PERSIST_OP_CONFLICT,
					    .version = bytes(o->version),
					    .mode = o->mode,
					    .length = 1 };
	const bool removes = op->kind == PERSIST_OP_DELETE;

	APPLY(0, persist, .ends = { &end, 1 });
	if (!removes && conflicts_count(t.ns) > before && o->content >= FOREIGN)
		m.unseen[o->content - FOREIGN] = false;
}

static void execute(const struct persist_op_view *op)
{
	const struct object *theirs = check_condition(op);
	struct outcome out = { PERSIST_OP_DONE };
	struct persist_op_end end = { .step = op->number };

	if (theirs) {
		end_with_conflict(op, theirs);
		return;
	}
	if (!(op->kind == PERSIST_OP_DELETE && S_ISDIR(op->mode)) &&
	    !storage_execute(&storage, op, &out, report_moved))
		return;
	end.result = out.result;
	end.version = bytes(out.version);
	end.was = bytes(out.was);
	APPLY(0, persist, .ends = { &end, 1 });
}

static bool work(void)
{
	struct persist_op_view op;

	if (!persist_ops_next(t.ns, 0, &op))
		return false;
	execute(&op);
	return true;
}

static void check_unseen_objects(void)
{
	bool found[ACTIONS] = { 0 };

	for (size_t i = 0; i < storage.n; i++)
		if (storage.at[i].content >= FOREIGN)
			found[storage.at[i].content - FOREIGN] = true;
	for (unsigned i = 0; i < m.foreign; i++)
		if (m.unseen[i] && !found[i])
			fail_msg("seed %u has destroyed object %u", m.seed, i);
}

/* Each remaining file of the program is stored under its name, which may be a
 * conflict name. */
static void check_own_files(void)
{
	char path[MODEL_PATH];
	const struct object *o;
	struct inode_view v;

	for (uint64_t i = 1; i <= m.drafts; i++) {
		if (m.overwritten[i] ||
		    namespace_get_ino(t.ns, m.ino_of[i], &v))
			continue;
		assert_true(namespace_ufs_path(t.ns, v.id, path, sizeof(path)) >
			    0);
		o = objects_find(&storage, path);
		if (!o || o->content != i)
			fail_msg("seed %u has not stored %s", m.seed, path);
	}
}

/* ---- the programs ---- */

static const char *any_name(char buf[MODEL_PATH])
{
	return mounted(names[rnd(ARRAY_SIZE(names))], buf);
}

static void do_write(void)
{
	static const uint32_t workers[] = { 3 };
	char path[MODEL_PATH];

	(void)TRY(create, .at = at(any_name(path)), .mode = S_IFREG | 0644);
	for (uint64_t i = 1; i <= m.drafts; i++)
		if (m.ino_of[i] == get(path).file_ino)
			m.ino_of[i] = 0;
	m.ino_of[++m.drafts] = get(path).file_ino;
	APPLY(0, commit, .ino = get(path).file_ino,
	      .staged = { m.drafts, 1, { workers, 1 } },
	      .length = length_of(m.drafts));
}

static void do_rename(void)
{
	char from[MODEL_PATH], to[MODEL_PATH];

	(void)TRY(rename, at(any_name(from)), at(any_name(to)),
		  .exchange = rnd(5) == 0);
}

static void do_remove(void)
{
	char path[MODEL_PATH];

	(void)TRY(remove, at(any_name(path)), REMOVE_FILE);
}

static void do_link(void)
{
	char from[MODEL_PATH], to[MODEL_PATH];

	if (!m.has_rival)
		(void)TRY(link, at(any_name(from)), at(any_name(to)));
}

/* Empties d and makes it anew, or rotates d to e. */
static void do_directory(void)
{
	char old[MODEL_PATH];

	if (rnd(2)) {
		(void)TRY(remove, at("/m/d/a"), REMOVE_FILE);
		(void)TRY(remove, at("/m/d/b"), REMOVE_FILE);
		if (TRY(remove, at("/m/d"), REMOVE_DIRECTORY))
			return;
	} else {
		snprintf(old, sizeof(old), "/m/old%u", m.dirs++);
		move(m.has_rival ? "/m/d" : "/m/e", old, 0);
		if (!m.has_rival)
			move("/m/d", "/m/e", 0);
	}
	create("/m/d", S_IFDIR | 0755, 0);
}

static void do_rival(void)
{
	const char *path = names[rnd(ARRAY_SIZE(names))];
	const struct object *o = objects_find(&storage, path);
	struct persist_op_view op;

	/* The model cannot copy a file twice. */
	if (!m.has_rival || (persist_ops_next(t.ns, 0, &op) &&
			     op.kind == PERSIST_OP_MOVE && S_ISDIR(op.mode)))
		return;
	if (o && o->content >= FOREIGN)
		m.unseen[o->content - FOREIGN] = false;
	else if (o)
		m.overwritten[o->content] = true;
	m.unseen[m.foreign] = true;
	storage_put(&storage, path, S_IFREG, FOREIGN + m.foreign++);
}

static void do_work(void)
{
	(void)work();
}

static void do_abandon(void)
{
	struct persist_op_view op;

	if (persist_ops_next(t.ns, 0, &op) && op.kind == PERSIST_OP_PUT &&
	    !op.to.len && !m.has_rival && S_ISREG(op.mode) &&
	    namespace_get_ino(t.ns, op.ino, &(struct inode_view){ 0 }))
		end_first(PERSIST_OP_ABANDONED, "", "");
}

static void run(unsigned seed, bool has_rival)
{
	static void (*const acts[])(void) = {
		do_write,  do_write,     do_write, do_rename,  do_rename,
		do_rename, do_remove,    do_link,  do_rival,   claim_all,
		claim_all, do_directory, settle,   do_abandon,
	};
	struct backlog_view b;

	teardown(NULL);
	setup_seen(NULL);
	memset(&m, 0, sizeof(m));
	m.state = m.seed = seed;
	m.has_rival = has_rival;
	storage.n = 0;
	storage.flat = true;
	create("/m/d", S_IFDIR | 0755, 0);
	create("/m/e", S_IFDIR | 0755, 0);
	for (unsigned i = 0; i < ACTIONS; i++) {
		const unsigned what = rnd(ARRAY_SIZE(acts) + 4 + seed % 3 * 12);

		(what < ARRAY_SIZE(acts) ? acts[what] : do_work)();
		check_unseen_objects();
	}
	namespace_check(t.ns);
	for (unsigned i = 0;
	     work() || backlog_next(t.ns, BACKLOG_QUEUED, 0, &b); i++) {
		assert_true(i < 20 * ACTIONS);
		claim_all();
		check_unseen_objects();
	}
	if (has_rival)
		check_own_files();
	else
		assert_int_equal(conflicts_count(t.ns), 0);
}

static void run_seeds(bool has_rival)
{
	const char *one = getenv("SEED"), *many = getenv("SEEDS");
	const unsigned first = one ? (unsigned)strtoul(one, NULL, 10) : 1;
	const unsigned n = many ? (unsigned)strtoul(many, NULL, 10) : SEEDS;

	for (unsigned seed = first; seed < first + (one ? 1 : n); seed++) {
		if (many)
			print_message("seed %u\n", seed);
		run(seed, has_rival);
	}
}

static void a_lone_writer_meets_each_condition(void **)
{
	run_seeds(false);
}

static void no_unseen_object_is_destroyed(void **)
{
	run_seeds(true);
}

/* ---- single cases ---- */

/* Describes the implied condition of the last operation. */
static const char *last_condition(void)
{
	static char text[MODEL_PATH];
	struct persist_op_condition c;
	struct persist_op_view op;

	claim_all();
	assert_true(persist_ops_get(t.ns, persist_ops_totals(t.ns).made, &op));
	if (!persist_ops_seen(t.ns, &op, &c))
		return "none";
	if (seen_is_symlink_version(c.version))
		return "link";
	return c.kind == REQUIRES_ABSENT ? "absent" : text_of(c.version, text);
}

static void a_new_file_inherits_a_pending_removal(void **)
{
	remove_entry("/m/f", REMOVE_FILE, 0);
	assert_string_equal(last_condition(), "1");
	write_file("/m/f", 1);
	assert_string_equal(last_condition(), "1");
	end_first(PERSIST_OP_DONE, "", "");
	assert_string_equal(last_condition(), "absent");
}

static void a_link_is_expected_afterwards(void **)
{
	remove_entry("/m/f", REMOVE_FILE, 0);
	create("/m/f", S_IFLNK | 0777, 0);
	assert_string_equal(last_condition(), "1");
	end_first(PERSIST_OP_DONE, "", "");
	end_first(PERSIST_OP_DONE, "5", "");
	move("/m/f", "/m/g", 0);
	assert_string_equal(last_condition(), "2");
	remove_entry("/m/g", REMOVE_FILE, 0);
	end_first(PERSIST_OP_DONE, "6", "5");
	assert_string_equal(last_condition(), "link");
	write_file("/m/g", 1);
	assert_string_equal(last_condition(), "link");
	end_first(PERSIST_OP_DONE, "", "");
	assert_string_equal(last_condition(), "absent");
}

/* The repeated move finds no source, and so reports no version. */
static void a_link_is_expected_after_a_lost_reply(void **)
{
	create("/m/l", S_IFLNK | 0777, 0);
	claim_all();
	end_first(PERSIST_OP_DONE, "5", "");
	move("/m/l", "/m/g", 0);
	remove_entry("/m/g", REMOVE_FILE, 0);
	end_first(PERSIST_OP_DONE, "", "");
	assert_string_equal(last_condition(), "link");
}

static void an_abandoned_link_may_have_arrived(void **)
{
	struct persist_op_end end = { .result = PERSIST_OP_ABANDONED,
				      .mode = S_IFLNK };
	struct persist_op_condition c;
	struct persist_op_view op;

	create("/m/l", S_IFLNK | 0777, 0);
	move("/m/l", "/m/g", 0);
	claim_all();
	end.step = persist_ops_totals(t.ns).made;
	move("/m/f", "/m/g", 0);
	APPLY(0, persist, .ends = { &end, 1 });
	assert_string_equal(last_condition(), "2");
	assert_true(persist_ops_get(t.ns, persist_ops_totals(t.ns).made, &op));
	assert_true(persist_ops_seen(t.ns, &op, &c) && c.unsure);
}

static void a_moved_link_gets_a_conflict_name(void **)
{
	const struct object theirs = { .version = "9", .mode = S_IFREG };
	struct persist_op_view op;
	char path[MODEL_PATH];

	create("/m/l", S_IFLNK | 0777, 0);
	assert_string_equal(last_condition(), "absent");
	end_first(PERSIST_OP_DONE, "5", "");
	move("/m/l", "/m/n", 0);
	assert_true(persist_ops_next(t.ns, 0, &op));
	end_with_conflict(&op, &theirs);
	assert_true(persist_ops_next(t.ns, 0, &op));
	assert_non_null(strstr(text_of(op.to, path), "n" CONFLICT_INFIX));
	assert_string_equal(text_of(op.target, path), "t");
	/* The other file does not get the link's permissions. */
	assert_int_equal(get("/m/n").mode & (S_IFMT | 0002), S_IFREG);
	namespace_check(t.ns);
}

/* The abandoned exclusive put cancels the second delete, but not the first. */
static void a_cancelled_delete_hides_no_earlier_one(void **)
{
	struct persist_op_end put = { .result = PERSIST_OP_ABANDONED };

	remove_entry("/m/f", REMOVE_FILE, 0);
	APPLY(0, create, .at = at("/m/f"), .mode = S_IFREG | 0644,
	      .exclusive = true);
	claim_all();
	put.step = persist_ops_totals(t.ns).made;
	remove_entry("/m/f", REMOVE_FILE, 0);
	APPLY(0, persist, .ends = { &put, 1 });
	assert_string_equal(pending_ops(), "delete f; ");
	write_file("/m/f", 1);
	assert_string_equal(last_condition(), "1");
}

static void an_overtaken_delete_decides_nothing(void **)
{
	struct persist_op_end put = { .version = bytes("2") };

	remove_entry("/m/f", REMOVE_FILE, 0);
	write_file("/m/f", 1);
	claim_all();
	put.step = persist_ops_totals(t.ns).made;
	commit_as("/m/f", 2, WRITE_ASYNC_THROUGH, 0);
	APPLY(0, persist, .ends = { &put, 1 });
	end_first(PERSIST_OP_DONE, "", "");
	assert_string_equal(last_condition(), "2");
}

/* Each attempt at the move copies the files again. */
static void a_file_follows_a_repeated_copy(void **)
{
	static const uint32_t workers[] = { 3 };
	struct persist_op_condition c;
	struct persist_op_view op;
	char text[MODEL_PATH];
	uint64_t tag;

	tree_learn(&t, "/m", false, false, 0, "d/");
	tree_learn(&t, "/m/d", true, true, 0, "a=3", "b=3");
	move("/m/d", "/m/e", 0);
	report_moved(1, "a", "3", "4");
	report_moved(1, "b", "3", "4");
	APPLY(0, commit, .ino = get("/m/e/b").ino, .base = get("/m/e/b").id,
	      .staged = { 9, 1, { workers, 1 } }, .length = 2);
	report_moved(1, "a", "3", "5");
	report_moved(1, "b", "3", "5");
	end_first(PERSIST_OP_DONE, "", "");
	claim_all();
	assert_true(persist_ops_next(t.ns, 0, &op));
	assert_true(persist_ops_condition(t.ns, &op, &c, &tag));
	assert_string_equal(text_of(c.version, text), "5");
	commit_as("/m/e/a", 1, WRITE_ASYNC_THROUGH, 0);
	assert_string_equal(last_condition(), "5");
}

/* The reply of the move is lost, so its retry cannot tell what it has moved. */
static void an_abandoned_put_keeps_an_earlier_doubt(void **)
{
	const struct persist_op_end put = { .step = 3,
					    .result = PERSIST_OP_ABANDONED,
					    .mode = S_IFREG };
	struct persist_op_condition c;
	struct persist_op_view op;

	move("/m/f", "/m/g", 0);
	remove_entry("/m/g", REMOVE_FILE, 0);
	write_file("/m/g", 9);
	claim_all();
	end_first(PERSIST_OP_DONE, "5", "");
	APPLY(0, persist, .ends = { &put, 1 });
	assert_true(persist_ops_next(t.ns, 0, &op));
	assert_true(persist_ops_seen(t.ns, &op, &c) && c.unsure);
	assert_int_equal(c.length, 1);
}

static void a_vanished_source_leaves_the_target(void **)
{
	move("/m/f", "/m/g", 0);
	remove_entry("/m/g", REMOVE_FILE, 0);
	end_first(PERSIST_OP_VANISHED, "", "");
	assert_string_equal(last_condition(), "2");
}

/* The versions are inode, size, mtime and ctime.  Removing another hard link
 * has changed the ctime before the time is set. */
static void touch_after_a_change(const char *path, const char *was,
				 bool overwrites_first)
{
	APPLY(0, set_attr, .at = at(path), .given = GIVEN_TIME, .mtime_ns = 7);
	claim_all();
	if (overwrites_first)
		commit_as(path, 1, WRITE_ASYNC_THROUGH, 0);
	end_first(PERSIST_OP_DONE, "1-1-7-7", was);
	if (!overwrites_first)
		commit_as(path, 1, WRITE_ASYNC_THROUGH, 0);
}

static void a_touch_ignores_an_earlier_ctime(void **)
{
	const struct mount_option o = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};

	APPLY(0, mount, .path = { "/l", 2 }, .uri = { "file:///l", 9 },
	      .options = { &o, 1 });
	tree_learn(&t, "/l", true, true, 0, "a=1-1-5-5", "b=1-1-5-5",
		   "c=1-1-5-5");
	tree_learn(&t, "/m", false, false, 0, "h=1-1-5-5");
	touch_after_a_change("/l/a", "1-1-5-6", true);
	assert_string_equal(last_condition(), "1-1-7-7");
	persist_all();
	/* The cached bytes may be outdated, so no version has this ctime. */
	touch_after_a_change("/l/b", "1-1-5-6", false);
	assert_string_equal(last_condition(), "1-1-7-0");
	persist_all();
	touch_after_a_change("/l/c", "1-1-6-6", false);
	assert_string_equal(last_condition(), "1-1-5-5");
	persist_all();
	touch_after_a_change("/m/h", "1-1-5-6", false);
	assert_string_equal(last_condition(), "1-1-5-5");
}

enum { BEFORE_MOVE = 1, CLAIMED = 2, EXCLUSIVE = 4, MOVED_AGAIN = 8 };

static void create_again(const char *path, unsigned how)
{
	APPLY(0, create, .at = at(path), .mode = S_IFREG | 0644,
	      .exclusive = how & EXCLUSIVE);
	commit_as(path, 1, WRITE_ASYNC_THROUGH, 0);
}

static void an_undone_removal_passes_on_its_version(void **state)
{
	const struct persist_op_end undone = { .step = 1,
					       .result = PERSIST_OP_ABANDONED,
					       .heir = 2 };

	for (unsigned how = 0; how < 2 * MOVED_AGAIN; how++) {
		teardown(state);
		setup_seen(state);
		tree_learn(&t, "/m", false, false, 0, "d/");
		tree_learn(&t, "/m/d", true, true, 0, "f=3");
		remove_entry("/m/d/f", REMOVE_FILE, 0);
		if (how & BEFORE_MOVE)
			create_again("/m/d/f", how);
		move("/m/d", "/m/e", 0);
		if (!(how & BEFORE_MOVE))
			create_again("/m/e/f", how);
		if (how & CLAIMED)
			claim_all();
		APPLY(0, persist, .ends = { &undone, 1 });
		report_moved(2, "f", "3", "4");
		end_first(PERSIST_OP_DONE, "", "");
		if ((how & MOVED_AGAIN) && !(how & CLAIMED))
			move("/m/e", "/m/h", 0);
		assert_string_equal(last_condition(), "4");
	}
}

static void a_moved_directory_brings_its_own_names(void **)
{
	tree_learn(&t, "/m", false, false, 0, "d/", "e/");
	tree_learn(&t, "/m/d", true, true, 0, "f=3");
	tree_learn(&t, "/m/e", true, true, 0, "g=4");
	remove_entry("/m/d/f", REMOVE_FILE, 0);
	remove_entry("/m/d", REMOVE_ALL, 0);
	move("/m/e", "/m/d", 0);
	create_again("/m/d/f", 0);
	assert_string_equal(last_condition(), "absent");
}

static void a_check_corrects_only_what_it_has_compared(void **)
{
	schema_bytes version;

	assert_false(seen_of_file(t.ns, get("/m/f").ino, &version));
	commit_as("/m/f", 1, WRITE_ASYNC_THROUGH, 0);
	assert_true(seen_of_file(t.ns, get("/m/f").ino, &version));
	APPLY(-ESTALE, seen, get("/m/f").ino, bytes("0"), bytes("8"));
	APPLY(0, seen, get("/m/f").ino, bytes("1"), bytes("9"));
	assert_string_equal(last_condition(), "9");
	commit_as("/m/f", 2, WRITE_ASYNC_THROUGH, 0);
	APPLY(-ESTALE, seen, get("/m/f").ino, bytes("9"), bytes("7"));
}

static void awaited_and_unchecked_changes_have_none(void **)
{
	commit_as("/m/f", 1, WRITE_CACHE_THROUGH, 0);
	assert_string_equal(last_condition(), "none");
	APPLY(0, create, .at = at("/m/n"), .mode = S_IFREG | 0644,
	      .unchecked = true);
	commit_as("/m/n", 1, WRITE_ASYNC_THROUGH, 0);
	assert_string_equal(last_condition(), "none");
	APPLY(0, rename, at("/m/g"), at("/m/h"), .undo = true);
	assert_string_equal(last_condition(), "none");
}

static void the_option_lets_the_last_upload_win(void **)
{
	const struct mount_option o[] = {
		{ .key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		  .value = { "true", 4 } },
		{ .key = { LAST_WINS_OPTION, strlen(LAST_WINS_OPTION) },
		  .value = { "true", 4 } },
	};

	move("/m/g", "/m/f", 0);
	assert_string_equal(last_condition(), "1");
	APPLY(0, mount, .path = { "/m", 2 }, .uri = { "x://", 4 },
	      .options = { o, 2 }, .update = true);
	assert_string_equal(last_condition(), "none");
}

static void an_older_format_has_none(void **)
{
	tree_close(&t);
	tree_open(&t, TREE_ARENA);
	APPLY(0, finalize_0_9);
	mount_at("/m", true, 0);
	write_file("/m/n", 1);
	assert_string_equal(last_condition(), "none");
}

#define SEEN_TEST(f) cmocka_unit_test_setup_teardown(f, setup_seen, teardown)

TEST_MAIN(SEEN_TEST(a_lone_writer_meets_each_condition),
	  SEEN_TEST(no_unseen_object_is_destroyed),
	  SEEN_TEST(a_new_file_inherits_a_pending_removal),
	  SEEN_TEST(a_link_is_expected_afterwards),
	  SEEN_TEST(a_link_is_expected_after_a_lost_reply),
	  SEEN_TEST(an_abandoned_link_may_have_arrived),
	  SEEN_TEST(a_moved_link_gets_a_conflict_name),
	  SEEN_TEST(a_cancelled_delete_hides_no_earlier_one),
	  SEEN_TEST(an_overtaken_delete_decides_nothing),
	  SEEN_TEST(a_file_follows_a_repeated_copy),
	  SEEN_TEST(an_abandoned_put_keeps_an_earlier_doubt),
	  SEEN_TEST(a_vanished_source_leaves_the_target),
	  SEEN_TEST(a_touch_ignores_an_earlier_ctime),
	  SEEN_TEST(an_undone_removal_passes_on_its_version),
	  SEEN_TEST(a_moved_directory_brings_its_own_names),
	  SEEN_TEST(a_check_corrects_only_what_it_has_compared),
	  SEEN_TEST(awaited_and_unchecked_changes_have_none),
	  SEEN_TEST(the_option_lets_the_last_upload_win),
	  TEST_OLD_WITH(an_older_format_has_none, setup_seen, teardown))
