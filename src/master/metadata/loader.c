#include "master/metadata/listing.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/server_times.h"
#include "core/namespace/tree/known_dirs.h"
#include "master/metadata/name_search.h"

enum { ASKS = 3 }; /* that pages may overtake */

#define ASSUMED_MS 3600000 /* that a name is remembered as not asked for */
#define UNTIMED_MS 600000  /* for loader.untimed and loader.too_large */

/* A request for one name, until all who wait for it have their answer. */
struct stat_op {
	struct loader *l;
	uint64_t hash, dir;
	uint32_t mount;      /* whose storage is asked */
	struct list waiters; /* for the answer to this request */
	struct list late;    /* for one that is asked for after it */
	struct name_search search;
	struct ufs_object *object; /* of the first waiter, or NULL */
	struct journal_req journal;
	struct task fail;
	struct err err;
	int code;
	uint64_t asked; /* its place among all requests */
	uint64_t asked_ms;
	unsigned asks; /* how often under-storage was asked */
	struct loader_found found;

	/* The name was not known when it was asked for, so that a page of a
	 * listing that has it answers who waits. */
	bool unknown;
	bool is_patient; /* as its first waiter */
	/* With both, the name is missing without further requests.  A listing
	 * alone could be older than a file, or omit it.  A directory or link
	 * that is newer than the listing may stay hidden for the negative TTL.
	 */
	bool lacks_key, is_unlisted;
	bool is_exact; /* That shortcut is not allowed. */
	bool told; /* a page has answered; the storage's answer is dropped */
	/* A page has come since the storage was asked, and may be newer than
	 * its answer: it is asked again. */
	bool doubtful;
	bool journalled; /* the answer is on its way into the journal */
	size_t len;
	char name[];
};

void loader_init(struct loader *l, const struct loader_options *o)
{
	*l = (struct loader){ .o = *o };
	map_init(&l->listings);
	map_init(&l->stats);
	map_init(&l->settlings);
	map_init(&l->unlisted);
	map_init(&l->known_dirs);
	known_dirs_attach(journal_namespace(o->journal), &l->known_dirs);
	negative_init(&l->negative, o->negative_ttl_ms);
	negative_init(&l->written, o->negative_ttl_ms);
	/* An entry is up to one TTL old when its directory gets complete. */
	negative_init(&l->listed, 3 * o->negative_ttl_ms);
	negative_init(&l->assumed, ASSUMED_MS);
	negative_init(&l->unreached, LOADER_TRUSTED_MS);
	negative_init(&l->untimed, UNTIMED_MS);
	negative_init(&l->too_large, UNTIMED_MS);
	absence_init(&l->absence);
	hidden_init(&l->hidden);
	moving_init(&l->moving);
	outages_init(&l->outages);
	stored_acls_init(&l->acls);
	listing_policy_init(&l->policy);
	speculation_init(&l->speculation);
	list_groups_init(&l->groups);
	skipped_init(&l->skipped);
	freshness_init(&l->fresh);
	memory_limit_init(&l->memory, o->loop, o->journal, o->memory_limit,
			  o->memory_ceiling);
	last_use_init(&l->use, o->loop);
}

void loader_stop(struct loader *l)
{
	l->stopped = true;
	known_dirs_attach(journal_namespace(l->o.journal), NULL);
	listing_stop_all(l);
}

bool loader_idle(const struct loader *l)
{
	return l->listings.used == 0 && l->stats.used == 0 &&
	       l->settlings.used == 0 && !l->samples && !l->acls.running &&
	       l->moving.ops.used == 0 && l->outages.hedges == 0 &&
	       list_empty(&l->groups.running) && !l->absence.running &&
	       list_empty(&l->hidden.poll.link);
}

uint64_t loader_oldest(const struct loader *l)
{
	const uint64_t moving = moving_oldest(l);
	uint64_t oldest = listing_oldest(l);
	const struct map_slot *slot;
	const struct stat_op *s;
	size_t at = 0;

	while ((slot = map_next(&l->stats, &at))) {
		s = slot->value;
		if (s->asked && s->asked < oldest &&
		    persist_ops_touch_dir(journal_namespace(l->o.journal),
					  s->dir))
			oldest = s->asked;
	}
	return moving < oldest ? moving : oldest;
}

