#include "master/metadata/listing.h"

#include <assert.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/server_times.h"
#include "core/namespace/tree/known_dirs.h"
#include "master/metadata/listing_resume.h"
#include "runtime/report/metrics.h"

enum {
	RECORDS = 2, /* in the journal or on their way */
	WALK = 2000, /* children that are looked at in a turn */
	MEMORY_RETRY_MS = 20,
	PAUSE_MS = 1000,
	ENTRY_BYTES = 112, /* assumed for a new entry, without its name */
	SEEN_PARTS = 64    /* so that no table grows for long */
};

struct listing {
	struct loader *l;
	uint64_t dir;
	struct list waiters;      /* for the end of this listing */
	struct list late;         /* for that of one which begins after it */
	struct list time_waiters; /* for the time of the directory */
	struct storage *storage;  /* of `req`, kept between its pages */
	struct storage_req req;
	struct task task;
	struct timer memory_retry;
	struct timer pause; /* runs while nobody wants the next page */
	struct err err;
	int code;       /* why it fails; it ends when nothing is under way */
	uint32_t mount; /* whose storage is asked */
	unsigned journalled; /* records on their way into the journal */
	unsigned pages;      /* that it may take yet */
	size_t free_names;   /* that it may take before `pages` count */
	struct loader_found found;
	size_t skipped;  /* names that cannot be shown */
	size_t at;       /* entries of the page that are done */
	bool paged;      /* a page has come and is not done */
	bool asking;     /* `req` is under way */
	bool posted;     /* `task` is posted, or `memory_retry` runs */
	bool listed;     /* the last page is done */
	bool bulk;       /* for a tree walk */
	bool pauses;     /* when it has taken its `pages` */
	bool delivered;  /* its only page comes from a group */
	bool ahead;      /* All further pages may be as old as `asked`. */
	bool names_only; /* for loader_prepare_outage() alone */
	bool complete;   /* the last record is on its way */
	uint64_t asked;  /* the page's place among all requests */
	uint64_t begun;  /* that of the first page */
	uint64_t begun_ms;
	bool is_inherited; /* An earlier leader has begun it. */

	/* Names that were asked for by themselves, by hash: after the page was,
	 * so that the page says nothing of them; and before, with the answer on
	 * its way into the journal. */
	struct map fresh;
	struct map doubtful;

	/* The directory was known in full when the listing began; then, what
	 * the pages had, by hash, and how far the children have been compared
	 * with that. */
	bool known;
	struct map seen[SEEN_PARTS];
	uint64_t after;

	struct listing_resume resume;
	bool continues; /* `req` has the token of an earlier leader */
};

/* A record of a listing on its way. */
struct learning {
	struct journal_req req;
	struct listing *g;
	size_t bytes; /* that it is expected to add to the namespace */
};

static void listing_step(struct listing *g);

static struct namespace *tree(const struct listing *g)
{
	return journal_namespace(g->l->o.journal);
}

static uint64_t listing_age_ms(const struct listing *g)
{
	return g->is_inherited ? UINT64_MAX
			       : loop_now_ms(g->l->o.loop) - g->begun_ms;
}

static struct map *seen_part(struct listing *g, uint64_t hash)
{
	return &g->seen[hash % SEEN_PARTS];
}

static void listing_see(struct listing *g, uint64_t hash)
{
	map_put(seen_part(g, hash), hash, g);
}

bool listing_note(struct loader *l, uint64_t dir, uint64_t hash, uint64_t asked,
		  bool there)
{
	struct listing *g = map_get(&l->listings, dir);

	list_groups_supersede(l, dir);
	if (!g)
		return false;
	map_put(asked > g->asked ? &g->fresh : &g->doubtful, hash, g);
	if (g->known && there)
		listing_see(g, hash);
	return !g->known;
}

