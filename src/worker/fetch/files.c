/*
 * Looks up and caches the metadata that is needed to fetch a file.
 *
 * The first user of a file triggers one lookup at the master, which later users
 * share, unless the info was prefetched (info_cache.h).  Concurrent lookups of
 * several files share a call.  The reply also lists the workers that cache part
 * of the file.  The lookup is repeated when the set of workers or a policy has
 * changed, and when the bytes are not found, as they may have moved.  An entry
 * stays while it is in use, and afterwards as one of the latest MAX_IDLE.
 *
 * Failures: an error of the master goes to the waiters.  If only the list of
 * workers was needed, they read from the storage instead.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/fetch/fetcher.h"

/* Files that nobody uses but are still known. */
#define MAX_IDLE 65536

/* Files behind one that is asked for that are asked for with it.  Of other
 * workers' copies is asked one by one. */
#define NEXT 16

/* Calls in flight for each queue, and the most files in one call. */
#define LOOKUP_CALLS 2
#define LOOKUP_FILES 128

/* How long a failure is told to who asks again. */
#define FAILED_MS 250

void files_init(struct fetcher *fetcher)
{
	list_init(&fetcher->files.idle);
	for (size_t i = 0; i < ARRAY_SIZE(fetcher->files.lookups); i++)
		list_init(&fetcher->files.lookups[i].files);
}

struct store_rules file_rules(const struct rules *policy)
{
	const uint32_t max = policy->never ? 1 : policy->max;

	if (policy->never && !policy->pinned)
		return (struct store_rules){ .never = true, .max_replicas = 1 };
	return (struct store_rules){
		.pinned = policy->pinned,
		.partial = policy->partial && !policy->pinned,
		.tiers = policy->pinned || policy->partial
				 ? (uint8_t)policy->tiers
				 : 0,
		.max_replicas = max < UINT16_MAX ? (uint16_t)max : UINT16_MAX,
		.group = policy->quota ? policy->quota_dir : 0,
		.quota = policy->quota,
	};
}

struct evict_place file_place(uint32_t mount, schema_bytes path)
{
	char *full = mem_printf("%u/%.*s", mount, (int)path.len,
				path.len ? (const char *)path.ptr : "");
	const struct evict_place place = evict_place_of(full);

	free(full);
	return place;
}

struct file *file_get(struct fetcher *fetcher, uint64_t id)
{
	struct file *f = map_get(&fetcher->files.by_id, id);

	if (!f) {
		f = mem_alloc(sizeof(*f));
		f->fetcher = fetcher;
		f->id = id;
		list_init(&f->link);
		list_init(&f->waiting);
		list_init(&f->fetches);
		list_init(&f->streams);
		list_init(&f->held);
		map_put(&fetcher->files.by_id, id, f);
	} else if (f->users == 0) {
		list_remove(&f->link);
		fetcher->files.n_idle--;
	}
	f->users++;
	return f;
}

static void forget(struct file *f)
{
	if (map_get(&f->fetcher->files.by_id, f->id) == f)
		map_remove(&f->fetcher->files.by_id, f->id);
	free(f->why);
	free(f->path);
	free(f->next_path);
	free(f->duplicates);
	free(f);
}

void file_put(struct file *f)
{
	struct file_table *files = &f->fetcher->files;

	if (--f->users)
		return;
	if (!f->has_info || f->dropped) {
		forget(f);
		return;
	}
	list_push_back(&files->idle, &f->link);
	if (++files->n_idle <= MAX_IDLE)
		return;
	files->n_idle--;
	forget(list_entry(list_pop_front(&files->idle), struct file, link));
}

static bool is_same(schema_bytes said, const void *bytes, size_t len)
{
	return said.len == len && (!len || memcmp(said.ptr, bytes, len) == 0);
}

static bool lies_as_said(const struct file *f, const struct file_info *info)
{
	const schema_u32_array *workers = &info->staged.workers;

	return is_same(info->path, f->path, strlen(f->path)) &&
	       is_same(info->version, f->version.bytes, f->version.len) &&
	       info->server_time == f->server_time &&
	       info->staged.draft == f->staged.draft &&
	       info->staged.mark == f->staged.mark &&
	       is_same((schema_bytes){ workers->at,
				       workers->n * sizeof(*workers->at) },
		       f->staged.workers,
		       f->staged.n_workers * sizeof(*workers->at));
}