void loader_close(struct loader *l)
{
	map_close(&l->listings);
	map_close(&l->stats);
	map_close(&l->settlings);
	map_close(&l->unlisted);
	map_close(&l->known_dirs);
	negative_close(&l->negative);
	negative_close(&l->written);
	negative_close(&l->listed);
	negative_close(&l->assumed);
	negative_close(&l->unreached);
	negative_close(&l->untimed);
	negative_close(&l->too_large);
	absence_close(&l->absence);
	moving_release(&l->moving);
	outages_close(&l->outages);
	stored_acls_close(&l->acls);
	listing_policy_close(&l->policy);
	speculation_close(&l->speculation);
	list_groups_close(&l->groups);
	skipped_close(&l->skipped);
	freshness_close(&l->fresh);
	last_use_close(&l->use);
}

static struct namespace *tree(const struct loader *l)
{
	return journal_namespace(l->o.journal);
}

void loader_found_add(struct loader_found *to, const struct loader_found *f)
{
	to->pages += f->pages;
	to->new += f->new;
	to->changed += f->changed;
	to->gone += f->gone;
}

void loader_tell(struct list *waiters, int code, const struct err *err,
		 const struct loader_found *found)
{
	struct loader_wait *w;
	struct list *link;

	while ((link = list_pop_front(waiters))) {
		w = list_entry(link, struct loader_wait, link);
		w->found = *found;
		w->done(w, code, err);
	}
}

void loader_ask_later(struct list *waiters, struct list *late)
{
	struct list *link;

	while ((link = list_pop_front(waiters)))
		list_push_back(late, link);
}

int loader_storage(struct loader *l, uint64_t dir, char *path, uint32_t *mount,
		   struct storage **out, struct err *err)
{
	struct inode_view v;
	ssize_t n;
	int rv = l->stopped ? -ESHUTDOWN : namespace_get(tree(l), dir, &v);

	if (rv)
		return err_set(err, rv, "%s", err_text(rv));
	if (!v.mount)
		return err_set(err, -ENOENT, "nothing is mounted there");
	n = namespace_ufs_path(tree(l), dir, path, LOADER_PATH);
	if (n < 0)
		return err_set(err, (int)n, "%s", err_text((int)n));
	*mount = v.mount;
	return mounts_storage(l->o.mounts, tree(l), v.mount, out, err);
}

bool loader_note_loading(struct loader *l, uint64_t dir)
{
	struct inode_view v;

	if (!namespace_count_children(tree(l), dir) &&
	    namespace_next_uncompared(tree(l), dir, "", 0, &v))
		last_use_set(&l->use, dir, USE_WAS_EMPTY);
	return last_use_note(&l->use, dir);
}

bool listing_has_spare_memory(const struct loader *l)
{
	return !memory_limit_is_exhausted(&l->memory) &&
	       memory_limit_admit_listing(&l->memory, NULL) == 0;
}

bool loader_remounted(const struct loader *l, uint64_t dir, uint32_t mount)
{
	struct inode_view v;

	return namespace_get(tree(l), dir, &v) == 0 && v.mount != mount;
}

bool loader_is_away(int code)
{
	return code && code != -ENOENT && code != -ENOTDIR && code != -ESTALE &&
	       code != -EACCES && code != -ESHUTDOWN && code != -ENOSPC;
}

/* Single names. */

/* For those who came when it had been asked for, and want nothing older. */
static void stat_again(struct stat_op *s)
{
	struct stat_op *next;
	struct loader_wait *w;
	struct list *link;

	while ((link = list_pop_front(&s->late))) {
		w = list_entry(link, struct loader_wait, link);
		list_groups_supersede(s->l, s->dir);
		loader_stat(s->l, s->dir, s->name, s->len, false, w, w->done);
		next = map_get(&s->l->stats, s->hash);
		if (next)
			next->unknown = false;
	}
}

/* What who waits is told.  The tree may have what the storage has not, and
 * writing goes on where all names were known when the storage went away. */
static int stat_verdict(struct stat_op *s, int code)
{
	struct loader *l = s->l;
	struct inode_view dir, v;

	if (namespace_get(tree(l), s->dir, &dir) ||
	    !(dir.flags & ATTR_WRITABLE))
		return code;
	if (namespace_child(tree(l), s->dir, s->name, s->len, &v) == 0)
		return code == -ENOENT ? 0 : code;
	if (code && !(loader_is_away(code) && dir.complete_ms &&
		      !outage_is_expiry(l, dir.mount)))
		return code;
	if (code)
		negative_add(&l->unreached, s->dir, "", 0,
			     loop_now_ms(l->o.loop));
	negative_add(&l->negative, s->dir, s->name, s->len,
		     loop_now_ms(l->o.loop));
	s->err.code = 0;
	return -ENOENT;
}