/* Only the last page shows that a name is missing. */
bool listing_overtakes(const struct loader *l, uint64_t dir, schema_bytes name,
		       uint64_t asked)
{
	const struct listing *g = map_get(&l->listings, dir);

	assert(g);
	if (g->known || !g->req.more || asked < g->begun)
		return true;
	for (size_t i = 0; i < g->req.page.n; i++) {
		const schema_bytes listed = g->req.page.at[i].name;

		if (listed.len == name.len &&
		    memcmp(listed.ptr, name.ptr, name.len) == 0)
			return true;
	}
	return false;
}

/* ---- the end ---- */

/* For those who came when it had begun, and want nothing older. */
static void list_again(struct listing *g)
{
	struct loader_wait *w;
	struct list *link;

	while ((link = list_pop_front(&g->late))) {
		w = list_entry(link, struct loader_wait, link);
		loader_list(g->l, g->dir, false, w, w->done);
	}
}

/* After a failure that may pass, the next write starts another listing. */
static enum known_state listing_known_state(const struct listing *g)
{
	const bool is_denied =
		g->code == -EACCES && !outage_is_expiry(g->l, g->mount);

	return is_denied || g->code == -ECANCELED || g->code == -ENOSPC
		       ? KNOWN_GIVEN_UP
		       : KNOWN_UNTRIED;
}

static void listing_end(struct listing *g)
{
	struct inode_view v;
	size_t i;

	loop_timer_stop(&g->pause);
	while (!list_empty(&g->time_waiters))
		list_push_back(&g->waiters, list_pop_front(&g->time_waiters));
	if (g->code == -ERESTART ||
	    (g->code && persist_ops_hide_dir(tree(g), g->dir)))
		loader_ask_later(&g->waiters, &g->late);
	/* It is one that only the journal can hold. */
	if (g->code == -ENOENT && !namespace_get(tree(g), g->dir, &v) &&
	    !v.is_mount_point && (v.flags & ATTR_WRITABLE) && v.complete_ms)
		g->code = g->err.code = 0;
	if (!g->l->stopped)
		known_dirs_end(tree(g), g->dir, listing_known_state(g));
	map_remove(&g->l->listings, g->dir);
	if (g->storage && g->bulk)
		storage_bulk(g->storage)->running--;
	if (g->storage)
		storage_put(g->storage);
	storage_req_close(&g->req);
	map_close(&g->fresh);
	map_close(&g->doubtful);
	listing_resume_close(&g->resume);
	for (i = 0; i < SEEN_PARTS; i++)
		map_close(&g->seen[i]);
	if (!g->delivered && !g->names_only)
		speculation_note_listed(g->l, g->dir, g->code, g->found.pages);
	loader_tell(&g->waiters, g->code, &g->err, &g->found);
	list_groups_supersede(g->l, g->dir);
	list_again(g);
	if (!g->code && !g->skipped && !g->known && !g->delivered &&
	    listing_age_ms(g) < g->l->o.negative_ttl_ms)
		loader_learned_all(g->l, g->dir);
	free(g);
}

static void listing_fail(struct listing *g, int code, const char *text)
{
	if (!g->code)
		g->code = err_set(&g->err, code, "%s", text);
}

static void listing_give_up(struct listing *g)
{
	listing_fail(g, -ECANCELED,
		     "the directory is too large for a listing prefetch");
}

/* ---- records ---- */

/* After the last page, the waiters stay until the directory is complete. */
static void listing_report_time(struct listing *g)
{
	struct inode_view v;
	struct list ready;

	if (g->listed || namespace_get(tree(g), g->dir, &v) ||
	    (v.flags & ATTR_TIME_UNLISTED))
		return;
	list_take(&ready, &g->time_waiters);
	loader_tell(&ready, 0, &(struct err){ 0 }, &g->found);
}

static void on_applied(struct journal_req *req,
		       const struct namespace_result *res)
{
	struct learning *n = container_of(req, struct learning, req);
	struct listing *g = n->g;

	g->l->memory.arriving -= n->bytes;
	free(n);
	loader_learned(g->l, g->dir);
	listing_report_time(g);
	g->journalled--;
	listing_resume_applied(&g->resume, g->code ? g->code : res->code);
	if (res->code)
		listing_fail(g, res->code, err_text(res->code));
	listing_step(g);
}

