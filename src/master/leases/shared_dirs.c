/* Opens and ends shares, and finds the changes that concern them
 * (shared_dirs.h). */
#include "master/leases/shared_dirs.h"

#include <stdlib.h>

#include "base/mem.h"
#include "master/leases/session.h"
#include "runtime/secrets/secret.h"

enum {
	SHARES_MAX = 64, /* Each change is checked against all of them. */
	RECALL_PAUSE_MS = 300000,
	SHARED = SHARED_PAGES | SHARED_ATTRS,
};

/* The share after `sh`, the first one if that is NULL, or NULL at the end. */
static struct share *share_next(const struct sessions *t,
				const struct share *sh)
{
	struct list *l = sh ? sh->link.next : t->shares.next;

	return l == &t->shares ? NULL : list_entry(l, struct share, link);
}

static bool share_is_unused(const struct share *sh)
{
	return holder_set_next(&sh->holders, 0) < 0;
}

static void share_free(struct share *sh)
{
	list_remove(&sh->link);
	map_close(&sh->marks);
	free(sh);
}

static struct share *shares_find(const struct sessions *t, uint32_t mount)
{
	struct share *sh = NULL;

	while ((sh = share_next(t, sh)))
		if (sh->mount == mount && !sh->ended)
			break;
	return sh;
}

/* The oldest share without sessions makes way. */
static bool shares_make_space(struct sessions *t)
{
	struct share *sh = NULL, *unused = NULL;
	size_t n = 0;

	for (; (sh = share_next(t, sh)); n++)
		if (!unused && share_is_unused(sh))
			unused = sh;
	if (n < SHARES_MAX)
		return true;
	if (!unused)
		return false;
	share_free(unused);
	return true;
}

struct share *shares_find_or_add(struct sessions *t, uint32_t mount)
{
	struct share *sh = shares_find(t, mount);
	struct mount_view m;

	if (sh || loop_now_ms(t->o.loop) < t->shares_paused_until_ms ||
	    namespace_mount(sessions_tree(t), mount, &m) ||
	    !shares_make_space(t))
		return sh;
	sh = mem_alloc(sizeof(*sh));
	while (!sh->id)
		secret_random(&sh->id, sizeof(sh->id));
	sh->mount = mount;
	sh->root = m.root;
	map_init(&sh->marks);
	list_push_back(&t->shares, &sh->link);
	return sh;
}

/* Only a mountpoint answers the census that protects directories in use. */
struct join_share_reply shares_join(struct sessions *t,
				    const struct join_share_request *req)
{
	const struct client_session *s = map_get(&t->by_id, req->session);
	struct share *sh = shares_find_or_add(t, req->mount);

	if (!sh || !s || !s->may_share || s->beginning ||
	    s->report == REPORT_NONE || t->stopped)
		return (struct join_share_reply){ 0 };
	holder_set_add(&sh->holders, s->holder);
	return (struct join_share_reply){ sh->id, sh->since };
}

/* ---- directories ---- */

void share_mark(struct share *sh, uint64_t dir, unsigned marks)
{
	const uintptr_t all = (uintptr_t)map_get(&sh->marks, dir) | marks;

	/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
	map_put(&sh->marks, dir, (void *)all);
}

bool share_has(const struct share *sh, uint64_t dir, unsigned marks)
{
	return ((uintptr_t)map_get(&sh->marks, dir) & marks) != 0;
}

void share_add_page(const struct sessions *t, struct share *sh, uint64_t dir)
{
	struct inode_view v;

	share_mark(sh, dir, SHARED);
	for (; !namespace_get(sessions_tree(t), dir, &v) &&
	       !share_has(sh, v.parent, SHARED_BELOW);
	     dir = v.parent)
		share_mark(sh, v.parent, SHARED_BELOW);
}

bool shares_cover(const struct sessions *t, uint64_t dir)
{
	for (struct share *sh = NULL; (sh = share_next(t, sh));)
		if (share_has(sh, dir, SHARED))
			return true;
	return false;
}

static struct share *share_current(const struct sessions *t, uint64_t dir)
{
	for (struct share *sh = NULL; (sh = share_next(t, sh));)
		if (!sh->ended && share_has(sh, dir, SHARED_PAGES))
			return sh;
	return NULL;
}

bool sessions_dir_is_shared(const struct sessions *t, uint64_t dir)
{
	return share_current(t, dir) != NULL;
}

