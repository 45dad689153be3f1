/*
 * Tests the directory tree walk that produces S3 listings.  On random trees it
 * is compared with a model that sorts all keys.  Other tests bound the cost of
 * a page in a directory of a million names.
 */
#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/s3/walk.h"

enum { NODES = 400, KEY_SIZE = 64, MILLION = 1000000 };

/* The id of an entry is its index; the root is 0. */
static struct node {
	size_t parent;
	uint32_t mode;
	bool leads_to_file; /* for a link */
	bool is_marker;     /* for a directory */
	char key[KEY_SIZE]; /* a directory's ends in a slash */
	char name[8];
} nodes[NODES];
static size_t n_nodes;

static char keys[NODES][KEY_SIZE];
static size_t n_keys;
static unsigned seed;

static unsigned pick(unsigned n)
{
	return (unsigned)rand_r(&seed) % n;
}

/* Uses bytes that sort just before and after '/', and the extreme values. */
static void random_word(char *to, unsigned len, bool slashes)
{
	static const char bytes[] = "aaa--.0\1\377//";

	while (len--)
		*to++ = bytes[pick(sizeof(bytes) - (slashes ? 1 : 3))];
	*to = '\0';
}

static int compare_keys(const void *a, const void *b)
{
	return strcmp(a, b);
}

static void add_node(size_t parent)
{
	static const uint32_t modes[] = { S_IFDIR, S_IFDIR, S_IFDIR, S_IFREG,
					  S_IFREG, S_IFLNK, S_IFIFO };
	struct node n = { .parent = parent,
			  .mode = modes[pick(7)],
			  .leads_to_file = pick(2),
			  .is_marker = pick(3) == 0 };

	random_word(n.name, 1 + pick(3), false);
	for (size_t i = 1; i < n_nodes; i++)
		if (nodes[i].parent == parent &&
		    strcmp(nodes[i].name, n.name) == 0)
			return;
	if (snprintf(n.key, KEY_SIZE, "%s%s%s", nodes[parent].key, n.name,
		     S_ISDIR(n.mode) ? "/" : "") < KEY_SIZE / 2)
		nodes[n_nodes++] = n;
}

static void make_tree(unsigned tries)
{
	size_t i, j;

	nodes[0] = (struct node){ .mode = S_IFDIR };
	for (n_nodes = 1; tries--;) {
		i = pick(1 + pick((unsigned)n_nodes));
		add_node(S_ISDIR(nodes[i].mode) ? i : 0);
	}
	for (n_keys = 0, i = 1; i < n_nodes; i++) {
		const struct node *n = &nodes[i];
		bool is_key = S_ISREG(n->mode) || S_ISDIR(n->mode) ||
			      (S_ISLNK(n->mode) && n->leads_to_file);

		for (j = 1; S_ISDIR(n->mode) && j < n_nodes; j++)
			if (nodes[j].parent == i && !S_ISFIFO(nodes[j].mode) &&
			    (!S_ISLNK(nodes[j].mode) || nodes[j].leads_to_file))
				is_key = n->is_marker;
		if (is_key)
			memcpy(keys[n_keys++], n->key, KEY_SIZE);
	}
	qsort(keys, n_keys, KEY_SIZE, compare_keys);
}

static const struct node *node_of(const char *key, size_t len)
{
	for (size_t i = 0; i < n_nodes; i++)
		if (strlen(nodes[i].key) == len &&
		    memcmp(nodes[i].key, key, len) == 0)
			return &nodes[i];
	return NULL;
}

static struct attr attr_of(const struct node *n)
{
	return (struct attr){ .id = (uint64_t)(n - nodes), .mode = n->mode };
}

static int compare_entries(const void *a, const void *b)
{
	return strcmp(((const struct dirent *)a)->name.ptr,
		      ((const struct dirent *)b)->name.ptr);
}

/* Often returns fewer entries than were requested. */
static void answer_list(struct s3_walk *w)
{
	static struct dirent all[NODES];
	const size_t limit = pick(2) ? w->limit : 1 + pick(3);
	size_t n = 0;

	assert_string_equal(w->key.at, nodes[w->directory->id].key);
	if (w->first && nodes[w->directory->id].is_marker)
		s3_walk_add_marker(w);
	for (size_t i = 1; i < n_nodes; i++)
		if (nodes[i].parent == w->directory->id &&
		    strcmp(nodes[i].name, w->after.at) > 0)
			all[n++] = (struct dirent){
				.name = { nodes[i].name,
					  strlen(nodes[i].name) },
				.attr = attr_of(&nodes[i])
			};
	qsort(all, n, sizeof(*all), compare_entries);
	s3_walk_listed(w, &(struct list_reply){
				  .entries = { all, n < limit ? n : limit },
				  .more = n > limit });
}