static void listing_submit(struct listing *g, struct journal_record *r)
{
	struct learning *n = mem_alloc(sizeof(*n));

	n->g = g;
	for (size_t i = 0; r->type == JOURNAL_learn && i < r->learn.found.n;
	     i++)
		n->bytes += ENTRY_BYTES + r->learn.found.at[i].name.len;
	g->l->memory.arriving += n->bytes;
	g->journalled++;
	if (r->type == JOURNAL_learn && (r->learn.last || r->learn.whole))
		loader_note_complete(g->l, g->dir, listing_age_ms(g));
	journal_submit(g->l->o.journal, r, &n->req, on_applied);
}

static void listing_forget(struct listing *g, uint64_t dir,
			   const schema_bytes *names, size_t n)
{
	struct journal_record r = { .type = JOURNAL_forget };

	r.forget.dir = dir;
	r.forget.names.at = names;
	r.forget.names.n = n;
	listing_submit(g, &r);
}

static void begin_sweep(struct listing *g)
{
	struct journal_record r = { .type = JOURNAL_learn };

	r.learn.dir = g->dir;
	r.learn.first = true;
	listing_submit(g, &r);
}

/* ---- pages ---- */

/* Whether there is nothing to journal of it. */
static bool is_no_news(struct listing *g, const struct found *f)
{
	uint64_t hash = negative_hash(g->dir, f->name.ptr, f->name.len);
	struct inode_view v;
	bool is_new, same;

	if (map_get(&g->fresh, hash))
		return true;
	if (!g->known) {
		g->found.new++;
		return false;
	}
	is_new = namespace_child(tree(g), g->dir, f->name.ptr, f->name.len,
				 &v) != 0;
	same = !namespace_is_news(tree(g), g->dir, f);
	listing_see(g, hash);
	g->found.new += is_new && !same;
	g->found.changed += !is_new && !same;
	return same && !map_get(&g->doubtful, hash) &&
	       !server_times_lack(tree(g), g->dir, f);
}

/* The next entries of the page become a record, if they are news. */
static void learn_some(struct listing *g)
{
	const struct storage_page *p = &g->req.page;
	struct journal_record r = { .type = JOURNAL_learn };
	size_t from = g->at, n = 0;

	while (g->at < p->n && g->at - from < LOADER_BATCH) {
		if (!is_no_news(g, &p->at[g->at]))
			p->at[from + n++] = p->at[g->at];
		g->at++;
	}
	g->paged = g->at < p->n || (g->names_only && !g->req.more);
	g->listed = !g->paged && !g->req.more;
	r.learn.dir = g->dir;
	r.learn.found.at = p->at + from;
	r.learn.found.n = n;
	r.learn.first = g->delivered && !g->known && !from;
	r.learn.last = g->listed && !g->known;
	if (r.learn.last && !p->n)
		r.learn.marker_ns = p->marker_ns;
	/* An empty one in the middle says nothing. */
	if (n || r.learn.first || r.learn.last)
		listing_submit(g, &r);
	g->complete = r.learn.last;
	if (g->paged)
		return;
	storage_page_free(&g->req.page);
	listing_resume_end_page(&g->resume, &g->req, g->journalled, &g->found,
				g->skipped);
}

static void take_page(struct listing *g)
{
	loader_doubt(g->l, g->dir);
	metric_add(METRIC_pages_by_leader, g->bulk);
	g->skipped += g->req.skipped;
	if (!g->req.more)
		skipped_set(&g->l->skipped, g->dir, g->skipped);
	listing_resume_take_page(&g->resume, &g->req);
	g->paged = true;
	g->continues = false;
	g->at = 0;
	g->found.pages++;
	if (g->free_names > g->req.page.n)
		g->free_names -= g->req.page.n ? g->req.page.n : 1;
	else if (g->pages && g->pages != UINT_MAX)
		g->pages--;
	if (!g->pages && g->req.more && !g->pauses)
		listing_give_up(g);
}