/* With `deliver`, the namespace learns from the keys of the sample. */
static void stat_end_sample(struct stat_op *s, bool deliver)
{
	struct inode_view v;

	if (!deliver || !s->search.sample ||
	    namespace_child(tree(s->l), s->dir, s->name, s->len, &v))
		v.id = 0;
	dir_sample_end(s->search.sample, v.id);
	s->search.sample = NULL;
}

static void stat_end(struct stat_op *s, int code)
{
	struct loader *l = s->l;
	uint64_t dir = s->dir;
	bool held = s->asks > ASKS;
	const bool found_file = !code && s->unknown && s->search.req.page.n &&
				S_ISREG(s->search.req.page.at[0].mode);

	if (map_get(&l->stats, s->hash) == s)
		map_remove(&l->stats, s->hash);
	storage_req_close(&s->search.req);
	if (persist_ops_hide_dir(tree(l), dir))
		loader_ask_later(&s->waiters, &s->late);
	else if (!s->told)
		code = stat_verdict(s, code);
	if (!code && !s->told)
		freshness_note(l, s->hash, s->asked_ms);
	if (code && !s->err.code)
		err_set(&s->err, code, "%s", err_text(code));
	s->found.pages = s->asks;
	/* A doubt or a late waiter may come from a change below the name. */
	stat_end_sample(s, !code && !s->doubtful && list_empty(&s->late));
	if (found_file)
		speculation_note_entry(l, dir, 0);
	loader_tell(&s->waiters, code, &s->err, &s->found);
	stat_again(s);
	free(s);
	if (held)
		listing_go_on(l, dir);
}

static void on_stat_learned(struct journal_req *req,
			    const struct namespace_result *res)
{
	stat_end(container_of(req, struct stat_op, journal), res->code);
}

static void on_stat_forgotten(struct journal_req *req,
			      const struct namespace_result *res)
{
	stat_end(container_of(req, struct stat_op, journal),
		 res->code ? res->code : -ENOENT);
}

/* The time of the directory that was found, or 0. */
static uint64_t stat_sampled_ns(const struct stat_op *s)
{
	return s->search.sample ? s->search.sample->time_ns : 0;
}

/* Whether the sample would change the time of the known directory. */
static bool stat_has_later_time(const struct stat_op *s,
				const struct inode_view *v)
{
	return stat_sampled_ns(s) &&
	       ((v->flags & ATTR_TIME_PENDING) ||
		(!v->complete_ms && stat_sampled_ns(s) > v->mtime_ns));
}

static void learn_found(struct stat_op *s)
{
	struct journal_record r = { .type = JOURNAL_learn };

	r.learn.dir = s->dir;
	r.learn.found.at = s->search.req.page.at;
	r.learn.found.n = 1;
	r.learn.sampled_ns = stat_sampled_ns(s);
	journal_submit(s->l->o.journal, &r, &s->journal, on_stat_learned);
}

static void on_directory_forgotten(struct journal_req *req,
				   const struct namespace_result *res)
{
	struct stat_op *s = container_of(req, struct stat_op, journal);

	if (res->code)
		stat_end(s, res->code);
	else
		learn_found(s);
}

static void forget_name(struct stat_op *s,
			void (*done)(struct journal_req *req,
				     const struct namespace_result *res))
{
	const schema_bytes name = { s->name, s->len };
	struct journal_record r = { .type = JOURNAL_forget };

	r.forget.dir = s->dir;
	r.forget.names.at = &name;
	r.forget.names.n = 1;
	journal_submit(s->l->o.journal, &r, &s->journal, done);
}

/* A directory that has become a file goes first: a listing, be it one that was
 * given up, would leave it to its end which of the two it is. */
static void stat_found(struct stat_op *s)
{
	struct found *f = &s->search.req.page.at[0];
	bool wanted, known, news;
	struct inode_view v;

	f->name.ptr = s->name;
	f->name.len = s->len;
	wanted = listing_note(s->l, s->dir, s->hash, s->asked, true);
	known = namespace_child(tree(s->l), s->dir, s->name, s->len, &v) == 0;
	news = !loader_note_loading(s->l, s->dir) ||
	       namespace_is_news(tree(s->l), s->dir, f);
	if (!wanted && !news && !(known && stat_has_later_time(s, &v)) &&
	    !server_times_lack(tree(s->l), s->dir, f)) {
		stat_end(s, 0);
		return;
	}
	if (!known && !namespace_is_uncompared(tree(s->l), s->dir, f->name) &&
	    memory_limit_admit_change(&s->l->memory, &s->err)) {
		stat_end(s, s->err.code);
		return;
	}
	s->found.new = !known;
	s->found.changed = known && news;
	s->journalled = true;
	if (known && S_ISDIR(v.mode) && !S_ISDIR(f->mode))
		forget_name(s, on_directory_forgotten);
	else
		learn_found(s);
}

