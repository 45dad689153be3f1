/*
 * Tests conditional write-back against a model of a storage that another writer
 * changes too.
 *
 * The test acts as the leader and the workers.  It executes persist operations
 * late, twice or not at all, in both random and fixed scenarios.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/conditions/conflicts.h"
#include "lib/tree.h"

#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

enum { SEEDS = 60, ACTIONS = 300, NAMES = 5, OBJECTS = 400, PATH = 200 };

/* A file's content is one number, which is also its length. */
struct object {
	char path[PATH], version[16];
	uint64_t content, tag_step, mtime_ns;
	bool theirs;
};

static struct tree t;
static struct {
	uint64_t random, contents;
	unsigned versions;
	struct object objects[OBJECTS];
	/* Make no call that may replace the other writer's files. */
	bool keeps_theirs;
	/* The storage preserves mtimes, unlike an object store. */
	bool keeps_times;
	/* The first operation was executed, and its end is not journaled
	 * yet. */
	struct persist_op_end end;
	char version[16], was[16];
} m;

static unsigned outcomes[CONFLICT_UNDO + 1];

static unsigned rnd(unsigned n)
{
	m.random = m.random * 6364136223846793005U + 1442695040888963407U;
	return (unsigned)(m.random >> 33) % n;
}

static schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

static bool is(const char *text, schema_bytes b)
{
	return strlen(text) == b.len && memcmp(text, b.ptr, b.len) == 0;
}

static int apply(struct journal_record *r)
{
	r->stamp.time_ms = ++t.now_ms;
	namespace_apply(t.ns, r, &t.res);
	namespace_check(t.ns);
	return t.res.code;
}

#define APPLY(name, ...)                                        \
	apply(&(struct journal_record){ .type = JOURNAL_##name, \
					.name = { __VA_ARGS__ } })

/* ---- the storage ---- */

/* An empty path finds a free element. */
static struct object *stored(schema_bytes path)
{
	for (struct object *o = m.objects; o < m.objects + OBJECTS; o++)
		if (is(o->path, path))
			return o;
	return NULL;
}

static void new_version(struct object *o)
{
	snprintf(o->version, sizeof(o->version), "v%u", ++m.versions);
}

static void erase(struct object *o)
{
	if (!o)
		return;
	assert_false(m.keeps_theirs && o->theirs);
	*o = (struct object){ 0 };
}

static struct object *store(schema_bytes path, uint64_t content)
{
	struct object *o;

	erase(stored(path));
	o = stored(bytes(""));
	assert_true(o && path.len < PATH);
	memcpy(o->path, path.ptr, path.len);
	o->content = content;
	new_version(o);
	return o;
}

/* ---- persist operations ---- */

static bool is_met(const struct persist_op_condition *c, const struct object *o)
{
	if (c->kind == REQUIRES_NOTHING ||
	    (o && c->unsure && m.keeps_times && o->content == c->length &&
	     o->mtime_ns == c->mtime_ns))
		return true;
	return c->kind == REQUIRES_ABSENT ? !o
					  : o && is(o->version, c->version);
}

static void describe(const struct object *o)
{
	m.end.mode = o ? S_IFREG | 0644 : 0;
	m.end.length = o ? o->content : 0;
	strcpy(m.version, o ? o->version : "");
}

static void write_object(const struct persist_op_view *s, struct object *source)
{
	const schema_bytes path = source ? s->to : s->path;
	struct object *o = stored(path);
	struct persist_op_condition c;
	uint64_t tag_step;

	persist_ops_condition(t.ns, s, &c, &tag_step);
	if (!is_met(&c, o) && !(o && o->tag_step == tag_step)) {
		m.end.result = PERSIST_OP_CONFLICT;
		describe(o);
		return;
	}
	/* A file that we have seen and then changed is ours. */
	if (o && c.kind == REQUIRES_VERSION)
		o->theirs = false;
	o = store(path, source ? source->content : s->length);
	o->tag_step = source ? source->tag_step : tag_step;
	o->mtime_ns = source ? source->mtime_ns : s->mtime_ns;
	strcpy(m.version, o->version);
	if (source) {
		strcpy(m.was, source->version);
		source->theirs = false;
		erase(source);
	}
}