static void walk_tree(struct s3_walk *w, const struct s3_query *q)
{
	const char *slash = strrchr(q->prefix, '/');
	const struct node *n =
		node_of(q->prefix, slash ? (size_t)(slash + 1 - q->prefix) : 0);
	const struct attr top = attr_of(n ? n : nodes),
			  file = { .mode = S_IFREG };
	enum s3_walk_step step;

	s3_walk_open(w, q, n ? &top : NULL);
	while ((step = s3_walk_next(w)) != S3_WALK_DONE) {
		if (step == S3_WALK_LIST)
			answer_list(w);
		else
			s3_walk_followed(
				w, node_of(w->key.at, w->key.len)->leads_to_file
					   ? &file
					   : NULL);
	}
}

static void compare_with_model(const struct s3_walk *w,
			       const struct s3_query *q)
{
	char shown[KEY_SIZE], last[KEY_SIZE], *cut;
	unsigned n = 0;

	snprintf(last, sizeof(last), "%s", q->after);
	for (size_t i = 0; i < n_keys; i++) {
		if (strncmp(keys[i], q->prefix, strlen(q->prefix)) != 0)
			continue;
		memcpy(shown, keys[i], KEY_SIZE);
		cut = q->delimiter[0]
			      ? strstr(shown + strlen(q->prefix), q->delimiter)
			      : NULL;
		if (cut)
			cut[strlen(q->delimiter)] = '\0';
		if (strcmp(shown, last) <= 0)
			continue;
		if (n == q->max) {
			assert_true(w->truncated);
			return;
		}
		assert_true(n < w->n);
		assert_string_equal(w->listed[n].key, shown);
		assert_int_equal(w->listed[n++].common, cut != NULL);
		memcpy(last, shown, KEY_SIZE);
	}
	assert_int_equal(w->n, n);
	assert_false(w->truncated);
}

/* Makes a prefix of an existing key, with a random suffix. */
static void random_marker(char to[KEY_SIZE])
{
	const char *key = nodes[pick((unsigned)n_nodes)].key;
	const size_t len =
		pick(2) ? strlen(key) : pick(1 + (unsigned)strlen(key));

	memcpy(to, key, len);
	random_word(to + len, pick(3) ? 0 : pick(3), true);
}

static void pages_are_those_of_the_sorted_keys(void **)
{
	char prefix[KEY_SIZE], delimiter[4], after[KEY_SIZE];
	struct s3_query q = { prefix, delimiter, after, 0 };
	struct s3_walk w;
	bool more;

	for (unsigned round = 0; round < 6000; round++) {
		seed = round;
		if (round % 20 == 0)
			make_tree(pick(2) ? pick(12) : pick(NODES / 2));
		prefix[0] = after[0] = '\0';
		if (pick(2))
			random_marker(prefix);
		if (pick(2))
			random_marker(after);
		random_word(delimiter, pick(3), true);
		if (pick(3) == 0)
			memcpy(delimiter, "/", 2);
		q.max = pick(4) ? 1 + pick(9) : S3_PAGE_MAX;
		do {
			walk_tree(&w, &q);
			compare_with_model(&w, &q);
			more = w.truncated;
			if (more)
				snprintf(after, sizeof(after), "%s",
					 w.listed[w.n - 1].key);
			s3_walk_close(&w);
		} while (more);
	}
}

/* ---- large directories ---- */

#define LARGE_NAME "part-%03u-%03u.bin"

static size_t calls, entries, held_most;