static void stat_absent(struct stat_op *s)
{
	struct loader *l = s->l;
	struct inode_view v;

	listing_note(l, s->dir, s->hash, s->asked, false);
	listing_policy_missed(&l->policy, s->dir);
	/* From the answer on, or a slow storage would be asked again for the
	 * create that follows. */
	negative_add(&l->negative, s->dir, s->name, s->len,
		     loop_now_ms(l->o.loop));
	if (namespace_child(tree(l), s->dir, s->name, s->len, &v)) {
		stat_end(s, -ENOENT);
		return;
	}
	s->found.gone = 1;
	s->journalled = true;
	forget_name(s, on_stat_forgotten);
}

static void stat_ask(struct stat_op *s);
static bool stat_is_missing(const struct stat_op *s);

/* Moves the waiters to `decided`.  The storage's answer will be dropped. */
static void stat_decide(struct stat_op *s, int code, struct list *decided)
{
	struct list *link;

	s->told = true;
	if (code)
		listing_policy_missed(&s->l->policy, s->dir);
	while ((link = list_pop_front(&s->waiters)))
		list_push_back(decided, link);
}

static bool stat_is_undecided(const struct stat_op *s)
{
	return s->unknown && !s->journalled && !s->told;
}

static void stats_tell(struct list *decided, int code)
{
	struct err err = { 0 };

	if (code)
		err_set(&err, code, "%s", err_text(code));
	loader_tell(decided, code, &err, &(struct loader_found){ 0 });
}

static void stat_on_missing_key(struct name_search *q)
{
	struct stat_op *s = container_of(q, struct stat_op, search);
	struct list decided;

	s->lacks_key = true;
	if (!stat_is_undecided(s) || !stat_is_missing(s))
		return;
	list_init(&decided);
	stat_decide(s, -ENOENT, &decided);
	stats_tell(&decided, -ENOENT);
	speculation_list_tree(s->l, s->dir);
}

/* A listing has begun or a page has come since it was asked for, and nothing
 * that is older may come after it. */
static void stat_ask_again(struct stat_op *s)
{
	stat_end_sample(s, false);
	storage_req_close(&s->search.req);
	s->err = (struct err){ 0 };
	stat_ask(s);
}

/* The answer decides how the next names are asked for. */
static void stat_note_answer(const struct stat_op *s, bool absent)
{
	const struct found *f = s->search.req.page.at;
	struct loader *l = s->l;
	const uint64_t now_ms = loop_now_ms(l->o.loop);

	l->lookup_ms = now_ms - s->asked_ms;
	if (s->object)
		return;
	listing_policy_found(&l->policy, s->dir, s->name, s->len,
			     !absent && S_ISREG(f->mode) && f->length, now_ms);
	if (s->unknown)
		listing_policy_looked_up(&l->policy, s->name, s->len, absent);
}

static void on_stat(struct storage_req *req)
{
	struct stat_op *s = container_of(req, struct stat_op, search.req);

	bool absent = req->code == -ENOENT || req->code == -ENOTDIR;

	outage_note(s->l, s->mount, req);
	if (absent || !req->code)
		stat_note_answer(s, absent);
	s->lacks_key = false;
	if (absent)
		stat_on_missing_key(&s->search);
	if (s->told) {
		stat_end(s, 0);
	} else if (s->l->stopped) {
		stat_end(s, -ESHUTDOWN);
	} else if (loader_remounted(s->l, s->dir, s->mount)) {
		stat_end(s, -ESTALE);
	} else if (persist_ops_hide_dir(tree(s->l), s->dir)) {
		stat_end(s, -EAGAIN);
	} else if (req->code && !absent) {
		s->err = req->err;
		stat_end(s, req->code);
	} else if (s->doubtful) {
		stat_ask_again(s);
	} else if (absent) {
		stat_absent(s);
	} else {
		stat_found(s);
	}
}

static void on_stat_failed(struct task *t)
{
	struct stat_op *s = container_of(t, struct stat_op, fail);

	stat_end(s, s->code);
}

