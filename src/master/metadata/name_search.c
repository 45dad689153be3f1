/* Implements name_search.h.  A file with content wins over keys below it, and
 * those win over an empty object, as in a listing (ufs/http/keys.h). */
#include "master/metadata/name_search.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "ufs/ufs_links.h"

static void search_drop_sample(struct name_search *q)
{
	dir_sample_end(q->sample, 0);
	q->sample = NULL;
}

/* The two answers have not decided, so `ask` follows them. */
static void search_follow_up(struct name_search *q,
			     void (*ask)(struct storage *s,
					 struct storage_req *r,
					 const char *path,
					 void (*done)(struct storage_req *r)))
{
	char *path = mem_str(q->req.path);

	storage_req_close(&q->req);
	ask(q->req.storage, &q->req, path, q->done);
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
	q->done(key);
}

/* The key is missing or empty, and the sample has come. */
static void search_combine(struct name_search *q)
{
	const struct storage_req *below = q->sample->answer;
	struct storage_req *key = &q->req;

	q->awaits_sample = false;
	if (!below->code) {
		search_found_directory(q);
	} else if (key->code && q->sample->is_away && !key->is_patient) {
		key->code = below->code;
		key->err = below->err;
		search_drop_sample(q);
		q->done(key);
	} else if (below->code != -ENOENT) {
		search_follow_up(q, storage_stat);
	} else if (key->code && storage_has_link_objects(key->storage)) {
		search_follow_up(q, storage_stat_link);
	} else {
		search_drop_sample(q);
		q->done(key);
	}
}

static void search_on_sample(void *owner)
{
	struct name_search *q = owner;

	if (q->awaits_sample)
		search_combine(q);
}

static void search_on_key(struct storage_req *key)
{
	struct name_search *q = container_of(key, struct name_search, req);

	if (key->code == -ENOENT &&
	    (!q->sample->answer || q->sample->answer->code))
		q->missing_key(q);
	q->awaits_sample =
		key->code ? key->code == -ENOENT : !key->page.at[0].length;
	if (!q->awaits_sample) {
		search_drop_sample(q);
		q->done(key);
	} else if (q->sample->answer) {
		search_combine(q);
	}
}

void name_search_start(struct name_search *q, struct loader *l, uint64_t dir,
		       const char *name, struct storage *storage,
		       const char *path,
		       void (*missing_key)(struct name_search *q),
		       void (*done)(struct storage_req *req))
{
	q->missing_key = missing_key;
	q->done = done;
	q->awaits_sample = false;
	/* Only a whole stat tells a link object from a file. */
	q->sample =
		ufs_link_name_is_reserved(name, strlen(name))
			? NULL
			: dir_sample_start(l, dir, name, search_on_sample, q);
	if (q->sample)
		storage_stat_key(storage, &q->req, path, search_on_key);
	else
		storage_stat(storage, &q->req, path, done);
}