static void execute_op(const struct persist_op_view *s, bool flawless)
{
	struct object *o = stored(s->path);
	struct persist_op_condition c;
	uint64_t tag_step;

	m.end = (struct persist_op_end){ .step = s->number };
	m.version[0] = m.was[0] = '\0';
	if (s->kind == PERSIST_OP_PUT && !flawless && !s->to.len && !rnd(6)) {
		/* An earlier attempt may have run, and its reply been lost. */
		if (persist_ops_condition(t.ns, s, &c, &tag_step) && rnd(2))
			write_object(s, NULL);
		m.end.result = PERSIST_OP_ABANDONED;
		o = stored(s->path);
		describe(o && c.kind && o->tag_step == tag_step ? o : NULL);
	} else if (s->kind == PERSIST_OP_PUT) {
		write_object(s, NULL);
	} else if (s->kind == PERSIST_OP_MOVE && o) {
		write_object(s, o);
	} else if (s->kind == PERSIST_OP_DELETE) {
		erase(o);
	} else if (s->kind == PERSIST_OP_ATTRS && o) {
		strcpy(m.was, o->version);
		new_version(o);
		strcpy(m.version, o->version);
	}
}

/* Advances the first operation.  Returns false if there is none. */
static bool work(bool flawless)
{
	struct persist_op_view s;

	if (!persist_ops_next(t.ns, 0, &s))
		return false;
	if (m.end.step != s.number) {
		execute_op(&s, flawless);
		return true;
	}
	m.end.version = bytes(m.version);
	m.end.was = bytes(m.was);
	assert_int_equal(APPLY(persist, .ends = { &m.end, 1 }), 0);
	assert_int_equal(APPLY(settle, UINT64_MAX), 0);
	m.end.step = 0;
	return true;
}

static bool claim(void)
{
	struct backlog_view b;

	return backlog_next(t.ns, BACKLOG_QUEUED, 0, &b) &&
	       APPLY(persist, .claimed = { &b.ino, 1 }) == 0;
}

/* ---- calls ---- */

static struct path_at any_name(void)
{
	static const char *const names[NAMES] = { "a", "b", "c", "d", "e" };

	return (struct path_at){ tree_id(&t, "/m"), bytes(names[rnd(NAMES)]) };
}

static bool find(struct path_at at, struct inode_view *v)
{
	return namespace_child(t.ns, at.dir, at.path.ptr, at.path.len, v) == 0;
}

static void commit(uint64_t ino, uint64_t base)
{
	static const uint32_t worker = 1;

	m.contents++;
	assert_int_equal(
		APPLY(commit, .ino = ino, .base = base,
		      .staged = { m.contents, 1, { &worker, 1 } },
		      .length = m.contents,
		      .type = rnd(2) ? WRITE_ASYNC_THROUGH : WRITE_THROUGH),
		0);
}

static void conditional_call(void)
{
	const struct path_at at = any_name();
	struct inode_view v;

	if (!find(at, &v)) {
		assert_int_equal(APPLY(create, .at = at, .mode = S_IFREG | 0600,
				       .writing = true, .exclusive = true),
				 0);
		commit(t.res.id, 0);
	} else if (rnd(3)) {
		commit(v.ino, v.id);
	} else if (!m.keeps_theirs) {
		APPLY(set_attr, .at = at, .given = GIVEN_MODE,
		      .mode = rnd(0777));
	}
}

static void other_call(void)
{
	const struct path_at at = any_name(), to = any_name();
	const unsigned kind = rnd(6);
	struct inode_view v, old;

	if (!find(at, &v))
		return;
	if (kind == 0)
		commit(v.ino, 0);
	else if (kind == 1)
		APPLY(remove, at, REMOVE_FILE);
	else if (kind == 2)
		APPLY(rename, at, to, .exchange = !rnd(3));
	else if (find(to, &old))
		APPLY(rename, at, to, .only = old.id, .undo = rnd(2));
	else
		APPLY(rename, at, to, .keep = true, .undo = rnd(2));
}

