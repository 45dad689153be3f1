/*
 * Renders the Processes page of the web UI: the log and the configuration of
 * one process.  Thread-safe.
 */

#include <string.h>

#include "api/web/page.h"

#define WORKERS_LINKED 12 /* with more workers, use a drop-down list */

static bool is_worker(const json_t *name)
{
	return strncmp(json_string_value(name), "worker:", strlen("worker:")) ==
	       0;
}

static void add_process_selector(struct web_page *p)
{
	const json_t *all = html_get(p->doc, "processes"),
		     *shown = html_get(p->doc, "process");
	size_t i, workers = 0;
	json_t *name;

	json_array_foreach (all, i, name)
		workers += is_worker(name);
	page_add(p, "<div class=\"actions\">");
	json_array_foreach (all, i, name) {
		if (workers > WORKERS_LINKED && is_worker(name))
			continue;
		html(&p->html, name,
		     "<a class=\"button\" href=\"/processes?process={.:url}\"");
		html(&p->html, name,
		     json_equal(name, shown)
			     ? " aria-current=\"page\">{.:name}</a>\n"
			     : ">{.:name}</a>\n");
	}
	if (workers > WORKERS_LINKED) {
		page_add(p, "<form action=\"/processes\"><select "
			    "name=\"process\" aria-label=\"Worker\">");
		json_array_foreach (all, i, name)
			if (is_worker(name))
				html(&p->html, name,
				     json_equal(name, shown)
					     ? "<option selected>{.}"
					     : "<option>{.}");
		page_add(p, "</select> <input type=\"submit\" "
			    "value=\"Show\"></form>");
	}
	page_add(p, "</div>\n");
}

/* Fills a template from one member of an object, which the template sees as
 * "key" and "value". */
static void add_member(struct web_page *p, const char *key, json_t *value,
		       const char *template)
{
	json_t *member = json_pack("{s:s, s:O}", "key", key, "value", value);

	html(&p->html, member, template);
	json_decref(member);
}

static void add_levels(struct web_page *p)
{
	static const char *const levels[] = { "error", "warn", "info",
					      "debug" };
	const char *key;
	json_t *level;
	size_t i;

	page_add(p, "<div class=\"head\"><h2>Log <small>newest first");
	json_object_foreach(json_object_get(p->doc, "levels"), key, level)
		add_member(p, key, level, " &middot; {key}: {value}");
	page_add(p, "</small></h2>");
	page_form(p, p->doc, "/do/log-level?process={process:url}");
	page_add(p, "<input name=\"module\" size=\"12\" placeholder=\"all "
		    "modules\" aria-label=\"Module\"> <select name=\"level\" "
		    "aria-label=\"Level\">");
	for (i = 0; i < ARRAY_SIZE(levels); i++)
		text_addf(&p->html, "<option%s>%s",
			  html_is(p->doc, "levels.all", levels[i]) ? " selected"
								   : "",
			  levels[i]);
	page_add(p, "</select> <input type=\"submit\" value=\"Set "
		    "level\"></form></div>\n");
}

/* The first "level" in a line is its log level, in both logfmt and JSON. */
static bool has_level(const json_t *line, const char *level)
{
	const char *at = strstr(json_string_value(line), "level");

	if (!at)
		return false;
	at += strlen("level");
	at += strspn(at, "\":= ");
	return strncmp(at, level, strlen(level)) == 0;
}

static void add_log(struct web_page *p)
{
	const json_t *all = html_get(p->doc, "log"), *line;
	size_t i = json_array_size(all);

	page_add(p, "<section>");
	add_levels(p);
	page_add(p, i ? "<div class=\"log\" tabindex=\"0\">\n"
		      : "<div class=\"dim\">The log is empty.");
	while (i--) {
		line = json_array_get(all, i);
		html(&p->html, line,
		     has_level(line, "error") ? "<div class=\"bad\">{.}</div>\n"
		     : has_level(line, "warn")
			     ? "<div class=\"warn\">{.}</div>\n"
			     : "<div>{.}</div>\n");
	}
	page_add(p, "</div></section>\n");
}

static void add_settings(struct web_page *p, bool defaults)
{
	const char *key;
	json_t *s;

	json_object_foreach(json_object_get(p->doc, "configuration"), key, s)
	{
		if (html_is(s, "from", "default") != defaults)
			continue;
		add_member(p, key, s,
			   defaults ? "<tr><td><code>{key}</code><td "
				      "class=\"text\"><code>{value.value:name}<"
				      "/code><td class=\"dim\">default"
				    : "<tr><td><code><b>{key}</b></code><td "
				      "class=\"text\"><code><b>{value.value:"
				      "name}</b></code><td "
				      "class=\"text\">{value.from:name}");
		html(&p->html, s, "<td class=\"help dim more\">{help}\n");
	}
}

void page_processes(struct web_page *p)
{
	page_begin(p, TAB_PROCESSES, "{process}");
	page_add(p, "<div class=\"head\"><h1>{process:name}</h1>");
	add_process_selector(p);
	page_add(p, "</div>\n");
	page_missing(p);
	if (!html_has(p->doc, "missing")) {
		add_log(p);
		page_add(p, "<section><h2>Configuration <small>explicit "
			    "settings first</small></h2><div "
			    "class=\"scroll\"><table><tr><th>Key<th>Value<th>"
			    "Source<th class=\"more\">Description\n");
		add_settings(p, false);
		add_settings(p, true);
		page_add(p, "</table></div></section>\n");
	}
	page_end(p, "/api/v1/processes?process={process:url}");
}
