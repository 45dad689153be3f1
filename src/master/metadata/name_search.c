/* Implements name_search.h.  A file with content wins over keys below it, and
 * those win over an empty object, as in a listing (ufs/http/keys.h).  A link
 * comes last (ufs/ufs_links.h). */
#include "master/metadata/name_search.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/metadata/loader.h"
#include "ufs/ufs_links.h"

/* The request for the link object.  It may outlive its search. */
struct link_search {
	struct storage_req req;
	struct loader *l;
	struct name_search *owner; /* NULL once it is dropped */
	bool is_answered;
};

static void link_search_free(struct link_search *k)
{
	k->l->samples--;
	storage_req_close(&k->req);
	free(k);
}

static void search_drop_link(struct name_search *q)
{
	if (!q->link)
		return;
	q->link->owner = NULL;
	if (q->link->is_answered)
		link_search_free(q->link);
	q->link = NULL;
}

static void search_drop_sample(struct name_search *q)
{
	dir_sample_end(q->sample, 0);
	q->sample = NULL;
}

static void search_end(struct name_search *q)
{
	search_drop_link(q);
	q->done(&q->req);
}

/* ---- the link ---- */

static void search_take_link(struct name_search *q)
{
	struct storage_req *link = &q->link->req;

	storage_page_free(&q->req.page);
	q->req.code = link->code;
	q->req.err = link->err;
	q->req.page = link->page;
	link->page = (struct storage_page){ 0 };
	search_end(q);
}

static void search_on_link(struct storage_req *req)
{
	struct link_search *k = container_of(req, struct link_search, req);

	k->is_answered = true;
	if (!k->owner)
		link_search_free(k);
	else if (k->owner->state == AWAITS_LINK)
		search_take_link(k->owner);
}

static void search_ask_link(struct name_search *q, struct storage *storage,
			    const char *path)
{
	struct link_search *k = q->link = mem_alloc(sizeof(*k));

	k->l = q->l;
	k->owner = q;
	k->req.is_patient = q->req.is_patient;
	q->l->samples++;
	storage_stat_link(storage, &k->req, path, search_on_link);
}

/* The storage has no file or directory of that name. */
static void search_await_link(struct name_search *q)
{
	q->state = AWAITS_LINK;
	if (!q->link)
		search_ask_link(q, q->req.storage, q->req.path);
	search_drop_sample(q); /* It has kept the storage alive. */
	if (q->link->is_answered)
		search_take_link(q);
}

/* ---- the key and the sample ---- */

/* The two answers have not decided, so a whole stat follows them. */
static void search_follow_up(struct name_search *q)
{
	char *path = mem_str(q->req.path);

	search_drop_link(q);
	storage_req_close(&q->req);
	storage_stat(q->req.storage, &q->req, path, q->done);
	search_drop_sample(q); /* It has kept the storage alive. */
	free(path);
}

static void search_found_directory(struct name_search *q)
{
	struct storage_req *key = &q->req;
	const struct found entry =
		storage_prefix_entry(key->storage, (schema_bytes){ 0 });

	if (key->code || !S_ISDIR(key->page.at[0].mode)) {
		storage_page_free(&key->page);
		key->page.at = mem_copy(&entry, sizeof(entry));
		key->page.n = 1;
		key->code = 0;
	}
	search_end(q);
}

/* The key is missing or empty, and the sample has come. */
static void search_combine(struct name_search *q)
{
	const struct storage_req *below = q->sample->answer;
	struct storage_req *key = &q->req;

	if (!below->code) {
		search_found_directory(q);
	} else if (key->code && q->sample->is_away && !key->is_patient) {
		key->code = below->code;
		key->err = below->err;
		search_drop_sample(q);
		search_end(q);
	} else if (below->code != -ENOENT) {
		search_follow_up(q);
	} else if (key->code && storage_has_link_objects(key->storage)) {
		search_await_link(q);
	} else {
		search_drop_sample(q);
		search_end(q);
	}
}

static void search_on_sample(void *owner)
{
	struct name_search *q = owner;

	if (q->state == AWAITS_SAMPLE)
		search_combine(q);
}

static void search_on_key(struct storage_req *key)
{
	struct name_search *q = container_of(key, struct name_search, req);

	if (key->code == -ENOENT &&
	    (!q->sample->answer || q->sample->answer->code))
		q->missing_key(q);
	if (key->code ? key->code != -ENOENT : key->page.at[0].length > 0) {
		search_drop_sample(q);
		search_end(q);
		return;
	}
	q->state = AWAITS_SAMPLE;
	if (q->sample->answer)
		search_combine(q);
}

/* Without a sample, the driver has looked for a directory too. */
static void search_on_real(struct storage_req *req)
{
	struct name_search *q = container_of(req, struct name_search, req);

	if (req->code == -ENOENT)
		search_await_link(q);
	else
		search_end(q);
}

void name_search_start(struct name_search *q, struct loader *l, uint64_t dir,
		       const char *name, struct storage *storage,
		       const char *path,
		       void (*missing_key)(struct name_search *q),
		       void (*done)(struct storage_req *req))
{
	/* Only a whole stat tells a link object from a file. */
	const bool is_reserved = ufs_link_name_is_reserved(name, strlen(name));
	const bool asks_link = q->guess == GUESS_MISSING && !is_reserved &&
			       storage_has_link_objects(storage);

	assert(q->guess != GUESS_FILE && !q->link);
	q->l = l;
	q->missing_key = missing_key;
	q->done = done;
	q->state = AWAITS_KEY;
	q->sample = is_reserved ? NULL
				: dir_sample_start(l, dir, name,
						   search_on_sample, q);
	if (q->sample)
		storage_stat_key(storage, &q->req, path, search_on_key);
	else if (asks_link)
		storage_stat_real(storage, &q->req, path, search_on_real);
	else
		storage_stat(storage, &q->req, path, done);
	if (asks_link)
		search_ask_link(q, storage, path);
}