/* A file costs a listing only if its own key is missing or empty. */
static enum name_guess stat_guess(const struct stat_op *s)
{
	const struct listing_policy *p = &s->l->policy;
	struct inode_view v;

	if (s->object)
		return GUESS_FILE;
	if (!s->unknown)
		return !namespace_child(tree(s->l), s->dir, s->name, s->len,
					&v) &&
				       S_ISDIR(v.mode)
			       ? GUESS_DIRECTORY
			       : GUESS_FILE;
	if (listing_policy_expects_miss(p, s->dir, s->name, s->len))
		return GUESS_MISSING;
	if (listing_policy_expects_file(p, s->dir, s->name, s->len) ||
	    namespace_get(tree(s->l), s->dir, &v))
		return GUESS_FILE;
	return v.complete_ms ? GUESS_MISSING : GUESS_DIRECTORY;
}

static void stat_ask(struct stat_op *s)
{
	struct loader *l = s->l;
	char path[LOADER_PATH], *full;
	struct storage *storage;

	s->code = loader_storage(l, s->dir, path, &s->mount, &storage, &s->err);
	if (s->code) {
		loop_post(l->o.loop, &s->fail, on_stat_failed);
		return;
	}
	s->doubtful = false;
	s->asks++;
	s->asked = ++l->n_asked;
	s->asked_ms = loop_now_ms(l->o.loop);
	l->n_stats++;
	full = mem_printf("%s%s%s", path, path[0] ? "/" : "", s->name);
	s->search.req.is_patient =
		storage_is_writable(storage) &&
		(s->is_patient ||
		 namespace_is_uncompared(tree(l), s->dir,
					 (schema_bytes){ s->name, s->len }));
	s->search.guess = stat_guess(s);
	if (s->search.guess != GUESS_FILE)
		name_search_start(&s->search, l, s->dir, s->name, storage, full,
				  stat_on_missing_key, on_stat);
	else
		storage_stat_object(storage, &s->search.req, full, s->object,
				    on_stat);
	free(full);
}

void loader_doubt(struct loader *l, uint64_t dir)
{
	struct map_slot *slot;
	struct stat_op *s;
	size_t at = 0;

	while ((slot = map_next(&l->stats, &at))) {
		s = slot->value;
		if (s->dir == dir && s->journalled)
			listing_note(l, dir, s->hash, 0, false);
		else if (s->dir == dir &&
			 (!s->unknown ||
			  listing_overtakes(l, dir,
					    (schema_bytes){ s->name, s->len },
					    s->asked)))
			s->doubtful = true;
	}
}

static bool stat_is_known(const struct stat_op *s)
{
	struct inode_view v;

	return !namespace_child(tree(s->l), s->dir, s->name, s->len, &v);
}

/* A lookup that began now must fail too, without asking the storage. */
static bool stat_is_missing(const struct stat_op *s)
{
	struct inode_view dir;

	return s->lacks_key && s->is_unlisted && !s->is_exact &&
	       !s->l->stopped && !stat_is_known(s) &&
	       !namespace_get(tree(s->l), s->dir, &dir) && dir.complete_ms &&
	       loader_note_used(s->l, &dir) &&
	       loader_absent(s->l, &dir, s->name, s->len);
}

/* Ends the wait for those unknown names in `dir` that a listing has decided. */
static void stats_answer(struct loader *l, uint64_t dir, int code,
			 bool (*is_decided)(const struct stat_op *s))
{
	struct map_slot *slot;
	struct list decided;
	struct stat_op *s;
	size_t at = 0;

	list_init(&decided);
	while ((slot = map_next(&l->stats, &at))) {
		s = slot->value;
		if (s->dir == dir && stat_is_undecided(s) && is_decided(s))
			stat_decide(s, code, &decided);
	}
	stats_tell(&decided, code);
}

void loader_learned(struct loader *l, uint64_t dir)
{
	stats_answer(l, dir, 0, stat_is_known);
}

void loader_learned_all(struct loader *l, uint64_t dir)
{
	struct map_slot *slot;
	struct stat_op *s;
	size_t at = 0;

	while ((slot = map_next(&l->stats, &at))) {
		s = slot->value;
		s->is_unlisted |= s->dir == dir;
	}
	stats_answer(l, dir, -ENOENT, stat_is_missing);
	speculation_list_tree(l, dir);
}

