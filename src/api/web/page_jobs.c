/* Renders the table of jobs on the Cluster and Files pages.  Thread-safe. */

#include "api/web/page.h"

static void add_job(struct web_page *p, const json_t *job, const char *cancel)
{
	struct text *out = &p->html;
	const bool runs = html_is(job, "state", "running");
	const bool counted = !json_is_true(html_get(job, "counts_hidden"));

	html(out, job,
	     "<tr><td class=\"dim more\">{id:plain}<td>{kind}<td "
	     "class=\"wide\">");
	page_path(p, job);
	if (html_has(job, "error"))
		html(out, job, "<br><small class=\"bad\">{error:name}</small>");
	html(out, job,
	     runs                              ? "<td><span class=\"tag busy\">"
	     : html_is(job, "state", "failed") ? "<td><span class=\"tag bad\">"
					       : "<td><span class=\"tag\">");
	html(out, job, "{state}</span><td class=\"bar\">");
	if (runs && html_has(job, "bytes"))
		html(out, job,
		     "<progress value=\"{bytes_done:plain}\" "
		     "max=\"{bytes:plain}\"></progress>");
	html(out, job,
	     counted ? "<td class=\"n more\">{files_done} of {files}"
		     : "<td class=\"n more\">");
	if (html_has(job, "failed"))
		html(out, job,
		     "<br><small class=\"bad\">{failed} failed</small>");
	html(out, job,
	     counted ? "<td class=\"n more\">{bytes_done:size} of {bytes:size}"
		     : "<td class=\"n more\">");
	html(out, job,
	     "<td class=\"dim more\">{started_ms:time}<td class=\"n\">");
	if (runs && p->token)
		page_button(p, job, cancel, "Cancel");
	page_add(p, "\n");
}

void page_jobs(struct web_page *p, const char *cancel)
{
	json_t *job;
	size_t i;

	page_add(p, "<div class=\"scroll\"><table class=\"stack\"><tr><th "
		    "class=\"more\">ID<th>Type<th>Path<th "
		    "colspan=\"2\">State<th class=\"n more\">Files<th "
		    "class=\"n more\">Bytes<th class=\"more\">Started<th>\n");
	json_array_foreach (html_get(p->doc, "jobs"), i, job)
		add_job(p, job, cancel);
	page_add(p, "</table></div>");
}