/* The directory itself is gone. */
static void forget_dir(struct listing *g)
{
	struct inode_view v;

	if (namespace_get(tree(g), g->dir, &v) == 0 && !v.is_mount_point)
		listing_forget(g, v.parent, &v.name, 1);
}

/* Whether the directory stays though its storage has none: it is empty there.
 */
static bool is_kept(struct listing *g)
{
	struct inode_view v;

	return !namespace_get(tree(g), g->dir, &v) && !v.is_mount_point &&
	       persist_ops_hide_name(tree(g), v.parent, v.name);
}

static void on_page(struct storage_req *req)
{
	struct listing *g = container_of(req, struct listing, req);

	g->asking = false;
	outage_note(g->l, g->mount, req);
	if (req->code == -ENOENT && is_kept(g))
		req->code = 0;
	if (!g->code && loader_remounted(g->l, g->dir, g->mount)) {
		listing_fail(g, -ESTALE, err_text(-ESTALE));
	} else if (persist_ops_hide_dir(tree(g), g->dir)) {
		listing_fail(g, -EAGAIN, "the directory is being moved");
	} else if (req->code && g->continues) {
		listing_fail(g, -ERESTART, "the listing cannot be continued");
	} else if (req->code) {
		listing_fail(g, req->code,
			     req->err.code ? req->err.msg
					   : err_text(req->code));
		if (req->code == -ENOENT && !g->l->stopped)
			forget_dir(g);
	} else if (!g->code) {
		take_page(g);
	}
	listing_step(g);
}

/* A listing that takes all pages lets an object store choose their size.  The
 * others have a budget in pages of LISTING_PAGE.  A refresh keeps small pages
 * too, because freshness.c takes a slow page for an outage. */
static unsigned listing_page_limit(const struct listing *g)
{
	return g->pages == UINT_MAX && !g->known && storage_has_keys(g->storage)
		       ? 0
		       : LISTING_PAGE;
}

/* What was newer than the page before is older than the next, and perhaps on
 * its way yet. */
static void ask_more(struct listing *g)
{
	struct map_slot *slot;
	size_t at = 0;

	g->asking = true;
	if (g->ahead) {
		storage_list_more(&g->req);
		return;
	}
	while (g->known && (slot = map_next(&g->fresh, &at)))
		map_put(&g->doubtful, slot->key, g);
	map_close(&g->fresh);
	map_init(&g->fresh);
	g->asked = ++g->l->n_asked;
	storage_list_set_limit(&g->req, listing_page_limit(g));
	g->ahead = g->pages == UINT_MAX && g->found.pages >= UFS_SERIAL_PAGES;
	if (g->ahead)
		storage_list_ahead(&g->req);
	storage_list_more(&g->req);
}

/* ---- what was not seen ---- */

static bool is_seen(struct listing_resume *r, const struct inode_view *v)
{
	struct listing *g = container_of(r, struct listing, resume);
	uint64_t hash = negative_hash(g->dir, v->name.ptr, v->name.len);

	return v->is_mount_point || map_get(seen_part(g, hash), hash);
}

static void end_walk(struct listing *g)
{
	struct journal_record r = { .type = JOURNAL_learn };

	r.learn.dir = g->dir;
	r.learn.whole = true;
	g->complete = true;
	listing_submit(g, &r);
}

/* Some of the children. */
static void listing_walk(struct listing *g)
{
	schema_bytes names[LOADER_BATCH];
	struct inode_view v;
	size_t i, n = 0;
	int rv = 0;

	for (i = 0; i < WALK && n < LOADER_BATCH; i++) {
		rv = namespace_next(tree(g), g->dir, g->after, &v);
		if (rv)
			break;
		g->after = v.id;
		if (is_seen(&g->resume, &v) ||
		    listing_resume_had(&g->resume, &v))
			continue;
		names[n++] = v.name;
		g->found.gone += namespace_expects_stored(tree(g), &v);
	}
	if (n)
		listing_forget(g, g->dir, names, n);
	if (rv == -ENOENT)
		end_walk(g);
	else if (rv == -ESTALE) /* the place was lost */
		g->after = 0;
	else if (rv)
		listing_fail(g, rv, err_text(rv));
}