bool loader_is_late(struct loader *l, uint64_t dir)
{
	struct map_slot *slot;
	struct stat_op *s;
	size_t at = 0;

	while ((slot = map_next(&l->stats, &at))) {
		s = slot->value;
		if (s->dir == dir && s->asks > ASKS && !s->told)
			return true;
	}
	return false;
}

static bool is_of(const struct stat_op *s, uint64_t dir, const void *name,
		  size_t len)
{
	return s->dir == dir && s->len == len &&
	       memcmp(s->name, name, len) == 0;
}

static struct stat_op *stat_op_new(struct loader *l, uint64_t hash,
				   uint64_t dir, const void *name, size_t len)
{
	struct stat_op *s = mem_alloc(sizeof(*s) + len + 1);

	s->l = l;
	s->hash = hash;
	s->dir = dir;
	s->len = len;
	memcpy(s->name, name, len);
	list_init(&s->waiters);
	list_init(&s->late);
	return s;
}

/* A directory in which one name after the other is asked for is listed; not for
 * one that is looked at again. */
static void note_interest(struct loader *l, uint64_t dir, const void *name,
			  size_t len)
{
	struct inode_view v, child;
	unsigned pages;

	if (namespace_get(tree(l), dir, &v) || !v.mount ||
	    !loader_needs_listing(l, &v) ||
	    (!namespace_child(tree(l), dir, name, len, &child) &&
	     !freshness_is_unchecked(l, &child)))
		return;
	if (memory_limit_is_forgetting(&l->memory) &&
	    !(v.flags & ATTR_WRITABLE))
		return;
	if (!map_get(&l->listings, dir) && !listing_may_begin_ahead(l, v.mount))
		return;
	pages = listing_policy_lookup(&l->policy, dir, loop_now_ms(l->o.loop));
	if (pages)
		listing_begin(l, dir, pages);
}

bool loader_stat(struct loader *l, uint64_t dir, const void *name, size_t len,
		 bool fresh, struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err))
{
	uint64_t hash = negative_hash(dir, name, len);
	struct stat_op *s = map_get(&l->stats, hash);
	struct inode_view v;
	bool unknown, counts;

	w->done = done;
	if (hidden_intercept(l, dir, name, len, w))
		return false;
	if (s && is_of(s, dir, name, len)) {
		fresh |= s->told; /* nobody looks at its answer */
		list_push_back(fresh ? &s->late : &s->waiters, &w->link);
		return !fresh;
	}
	unknown = !fresh &&
		  namespace_child(tree(l), dir, name, len, &v) == -ENOENT;
	counts = speculation_counts_lookup(l, dir);
	if (unknown && counts)
		speculation_note_use(l, dir, USED_BY_LOOKUP);
	if (unknown && list_groups_intercept(l, dir, name, len, w))
		return false;
	s = stat_op_new(l, hash, dir, name, len);
	list_push_back(&s->waiters, &w->link);
	if (!map_get(&l->stats, hash))
		map_put(&l->stats, hash, s);
	s->unknown = unknown;
	s->is_patient = w->is_patient;
	if (counts)
		note_interest(l, dir, name, len);
	stat_ask(s);
	return false;
}

bool loader_stat_object(struct loader *l, uint64_t dir, schema_bytes name,
			struct ufs_object *object, struct loader_wait *w)
{
	const uint64_t hash = negative_hash(dir, name.ptr, name.len);
	struct stat_op *s = map_get(&l->stats, hash);

	if (s) {
		s->is_exact = true;
		loader_stat(l, dir, name.ptr, name.len, false, w, w->done);
		return false;
	}
	s = stat_op_new(l, hash, dir, name.ptr, name.len);
	s->object = object;
	list_push_back(&s->waiters, &w->link);
	map_put(&l->stats, hash, s);
	stat_ask(s);
	return true;
}

void loader_discard(struct loader *l, uint64_t dir, schema_bytes name)
{
	const uint64_t hash = negative_hash(dir, name.ptr, name.len);
	struct stat_op *s = map_get(&l->stats, hash);
	struct inode_view v;

	if (s)
		s->doubtful = s->is_exact = true;
	negative_remove(&l->negative, hash);
	if (!namespace_get(tree(l), dir, &v) && !map_get(&l->unlisted, v.mount))
		absence_forget(&l->absence);
	list_groups_supersede(l, dir);
	listing_restart(l, dir);
}

bool loader_note_used(struct loader *l, const struct inode_view *v)
{
	return last_use_note(&l->use, S_ISDIR(v->mode) ? v->id : v->parent);
}
