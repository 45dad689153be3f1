/*
 * Tests the HTML templates, the cost totals and the page rendering of the web
 * UI, with JSON documents that a test cluster would not produce.
 */

#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "api/web/page.h"
#include "api/web/totals.h"
#include "show/health.h"

static void assert_renders(const char *json, const char *template,
			   const char *want)
{
	json_t *doc = json_loads(json, JSON_DECODE_ANY, NULL);
	struct text out = { 0 };

	assert_non_null(doc);
	html(&out, doc, template);
	assert_string_equal(out.at, want);
	text_close(&out);
	json_decref(doc);
}

static void every_format_escapes_markup(void **)
{
	static const char *const formats[] = {
		"{.}",      "{.:plain}", "{.:url}",     "{.:size}", "{.:time}",
		"{.:span}", "{.:files}", "{.:percent}", "{.:money}"
	};
	json_t *name = json_string("<a href='x' b=\"y\">");
	struct text out = { 0 };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(formats); i++)
		html(&out, name, formats[i]);
	assert_null(strpbrk(out.at, "<>'\""));
	text_close(&out);
	json_decref(name);
	assert_renders("\"&{a}\"", "{.:name}", "<bdi>&#38;{a}</bdi>");
}

static void names_are_escaped_in_text_and_exact_in_links(void **)
{
	const char *name = "\"/a\\n\\u202e\\ufffdff +\"";

	assert_renders(name, "{.}", "/a\\012\\342\\200\\256\\377 +");
	assert_renders(name, "{.:url}", "/a%0A%E2%80%AE%FF%20%2B");
}

static void numbers_are_formatted_readably(void **)
{
	assert_renders("{\"a\": {\"b\": 1234567}}",
		       "{a.b} {a.b:plain} {a.b:size} {a.c} {c.d}",
		       "1,234,567 1234567 1.18&nbsp;MB &ndash; &ndash;");
	assert_renders("1", "{.:files}", "1 file");
	assert_renders("0.9876", "{.:percent} {.:money}", "98.8% $0.9876");
	assert_renders("0.00001", "{.:money}", "&lt;$0.0001");
	assert_renders("93784000", "{.:span}, {.:time}",
		       "1&nbsp;d 2&nbsp;h, 1970-01-02&nbsp;02:03:04");
}

static void each_kind_of_request_has_its_price(void **)
{
	const struct config config = { .api_price_read = 1,
				       .api_price_write = 10,
				       .api_price_transfer = 100 };
	const struct sample_numbers n = { { [UFS_GET] = 1000,
					    [UFS_HEAD] = 2000,
					    [UFS_LIST] = 1000,
					    [UFS_PUT] = 2000,
					    [UFS_POST] = 4000,
					    [UFS_DELETE] = 9000,
					    [UFS_BYTES] = 1 << 30,
					    [OPENS_MISS] = 1,
					    [OPENS_LOCAL] = 1,
					    [OPENS_TOLD] = 2 } };
	json_t *doc =
		json_pack("{s:o, s:o}", "total", totals_counts(&n, &config),
			  "recent", totals_rates(&n, 1800000, &config));
	struct text out = { 0 };

	html(&out, doc,
	     "{total.s3.cost:money} {recent.cost_per_hour:money} "
	     "{total.hit_ratio:percent}");
	assert_string_equal(out.at, "$173.00 $346.00 75.0%");
	text_close(&out);
	json_decref(doc);
}

static size_t count_in(const char *text, const char *word)
{
	size_t n = 0;

	for (; (text = strstr(text, word)); text++)
		n++;
	return n;
}

/* The last worker is lost. */
static json_t *a_thousand_workers(void)
{
	json_t *all = json_array();
	int id;

	for (id = 1; id <= 1000; id++)
		json_array_append_new(
			all,
			json_pack("{s:i, s:b, s:[{s:s, s:i, s:i, s:i}]}", "id",
				  id, "live", id < 1000, "tiers", "tier", "ssd",
				  "capacity", 10, "used", 2, "files", 1));
	return all;
}

static void unhealthy_workers_are_listed_first(void **)
{
	json_t *doc = json_pack("{s:o}", "workers", a_thousand_workers());
	struct web_page some = { .doc = doc },
			all = { .doc = doc, .all = true };

	page_cluster(&some);
	page_cluster(&all);
	assert_int_equal(count_in(some.html.at, "<td>worker:"), 25);
	assert_ptr_equal(strstr(some.html.at, "<td>worker:"),
			 strstr(some.html.at, "<td>worker:1000"));
	assert_int_equal(count_in(all.html.at, "<td>worker:"), 1000);
	text_close(&some.html);
	text_close(&all.html);
	json_decref(doc);
}

static void lost_workers_add_no_capacity(void **)
{
	const struct sample_numbers none = { { 0 } };
	json_t *workers = a_thousand_workers(),
	       *cache = totals_cache(workers, &none);

	assert_int_equal(html_count(cache, "capacity"), 9990);
	assert_int_equal(json_array_size(html_get(cache, "tiers")), 1);
	json_decref(cache);
	json_decref(workers);
}

static void faults_name_no_path_to_ordinary_users(void **)
{
	static const char *const faults[] = {
		"leader_unfit",    "worker_cut_off",    "pin_evicted",
		"persist_stalled", "storage_throttled", "storage_failing",
	};

	for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
		json_t *all = json_pack("{s:[{s:s, s:s}]}", "reasons", "fault",
					faults[i], "text", "/secret");
		json_t *shown = health_json_without_paths(all);
		char *text = json_dumps(shown, 0);

		assert_null(strstr(text, "secret"));
		free(text);
		json_decref(shown);
		json_decref(all);
	}
}

TEST_MAIN(TEST(every_format_escapes_markup),
	  TEST(names_are_escaped_in_text_and_exact_in_links),
	  TEST(numbers_are_formatted_readably),
	  TEST(each_kind_of_request_has_its_price),
	  TEST(unhealthy_workers_are_listed_first),
	  TEST(faults_name_no_path_to_ordinary_users),
	  TEST(lost_workers_add_no_capacity))