void shares_collect(const struct sessions *t, uint64_t dir,
		    struct holder_set *out)
{
	const struct share *sh = share_current(t, dir);

	if (sh)
		holder_set_merge(out, &sh->holders);
}

/* ---- ending ---- */

static void share_end(struct sessions *t, struct share *sh)
{
	if (sh->ended)
		return;
	sh->ended = true;
	for (int h = 0; (h = holder_set_next(&sh->holders, (unsigned)h)) >= 0;
	     h++)
		session_ask_report(t->holders[h]);
}

static void shares_free_ended(struct sessions *t)
{
	struct share *sh, *next;

	for (sh = share_next(t, NULL); sh; sh = next) {
		next = share_next(t, sh);
		if (sh->ended && share_is_unused(sh))
			share_free(sh);
	}
}

void shares_recall(struct sessions *t, uint64_t dir)
{
	for (struct share *sh = NULL; (sh = share_next(t, sh));) {
		if (!share_has(sh, dir, SHARED))
			continue;
		if (!share_is_unused(sh))
			t->shares_paused_until_ms =
				loop_now_ms(t->o.loop) + RECALL_PAUSE_MS;
		share_end(t, sh);
	}
	shares_free_ended(t);
}

void sessions_unshare(struct sessions *t, uint64_t dir)
{
	struct share *sh = share_current(t, dir);

	if (sh)
		share_end(t, sh);
	shares_free_ended(t);
}

void shares_leave(struct client_session *s, bool all)
{
	for (struct share *sh = NULL; (sh = share_next(s->t, sh));)
		if (all || sh->ended)
			holder_set_remove(&sh->holders, s->holder);
	shares_free_ended(s->t);
}

void shares_free_all(struct sessions *t)
{
	struct share *sh, *next;

	for (sh = share_next(t, NULL); sh; sh = next) {
		next = share_next(t, sh);
		share_free(sh);
	}
}

/* ---- changes ---- */

static void session_outdate_pages(struct client_session *s, uint64_t dir)
{
	const uint64_t position = s->t->o.log->position;
	const size_t n = s->n_outdated;

	if (n && s->outdated[n - 1].dir == dir) {
		s->outdated[n - 1].position = position;
	} else if (n == SESSION_CHANGES_MAX) {
		s->reset = position;
	} else {
		if (n % 64 == 0)
			s->outdated = mem_resize(s->outdated, n + 64,
						 sizeof(*s->outdated));
		s->outdated[s->n_outdated++] =
			(struct change){ .dir = dir, .position = position };
	}
}

void shares_trim(struct client_session *s)
{
	size_t n = 0;

	for (size_t i = 0; i < s->n_outdated; i++)
		if (s->outdated[i].position > s->heard)
			s->outdated[n++] = s->outdated[i];
	s->n_outdated = n;
}

static void share_outdate_pages(struct sessions *t, struct share *sh,
				uint64_t dir)
{
	if (!share_has(sh, dir, SHARED_PAGES))
		return;
	sh->since = t->o.log->position;
	for (int h = 0; (h = holder_set_next(&sh->holders, (unsigned)h)) >= 0;
	     h++)
		session_outdate_pages(t->holders[h], dir);
}

/* The first listing of a directory changes its time.  That concerns nobody,
 * because pending attributes are not shared. */
void shares_apply_change(struct sessions *t, const struct change *c,
			 bool of_directory, struct holder_set *out)
{
	for (struct share *sh = NULL; (sh = share_next(t, sh));) {
		if (!share_has(sh, c->id, SHARED_ATTRS) &&
		    (of_directory || !share_has(sh, c->dir, SHARED_PAGES)))
			continue;
		share_outdate_pages(t, sh, c->dir);
		share_outdate_pages(t, sh, c->id);
		holder_set_merge(out, &sh->holders);
	}
}

void shares_apply_unlisted(struct sessions *t,
			   const struct namespace_result *res,
			   struct holder_set *out)
{
	for (struct share *sh = NULL; (sh = share_next(t, sh));) {
		bool concerned = !res->n_subtrees;

		for (size_t i = 0; i < res->n_subtrees; i++) {
			concerned |= share_has(sh, res->subtrees[i],
					       SHARED | SHARED_BELOW);
			if (res->subtrees[i] == sh->root)
				share_end(t, sh);
		}
		if (!concerned)
			continue;
		sh->since = t->o.log->position;
		holder_set_merge(out, &sh->holders);
	}
	shares_free_ended(t);
}
