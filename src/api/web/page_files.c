/*
 * Renders the Files page of the web UI: the details of a file, or one page of a
 * directory listing.  Thread-safe.
 */

#include <string.h>

#include "api/web/page.h"
#include "api/web/page_health.h"
#include "api/web/page_notices.h"

#define LISTING_URL "files?path={entry.path:url}&amp;limit={limit:plain}"
#define SORTED_URL  LISTING_URL "&amp;sort={sort}&amp;order={order}"

/* A count that is older than this is shown with its age. */
#define OLD_COUNT_MS 5000

/* Opens a link to a page that keeps the sort order.  `url` is a template. */
static void add_link(struct web_page *p, const json_t *object, const char *url)
{
	page_add(p, "<a href=\"");
	html(&p->html, object, url);
	text_addf(&p->html, "%s\">", p->order ? p->order : "");
}

/* Writes the path as a heading, with a link for each ancestor directory. */
static void add_heading(struct web_page *p)
{
	const char *path = html_string(p->doc, "entry.path"), *name, *slash;
	json_t *part;

	page_add(p, "<h1 class=\"path\">");
	if (path[1])
		add_link(p, NULL, "/files?path=/");
	page_add(p, path[1] ? "Files</a>" : "Files");
	for (name = path + 1; (slash = strchr(name, '/')); name = slash + 1) {
		part = json_pack("{s:s%, s:s%}", "path", path,
				 (size_t)(slash - path), "name", name,
				 (size_t)(slash - name));
		page_add(p, " <span>/</span> ");
		add_link(p, part, "/files?path={path:url}");
		html(&p->html, part, "{name:name}</a>");
		json_decref(part);
	}
	page_add(p, path[1] ? " <span>/</span> {entry.name:name}</h1>\n"
			    : "</h1>\n");
}

/* Reloading a freed directory can take hours, so the button needs a second
 * click as confirmation. */
static void add_free(struct web_page *p, const json_t *e)
{
	if (!html_is(e, "type", "directory")) {
		page_button(p, e, "/do/free?path={path:url}", "Free");
		return;
	}
	page_add(p,
		 "<details><summary class=\"button\">Free&hellip;</summary>");
	page_button(p, e, "/do/free?path={path:url}",
		    "Evict this directory from the cache");
	page_add(p, "</details>\n");
}

static void add_pause(struct web_page *p)
{
	page_add(p, "<a id=\"pause\" href=\"/files?path={entry.path:url}");
	text_addf(&p->html, "%s%s auto-refresh</a>\n", p->view ? p->view : "",
		  p->refreshes ? "&amp;still\">Pause" : "\">Resume");
}

static void add_actions(struct web_page *p, const json_t *e, bool changes)
{
	const bool is_file = html_is(e, "type", "file");

	page_add(p, "<div class=\"actions\">");
	if (changes)
		add_pause(p);
	if (is_file)
		html(&p->html, e,
		     "<a class=\"button\" "
		     "href=\"/download?path={path:url}\">Download</a>\n");
	if (p->token) {
		page_button(p, e, "/do/load?path={path:url}", "Load");
		if (!html_has(e, "rules.pin")) {
			page_button(p, e, "/do/pin?path={path:url}", "Pin");
			add_free(p, e);
		} else if (html_is(e, "rules.pin.by", html_string(e, "path"))) {
			page_button(p, e, "/do/unpin?path={path:url}", "Unpin");
		}
		if (html_has(e, "mount") &&
		    (html_has(e, "unpersisted_files") ||
		     !html_is(e, "persistence", "PERSISTED")))
			page_button(p, e, "/do/persist?path={path:url}",
				    "Persist");
	}
	page_add(p, "</div>");
}

static const char *cached_tag(const json_t *e)
{
	return html_is(e, "cached", "all")
		       ? "<span class=\"tag good\">cached</span>"
	       : html_is(e, "cached", "part")
		       ? "<span class=\"tag busy\">partial</span>"
	       : html_is(e, "cached", "none") && html_is(e, "type", "file")
		       ? "<span class=\"dim\">no</span>"
		       : "";
}

