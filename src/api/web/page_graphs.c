/*
 * Renders the graphs of the Cluster page as inline SVG.  Thread-safe.
 *
 * A line is drawn only between neighbouring points, so missing data shows as a
 * gap.  The labels are HTML, so that they keep their size on any screen.
 */

#include "api/web/page.h"

#define HEIGHT     200 /* of the plot in SVG units; its width is one per step */
#define SERIES_MAX 4

enum graph_unit { UNIT_BYTES_PER_S, UNIT_RATIO, UNIT_PER_S, UNIT_BYTES };

static const char *const unit_templates[] = {
	[UNIT_BYTES_PER_S] = "{.:size}/s",
	[UNIT_RATIO] = "{.:percent}",
	[UNIT_PER_S] = "{.}/s",
	[UNIT_BYTES] = "{.:size}",
};

static const struct graph {
	const char *id, *title;
	enum graph_unit unit;
	struct graph_series {
		const char *field, *label;
	} series[SERIES_MAX];
} graphs[] = {
	{ "throughput",
	  "Throughput",
	  UNIT_BYTES_PER_S,
	  { { "served_bytes_per_s", "Served by workers" },
	    { "fetched_bytes_per_s", "From storage" },
	    { "direct_bytes_per_s", "Direct reads (estimate)" },
	    { "written_bytes_per_s", "To storage" } } },
	{ "hit-ratio",
	  "Hit ratio",
	  UNIT_RATIO,
	  { { "hit_ratio", "Of opens" }, { "byte_hit_ratio", "Of bytes" } } },
	{ "requests",
	  "Storage requests",
	  UNIT_PER_S,
	  { { "requests_per_s", "All" },
	    { "failed_requests_per_s", "Failed" } } },
	{ "unpersisted",
	  "Unpersisted bytes",
	  UNIT_BYTES,
	  { { "unpersisted_bytes", "On workers only" } } },
};

/* Returns a round number that no value exceeds. */
static double graph_top(const struct graph *g, const json_t *points)
{
	const bool bytes = g->unit == UNIT_BYTES || g->unit == UNIT_BYTES_PER_S;
	double max = 0, value, top = bytes ? 1024 : 1;
	json_t *point;
	size_t i;

	json_array_foreach (points, i, point)
		for (int k = 0; k < SERIES_MAX && g->series[k].field; k++) {
			value = json_number_value(
				json_object_get(point, g->series[k].field));
			max = value > max ? value : max;
		}
	for (i = 0; top < max; i++) /* 1, 2, 4, 8, ... or 1, 2, 5, 10, ... */
		top *= !bytes && i % 3 == 1 ? 2.5 : 2;
	return top;
}

static void graph_add_line(struct web_page *p, const char *field, double top)
{
	const json_int_t start_ms = html_count(p->doc, "history.start_ms");
	const json_int_t step_ms = html_count(p->doc, "history.step_ms");
	json_int_t x, previous = -2;
	json_t *point, *value;
	size_t i;
	int y;

	json_array_foreach (html_get(p->doc, "history.points"), i, point) {
		value = json_object_get(point, field);
		if (!json_is_number(value))
			continue;
		x = (html_count(point, "time_ms") - start_ms) / step_ms + 1;
		y = HEIGHT -
		    (int)(json_number_value(value) / top * HEIGHT + 0.5);
		/* With "h0", a point without neighbours shows as a dot. */
		text_addf(&p->html, x == previous + 1 ? "L%d %d" : "M%d %dh0",
			  (int)x, y);
		previous = x;
	}
}

static void graph_add_value(struct web_page *p, const struct graph *g,
			    const json_t *value)
{
	html(&p->html, value,
	     json_is_number(value) ? unit_templates[g->unit] : "&ndash;");
}

static void graph_add_axis(struct web_page *p, const struct graph *g,
			   double top)
{
	json_t *value;

	page_add(p, "<div class=\"y\">");
	for (int half = 2; half >= 0; half--) {
		value = json_real(top * half / 2);
		page_add(p, "<span>");
		graph_add_value(p, g, value);
		page_add(p, "</span> ");
		json_decref(value);
	}
	page_add(p, "</div>");
}

/* The legend shows the values of the last step, if it has a point. */
static void graph_add_legend(struct web_page *p, const struct graph *g,
			     const json_t *points)
{
	const json_t *last =
		json_array_get(points, json_array_size(points) - 1);

	if (html_count(last, "time_ms") +
		    html_count(p->doc, "history.step_ms") !=
	    html_count(p->doc, "history.end_ms"))
		last = NULL;
	page_add(p, "<p class=\"legend\">");
	for (int k = 0; k < SERIES_MAX && g->series[k].field; k++) {
		text_addf(&p->html, "<span><i class=\"s%d\"></i>%s <b>", k,
			  g->series[k].label);
		graph_add_value(p, g,
				json_object_get(last, g->series[k].field));
		page_add(p, "</b></span>\n");
	}
	page_add(p, "</p>");
}

static void graph_add(struct web_page *p, const struct graph *g)
{
	const json_t *points = html_get(p->doc, "history.points");
	const double top = graph_top(g, points);
	const int width = (int)((html_count(p->doc, "history.end_ms") -
				 html_count(p->doc, "history.start_ms")) /
				html_count(p->doc, "history.step_ms"));

	text_addf(&p->html,
		  "<section id=\"graph-%s\"><h2>%s <small>in the last "
		  "hour</small></h2><div class=\"graph\">",
		  g->id, g->title);
	graph_add_axis(p, g, top);
	text_addf(&p->html,
		  "<svg viewBox=\"0 0 %d %d\" preserveAspectRatio=\"none\" "
		  "role=\"img\" aria-label=\"%s in the last hour\">"
		  "<path class=\"grid\" d=\"M0 0H%dM0 %dH%dM0 %dH%d\"/>\n",
		  width, HEIGHT, g->title, width, HEIGHT / 2, width, HEIGHT,
		  width);
	/* The first series is drawn last, on top of the others. */
	for (int k = SERIES_MAX; k-- > 0;) {
		if (!g->series[k].field)
			continue;
		text_addf(&p->html, "<path class=\"s%d\" d=\"", k);
		graph_add_line(p, g->series[k].field, top);
		page_add(p, "\"/>\n");
	}
	page_add(p, "</svg><div class=\"x\"><span>60 min ago</span> <span>30 "
		    "min ago</span> <span>now</span></div></div>");
	graph_add_legend(p, g, points);
	page_add(p, "</section>\n");
}

void page_graphs(struct web_page *p)
{
	if (!html_has(p->doc, "history"))
		return;
	page_add(p, "<div class=\"pair\">");
	for (size_t i = 0; i < ARRAY_SIZE(graphs); i++)
		graph_add(p, &graphs[i]);
	page_add(p, "</div>\n");
}
