/*
 * Compares listings in parallel ranges with serial ones, on generated keys and
 * in simulated time.  PAGE=1000 in the environment gives pages of the real
 * size.
 */
#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "runtime/report/log.h"
#include "ufs/http/key_ranges.h"

enum { PAGE_MS = 100 };

enum shape {
	NUMBERS,
	UNPADDED,
	HASHES,
	BASE62,
	LONG_PREFIX,
	CLUSTERS,
	SERIES,
	NON_ASCII,
	DIRECTORIES,
	TREE,
	DEEP_TREE,
	SHAPES
};

enum quirk {
	NONE,
	IGNORES_START,
	REFUSES_START,
	INCLUDES_START,
	SKIPS_AHEAD,
	UNSORTED,
	UNEVEN_PAGES,
	VERSIONS,
	LOSES_STATE,
	QUIRKS
};

struct result {
	uint64_t digest, names, skipped, requests, ms;
};

static struct fixture {
	struct ufs ufs;
	struct key_ranges ranges;
	char **keys;
	size_t n, page;
	enum quirk quirk;
	unsigned seed, pages_wanted, fails_at;
	bool closed;
	ssize_t code;
	uint64_t began_ms;
	struct result result;
} f;

static unsigned random_below(unsigned n)
{
	return (unsigned)rand_r(&f.seed) % n;
}

