/*
 * The guard's rules for `list` and `page`.
 *
 * The guard itself lists a directory above the caller's scope.  It looks up
 * only the names that lead to the scope, so neither the time that this takes
 * nor the paging depends on the directory's other entries.
 */
#include "master/access/guarded.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/security/subjects.h"
#include "master/serve/serve_page.h"

static void list_prepare(struct guarded *g)
{
	struct list_request *req = &g->request.list;

	req->session = guard_private_id(g, GUARD_ID_SESSION, req->session);
}

/* A listing has attributes, which need search permission. */
static int list_check_place(const struct guarded *g)
{
	const struct access_place *p = &g->place;

	if (p->missing || !scope_is_inside(p->scope) || !S_ISDIR(p->entry.mode))
		return 0;
	return access_permits(g->ns, &g->caller, &p->entry,
			      ACCESS_READ | ACCESS_SEARCH)
		       ? 0
		       : -EACCES;
}

static int list_check(struct guarded *g, struct err *)
{
	const struct list_request *req = &g->request.list;
	const int rv =
		req->id ? access_reach(g->ns, &g->caller, req->id, &g->place)
			: guard_follow_path(g, req->path);

	return rv ? rv : list_check_place(g);
}

/* ---- a directory above the scope ---- */

/* The path of the directory, which need not be known yet. */
static schema_bytes list_path(const struct guarded *g,
			      char buf[ACCESS_PATH_BYTES])
{
	const struct list_request *req = &g->request.list;
	ssize_t len;

	if (!req->id)
		return req->path;
	len = namespace_path(g->ns, g->place.entry.id, buf, ACCESS_PATH_BYTES);
	return (schema_bytes){ buf, len < 0 ? 0 : (size_t)len };
}

static int list_compare_names(schema_bytes a, schema_bytes b)
{
	const int order = memcmp(a.ptr, b.ptr, a.len < b.len ? a.len : b.len);

	return order ? order : (a.len > b.len) - (a.len < b.len);
}

static int list_compare(const void *a, const void *b)
{
	return list_compare_names(((const struct access_place *)a)->entry.name,
				  ((const struct access_place *)b)->entry.name);
}

/* Finds the visible entries, sorted by name, and perhaps with duplicates. */
static size_t list_find_steps(const struct guarded *g, struct access_place *out)
{
	char buf[ACCESS_PATH_BYTES];
	const schema_bytes dir = list_path(g, buf);
	struct path_at step = { .dir = NAMESPACE_ROOT };
	size_t n = 0;

	for (size_t i = 0; i < g->caller.paths.n; i++) {
		step.path = scope_step(dir, g->caller.paths.at[i]);
		if (step.path.len &&
		    !access_follow(g->ns, &g->caller, &step, &out[n]) &&
		    !out[n].missing)
			n++;
	}
	qsort(out, n, sizeof(*out), list_compare);
	return n;
}

/* The name after which the page begins, or an empty one. */
static schema_bytes list_cursor(const struct list_request *req,
				const struct access_place *steps, size_t n)
{
	if (req->after_name.len)
		return req->after_name;
	for (size_t i = 0; i < n; i++)
		if (steps[i].entry.id == req->after ||
		    steps[i].entry.file_id == req->after)
			return steps[i].entry.name;
	return (schema_bytes){ "", 0 };
}

static void list_reply_above(struct guarded *g)
{
	const struct list_request *req = &g->request.list;
	const size_t max = g->caller.paths.n;
	struct access_place *steps = mem_array(max, sizeof(*steps));
	struct dirent *entries = mem_array(max, sizeof(*entries));
	struct rules *rules = mem_array(max, sizeof(*rules));
	char (*versions)[VERSION_MAX] = mem_array(max, sizeof(*versions));
	const size_t n_steps = list_find_steps(g, steps);
	schema_bytes last = list_cursor(req, steps, n_steps);
	struct list_reply r = { .id = g->place.entry.id,
				.parent = g->place.entry.parent };
	const struct inode_view *v;
	size_t n = 0;

	for (size_t i = 0; i < n_steps; i++) {
		v = &steps[i].entry;
		if (list_compare_names(v->name, last) <= 0)
			continue;
		r.more = req->limit && n == req->limit;
		if (r.more)
			break;
		last_use_set(&g->term->loader.use, v->id, USE_BEYOND_CENSUS);
		entries[n].name = last = v->name;
		entries[n].attr = attr_of(g->term, v, versions[n]);
		guard_show_attr(g, &entries[n].attr, steps[i].scope);
		if (req->with_rules && scope_is_inside(steps[i].scope))
			rules[n] = rules_of(g->term, v);
		n++;
	}
	r.entries = (schema_dirent_array){ entries, n };
	r.rules = (schema_rules_array){ rules, req->with_rules ? n : 0 };
	r.leased = lease_on(g->term, req->session, r.id, COVER_PAGES);
	if (req->after && !last.len)
		rpc_fail_err(g->call, -ESTALE, NULL);
	else
		rpc_reply(g->call, &r);
	free(steps);
	free(entries);
	free(rules);
	free(versions);
}