/* Rounds down, so that 100% means everything. */
static void add_share(struct web_page *p, json_int_t cached, json_int_t bytes)
{
	const int percent = (int)((double)cached / (double)bytes * 100);

	text_addf(&p->html,
		  "<span class=\"share\"><progress value=\"%lld\" "
		  "max=\"%lld\"></progress>%s%d%%</span>",
		  (long long)cached, (long long)bytes,
		  cached && !percent ? "&lt;" : "",
		  cached >= bytes      ? 100
		  : percent > 99       ? 99
		  : cached && !percent ? 1
				       : percent);
}

/* Shows how much of a file or directory is cached. */
static void add_cached(struct web_page *p, const json_t *e)
{
	if (html_has(e, "usage.bytes"))
		add_share(p, html_count(e, "usage.cached_bytes"),
			  html_count(e, "usage.bytes"));
	else if (html_has(e, "partly_cached"))
		add_share(p, html_count(e, "partly_cached"),
			  html_count(e, "length"));
	else
		page_add(p, cached_tag(e));
	if (html_has(e, "usage.counting"))
		page_add(p, " <span class=\"tag\">counting</span>");
	else if (html_has(e, "usage.unlisted") && html_has(e, "usage.bytes"))
		page_add(p, " <span class=\"dim\">of listed files</span>");
}

static void add_directory_size(struct web_page *p, const json_t *e)
{
	if (!html_has(e, "usage"))
		return;
	if (html_has(e, "usage.unlisted") && !html_has(e, "usage.files")) {
		page_add(p, "<span class=\"dim\">not listed</span>");
		return;
	}
	if (html_has(e, "usage.counting") || html_has(e, "usage.unlisted"))
		page_add(p, "&ge;&nbsp;");
	html(&p->html, e, "{usage.bytes:size}");
}

static const char *persisted_tag(const json_t *e)
{
	return html_is(e, "persistence", "PERSISTED")
		       ? "<span class=\"dim\">yes</span>"
	       : html_is(e, "persistence", "TO_BE_PERSISTED")
		       ? "<span class=\"tag busy\">pending</span>"
	       : html_is(e, "persistence", "LOST")
		       ? "<span class=\"tag bad\">lost</span>"
	       : html_is(e, "type", "directory")
		       ? "<span class=\"dim\">no</span>"
		       : "<span class=\"tag warn\">cache only</span>";
}

/* Adds a table row if the entry has `member`. */
static void add_detail_row(struct web_page *p, const json_t *e,
			   const char *member, const char *template)
{
	if (!html_has(e, member))
		return;
	page_add(p, "<tr><th>");
	html(&p->html, e, template);
	page_add(p, "\n");
}

static void add_kept(struct web_page *p, const json_t *pin)
{
	page_add(p, "<tr><th>Kept<td>");
	if (html_get(pin, "keeps")) {
		html(&p->html, pin,
		     "at most {keeps:size} of cache space, since the pin does "
		     "not fit.");
		page_pin_sharing(&p->html, pin);
	} else {
		page_add(p,
			 "in part, since the pin does not fit into the cache");
	}
	if (html_has(pin, "counting"))
		page_add(p, " <span class=\"tag\">counting</span>");
	page_add(p, "\n");
}

static void add_rules(struct web_page *p, const json_t *e)
{
	add_detail_row(
		p, e, "rules.pin",
		"Pinned<td><span class=\"tag busy\">pinned</span> by the "
		"policy on <a "
		"href=\"/files?path={rules.pin.by:url}\">{rules.pin.by:name}</"
		"a>");
	if (html_has(e, "rules.pin.partial"))
		add_kept(p, html_get(e, "rules.pin"));
	add_detail_row(p, e, "rules.copies",
		       "Replicas<td>at least {rules.copies.min}, at most "
		       "{rules.copies.max}");
	add_detail_row(p, e, "rules.ttl",
		       "Expires<td>{rules.ttl.end_ms:time} (action: "
		       "{rules.ttl.action})");
	add_detail_row(
		p, e, "rules.quota",
		"Quota<td>{rules.quota.bytes:size} for {rules.quota.by:name}");
	add_detail_row(p, e, "rules.write_type",
		       "Write type<td>{rules.write_type.type}");
}