/* ---- steps ---- */

static void on_task(struct task *t)
{
	struct listing *g = container_of(t, struct listing, task);

	g->posted = false;
	if (!g->code && g->listed && !g->complete)
		listing_walk(g);
	listing_step(g);
}

/* A walk needs the siblings next, so they should not be forgotten. */
static void listing_keep_siblings(struct listing *g)
{
	struct inode_view v;

	if (!namespace_get(tree(g), g->dir, &v))
		last_use_note(&g->l->use, v.parent);
}

static void on_memory_retry(struct timer *t)
{
	struct listing *g = container_of(t, struct listing, memory_retry);

	g->posted = false;
	listing_keep_siblings(g);
	listing_step(g);
}

static bool listing_needs_inodes(const struct listing *g)
{
	struct inode_view v;

	for (size_t i = g->at; i < g->req.page.n; i++) {
		const schema_bytes name = g->req.page.at[i].name;

		if (!namespace_is_uncompared(tree(g), g->dir, name) &&
		    namespace_child(tree(g), g->dir, name.ptr, name.len, &v))
			return true;
	}
	return false;
}

/* Whether more of the page may be journalled.  If not, the listing has failed
 * or tries again.  One that nobody waits for does not wait itself. */
static bool listing_has_memory(struct listing *g)
{
	struct err err;
	int rv;

	if (!g->req.page.n || (g->known && !g->found.new))
		return true;
	rv = memory_limit_admit_listing(&g->l->memory, &err);
	if (rv && !listing_needs_inodes(g))
		return true;
	if (rv == -ENOSPC) {
		listing_fail(g, rv, err.msg);
	} else if (rv && list_empty(&g->waiters) &&
		   list_empty(&g->time_waiters)) {
		listing_fail(g, -ECANCELED, "no memory for a listing prefetch");
	} else if (rv && !g->posted) {
		g->posted = true;
		loop_timer_start(g->l->o.loop, &g->memory_retry,
				 MEMORY_RETRY_MS, on_memory_retry);
	}
	return rv == 0;
}

static void on_pause_over(struct timer *t)
{
	struct listing *g = container_of(t, struct listing, pause);

	if (!g->pages && list_empty(&g->time_waiters))
		listing_give_up(g);
	listing_step(g);
}

/* Ends a pause in the next iteration of the loop. */
static void listing_wake(struct listing *g)
{
	if (list_empty(&g->pause.link))
		return;
	loop_timer_stop(&g->pause);
	loop_timer_start(g->l->o.loop, &g->pause, 0, on_pause_over);
}

/* Whether the time needs another page shows when this one has been applied. */
static void listing_ask_or_pause(struct listing *g)
{
	if (!g->pages && g->journalled)
		return;
	if (g->pages || !list_empty(&g->time_waiters)) {
		loop_timer_stop(&g->pause);
		ask_more(g);
	} else if (!list_empty(&g->late)) {
		listing_give_up(g);
	} else if (list_empty(&g->pause.link)) {
		loop_timer_start(g->l->o.loop, &g->pause, PAUSE_MS,
				 on_pause_over);
	}
}

/* The record that would make the directory complete is left to a caller that
 * joins the listing before it ends. */
static bool listing_has_only_last_record(const struct listing *g)
{
	return g->names_only && g->paged && g->at == g->req.page.n;
}

/* Goes on, or ends when nothing is on its way any more. */
static void listing_step(struct listing *g)
{
	while (!g->code && g->paged && g->journalled < RECORDS &&
	       !listing_has_only_last_record(g) && listing_has_memory(g))
		learn_some(g);
	if (!g->code && !g->journalled && listing_has_only_last_record(g)) {
		known_dirs_end(tree(g), g->dir, KNOWN_LISTED);
		g->complete = true;
	}
	if (!g->code && !g->paged && !g->listed && !g->asking &&
	    !loader_is_late(g->l, g->dir))
		listing_ask_or_pause(g);
	if (!g->code && g->listed && !g->complete && !g->posted &&
	    g->journalled < RECORDS) {
		g->posted = true;
		loop_post(g->l->o.loop, &g->task, on_task);
	}
	if (!g->asking && !g->journalled && !g->posted &&
	    (g->code || g->complete))
		listing_end(g);
}