static void list_serve(struct guarded *g);

static void on_step_resolved(struct resolve *r, int code, const struct err *err)
{
	struct guarded *g = container_of(r, struct guarded, resolve);

	if (code && code != -ENOENT && code != -ENOTDIR)
		rpc_fail_err(g->call, code, err);
	else if (g->term->state != TERM_SERVES)
		rpc_fail_err(g->call, ERR_NOT_LEADER, NULL);
	else if (guard_check(g))
		list_serve(g);
}

/* Starts to look up the next name that leads to the scope and is not known.
 * Returns false if there is none left. */
static bool list_resolve_step(struct guarded *g)
{
	struct loader *loader = &g->term->loader;
	char buf[ACCESS_PATH_BYTES];
	const schema_bytes dir = list_path(g, buf);
	struct inode_view v;
	schema_bytes step;

	while (g->next_path < g->caller.paths.n) {
		step = scope_step(dir, g->caller.paths.at[g->next_path++]);
		if (step.len &&
		    resolve_known(loader, step.ptr, step.len, &v) == -EAGAIN) {
			resolve_start(&g->resolve, loader, step.ptr, step.len,
				      false, on_step_resolved);
			return true;
		}
	}
	return false;
}

static void list_serve(struct guarded *g)
{
	if (scope_is_inside(g->place.scope))
		guard_run_handler(g);
	else if (!g->request.list.known && list_resolve_step(g))
		return;
	else if (g->place.missing)
		rpc_fail_err(g->call, -ENOENT, NULL);
	else
		list_reply_above(g);
}

/* ---- a directory in the scope ---- */

/* The request's path may lead to another directory by now than the handler has
 * listed. */
static void list_reply(struct guarded *g, const void *reply)
{
	struct list_reply r = *(const struct list_reply *)reply;
	int rv = access_reach(g->ns, &g->caller, r.id, &g->place);
	struct dirent *entries;

	if (!rv)
		rv = scope_is_inside(g->place.scope) ? list_check_place(g)
						     : -ESTALE;
	if (rv) {
		rpc_fail_err(g->call, rv, NULL);
		return;
	}
	entries = mem_resize(NULL, r.entries.n + 1, sizeof(*entries));
	for (size_t i = 0; i < r.entries.n; i++) {
		entries[i] = r.entries.at[i];
		guard_show_attr(g, &entries[i].attr, SCOPE_BELOW);
	}
	r.entries.at = entries;
	rpc_reply(g->call, &r);
	free(entries);
}

const struct guard_rule guard_rule_list = {
	.rights = USER_READ,
	.prepare = list_prepare,
	.check = list_check,
	.serve = list_serve,
	.rechecks = true,
	.reply = list_reply,
};

/* ---- a page from a follower ---- */

/* The caller need not come from the leader, so nothing is left unchecked.  A
 * directory above the scope is as hidden as one outside. */
static int page_check(struct guarded *g, struct err *)
{
	const uint64_t token = rpc_call_principal(g->call)->token;
	struct subject_view subject;
	int rv;

	if (token && !namespace_subject(g->ns, token, &subject))
		return -EACCES;
	rv = access_reach(g->ns, &g->caller, g->request.list.id, &g->place);
	if (rv)
		return rv;
	return scope_is_inside(g->place.scope) ? list_check_place(g) : -ESTALE;
}

static void page_show(void *g, struct attr *a)
{
	guard_show_attr(g, a, SCOPE_BELOW);
}

static void page_guard(struct master *m, struct rpc_call *call,
		       const struct page_request *req)
{
	static const struct guard_rule rule = {
		.rights = USER_READ,
		.check = page_check,
	};
	struct guarded g = {
		.master = m,
		.call = call,
		.rule = &rule,
		.request.list.id = req->id,
	};

	if (!principal_is_restricted(rpc_call_principal(call)))
		page_answer(m, call, req, NULL, NULL);
	else if (guard_check(&g))
		page_answer(m, call, req, page_show, &g);
}

void serve_page(void *role, struct rpc_call *call, const void *request)
{
	page_wait(role, call, request, page_guard);
}