static void other_writer(void)
{
	const schema_bytes path = any_name().path;

	if (stored(path))
		stored(path)->theirs = false;
	store(path, ++m.contents)->theirs = true;
}

/* ---- runs ---- */

static void start(unsigned seed, bool keeps_theirs)
{
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};

	memset(&m, 0, sizeof(m));
	m.random = seed;
	m.keeps_theirs = keeps_theirs;
	tree_open(&t, TREE_ARENA);
	assert_int_equal(APPLY(mount, .path = { "/m", 2 }, .uri = { "x://", 4 },
			       .options = { &writable, 1 }),
			 0);
}

static void run(unsigned seed, bool others_write, bool keeps_theirs)
{
	start(seed, keeps_theirs);
	for (unsigned i = 0; i < ACTIONS; i++) {
		const unsigned kind = rnd(16);

		if (kind < 3)
			conditional_call();
		else if (kind < 5 && !keeps_theirs)
			other_call();
		else if (kind == 5 && others_write)
			other_writer();
		else if (kind < 9)
			claim();
		else
			work(false);
	}
	while (claim() || work(true))
		continue;
	assert_int_equal(backlog_below(t.ns, NAMESPACE_ROOT).entries, 0);
	for (uint64_t n = 0; n < conflicts_count(t.ns); n++)
		outcomes[conflicts_get(t.ns, n)->outcome]++;
}

/* Checks that the storage has exactly the files of the namespace. */
static void expect_converged(void)
{
	struct inode_view v = { 0 };
	struct object *o;

	while (namespace_next(t.ns, tree_id(&t, "/m"), v.id, &v) == 0) {
		o = stored(v.name);
		assert_non_null(o);
		assert_int_equal(o->content, v.length);
		erase(o);
	}
	for (o = m.objects; o < m.objects + OBJECTS; o++)
		assert_string_equal(o->path, "");
}

static void run_alone(unsigned seed)
{
	run(seed, false, false);
	assert_int_equal(conflicts_count(t.ns), 0);
	expect_converged();
	tree_close(&t);
}

static void our_own_operations_never_cause_a_conflict(void **)
{
	/* These replace files whose earlier operations are still in
	 * progress. */
	static const unsigned rare[] = { 80, 100, 169, 208, 225, 379, 583 };

	for (unsigned seed = 0; seed < SEEDS; seed++)
		run_alone(seed);
	for (size_t i = 0; i < ARRAY_SIZE(rare); i++)
		run_alone(rare[i]);
}

static void conditional_writes_never_replace_theirs(void **)
{
	memset(outcomes, 0, sizeof(outcomes));
	for (unsigned seed = 0; seed < SEEDS; seed++) {
		run(seed, true, true);
		tree_close(&t);
	}
	assert_true(outcomes[CONFLICT_SET_ASIDE] && outcomes[CONFLICT_DROP]);
}

static void every_conflict_leaves_a_sound_tree(void **)
{
	memset(outcomes, 0, sizeof(outcomes));
	for (unsigned seed = 0; seed < SEEDS; seed++) {
		run(seed, true, false);
		tree_close(&t);
	}
	assert_true(outcomes[CONFLICT_UNDO]);
}

/* Replaces a file as the S3 gateway does for If-Match, and claims the new
 * one. */
static void replace_version(struct path_at at)
{
	const struct path_at upload = { at.dir, bytes("upload") };
	struct inode_view old;

	assert_true(find(at, &old));
	assert_int_equal(APPLY(create, .at = upload, .mode = S_IFREG | 0600,
			       .writing = true),
			 0);
	commit(t.res.id, 0);
	assert_int_equal(APPLY(rename, upload, at, .only = old.id), 0);
	assert_true(claim());
}

static struct path_at start_with_a_put(void)
{
	struct path_at at;

	start(0, false);
	at = any_name();
	assert_int_equal(APPLY(create, .at = at, .mode = S_IFREG | 0600,
			       .writing = true, .exclusive = true),
			 0);
	commit(t.res.id, 0);
	assert_true(claim());
	return at;
}

static void give_up(uint64_t step)
{
	m.end = (struct persist_op_end){ step, PERSIST_OP_ABANDONED };
	m.version[0] = m.was[0] = '\0';
}

