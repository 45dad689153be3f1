/*
 * Renders the Cluster page of the web UI: the verdict on the cluster's health,
 * the masters and the workers, then the headline figures and the detailed
 * tables.  Thread-safe.
 */

#include <stdio.h>

#include "api/web/page.h"
#include "api/web/page_health.h"

#define WORKERS_SHOWN  24
#define WARNINGS_SHOWN 10
#define RECENT_MS      30000

static void add_head(struct web_page *p)
{
	json_t *warning;
	size_t i;

	page_add(p, "<div class=\"head\"><h1>Cluster</h1><p "
		    "class=\"dim\">Version {version} &middot; up "
		    "{uptime_ms:span} &middot; {time_ms:time} &middot; ");
	page_add(p, p->refreshes ? "<a href=\"/?still\">Pause auto-refresh</a>"
				 : "<a href=\"/\">Resume auto-refresh</a>");
	page_add(p, "</p></div>\n");
	page_health(p);
	page_missing(p);
	if (html_has(p->doc, "warnings_left_out"))
		page_add(p, "<p class=\"note warn\">Warnings visible only to "
			    "administrators: {warnings_left_out}</p>\n");
	if (!html_has(p->doc, "warnings"))
		return;
	page_add(p, "<div class=\"note warn\"><b>Warnings</b><ul>\n");
	json_array_foreach (html_get(p->doc, "warnings"), i, warning) {
		if (i == WARNINGS_SHOWN && !p->all) {
			page_add(p, "<li><a href=\"/?all\">Show all</a>\n");
			break;
		}
		html(&p->html, warning, "<li>{.:name}\n");
	}
	page_add(p, "</ul></div>\n");
}

/* Whether the rate is nonzero and was measured over at most RECENT_MS. */
static bool has_recent(const struct web_page *p, const char *rate)
{
	return html_has(p->doc, rate) &&
	       html_count(p->doc, "recent.interval_ms") <= RECENT_MS;
}

/* `name` is the start of a field of `total` and of `recent`. */
static void add_bytes_tile(struct web_page *p, const char *title,
			   const char *name)
{
	char rate[48], tile[160];

	snprintf(tile, sizeof(tile),
		 "<div><span>%s</span> <b>{total.%s_bytes:size}</b>", title,
		 name);
	page_add(p, tile);
	snprintf(rate, sizeof(rate), "recent.%s_bytes_per_s", name);
	snprintf(tile, sizeof(tile), " <small>now {%s:size}/s</small>", rate);
	if (has_recent(p, rate))
		page_add(p, tile);
	page_add(p, "</div>\n");
}

/* A text browser shows each tile as one line. */
static void add_tiles(struct web_page *p)
{
	page_add(p,
		 "<div class=\"tiles\">\n"
		 "<div><span>Hit ratio</span> <b>{total.hit_ratio:percent}</b> "
		 "<small>of {total.opens} opens</small>");
	if (has_recent(p, "recent.opens_per_s"))
		page_add(p, " <small>now {recent.hit_ratio:percent} of "
			    "{recent.opens_per_s}/s</small>");
	page_add(p, "</div>\n"
		    "<div><span>Cached</span> <b>{cache.used:size}</b> "
		    "<small>of {cache.capacity:size}</small>\n"
		    "<progress value=\"{cache.used:plain}\" "
		    "max=\"{cache.capacity:plain}\"></progress></div>\n"
		    "<div><span>Storage cost</span> "
		    "<b>{total.s3.cost:money}</b> <small>for "
		    "{total.s3.requests} requests</small>");
	if (has_recent(p, "recent.cost_per_hour"))
		page_add(p, " <small>now {recent.cost_per_hour:money} per "
			    "hour</small>");
	page_add(p, "</div>\n"
		    "<div><span>Not persisted</span> "
		    "<b>{numbers.unpersisted_bytes:size}</b> <small>in "
		    "{numbers.unpersisted_files:files}</small>");
	if (html_has(p->doc, "numbers.persist_steps"))
		page_add(p, " <small>pending operations: "
			    "{numbers.persist_steps}</small>");
	if (html_has(p->doc, "numbers.persist_steps_failing"))
		page_add(
			p,
			" <small class=\"bad\">{numbers.persist_steps_failing} "
			"failing</small>");
	page_add(p, "</div>\n");
	add_bytes_tile(p, "Read", "read");
	add_bytes_tile(p, "Fetched from storages", "fetched");
	add_bytes_tile(p, "Written to storages", "written");
	page_add(p, "</div>\n");
}

static void add_jobs(struct web_page *p)
{
	page_add(p, "<section id=\"jobs\"><h2>Jobs</h2>");
	if (!html_has(p->doc, "jobs")) {
		page_add(
			p,
			"<p class=\"dim\">No jobs. To load a directory into "
			"the cache, open it under <a href=\"/files\">Files</a> "
			"and click Load.</p></section>\n");
		return;
	}
	page_jobs(p, "/do/cancel?id={id:plain}");
	if (html_has(p->doc, "jobs_left_out"))
		page_add(p, "<p class=\"dim\">{jobs_left_out} more not shown. "
			    "<a href=\"/api/v1/jobs\">View as JSON</a>.</p>");
	page_add(p, "</section>\n");
}