/* Each directory has a million names; with `deep` the first is a directory. */
static void answer_large(struct s3_walk *w, bool deep)
{
	static char names[S3_PAGE_MAX][32];
	static struct dirent page[S3_PAGE_MAX];
	unsigned low = 0, high = MILLION, i;

	while (low < high) {
		i = (low + high) / 2;
		snprintf(names[0], sizeof(names[0]), LARGE_NAME, i / 1000,
			 i % 1000);
		if (strcmp(names[0], w->after.at) > 0)
			high = i;
		else
			low = i + 1;
	}
	assert_in_range(w->limit, 1, S3_PAGE_MAX);
	for (i = 0; i < w->limit && low < MILLION; i++, low++) {
		snprintf(names[i], sizeof(names[i]), LARGE_NAME, low / 1000,
			 low % 1000);
		page[i] =
			(struct dirent){ .name = { names[i], strlen(names[i]) },
					 .attr.mode = deep && !low ? S_IFDIR
								   : S_IFREG };
	}
	s3_walk_listed(w, &(struct list_reply){ .entries = { page, i },
						.more = low < MILLION });
	calls++;
	entries += i;
	held_most = w->held > held_most ? w->held : held_most;
}

static void walk_large(struct s3_walk *w, struct s3_query q, size_t depth)
{
	calls = entries = held_most = 0;
	s3_walk_open(w, &q, &(struct attr){ .mode = S_IFDIR });
	while (s3_walk_next(w) == S3_WALK_LIST)
		answer_large(w,
			     w->key.len < depth * sizeof("part-000-000.bin"));
}

static void a_page_costs_about_its_keys_wherever_it_begins(void **)
{
	struct s3_walk w;

	walk_large(&w, (struct s3_query){ "", "/", "part-700-499.bin", 1000 },
		   0);
	assert_string_equal(w.listed[999].key, "part-701-499.bin");
	assert_in_range(calls, 1, 6);
	assert_in_range(entries, 1001, 1100);
	s3_walk_close(&w);

	walk_large(&w, (struct s3_query){ "part-999-99", "", "", 20 }, 0);
	assert_int_equal(w.n, 10);
	assert_int_equal(calls, 1);
	s3_walk_close(&w);
}

static void the_keys_of_a_common_prefix_are_skipped(void **)
{
	struct s3_walk w;

	walk_large(&w, (struct s3_query){ "", "-", "", 1000 }, 0);
	assert_int_equal(w.n, 1);
	assert_false(w.truncated);
	assert_in_range(entries, 1, 1000);
	s3_walk_close(&w);
}

static void deep_and_wide_trees_take_bounded_memory(void **)
{
	struct s3_walk w;

	walk_large(&w, (struct s3_query){ "", "", "", 1000 }, 50);
	assert_int_equal(w.n, 1000);
	assert_in_range(held_most, 1000, 5000);
	s3_walk_close(&w);
}

static void a_removed_directory_is_not_listed(void **)
{
	struct s3_walk w;

	s3_walk_open(&w, &(struct s3_query){ "a/", "", "", 9 },
		     &(struct attr){ .mode = S_IFDIR });
	assert_int_equal(s3_walk_next(&w), S3_WALK_LIST);
	s3_walk_listed(&w, NULL);
	assert_int_equal(s3_walk_next(&w), S3_WALK_DONE);
	assert_int_equal(w.n, 0);
	s3_walk_close(&w);
}

static void a_page_ends_after_many_dangling_links(void **)
{
	struct dirent link = { .attr.mode = S_IFLNK };
	enum s3_walk_step step;
	unsigned links = 0;
	struct s3_walk w;
	char name[16];

	s3_walk_open(&w, &(struct s3_query){ "", "/", "", 9 },
		     &(struct attr){ .mode = S_IFDIR });
	while ((step = s3_walk_next(&w)) != S3_WALK_DONE) {
		if (step == S3_WALK_FOLLOW) {
			s3_walk_followed(&w, NULL);
			continue;
		}
		assert_true(links < S3_SKIPPED_LINKS_MAX);
		snprintf(name, sizeof(name), "%07u", links++);
		link.name = (schema_bytes){ name, strlen(name) };
		s3_walk_listed(&w,
			       &(struct list_reply){ .entries = { &link, 1 },
						     .more = true });
	}
	assert_true(w.truncated);
	assert_string_equal(w.last, name);
	s3_walk_close(&w);
}

TEST_MAIN(TEST(pages_are_those_of_the_sorted_keys),
	  TEST(a_page_costs_about_its_keys_wherever_it_begins),
	  TEST(the_keys_of_a_common_prefix_are_skipped),
	  TEST(deep_and_wide_trees_take_bounded_memory),
	  TEST(a_page_ends_after_many_dangling_links),
	  TEST(a_removed_directory_is_not_listed))
