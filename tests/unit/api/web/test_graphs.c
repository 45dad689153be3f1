/* Tests how the web UI draws the history of the cluster. */

#include "lib/test.h"

#include <string.h>

#include "api/web/page.h"

static void missing_points_and_values_are_gaps(void **)
{
	json_t *doc = json_loads(
		"{\"history\": {\"start_ms\": 0, \"end_ms\": 80, "
		"\"step_ms\": 10, \"points\": ["
		"{\"time_ms\": 0, \"requests_per_s\": 0.0, \"hit_ratio\": 1.0},"
		"{\"time_ms\": 10, \"requests_per_s\": 50, \"hit_ratio\": "
		"null},"
		"{\"time_ms\": 20, \"hit_ratio\": 0.5},"
		"{\"time_ms\": 30, \"requests_per_s\": 25},"
		"{\"time_ms\": 60, \"requests_per_s\": 10}]}}",
		0, NULL);
	struct web_page p = { .doc = doc };

	page_graphs(&p);
	assert_non_null(
		strstr(p.html.at, "d=\"M1 200h0L2 0M4 100h0M7 160h0\""));
	assert_non_null(strstr(p.html.at, "d=\"M1 0h0M3 100h0\""));
	assert_non_null(strstr(p.html.at, "<span>50/s</span>"));
	/* The last step has no point, so the legend shows no current value. */
	assert_non_null(strstr(p.html.at, "All <b>&ndash;</b>"));
	text_close(&p.html);
	json_decref(doc);
}

TEST_MAIN(TEST(missing_points_and_values_are_gaps))