static void learn_place(struct file *f, const struct file_info *info)
{
	const schema_u32_array *workers = &info->staged.workers;
	unsigned n;

	f->moves += f->has_info && !lies_as_said(f, info);
	free(f->path);
	f->path = mem_strn(info->path.ptr, info->path.len);
	f->place = file_place(info->mount, info->path);
	f->version.len = (uint8_t)info->version.len;
	if (info->version.len)
		memcpy(f->version.bytes, info->version.ptr, info->version.len);
	f->server_time = info->server_time;
	f->staged.draft = info->staged.draft;
	f->staged.mark = info->staged.mark;
	for (n = 0; n < workers->n && n < FILE_STAGED; n++)
		f->staged.workers[n] = workers->at[n];
	f->staged.n_workers = n;
	f->changing = info->changing;
	free(f->next_path);
	f->next_path = info->next_path.len ? mem_strn(info->next_path.ptr,
						      info->next_path.len)
					   : NULL;
}

static void learn_duplicates(struct file *f, const struct file_info *info)
{
	const size_t n = info->duplicates.n < FILE_DUPLICATES
				 ? info->duplicates.n
				 : FILE_DUPLICATES;

	free(f->duplicates);
	f->duplicates =
		n ? mem_copy(info->duplicates.at, n * sizeof(*f->duplicates))
		  : NULL;
	f->n_duplicates = (unsigned)n;
	f->lacks_duplicate = false;
}

static int learn(struct file *f, const struct file_info *info, struct err *err)
{
	if (info->version.len > sizeof(f->version.bytes))
		return err_set(err, -EOVERFLOW,
			       "the storage reports a version (ETag) for the "
			       "file that is too long");
	if (info->length > INT64_MAX) /* Sums of offsets would overflow. */
		return err_set(err, -EOVERFLOW,
			       "the storage reports an impossible length for "
			       "the file");
	f->mount = info->mount;
	f->length = info->length;
	f->must_cache = info->rules.write_type == WRITE_MUST_CACHE;
	learn_place(f, info);
	learn_duplicates(f, info);
	f->rules = file_rules(&info->rules);
	f->has_info = true;
	return 0;
}

static void learn_holders(struct file *f, const struct file_reply *r)
{
	f->epoch = r->epoch;
	f->was_home = false;
	f->former_homes_lack = 0;
	for (f->n_holders = 0;
	     f->n_holders < r->holders.n && f->n_holders < FILE_HOLDERS;
	     f->n_holders++)
		f->holders[f->n_holders] = (struct file_holder){
			.worker = r->holders.at[f->n_holders],
		};
}

/* Who had its draft has it cached now, perhaps before the master knows. */
static void learn_again(struct file *f, const struct file_reply *r)
{
	unsigned i;

	learn_holders(f, r);
	learn_duplicates(f, &r->file);
	f->replaced = !r->live;
	f->gone = r->gone;
	for (i = 0; !r->file.staged.draft && i < f->staged.n_workers &&
		    f->n_holders < FILE_HOLDERS;
	     i++)
		f->holders[f->n_holders++] =
			(struct file_holder){ .worker = f->staged.workers[i] };
	if (r->file.version.len <= sizeof(f->version.bytes))
		learn_place(f, &r->file);
}

static void ask_master(struct file *f);

/* Who needs the answer to a later question goes on waiting, for that. */
static void tell_all(struct file *f, int code, const struct err *err)
{
	const unsigned answered = f->asks;
	struct list waiting, *link;
	struct file_wait *wait;

	list_take(&waiting, &f->waiting);
	while ((link = list_pop_front(&waiting))) {
		wait = list_entry(link, struct file_wait, link);
		if (wait->fresh > answered) {
			list_push_back(&f->waiting, link);
			ask_master(f);
			continue;
		}
		wait->fresh = 0;
		wait->done(wait, code, code ? err : NULL);
	}
}

/* ---- lookups at the master ---- */

/* One call.  It holds a reference to each of its files. */
struct file_lookup {
	struct cluster_call call;
	struct lookup_queue *queue;
	uint64_t rule_changes; /* as they were counted when it was sent */
	size_t n;
	struct file *files[];
};

/* Files that will be wanted soon, unless they are known. */
static void learn_next(struct fetcher *fetcher, const struct file_reply *r,
		       uint64_t rule_changes)
{
	struct file *next;
	struct err err;

	for (size_t i = 0; i < r->next.n; i++) {
		if (map_get(&fetcher->files.by_id, r->next.at[i].id))
			continue;
		next = file_get(fetcher, r->next.at[i].id);
		(void)learn(next, &r->next.at[i], &err);
		next->rule_changes = rule_changes;
		file_put(next);
	}
}

static int learn_first(struct file *f, const struct file_reply *r,
		       uint64_t rule_changes, struct err *err)
{
	const int rv = learn(f, &r->file, err);

	if (rv)
		return rv;
	learn_holders(f, r);
	f->replaced |= !r->live;
	learn_next(f->fetcher, r, rule_changes);
	return 0;
}

