#include "lib/test.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "client/names/walk.h"

/* "/" has the pages (a, b) and (c), and "/a" has x and the file f. */
static void list_page(struct walk *w)
{
	const char *names = strcmp(w->at->path, "/a") == 0 ? "fx" : "";
	struct dirent entries[2] = { 0 };
	struct list_reply page = { .entries.at = entries };

	if (strcmp(w->at->path, "/") == 0) {
		page.more = !w->at->after;
		names = page.more ? "ab" : "c";
	}
	for (; *names; names++) {
		entries[page.entries.n].name = (schema_bytes){ names, 1 };
		entries[page.entries.n].attr.mode =
			*names == 'f' ? S_IFREG : S_IFDIR;
		walk_add(w, &entries[page.entries.n++]);
	}
	walk_page(w, &page);
}

static void assert_listings(struct walk w, const char *expected)
{
	char seen[64];
	size_t n = 0;

	walk_open(&w, "/", NULL);
	do {
		n += (size_t)snprintf(seen + n, sizeof(seen) - n, " %s(%s)",
				      w.at->path,
				      w.at->after ? w.at->after : "");
		assert_true(n < sizeof(seen));
		list_page(&w);
	} while (walk_next(&w));
	assert_string_equal(seen + 1, expected);
}

static void the_options_choose_the_order(void **)
{
	assert_listings((struct walk){ 0 }, "/() /(b) /c() /b() /a() /a/x()");
	assert_listings((struct walk){ .in_order = true },
			"/() /(b) /a() /a/x() /b() /c()");
	assert_listings((struct walk){ .with_files = true },
			"/() /(b) /c() /b() /a() /a/x() /a/f()");
	assert_listings((struct walk){ .by_page = true },
			"/() /b() /a() /a/x() /(b) /c()");
}

static void a_walk_that_was_closed_early_can_be_reused(void **)
{
	struct walk w = { .keeps_attrs = true };

	walk_open(&w, "/", &(struct attr){ .uid = 7, .version = { "v", 1 } });
	assert_int_equal(w.at->attr->uid, 7);
	assert_null(w.at->attr->version.ptr);
	list_page(&w);
	walk_close(&w);
	assert_listings(w, "/() /(b) /c() /b() /a() /a/x()");
}

TEST_MAIN(TEST(the_options_choose_the_order),
	  TEST(a_walk_that_was_closed_early_can_be_reused))