static void add_file(struct web_page *p, const json_t *e)
{
	json_t *holder;
	size_t i;

	html(&p->html, e,
	     "<section><table class=\"facts\"><tr><th>Size<td>{length:size} "
	     "<span class=\"dim\">({length} bytes)</span>\n<tr><th>Cached<td>");
	add_cached(p, e);
	json_array_foreach (html_get(e, "holders"), i, holder)
		html(&p->html, holder,
		     i ? ", worker:{.:plain}" : " on worker:{.:plain}");
	page_add(p, "\n<tr><th>Persisted<td>");
	page_add(p, persisted_tag(e));
	add_rules(p, e);
	html(&p->html, e,
	     "\n<tr><th>Owner<td>{owner:name}, group "
	     "{group:name}\n<tr><th>Permissions<td><code>{permissions}</"
	     "code>\n<tr><th>Modified<td>{mtime_ms:time}\n");
	add_detail_row(p, e, "uri", "Storage<td>{uri:name}");
	add_detail_row(p, e, "version", "Version<td>{version:name}");
	html(&p->html, e, "<tr><th>ID<td>{id:plain}\n</table></section>\n");
}

static void add_entry(struct web_page *p, const json_t *e)
{
	struct text *out = &p->html;

	page_add(p, "<tr><td class=\"wide\">");
	add_link(p, e, "/files?path={path:url}");
	html(out, e,
	     html_is(e, "type", "directory") ? "<b>{name:name}/</b></a>"
					     : "{name:name}</a>");
	if (html_has(e, "target"))
		html(out, e, " <span class=\"dim\">-&gt; {target:name}</span>");
	html(out, e,
	     html_is(e, "type", "file") ? "<td class=\"n\">{length:size}"
					: "<td class=\"n\">");
	add_directory_size(p, e);
	page_add(p, "<td>");
	add_cached(p, e);
	if (html_has(e, "rules.pin"))
		page_add(p, " <span class=\"tag busy\">pinned</span>");
	page_add(p, "<td>");
	page_add(p, persisted_tag(e));
	html(out, e,
	     "<td class=\"more\">{owner:name}<td class=\"dim "
	     "more\"><code>{permissions}</code><td class=\"dim "
	     "more\">{mtime_ms:time}\n");
}

/* Each head sorts by its column, or reverses the order if it already does. */
static void add_column_heads(struct web_page *p)
{
	static const struct column {
		const char *name, *title, *class;
		bool starts_descending;
	} columns[] = {
		{ "name", "Name", "", false },
		{ "size", "Size", "n", true },
		{ "cached", "Cached", "", true },
		{ "persisted", "Persisted", "", true },
		{ "owner", "Owner", "more", false },
		{ "permissions", "Permissions", "more", false },
		{ "modified", "Modified", "more", true },
	};
	const bool descending = html_is(p->doc, "order", "desc");
	const struct column *c;
	bool current;

	page_add(p, "<tr>");
	for (c = columns; c < columns + ARRAY_SIZE(columns); c++) {
		current = html_is(p->doc, "sort", c->name);
		text_addf(&p->html, "<th class=\"%s\"", c->class);
		if (current)
			text_addf(&p->html, " aria-sort=\"%s\"",
				  descending ? "descending" : "ascending");
		page_add(p, "><a href=\"/" LISTING_URL);
		text_addf(&p->html, "&amp;sort=%s&amp;order=%s%s\">%s%s</a>",
			  c->name,
			  (current ? !descending : c->starts_descending)
				  ? "desc"
				  : "asc",
			  page_still(p), c->title,
			  !current     ? ""
			  : descending ? "&nbsp;&darr;"
				       : "&nbsp;&uarr;");
	}
	page_add(p, "\n");
}

static void add_usage(struct web_page *p, const json_t *e)
{
	if (!html_has(e, "usage"))
		return;
	page_add(p, "<tr><th>Size<td>");
	add_directory_size(p, e);
	if (html_has(e, "usage.files"))
		html(&p->html, e, " in {usage.files:files}");
	if (html_has(e, "usage.unlisted"))
		html(&p->html, e,
		     " <span class=\"dim\">(directories not listed in the "
		     "storage yet: {usage.unlisted})</span>");
	html(&p->html, e, "\n<tr><th>Cached<td>{usage.cached_bytes:size} ");
	add_cached(p, e);
	if (html_count(e, "usage.age_ms") > OLD_COUNT_MS)
		html(&p->html, e,
		     " <span class=\"dim\">(counted {usage.age_ms:span} "
		     "ago)</span>");
	page_add(p, "\n");
}