/* The leader abandons the put of a replaced file unless it has started.  Bit i
 * of `begun` means that the i-th of three such puts has started. */
static void replace_thrice(unsigned begun)
{
	const struct path_at at = start_with_a_put();
	struct persist_op_view s;

	for (unsigned i = 0; i < 3; i++)
		replace_version(at);
	for (unsigned i = 0; i < 3; i++) {
		assert_true(persist_ops_next(t.ns, 0, &s));
		if (!(begun >> i & 1))
			give_up(s.number);
		else
			work(true);
		work(true);
	}
	while (claim() || work(true))
		continue;
}

static void replacing_faster_than_the_storage(void **)
{
	for (unsigned begun = 0; begun < 8; begun++) {
		replace_thrice(begun);
		assert_int_equal(conflicts_count(t.ns), 0);
		expect_converged();
		tree_close(&t);
	}
}

/* The last file to be replaced is moved into place after another file's put. */
static void replacing_a_file_that_is_being_moved(void **)
{
	const struct path_at at = start_with_a_put();
	const struct path_at moved = { at.dir, bytes("moved") };

	while (work(true))
		continue;
	assert_int_equal(APPLY(rename, at, moved), 0);
	while (work(true))
		continue;
	assert_int_equal(APPLY(create, .at = at, .mode = S_IFREG | 0600,
			       .writing = true),
			 0);
	commit(t.res.id, 0);
	assert_true(claim());
	assert_int_equal(APPLY(set_attr, .at = moved, .given = GIVEN_MODE), 0);
	assert_true(claim());
	assert_int_equal(APPLY(rename, moved, at), 0);
	replace_version(at);
	while (claim() || work(true))
		continue;
	assert_int_equal(conflicts_count(t.ns), 0);
	expect_converged();
	tree_close(&t);
}

/* The other writer writes before or after the upload of the replaced file. */
static void a_foreign_file_of_the_same_length_is_kept(void **)
{
	for (unsigned before = 0; before < 2; before++) {
		const struct path_at at = start_with_a_put();
		const uint64_t length = m.contents;
		struct persist_op_view s;

		if (!before)
			work(true);
		store(at.path, length)->theirs = true;
		if (before)
			work(true);
		replace_version(at);
		assert_true(persist_ops_next(t.ns, 0, &s));
		work(true);
		if (before) /* The operation stayed pending; abandon it now. */
			give_up(s.number);
		while (claim() || work(true))
			continue;
		assert_true(stored(at.path)->theirs);
		assert_int_equal(conflicts_count(t.ns), 1);
		tree_close(&t);
	}
}

static void finish(void)
{
	while (claim() || work(true))
		continue;
}

static void change_mode(struct path_at at)
{
	assert_int_equal(APPLY(set_attr, .at = at, .given = GIVEN_MODE), 0);
	assert_true(claim());
}

static void append(struct path_at at)
{
	struct inode_view v;

	assert_true(find(at, &v));
	commit(v.ino, v.id);
}

/* Reports, like the leader, that an earlier attempt may have taken effect. */
static void report_earlier_attempt(uint64_t length)
{
	m.end.mode = S_IFREG | 0600;
	m.end.length = length;
}

static void expect_conflict_at(struct path_at at, uint64_t their_content)
{
	finish();
	assert_int_equal(stored(at.path)->content, their_content);
	assert_int_equal(conflicts_count(t.ns), 1);
	tree_close(&t);
}

static void expect_no_conflict(void)
{
	finish();
	assert_int_equal(conflicts_count(t.ns), 0);
	expect_converged();
	tree_close(&t);
}

static void a_chmod_or_move_does_not_adopt_theirs(void **)
{
	for (unsigned moves = 0; moves < 2; moves++) {
		const struct path_at at = start_with_a_put();
		const struct path_at to = { at.dir, bytes("moved") };
		const uint64_t length = m.contents;

		finish();
		store(at.path, length);
		if (moves)
			assert_int_equal(APPLY(rename, at, to), 0);
		else
			change_mode(at);
		finish();
		append(moves ? to : at);
		expect_conflict_at(moves ? to : at, length);
	}
}