/* Completes the lookup of one file, and drops the lookup's reference. */
static void file_answer(struct file *f, const struct file_lookup *l, int code,
			const struct file_reply *r)
{
	struct err err;

	if (code)
		err = l->call.err;
	if (!code && !f->has_info) {
		code = learn_first(f, r, l->rule_changes, &err);
	} else if (!code) {
		/* A policy update that arrived meanwhile may be newer. */
		if (l->rule_changes == f->fetcher->files.rule_changes)
			f->rules = file_rules(&r->file.rules);
		learn_again(f, r);
	} else if (f->has_info) {
		f->epoch = f->fetcher->cluster->set.live.epoch;
		f->lacks_duplicate = false;
	}
	f->rule_changes = l->rule_changes;
	f->asking = false;
	/* ENOENT: it had this id once. */
	tell_all(f, code == -ENOENT ? -ESTALE : code, &err);
	file_put(f);
}

static void on_lookup(struct cluster_call *call, int code, const void *reply);

static void lookup_send(struct lookup_queue *q, struct file *const *files,
			size_t n)
{
	struct fetcher *fetcher = files[0]->fetcher;
	const bool again = files[0]->has_info;
	const struct cluster_call_options how = { .once = again };
	struct file_lookup *l =
		mem_alloc(sizeof(*l) + n * sizeof(struct file *));
	uint64_t ids[LOOKUP_FILES];
	const struct file_request req = {
		.id = files[0]->id,
		.next = !again && fetcher->cluster->set.live.n < 2 ? NEXT : 0,
		.others = { ids + 1, n - 1 },
	};

	l->queue = q;
	l->rule_changes = fetcher->files.rule_changes;
	for (; l->n < n; l->n++) {
		l->files[l->n] = files[l->n];
		ids[l->n] = files[l->n]->id;
	}
	q->in_flight++;
	cluster_send(fetcher->cluster, &l->call, &how, RPC_MASTER_METHOD(file),
		     &req, on_lookup);
}

static void lookups_start(struct lookup_queue *q)
{
	struct file *files[LOOKUP_FILES];
	size_t n;

	while (q->in_flight < LOOKUP_CALLS && !list_empty(&q->files)) {
		for (n = 0; n < LOOKUP_FILES && !list_empty(&q->files); n++)
			files[n] = list_entry(list_pop_front(&q->files),
					      struct file, link);
		lookup_send(q, files, n);
	}
}

/* A file that the reply leaves out gets a call of its own.  It may be an old
 * version. */
static void lookup_answer_others(const struct file_lookup *l,
				 const struct file_reply *r)
{
	struct file_reply one;
	size_t at = 0;

	for (size_t i = 1; i < l->n; i++) {
		if (!r || at == r->others.n ||
		    r->others.at[at].id != l->files[i]->id) {
			lookup_send(l->queue, &l->files[i], 1);
			continue;
		}
		one = (struct file_reply){
			.file = r->others.at[at],
			.live = true,
			.holders = file_other_holders(r, at),
			.epoch = r->epoch,
		};
		at++;
		file_answer(l->files[i], l, 0, &one);
	}
}

/* No master has answered.  The queued files fail too, so that none waits for
 * longer than one call. */
static void lookup_fail_all(const struct file_lookup *l, int code)
{
	struct list queued, *link;

	list_take(&queued, &l->queue->files);
	for (size_t i = 0; i < l->n; i++)
		file_answer(l->files[i], l, code, NULL);
	while ((link = list_pop_front(&queued)))
		file_answer(list_entry(link, struct file, link), l, code, NULL);
}

static void on_lookup(struct cluster_call *call, int code, const void *reply)
{
	struct file_lookup *l = container_of(call, struct file_lookup, call);

	code = env_master_error(call, code);
	if (code && !call->heard) {
		lookup_fail_all(l, code);
	} else {
		file_answer(l->files[0], l, code, reply);
		lookup_answer_others(l, code ? NULL : reply);
	}
	l->queue->in_flight--;
	lookups_start(l->queue);
	free(l);
}

/* Unless that is being done. */
static void ask_master(struct file *f)
{
	struct lookup_queue *q = &f->fetcher->files.lookups[f->has_info];

	if (f->asking)
		return;
	f->asking = true;
	f->asks++;
	f->users++;
	list_push_back(&q->files, &f->link);
	lookups_start(q);
}

/* Returns whether the info, the policy and the holders were prefetched.  A
 * location that is already known is kept, as it may be newer. */
