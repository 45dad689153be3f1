/* Implements page_health.h. */

#include "api/web/page_health.h"

void page_health(struct web_page *p)
{
	if (!html_has(p->doc, "health"))
		return;
	page_add(p, "<div id=\"health\" class=\"note ");
	page_add(p, html_is(p->doc, "health.verdict", "healthy") ? "good"
		    : html_is(p->doc, "health.verdict", "down")  ? "bad"
								 : "warn");
	page_add(p, "\"><b>The cluster is {health.verdict}</b>");
	if (html_has(p->doc, "health.reasons")) {
		page_add(p, "<ul>\n");
		page_each(p, "health.reasons",
			  "<li>{text:name}<br><small>Fix: {fix}</small>\n");
		page_add(p, "</ul>");
	}
	page_add(p, "</div>\n");
}

void page_faults(struct web_page *p)
{
	if (!html_is(p->doc, "health.verdict", "healthy"))
		page_health(p);
}