static void add_busiest(struct web_page *p)
{
	const json_t *all = html_get(p->doc, "busiest");
	json_t *file;
	size_t i;

	page_add(p, "<section><h2>Hottest files <small>by opens in the last "
		    "minute</small></h2>");
	if (!json_array_size(all)) {
		page_add(p, "<p class=\"dim\">No files were "
			    "opened.</p></section>\n");
		return;
	}
	page_add(p, "<table><tr><th>Path<th><th class=\"n\">Opens\n");
	json_array_foreach (all, i, file) {
		page_add(p, "<tr><td class=\"wide\">");
		page_path(p, file);
		html(&p->html, file,
		     "<td class=\"bar\"><progress value=\"{opens:plain}\"");
		html(&p->html, json_array_get(all, 0),
		     " max=\"{opens:plain}\"></progress>");
		html(&p->html, file, "<td class=\"n\">{opens}\n");
	}
	page_add(p, "</table></section>\n");
}

static void add_requests(struct web_page *p)
{
	page_add(
		p,
		"<section><h2>Storage requests <small>since each process "
		"started</small></h2><div "
		"class=\"scroll\"><table><tr><th>Type<th class=\"n\">Amount<th "
		"class=\"n more\">Price<th class=\"n\">Cost\n");
	page_each(p, "total.s3.kinds",
		  "<tr><td>{kind}<td class=\"n\">{requests}<td class=\"n dim "
		  "more\">{price:money} / 1,000<td class=\"n\">{cost:money}\n");
	page_add(p, "<tr><td>bytes received<td "
		    "class=\"n\">{total.s3.bytes:size}<td "
		    "class=\"n dim more\">{prices.transfer:money} / GB<td "
		    "class=\"n\">{total.s3.transfer_cost:money}\n"
		    "<tr><td>bytes sent<td "
		    "class=\"n\">{total.s3.written_bytes:size}<td "
		    "class=\"more\"><td>\n"
		    "</table></div><p class=\"dim\">{total.s3.failed} failed, "
		    "{total.s3.retries} retried.");
	if (has_recent(p, "recent.requests_per_s"))
		page_add(p, " Current rate: {recent.requests_per_s} "
			    "requests/s.");
	page_add(p, "</p></section>\n");
}

static bool is_healthy(const json_t *worker)
{
	return html_has(worker, "live") && !html_has(worker, "silent") &&
	       !html_has(worker, "decommissioned");
}

static void add_worker(struct web_page *p, const json_t *w)
{
	struct text *out = &p->html;
	json_t *tier;
	size_t i;

	html(out, w,
	     p->token && html_has(w, "live") ? "<tr><td><a "
					       "href=\"/"
					       "processes?process=worker:{id:"
					       "plain}\">worker:{id:plain}</a>"
					     : "<tr><td>worker:{id:plain}");
	html(out, w, "<td>{host:name}<td><span class=\"tag ");
	html(out, w,
	     html_has(w, "silent")           ? "warn\">unresponsive"
	     : html_has(w, "decommissioned") ? "warn\">decommissioned"
	     : !html_has(w, "live")          ? "bad\">lost"
					     : "good\">live");
	html(out, w, "</span><td class=\"dim more\">");
	json_array_foreach (html_get(w, "tiers"), i, tier)
		html(out, tier, i ? ", {tier}" : "{tier}");
	if (!html_has(w, "last_heartbeat_ms")) {
		html(out, w,
		     "<td class=\"bar wide\"><td><td class=\"n dim "
		     "more\">before the election\n");
		return;
	}
	html(out, w,
	     "<td class=\"bar wide\"><progress value=\"{used:plain}\" "
	     "max=\"{capacity:plain}\"></progress><td class=\"n\">{used:size} "
	     "of {capacity:size}<td class=\"n dim more\">{heard_ms:span} "
	     "ago\n");
}

/* Unhealthy workers come first, and are never truncated. */
static void add_workers(struct web_page *p)
{
	const json_t *all = html_get(p->doc, "workers");
	size_t i, healthy = 0;
	json_t *w;

	page_add(p, "<section><h2>Workers <small>{numbers.workers_live} "
		    "live</small></h2>");
	if (!json_array_size(all)) {
		page_add(p, "<p class=\"dim\">No workers have "
			    "registered.</p></section>\n");
		return;
	}
	page_add(p, "<div "
		    "class=\"scroll\"><table><tr><th>Worker<th>Host<th>State<"
		    "th class=\"more\">Tiers<th class=\"bar\"><th "
		    "class=\"n\">Used<th class=\"n more\">Last heartbeat\n");
	json_array_foreach (all, i, w)
		if (!is_healthy(w))
			add_worker(p, w);
	json_array_foreach (all, i, w)
		if (is_healthy(w) && (++healthy <= WORKERS_SHOWN || p->all))
			add_worker(p, w);
	page_add(p, "</table></div>");
	if (healthy > WORKERS_SHOWN && !p->all)
		page_add(p, "<p><a href=\"/?all\">Show all workers</a></p>");
	page_add(p, "</section>\n");
}