static bool take_prefetched(struct file *f)
{
	struct fetcher *fetcher = f->fetcher;
	struct cached_info c;
	struct err err;

	if (f->asking || f->staged.draft)
		return false;
	if (!info_cache_get(&fetcher->infos, f->id, &c)) {
		info_cache_note_miss(&fetcher->infos, f->id);
		return false;
	}
	if (f->has_info) {
		f->rules = file_rules(&c.file.rules);
		learn_duplicates(f, &c.file);
	} else if (learn(f, &c.file, &err)) {
		return false;
	}
	learn_holders(f, &(struct file_reply){ .holders = c.holders,
					       .epoch = c.epoch });
	f->was_home = true;
	f->rule_changes = fetcher->files.rule_changes;
	return true;
}

void file_refresh_info(struct file *f, struct file_wait *wait)
{
	info_cache_invalidate(&f->fetcher->infos, f->id);
	wait->fresh = f->asks + 1;
	list_push_back(&f->waiting, &wait->link);
	ask_master(f);
}

static bool holders_are_current(const struct file *f, bool exact)
{
	const struct worker_set *set = &f->fetcher->cluster->set.live;

	return f->rule_changes == f->fetcher->files.rule_changes &&
	       !f->lacks_duplicate &&
	       (f->epoch >= set->epoch || set->n < 2 ||
		(f->was_home && !exact));
}

bool file_await_holders(struct file *f, bool exact, struct file_wait *wait)
{
	if (f->fetcher->cluster->stopped || holders_are_current(f, exact) ||
	    (take_prefetched(f) && holders_are_current(f, exact)))
		return true;
	list_push_back(&f->waiting, &wait->link);
	ask_master(f);
	return false;
}

void file_take_info(struct file *f, const struct file_info *info,
		    uint64_t epoch)
{
	const struct fetcher *fetcher = f->fetcher;
	struct err err;

	/* While we register, ids may still be those of another cluster. */
	if (!info->id || info->id != f->id || f->asking || !fetcher->env->id ||
	    epoch != fetcher->cluster->set.live.epoch)
		return;
	if (f->has_info && info->duplicates.n)
		learn_duplicates(f, info);
	if (f->has_info || learn(f, info, &err))
		return;
	f->epoch = epoch;
	f->rule_changes = fetcher->files.rule_changes;
}

bool file_await_info(struct file *f, struct file_wait *wait)
{
	if (f->has_info || take_prefetched(f))
		return true;
	list_push_back(&f->waiting, &wait->link);
	ask_master(f);
	return false;
}

void file_failed(struct file *f, int code, const struct err *err)
{
	free(f->why);
	f->why = mem_str(err->msg);
	f->failed = code;
	f->failed_ms = loop_now_ms(f->fetcher->loop);
}

int file_failure(const struct file *f, struct err *err)
{
	if (!f->failed ||
	    loop_now_ms(f->fetcher->loop) >= f->failed_ms + FAILED_MS)
		return 0;
	return err_set(err, f->failed, "%s", f->why);
}

struct file *file_find(const struct fetcher *fetcher, uint64_t id)
{
	return map_get(&fetcher->files.by_id, id);
}

void files_note_policy_change(struct fetcher *fetcher)
{
	fetcher->files.rule_changes++;
	info_cache_invalidate_all(&fetcher->infos);
}

bool file_is_known(const struct fetcher *fetcher, uint64_t id)
{
	return map_get(&fetcher->files.by_id, id) != NULL;
}

bool file_is_empty(const struct fetcher *fetcher, uint64_t id)
{
	const struct file *f = map_get(&fetcher->files.by_id, id);

	return f && f->has_info && f->length == 0;
}

/* Who uses it goes on with it, but nothing of that is cached. */
void file_drop(struct fetcher *fetcher, uint64_t id)
{
	struct file *f = map_get(&fetcher->files.by_id, id);

	info_cache_invalidate(&fetcher->infos, id);
	if (!f)
		return;
	map_remove(&fetcher->files.by_id, id);
	f->dropped = true;
	if (f->users)
		return;
	list_remove(&f->link);
	fetcher->files.n_idle--;
	forget(f);
}

void files_forget(struct fetcher *fetcher)
{
	uint64_t *ids = mem_array(fetcher->files.by_id.used, sizeof(*ids));
	struct map_slot *slot;
	size_t at = 0, n = 0;

	info_cache_invalidate_all(&fetcher->infos);
	while ((slot = map_next(&fetcher->files.by_id, &at)))
		ids[n++] = slot->key;
	while (n > 0)
		file_drop(fetcher, ids[--n]);
	free(ids);
}

void files_close(struct fetcher *fetcher)
{
	struct list *link;

	while ((link = list_pop_front(&fetcher->files.idle)))
		forget(list_entry(link, struct file, link));
	map_close(&fetcher->files.by_id);
}