void listing_go_on(struct loader *l, uint64_t dir)
{
	struct listing *g = map_get(&l->listings, dir);

	if (g)
		listing_step(g);
}

unsigned listing_pages(const struct loader *l, uint64_t dir)
{
	const struct listing *g = map_get(&l->listings, dir);

	return g ? (unsigned)g->found.pages : 0;
}

uint64_t listing_oldest(const struct loader *l)
{
	uint64_t oldest = list_groups_oldest(&l->groups);
	const struct map_slot *slot;
	const struct listing *g;
	size_t at = 0;

	while ((slot = map_next(&l->listings, &at))) {
		g = slot->value;
		if (g->begun && g->begun < oldest &&
		    persist_ops_touch_dir(tree(g), g->dir))
			oldest = g->begun;
	}
	return oldest;
}

void listing_restart(struct loader *l, uint64_t dir)
{
	struct listing *g = map_get(&l->listings, dir);

	if (!g)
		return;
	listing_fail(g, -ERESTART, "the directory has changed");
	listing_wake(g);
}

void listing_stop_all(struct loader *l)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&l->listings, &at))) {
		listing_fail(slot->value, -ESHUTDOWN, err_text(-ESHUTDOWN));
		listing_wake(slot->value);
	}
}

/* ---- the beginning ---- */

static struct listing *listing_new(struct loader *l, uint64_t dir)
{
	struct listing *g = mem_alloc(sizeof(*g));
	size_t i;

	g->l = l;
	g->dir = dir;
	listing_resume_init(&g->resume, l, dir, is_seen);
	list_init(&g->waiters);
	list_init(&g->late);
	list_init(&g->time_waiters);
	list_init(&g->pause.link);
	list_init(&g->memory_retry.link);
	map_init(&g->fresh);
	map_init(&g->doubtful);
	for (i = 0; i < SEEN_PARTS; i++)
		map_init(&g->seen[i]);
	map_put(&l->listings, dir, g);
	return g;
}

static void listing_open(struct listing *g, uint64_t asked_ms)
{
	struct loader *l = g->l;
	struct inode_view v;

	g->known = namespace_get(tree(g), g->dir, &v) == 0 && v.complete_ms &&
		   !last_use_has(&l->use, g->dir, USE_FORGETTING);
	if (!g->known) {
		loader_note_loading(l, g->dir);
		listing_keep_siblings(g);
	}
	g->begun = g->asked = ++l->n_asked;
	g->begun_ms = asked_ms;
}

static void listing_start(struct listing *g, unsigned pages)
{
	struct loader *l = g->l;
	char path[LOADER_PATH], *token;
	struct storage *s;

	loader_doubt(l, g->dir);
	g->pages = pages;
	g->code = loader_storage(l, g->dir, path, &g->mount, &s, &g->err);
	if (g->code) {
		g->posted = true;
		loop_post(l->o.loop, &g->task, on_task);
		return;
	}
	listing_open(g, loop_now_ms(l->o.loop));
	token = listing_resume_begin(&g->resume, g->known, &g->found,
				     &g->skipped);
	g->is_inherited = g->continues = token != NULL;
	if (!g->known && !token)
		begin_sweep(g);
	l->n_lists++;
	g->asking = true;
	storage_get(s);
	g->storage = s;
	storage_bulk(s)->running += g->bulk;
	storage_list_from(s, &g->req, path, listing_page_limit(g), token,
			  on_page);
}

/* On a file system each listing takes a thread, which lookups need too. */
bool listing_may_begin_ahead(struct loader *l, uint32_t mount)
{
	enum { AHEAD_MAX = 48 };
	const struct storage_bulk *b = mounts_bulk(
		l->o.mounts, journal_namespace(l->o.journal), mount);
	const struct map_slot *slot;
	unsigned room;
	size_t at = 0;

	if (!b || b->distant)
		return true;
	room = b->limit && b->limit < AHEAD_MAX ? b->limit : AHEAD_MAX;
	if (l->listings.used < room)
		return true;
	while (room && (slot = map_next(&l->listings, &at))) {
		const struct listing *g = slot->value;

		room -= g->mount == mount;
	}
	return room > 0;
}