static void a_repeated_chmod_causes_no_conflict(void **)
{
	for (unsigned replaced = 0; replaced < 2; replaced++) {
		const struct path_at at = start_with_a_put();
		const uint64_t length = m.contents;

		m.keeps_times = true;
		finish();
		change_mode(at);
		new_version(stored(at.path));
		work(true);
		report_earlier_attempt(length);
		if (replaced) {
			replace_version(at);
		} else {
			finish();
			append(at);
		}
		expect_no_conflict();
	}
}

static void a_replaced_chmod_does_not_adopt_theirs(void **)
{
	for (unsigned begun = 0; begun < 2; begun++) {
		const struct path_at at = start_with_a_put();
		const uint64_t length = m.contents;
		struct persist_op_view s;

		finish();
		store(at.path, length);
		change_mode(at);
		replace_version(at);
		assert_true(persist_ops_next(t.ns, 0, &s));
		if (!begun)
			give_up(s.number);
		expect_conflict_at(at, length);
	}
}

static void an_abandoned_put_does_not_adopt_a_foreign_file(void **)
{
	for (unsigned begun = 0; begun < 2; begun++) {
		const struct path_at at = start_with_a_put();
		const uint64_t length = m.contents;
		struct persist_op_view s;

		store(at.path, length);
		replace_version(at);
		assert_true(persist_ops_next(t.ns, 0, &s));
		give_up(s.number);
		if (begun)
			report_earlier_attempt(length);
		expect_conflict_at(at, length);
	}
}

static void a_put_without_an_answer_is_known_by_its_time(void **)
{
	const struct path_at at = start_with_a_put();
	const uint64_t length = m.contents;
	struct persist_op_view s;

	m.keeps_times = true;
	replace_version(at);
	assert_true(persist_ops_next(t.ns, 0, &s));
	work(true);
	give_up(s.number);
	report_earlier_attempt(length);
	expect_no_conflict();
}

/* Bit 0: another writer has the name.  Bit 1: the put to the source is still in
 * progress.  Bit 2: the file is replaced twice. */
static void a_replaced_move_keeps_its_condition(void **)
{
	for (unsigned how = 0; how < 8; how++) {
		const struct path_at at = start_with_a_put();
		const struct path_at from = { at.dir, bytes("from") };
		const struct path_at to = { at.dir, bytes("to") };
		struct persist_op_view s;
		uint64_t length;

		finish();
		assert_int_equal(APPLY(create, .at = from, .writing = true,
				       .mode = S_IFREG | 0600),
				 0);
		commit(t.res.id, 0);
		length = m.contents;
		assert_true(claim());
		if (!(how & 2))
			finish();
		if (how & 1)
			store(to.path, length)->theirs = true;
		assert_int_equal(APPLY(rename, from, to, .keep = true), 0);
		replace_version(to);
		if (how & 4)
			replace_version(to);
		/* The leader abandons the puts of replaced files at `to`. */
		while (persist_ops_next(t.ns, 0, &s) &&
		       s.length != m.contents) {
			if (s.kind == PERSIST_OP_PUT && is("to", s.path))
				give_up(s.number);
			work(true);
		}
		finish();
		assert_null(stored(from.path));
		if (how & 1) {
			assert_true(stored(to.path)->theirs);
			expect_conflict_at(to, length);
		} else {
			expect_no_conflict();
		}
	}
}

TEST_MAIN(TEST(our_own_operations_never_cause_a_conflict),
	  TEST(a_chmod_or_move_does_not_adopt_theirs),
	  TEST(a_repeated_chmod_causes_no_conflict),
	  TEST(a_replaced_chmod_does_not_adopt_theirs),
	  TEST(an_abandoned_put_does_not_adopt_a_foreign_file),
	  TEST(a_put_without_an_answer_is_known_by_its_time),
	  TEST(a_replaced_move_keeps_its_condition),
	  TEST(replacing_a_file_that_is_being_moved),
	  TEST(a_foreign_file_of_the_same_length_is_kept),
	  TEST(replacing_faster_than_the_storage),
	  TEST(conditional_writes_never_replace_theirs),
	  TEST(every_conflict_leaves_a_sound_tree))