static void add_tiers(struct web_page *p)
{
	page_add(p, "<section><h2>Tiers</h2><div "
		    "class=\"scroll\"><table><tr><th>Tier<th class=\"bar\"><th "
		    "class=\"n\">Used<th class=\"n\">Files\n");
	page_each(p, "cache.tiers",
		  "<tr><td>{tier}<td class=\"bar wide\"><progress "
		  "value=\"{used:plain}\" "
		  "max=\"{capacity:plain}\"></progress><td "
		  "class=\"n\">{used:size} of {capacity:size}<td "
		  "class=\"n\">{files}\n");
	page_add(p, "</table></div><p class=\"dim\">{cache.pinned:size} "
		    "pinned, {cache.evictions:files} evicted.</p></section>\n");
}

static void add_masters(struct web_page *p)
{
	json_t *m;
	size_t i;

	page_add(p, "<section><h2>Masters</h2><div "
		    "class=\"scroll\"><table><tr><th>Address<th>Role<th "
		    "class=\"n\">Journal lag (entries)\n");
	json_array_foreach (html_get(p->doc, "masters"), i, m) {
		html(&p->html, m,
		     html_has(m, "address")
			     ? "<tr><td>{address:name}"
			     : "<tr><td class=\"dim\">this host only");
		html(&p->html, m,
		     html_has(m, "silent") ? "<td><span class=\"tag "
					     "warn\">{role}, unresponsive"
		     : html_is(m, "role", "leader")
			     ? "<td><span class=\"tag good\">{role}"
			     : "<td><span class=\"tag\">{role}");
		html(&p->html, m, "</span><td class=\"n\">{behind}\n");
	}
	page_add(p, "</table></div><p class=\"dim\">The master has metadata "
		    "for {numbers.files:files}.</p></section>\n");
}

static void add_mount(struct web_page *p, const json_t *mount)
{
	const char *key;
	json_t *value, *name;

	page_add(p, "<tr><td>");
	page_path(p, mount);
	html(&p->html, mount, "<td class=\"text\">{uri:name}<td>");
	page_add(p, html_has(mount, "writable") ? "writable" : "read-only");
	page_add(p, "<td class=\"text dim more\">");
	json_object_foreach(json_object_get(mount, "options"), key, value)
	{
		name = json_string(key);
		html(&p->html, name, "<code>{.}=");
		html(&p->html, value, "{.:name}</code> ");
		json_decref(name);
	}
	page_add(p, "\n");
}

static void add_mounts(struct web_page *p)
{
	json_t *mount;
	size_t i;

	page_add(p, "<section><h2>Mounts</h2>");
	if (!html_has(p->doc, "mounts")) {
		page_add(p, "<p class=\"dim\">No mounts. To add a storage, run "
			    "<code>acached fs mount PATH "
			    "URI</code>.</p></section>\n");
		return;
	}
	page_add(p, "<div "
		    "class=\"scroll\"><table><tr><th>Path<th>Storage<th>Access<"
		    "th class=\"more\">Options\n");
	json_array_foreach (html_get(p->doc, "mounts"), i, mount)
		add_mount(p, mount);
	page_add(p, "</table></div></section>\n");
}

static void add_mount_reads(struct web_page *p)
{
	json_t *mount;
	size_t i, shown = 0;

	json_array_foreach (html_get(p->doc, "mounts"), i, mount) {
		if (!html_has(mount, "reads"))
			continue;
		if (!shown++)
			page_add(p, "<section><h2>Reads by mount, last 5 "
				    "minutes</h2>"
				    "<div class=\"scroll\"><table><tr><th>Mount"
				    "<th class=\"n\">Hits<th class=\"n\">Misses"
				    "<th class=\"n\">Bytes hit"
				    "<th class=\"n\">Fetched"
				    "<th class=\"n\">Waited for storage"
				    "<th class=\"n\">Cached now\n");
		page_add(p, "<tr><td>");
		page_path(p, mount);
		html(&p->html, html_get(mount, "reads"),
		     "<td class=\"n\">{recent.hits}"
		     "<td class=\"n\">{recent.misses}"
		     "<td class=\"n\">{recent.byte_hit_ratio:percent}"
		     "<td class=\"n\">{recent.fetched_bytes:size}"
		     "<td class=\"n\">{recent.storage_wait_ms:span}"
		     "<td class=\"n\">{cached_bytes:size}\n");
	}
	if (shown)
		page_add(p, "</table></div></section>\n");
}

void page_cluster(struct web_page *p)
{
	page_begin(p, TAB_CLUSTER, "Cluster");
	add_head(p);
	add_masters(p);
	add_workers(p);
	add_tiles(p);
	page_graphs(p);
	add_mount_reads(p);
	add_jobs(p);
	page_add(p, "<div class=\"pair\">");
	add_busiest(p);
	add_requests(p);
	page_add(p, "</div>\n");
	add_tiers(p);
	add_mounts(p);
	page_end(p, "/api/v1/cluster");
}