static void add_directory(struct web_page *p, const json_t *e)
{
	json_t *entry;
	size_t i;

	if (html_has(p->doc, "exceeds_sort_limit"))
		page_add(p, "<p class=\"note warn\">This directory has more "
			    "than {exceeds_sort_limit} entries, so it is shown "
			    "in the order of names. To sort it, use "
			    "<code>acached fs ls --sort</code>.</p>\n");
	if (html_has(e, "uri") || html_has(e, "usage") ||
	    html_has(e, "unpersisted_files") ||
	    json_object_size(html_get(e, "rules"))) {
		page_add(p, "<section><table class=\"facts\">");
		add_detail_row(p, e, "uri", "Storage<td>{uri:name}");
		add_usage(p, e);
		add_detail_row(p, e, "unpersisted_files",
			       "Not persisted<td>{unpersisted_bytes:size} in "
			       "{unpersisted_files:files}");
		add_rules(p, e);
		page_add(p, "</table></section>\n");
	}
	page_add(p, "<section>");
	if (html_has(p->doc, "entries")) {
		page_add(p,
			 "<div class=\"scroll\"><table class=\"stack sorts\">");
		add_column_heads(p);
		json_array_foreach (html_get(p->doc, "entries"), i, entry)
			add_entry(p, entry);
		page_add(p, "</table></div>");
	} else {
		page_add(p, html_has(p->doc, "after")
				    ? "<p class=\"dim\">No more entries.</p>"
				    : "<p class=\"dim\">This directory is "
				      "empty.</p>");
	}
	page_add(p, "</section>\n");
}

/* `position` is a template. */
static void add_page_link(struct web_page *p, const char *attributes,
			  const char *position, const char *label)
{
	text_addf(&p->html, "<a class=\"button\"%s href=\"/", attributes);
	page_add(p, SORTED_URL);
	page_add(p, position);
	text_addf(&p->html, "%s\">%s</a>\n", page_still(p), label);
}

static void add_paging(struct web_page *p)
{
	if (!html_has(p->doc, "after") && !html_has(p->doc, "next"))
		return;
	page_add(p, "<p class=\"actions\">");
	if (html_has(p->doc, "after")) {
		add_page_link(p, "", "", "First page");
		add_page_link(p, " rel=\"prev\"", "&amp;until={after:url}",
			      "Previous page");
	}
	if (html_has(p->doc, "next"))
		add_page_link(p, " rel=\"next\"", "&amp;after={next:url}",
			      "Next page");
	page_add(p, "</p>\n");
}

static bool is_counting(const struct web_page *p)
{
	json_t *entry;
	size_t i;

	json_array_foreach (html_get(p->doc, "entries"), i, entry)
		if (html_has(entry, "usage.counting"))
			return true;
	return html_has(p->doc, "entry.usage.counting") ||
	       html_has(p->doc, "entry.rules.pin.counting");
}

static bool has_running_job(const struct web_page *p)
{
	json_t *job;
	size_t i;

	json_array_foreach (html_get(p->doc, "jobs"), i, job)
		if (html_is(job, "state", "running"))
			return true;
	return false;
}

static void add_jobs(struct web_page *p)
{
	if (!html_has(p->doc, "jobs"))
		return;
	page_add(p, "<section id=\"jobs\"><h2>Jobs</h2>");
	page_jobs(p, "/do/cancel?id={id:plain}&amp;path={path:url}");
	page_add(p, "</section>\n");
}

void page_files(struct web_page *p)
{
	const json_t *e = html_get(p->doc, "entry");
	const bool changes = is_counting(p) || has_running_job(p);

	p->refreshes = changes && !p->still;
	page_begin(p, TAB_FILES, "{entry.path}");
	page_add(p, "<div class=\"head\">");
	add_heading(p);
	add_actions(p, e, changes);
	page_add(p, "</div>\n");
	page_faults(p);
	add_jobs(p);
	if (html_is(e, "type", "directory"))
		add_directory(p, e);
	else
		add_file(p, e);
	add_paging(p);
	page_end(p, html_has(p->doc, "after") ? "/api/v1/" SORTED_URL
						"&amp;after={after:url}"
		    : html_has(p->doc, "sort")
			    ? "/api/v1/" SORTED_URL
			    : "/api/v1/files?path={entry.path:url}");
}
