/*
 * Renders the Files page of the web UI: the details of a file, or one page of a
 * directory listing.  Thread-safe.
 */

#include <string.h>

#include "api/web/page.h"

/* Writes the path as a heading, with a link for each ancestor directory. */
static void add_heading(struct web_page *p)
{
	const char *path = html_string(p->doc, "entry.path"), *name, *slash;
	json_t *part;

	page_add(p, path[1] ? "<h1 class=\"path\"><a href=\"/files\">Files</a>"
			    : "<h1 class=\"path\">Files");
	for (name = path + 1; (slash = strchr(name, '/')); name = slash + 1) {
		part = json_pack("{s:s%, s:s%}", "path", path,
				 (size_t)(slash - path), "name", name,
				 (size_t)(slash - name));
		html(&p->html, part,
		     " <span>/</span> <a "
		     "href=\"/files?path={path:url}\">{name:name}</a>");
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

static void add_actions(struct web_page *p, const json_t *e)
{
	const bool is_file = html_is(e, "type", "file");

	page_add(p, "<div class=\"actions\">");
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

static void add_rules(struct web_page *p, const json_t *e)
{
	add_detail_row(
		p, e, "rules.pin",
		"Pinned<td><span class=\"tag busy\">pinned</span> by the "
		"policy on <a "
		"href=\"/files?path={rules.pin.by:url}\">{rules.pin.by:name}</"
		"a>");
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
	page_add(p, cached_tag(e));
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

	html(out, e,
	     "<tr><td class=\"wide\"><a href=\"/files?path={path:url}\">");
	html(out, e,
	     html_is(e, "type", "directory") ? "<b>{name:name}/</b></a>"
					     : "{name:name}</a>");
	if (html_has(e, "target"))
		html(out, e, " <span class=\"dim\">-&gt; {target:name}</span>");
	html(out, e,
	     html_is(e, "type", "file") ? "<td class=\"n\">{length:size}<td>"
					: "<td><td>");
	page_add(p, cached_tag(e));
	if (html_has(e, "rules.pin"))
		page_add(p, " <span class=\"tag busy\">pinned</span>");
	page_add(p, "<td>");
	page_add(p, persisted_tag(e));
	html(out, e,
	     "<td class=\"more\">{owner:name}<td class=\"dim "
	     "more\"><code>{permissions}</code><td class=\"dim "
	     "more\">{mtime_ms:time}\n");
}

static void add_directory(struct web_page *p, const json_t *e)
{
	json_t *entry;
	size_t i;

	if (html_has(e, "uri") || html_has(e, "unpersisted_files") ||
	    json_object_size(html_get(e, "rules"))) {
		page_add(p, "<section><table class=\"facts\">");
		add_detail_row(p, e, "uri", "Storage<td>{uri:name}");
		add_detail_row(p, e, "unpersisted_files",
			       "Not persisted<td>{unpersisted_bytes:size} in "
			       "{unpersisted_files:files}");
		add_rules(p, e);
		page_add(p, "</table></section>\n");
	}
	page_add(p, "<section>");
	if (html_has(p->doc, "entries")) {
		page_add(
			p,
			"<div class=\"scroll\"><table "
			"class=\"stack\"><tr><th>Name<th "
			"class=\"n\">Size<th>Cached<th>Persisted<th "
			"class=\"more\">Owner<th class=\"more\">Permissions<th "
			"class=\"more\">Modified\n");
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

static void add_paging(struct web_page *p)
{
	if (!html_has(p->doc, "after") && !html_has(p->doc, "next"))
		return;
	page_add(p, "<p class=\"actions\">");
	if (html_has(p->doc, "after"))
		page_add(p, "<a class=\"button\" "
			    "href=\"/"
			    "files?path={entry.path:url}&amp;limit={limit:"
			    "plain}\">First page</a>\n");
	if (html_has(p->doc, "next"))
		page_add(p, "<a class=\"button\" rel=\"next\" "
			    "href=\"/"
			    "files?path={entry.path:url}&amp;limit={limit:"
			    "plain}&amp;after={next:url}\">Next page</a>\n");
	page_add(p, "</p>\n");
}

void page_files(struct web_page *p)
{
	const json_t *e = html_get(p->doc, "entry");

	page_begin(p, TAB_FILES, "{entry.path}");
	page_add(p, "<div class=\"head\">");
	add_heading(p);
	add_actions(p, e);
	page_add(p, "</div>\n");
	if (html_is(e, "type", "directory"))
		add_directory(p, e);
	else
		add_file(p, e);
	add_paging(p);
	page_end(p,
		 html_has(p->doc, "after")
			 ? "/api/v1/"
			   "files?path={entry.path:url}&amp;after={after:url}"
			 : "/api/v1/files?path={entry.path:url}");
}