static char *make_key(enum shape shape, size_t i)
{
	static const char base62[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcde"
				     "fghijklmnopqrstuvwxyz";
	static const char *const wide[] = {
		"ä", "ß", "я", "中", "文", "😀", "z"
	};
	struct text t = { 0 };

	switch (shape) {
	case NUMBERS:
		return mem_printf("%010zu.jpg", i);
	case UNPADDED:
		return mem_printf("img_%zu_of_50.npz", i);
	case HASHES:
		return mem_printf("%08x", (uint32_t)i * 2654435761u);
	case BASE62:
		while (t.len < 11)
			text_addn(&t, &base62[random_below(62)], 1);
		return t.at;
	case LONG_PREFIX:
		return mem_printf("%0200d-part-%07zu", 7, i);
	case CLUSTERS:
		return mem_printf("n%08u_%zu.JPEG",
				  (uint32_t)(i / (f.page * 13 / 10)) *
					  2654435761u % 9999991,
				  i);
	case SERIES:
		return mem_printf("%s-%07zu", wide[i % 7], i / 7);
	case NON_ASCII:
		for (int k = 0; k < 8; k++, i /= 7)
			text_add(&t, wide[i % 7]);
		return t.at;
	case DIRECTORIES: /* Some have the name of a file. */
		return mem_printf("%07zu%s", i / 3,
				  i % 3 == 2 ? "/x"
				  : i % 3    ? ".json"
				  : i % 5    ? "-"
					     : "");
	case TREE:
		return mem_printf("%07zu/%010zu.jpg", i / f.page, i);
	default:
		return mem_printf("set%zu/%03zu/%zu.jpg", i % 3,
				  i / f.page / 15, i);
	}
}

static int compare_keys(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* ---- the storage ---- */

struct call {
	struct timer timer;
	struct ufs_req *req;
};

static size_t storage_start(const struct ufs_req *req)
{
	struct keys_cursor cursor;
	size_t i = 0;

	keys_cursor_read(&cursor, req->token);
	if (cursor.len) /* It ends before the carried names, with a letter. */
		return strtoul(cursor.at, NULL, 10);
	if (!req->after || f.quirk == IGNORES_START)
		return 0;
	for (size_t step = 1 << 24; step; step /= 2)
		if (i + step <= f.n &&
		    strcmp(f.keys[i + step - 1], req->after) <
			    (f.quirk != INCLUDES_START))
			i += step;
	return f.quirk == SKIPS_AHEAD ? i + f.page / 2 : i;
}

static void storage_fill(struct keys_listing *l, const struct ufs_req *req)
{
	size_t i = storage_start(req);
	size_t left = f.quirk == UNEVEN_PAGES
			      ? 1 + random_below((unsigned)f.page)
			      : f.page;

	for (; i < f.n && left; i++, left--) {
		char *key = mem_str(f.keys[i]), *slash = strchr(key, '/');

		if (slash && !req->stem) {
			slash[1] = '\0';
			keys_listing_add_prefix(l, key);
			free(key);
			continue;
		}
		*keys_listing_add_object(l) = (struct keys_object){
			.key = key,
			.etag = mem_str("e"),
			.size = i,
			.sized = true,
			.version_id = f.quirk == VERSIONS ? mem_printf("%zu", i)
							  : NULL,
		};
	}
	l->truncated = i < f.n;
	l->next = mem_printf("%zu", i);
}

static void storage_answer(struct timer *t)
{
	struct call *c = container_of(t, struct call, timer);
	struct keys_page page = { .module = "s3", .bucket = "b", .prefix = "" };
	struct keys_listing l = { 0 };
	struct ufs_req *req = c->req;

	free(c);
	storage_fill(&l, req);
	if ((f.quirk == REFUSES_START && req->after) ||
	    (f.fails_at && storage_start(req) >= f.fails_at))
		req->done(req, -EIO);
	else
		req->done(req, keys_page_take(&page, &l, req, &req->err));
	keys_page_close(&page);
	keys_listing_close(&l);
}

static void storage_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct call *c;

	assert_false(f.closed);
	if (key_ranges_list(&f.ranges, req, done))
		return;
	c = mem_alloc(sizeof(*c));
	c->req = req;
	req->done = done;
	f.result.requests++;
	loop_timer_start(u->env.loop, &c->timer,
			 PAGE_MS - 20 + random_below(41), storage_answer);
}

static void storage_cancel(struct ufs *, struct ufs_req *)
{
}

static void on_closed(struct ufs *)
{
	f.closed = true;
}

/* ---- its user ---- */

/* Files must keep their order.  Each page has its directories at its end. */
static void on_page(struct ufs_req *req, ssize_t rv)
{
	static uint64_t previous;
	struct result *r = &f.result;

	if (!r->names)
		previous = 0;
	for (size_t i = 0; !rv && i < req->n_entries; i++, r->names++) {
		const struct ufs_entry *e = &req->entries[i];
		uint64_t hash = e->stat.size;

		for (const char *c = e->name; *c; c++)
			hash = (hash ^ (uint8_t)*c) * UINT64_C(0x100000001b3);
		r->digest += hash;
		if (e->stat.size) {
			assert_true(e->stat.size > previous);
			previous = e->stat.size;
		}
	}
	r->skipped += req->skipped;
	r->ms = loop_now_ms(f.ufs.env.loop) - f.began_ms;
	f.code = rv;
	if (f.quirk == LOSES_STATE && req->more && req->token[0] == 'r' &&
	    !random_below(20))
		req->token[1] = '0';
	if (!rv && req->more && --f.pages_wanted)
		storage_list(&f.ufs, req, on_page);
	else
		key_ranges_close(&f.ranges, on_closed);
}

static struct result list_all(bool recursive, bool ahead)
{
	static const struct ufs_ops ops = { .list = storage_list,
					    .cancel = storage_cancel };
	struct ufs_req req = { .path = "",
			       .stem = recursive ? "" : NULL,
			       .ahead = ahead };

	f.ufs.env.loop = sim_new();
	f.ranges = (struct key_ranges){ .ufs = &f.ufs,
					.driver = &ops,
					.module = "s3",
					.bucket = "b",
					.prefix = "" };
	key_ranges_init(&f.ranges);
	f.result = (struct result){ 0 };
	f.closed = false;
	f.began_ms = loop_now_ms(f.ufs.env.loop);
	storage_list(&f.ufs, &req, on_page);
	sim_run(f.ufs.env.loop, 3600000);
	assert_true(f.closed);
	sim_free(f.ufs.env.loop);
	ufs_req_close(&req);
	return f.result;
}

static void generate(enum shape shape, enum quirk quirk, size_t pages,
		     size_t page)
{
	log_set_level(LOG_LEVEL_ERROR);
	f = (struct fixture){
		.n = pages * page, .page = page, .quirk = quirk, .seed = quirk
	};
	f.keys = mem_array(f.n, sizeof(*f.keys));
	for (size_t i = 0; i < f.n; i++)
		f.keys[i] = quirk == VERSIONS && i && random_below(4)
				    ? mem_str(f.keys[i - 1])
				    : make_key(shape, i);
	qsort(f.keys, f.n, sizeof(*f.keys), compare_keys);
	for (size_t i = f.n / 2; quirk == UNSORTED && i < f.n; i += 7) {
		const size_t other = i + random_below((unsigned)(f.n - i));
		char *key = f.keys[i];

		f.keys[i] = f.keys[other];
		f.keys[other] = key;
	}
}

static void free_keys(void)
{
	for (size_t i = 0; i < f.n; i++)
		free(f.keys[i]);
	free(f.keys);
}

/* Returns the serial result, and leaves the parallel one in f.result. */
static struct result compare(bool recursive)
{
	const struct result serial = list_all(recursive, false);

	list_all(recursive, true);
	assert_int_equal(f.code, 0);
	assert_int_equal(f.result.names, serial.names);
	assert_int_equal(f.result.digest, serial.digest);
	assert_int_equal(f.result.skipped, serial.skipped);
	free_keys();
	return serial;
}

static void long_listings_are_four_times_as_fast(void **)
{
	const char *page = getenv("PAGE");
	bool fast = true;

	for (enum shape s = 0; s < SHAPES; s++) {
		struct result serial;

		generate(s, NONE, 1000, page ? strtoul(page, NULL, 10) : 100);
		serial = compare(s >= TREE);
		print_message("shape %d: %.1f times as fast, %.2f times the "
			      "requests\n",
			      s, (double)serial.ms / (double)f.result.ms,
			      (double)f.result.requests /
				      (double)serial.requests);
		fast &= f.result.ms * 4 <= serial.ms;
		assert_true(f.result.requests * 10 <= serial.requests * 13);
	}
	assert_true(fast);
}

static void no_server_makes_names_vanish_or_repeat(void **)
{
	for (enum shape s = 0; s < SHAPES; s++) {
		for (enum quirk q = 0; q < QUIRKS; q++) {
			generate(s, q, 100, 23);
			compare(s >= TREE || q == VERSIONS || q == UNSORTED);
			if (q == IGNORES_START || q == REFUSES_START)
				assert_in_range(f.result.requests, 100, 102);
		}
	}
}

static void short_listings_waste_little(void **)
{
	for (size_t pages = 1; pages < 40; pages++) {
		generate(NUMBERS, NONE, pages, 20);
		compare(false);
		assert_in_range(f.result.requests, pages,
				pages <= UFS_SERIAL_PAGES ? pages
							  : pages * 13 / 10);
	}
}

static void a_listing_may_fail_or_be_given_up(void **)
{
	generate(NUMBERS, NONE, 200, 20);
	f.pages_wanted = 50;
	assert_in_range(list_all(false, true).names, 800, 1000);
	f.fails_at = 2000;
	assert_in_range(list_all(false, true).names, 2000, 2020);
	assert_int_equal(f.code, -EIO);
	free_keys();
}

TEST_MAIN(TEST(long_listings_are_four_times_as_fast),
	  TEST(no_server_makes_names_vanish_or_repeat),
	  TEST(short_listings_waste_little),
	  TEST(a_listing_may_fail_or_be_given_up))