/* Returns the listing that is under way, or NULL.  The caller wants its
 * directory to become complete. */
static struct listing *listing_join(struct loader *l, uint64_t dir)
{
	struct listing *g = map_get(&l->listings, dir);

	if (g)
		g->names_only = false;
	return g;
}

void listing_begin_names(struct loader *l, uint64_t dir, size_t names)
{
	struct listing *g = listing_new(l, dir);

	g->names_only = true;
	g->free_names = names;
	listing_start(g, 1);
}

void listing_begin(struct loader *l, uint64_t dir, unsigned pages)
{
	struct listing *g = listing_join(l, dir);

	if (g && g->pages < pages) {
		g->pages = pages;
		listing_wake(g);
	}
	if (!g && !list_groups_cover(l, dir) &&
	    !persist_ops_hide_dir(journal_namespace(l->o.journal), dir))
		listing_start(listing_new(l, dir), pages);
}

void listing_await_pages(struct loader *l, uint64_t dir, unsigned pages,
			 struct loader_wait *w)
{
	struct listing *g = listing_join(l, dir);
	const bool begins = !g;

	if (begins)
		g = listing_new(l, dir);
	list_push_back(&g->waiters, &w->link);
	if (begins)
		listing_start(g, pages);
	else
		listing_begin(l, dir, pages);
}

void listing_await_time(struct loader *l, uint64_t dir, struct loader_wait *w)
{
	struct listing *g = listing_join(l, dir);
	const bool begins = !g;

	if (begins)
		g = listing_new(l, dir);
	g->pauses = true;
	list_push_back(&g->time_waiters, &w->link);
	if (begins)
		listing_start(g, 1);
	else
		listing_wake(g);
}

/* The sweep begins with the first record, so that record must not wait. */
void listing_deliver(struct loader *l, uint64_t dir,
		     const struct storage_page *page, uint64_t asked_ms,
		     struct loader_wait *w)
{
	struct listing *g;

	assert(!map_get(&l->listings, dir));
	g = listing_new(l, dir);
	g->delivered = true;
	g->req.page = *page;
	list_push_back(&g->waiters, &w->link);
	listing_open(g, asked_ms);
	take_page(g);
	learn_some(g);
	listing_step(g);
}

static void listing_await(struct loader *l, uint64_t dir, bool fresh, bool bulk,
			  struct loader_wait *w)
{
	struct listing *g = map_get(&l->listings, dir);

	if (hidden_intercept(l, dir, NULL, 0, w))
		return;
	/* Its first pages may be much older than this call. */
	if (g && g->names_only && g->asked != g->begun)
		listing_restart(l, dir);
	if (g)
		listing_wake(g);
	if (g && (fresh || g->code)) {
		list_push_back(&g->late, &w->link);
		return;
	}
	if (g) {
		g->pages = UINT_MAX;
		g->names_only = false;
		if (!g->resume.job)
			g->resume.job = w->job;
		list_push_back(&g->waiters, &w->link);
		return;
	}
	if (!fresh && !bulk && list_groups_intercept(l, dir, NULL, 0, w))
		return;
	g = listing_new(l, dir);
	g->bulk = bulk;
	g->resume.job = w->job;
	list_push_back(&g->waiters, &w->link);
	listing_start(g, UINT_MAX);
}

void loader_list(struct loader *l, uint64_t dir, bool fresh,
		 struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err))
{
	w->done = done;
	listing_await(l, dir, fresh, false, w);
}

void loader_list_bulk(struct loader *l, uint64_t dir, bool fresh,
		      struct loader_wait *w,
		      void (*done)(struct loader_wait *w, int code,
				   const struct err *err))
{
	w->done = done;
	listing_await(l, dir, fresh, true, w);
}
