/* Implements page_notices.h.  Thread-safe. */

#include "api/web/page_notices.h"

#include "show/freed.h"

#define PATHS_NAMED 5

/* Fills `template` from the first `max` items of a list of `n`. */
static void confirm_list(struct text *out, const json_t *items, size_t n,
			 size_t max, const char *template)
{
	size_t i;

	for (i = 0; i < json_array_size(items) && i < max; i++) {
		text_add(out, i ? ", " : "");
		html(out, json_array_get(items, i), template);
	}
	if (n > i)
		text_addf(out, " and %zu more", n - i);
}

bool confirm_load(struct text *out, const json_t *doc)
{
	html(out, doc,
	     html_has(doc, "was_running")
		     ? "The job {id:plain} is already loading this path."
		     : "The load job {id:plain} has started.");
	return true;
}

bool confirm_free(struct text *out, const json_t *doc)
{
	const json_t *absent = html_get(doc, "absent_workers");
	const size_t n = json_array_size(absent);

	html(out, doc,
	     html_has(doc, "files") ? "Freed {files:files} ({bytes:size})."
				    : "Nothing was freed.");
	if (html_has(doc, "unpersisted_files"))
		html(out, doc,
		     "<br>Not persisted, and therefore kept: "
		     "{unpersisted_files:files} ({unpersisted_bytes:size}). "
		     "Persist the path, and free it again.");
	if (n) {
		text_add(out, "<br>Stopped or lost, and therefore keeping ");
		html(out, doc,
		     html_has(doc, "absent_files") ? "{absent_files:files}: "
						   : "any cached files: ");
		confirm_list(out, absent, n, FREED_WORKERS_NAMED,
			     "worker:{.:plain}");
		text_addf(out, ". Free the path again when %s back.",
			  n == 1 ? "it is" : "they are");
	}
	if (n || html_has(doc, "unpersisted_files"))
		return false;
	if (!html_has(doc, "files"))
		text_add(out, " No worker has reported a cached file here.");
	return true;
}

/* Returns whether there are none. */
static bool confirm_exceptions(struct text *out, const json_t *doc,
			       const char *label)
{
	const size_t n = (size_t)html_count(doc, "exception_count");

	if (!n)
		return true;
	text_addf(out, "<br>%s: ", label);
	confirm_list(out, html_get(doc, "exceptions"), n, PATHS_NAMED,
		     "<a href=\"/files?path={.:url}\">{.:name}</a>");
	return false;
}

void page_pin_sharing(struct text *out, const json_t *pin)
{
	if (html_has(pin, "sharing"))
		html(out, pin,
		     html_count(pin, "sharing") == 1
			     ? " It shares that space with 1 other pin that "
			       "does not fit."
			     : " It shares that space with {sharing} other "
			       "pins that do not fit.");
	if (!html_has(pin, "keeps"))
		text_add(out, " Other pins take the whole cache: unpin one, or "
			      "add cache space.");
	else if (html_has(pin, "sharing"))
		text_add(out,
			 " The files that are read first stay; <code>acached "
			 "fs setQuota</code> divides the space.");
}

bool confirm_pin(struct text *out, const json_t *doc)
{
	const bool partial = html_has(doc, "needs");

	html(out, doc,
	     partial ? "Pinned in part. The path needs {needs:size} of cache "
		       "space, of which the pin keeps at most {keeps:size}."
		     : "Pinned. Cached data of this path is kept.");
	if (partial)
		page_pin_sharing(out, doc);
	return confirm_exceptions(out, doc, "Excluded from the pin") &&
	       !partial;
}

bool confirm_unpin(struct text *out, const json_t *doc)
{
	text_add(out, "Unpinned.");
	return confirm_exceptions(out, doc, "Still pinned");
}

bool confirm_persist(struct text *out, const json_t *doc)
{
	html(out, doc,
	     html_has(doc, "done")
		     ? "Persisting has finished."
		     : "Persisting continues in the background. Entries left: "
		       "{entries} ({bytes:size}).");
	if (!html_has(doc, "error"))
		return true;
	html(out, doc, "<br>Last error: {error:name}");
	return false;
}

bool confirm_cancel(struct text *out, const json_t *doc)
{
	html(out, doc, "The job {id:plain} was cancelled.");
	return true;
}

bool confirm_log_level(struct text *out, const json_t *)
{
	text_add(out, "The level is set until the process restarts.");
	return true;
}
