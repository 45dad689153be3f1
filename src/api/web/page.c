/*
 * Renders the parts that all pages of the web UI share (header, footer, forms),
 * and the error page.  Thread-safe.
 */
#include "api/web/page.h"

#include <string.h>

#include "api/web/page_health.h"
#include "show/json.h"

#define REFRESH_S     5
#define MISSING_SHOWN 5 /* listed with their errors; the rest by name */

void page_add(struct web_page *p, const char *template)
{
	html(&p->html, p->doc, template);
}

void page_each(struct web_page *p, const char *array, const char *template)
{
	json_t *item;
	size_t i;

	json_array_foreach (html_get(p->doc, array), i, item)
		html(&p->html, item, template);
}

static void add_tab(struct web_page *p, bool current, const char *url,
		    const char *label)
{
	text_addf(&p->html, "<a href=\"%s\"%s>%s</a>\n", url,
		  current ? " aria-current=\"page\"" : "", label);
}

static void add_header(struct web_page *p, enum page_tab tab)
{
	json_t *user = p->user ? text_json(p->user, strlen(p->user)) : NULL;

	page_add(p, "<header><nav><b>acached</b>\n");
	add_tab(p, tab == TAB_CLUSTER, "/", "Cluster");
	add_tab(p, tab == TAB_FILES, "/files", "Files");
	if (p->token)
		add_tab(p, tab == TAB_PROCESSES, "/processes", "Processes");
	if (user)
		html(&p->html, user, "<span class=\"who\">{.:name}</span>");
	page_add(p, "</nav></header>\n");
	json_decref(user);
}

/* A reload would move the focus and close an open confirmation. */
static void add_refresh(struct web_page *p, bool in_place)
{
	if (in_place)
		text_addf(&p->html,
			  "<script defer src=\"" PAGE_SCRIPT_ASSET
			  "\" data-seconds=\"%d\"></script>\n<noscript>",
			  REFRESH_S);
	text_addf(&p->html, "<meta http-equiv=\"refresh\" content=\"%d\">%s\n",
		  REFRESH_S, in_place ? "</noscript>" : "");
}

void page_begin(struct web_page *p, enum page_tab tab, const char *title)
{
	page_add(p, "<!DOCTYPE html>\n<html lang=\"en\"><head><meta "
		    "charset=\"utf-8\">\n"
		    "<meta name=\"viewport\" content=\"width=device-width, "
		    "initial-scale=1\">\n"
		    "<link rel=\"stylesheet\" href=\"/style.css\">\n"
		    "<link rel=\"icon\" href=\"/icon.svg\">\n");
	if (p->notice)
		page_add(p, "<link rel=\"stylesheet\" href=\"" PAGE_NOTICE_ASSET
			    "\">\n");
	/* A refresh removes the notice, and a warning must stay to be read. */
	p->refreshes &= !p->notice_warns;
	if (p->refreshes)
		add_refresh(p, tab == TAB_FILES);
	page_add(p, "<title>");
	page_add(p, title);
	page_add(p, " &middot; acached</title></head><body>\n");
	add_header(p, tab);
	page_add(p, "<main>\n");
	if (p->notice)
		text_addf(&p->html,
			  "<p class=\"note %s\" role=\"status\">%s</p>\n",
			  p->notice_warns ? "warn" : "good", p->notice);
}

void page_end(struct web_page *p, const char *json)
{
	page_add(p, "</main>");
	if (json) {
		page_add(p, "<footer><p>Times are UTC. <a href=\"");
		page_add(p, json);
		page_add(p, "\">This page as JSON</a></p></footer>");
	}
	page_add(p, "</body></html>\n");
}

const char *page_still(const struct web_page *p)
{
	return p->still ? "&amp;still" : "";
}

/* Paths go into the query of the action URL, because a browser would alter line
 * endings and invalid UTF-8 in a form field. */
void page_form(struct web_page *p, const json_t *object, const char *action)
{
	page_add(p, "<form method=\"post\" action=\"");
	html(&p->html, object, action);
	text_addf(&p->html,
		  "%s%s\"><input type=\"hidden\" name=\"token\" value=\"%s\">",
		  p->view ? p->view : "", page_still(p), p->token);
}

void page_button(struct web_page *p, const json_t *object, const char *action,
		 const char *label)
{
	page_form(p, object, action);
	text_addf(&p->html, "<input type=\"submit\" value=\"%s\"></form>\n",
		  label);
}

void page_path(struct web_page *p, const json_t *object)
{
	html(&p->html, object,
	     html_has(object, "path")
		     ? "<a href=\"/files?path={path:url}\">{path:name}</a>"
		     : "<i class=\"dim\">hidden ({hidden})</i>");
}

void page_missing(struct web_page *p)
{
	json_t *item;
	size_t i;

	if (!html_has(p->doc, "missing"))
		return;
	page_add(p, "<div class=\"note warn\"><b>This page is incomplete "
		    "because these processes did not respond</b><ul>\n");
	json_array_foreach (html_get(p->doc, "missing"), i, item)
		html(&p->html, item,
		     i < MISSING_SHOWN    ? "<li>{process:name}: {error:name}\n"
		     : i == MISSING_SHOWN ? "<li>{process:name}"
					  : ", {process:name}");
	page_add(p, "</ul></div>\n");
}

static void add_ways_out(struct web_page *p)
{
	json_t *urls =
		json_pack("{s:s?, s:s?}", "back", p->back, "force", p->force);

	html(&p->html, urls,
	     "<div class=\"actions\"><a class=\"button\" "
	     "href=\"{back}\">Back</a>\n");
	if (p->retries)
		page_add(p, "<a class=\"button\" href=\"\">Try again</a>\n");
	if (p->force)
		page_button(p, urls, "{force}", "Free the pinned files too");
	page_add(p, "</div>\n");
	json_decref(urls);
}

void page_error(struct web_page *p)
{
	const json_int_t status = html_count(p->doc, "status");
	const char *title = status == 401   ? "Sign in"
			    : status == 403 ? "Access denied"
			    : status == 404 ? "Not found"
			    : status == 503 ? "Service unavailable"
					    : "Request failed";

	page_begin(p, TAB_NONE, title);
	page_faults(p);
	text_addf(&p->html, "<section class=\"alone\"><h1>%s</h1>\n", title);
	if (status == 401)
		page_add(p,
			 "<p>Sign in with your acached user name, and use your "
			 "secret as the password.</p>\n"
			 "<p>To create a user, run this command on a host that "
			 "has the cluster key. It prints the secret.</p>\n"
			 "<pre>acached admin user add NAME --rights "
			 "read,admin</pre>\n"
			 "<p class=\"dim\">The <code>read</code> right lets "
			 "you view the cluster and its files. The "
			 "<code>admin</code> right also lets you view logs and "
			 "configuration, and make changes.</p>\n"
			 "<p><a href=\"\">Try again</a></p>\n");
	else
		page_add(p, "<p>{error:name}</p>\n");
	if (status != 401)
		add_ways_out(p);
	page_add(p, "</section>\n");
	page_end(p, NULL);
}
