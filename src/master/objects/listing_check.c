/*
 * Confirms the answers about a directory's objects with a listing: a *scan*.
 *
 * Reads pay for it in advance.  Each read that needs a check, or would need one
 * without the last scan, earns a twelfth of a page.  So checks and scans
 * together cost at most two HEADs for each read.  A scan ends early if its
 * pages confirm too few answers, and the next one then needs twice as many
 * reads.  It journals nothing, so the keys that nobody reads take no memory.
 *
 * Failures: no read waits for a scan, and one that fails has confirmed nothing.
 */
#include "master/objects/objects.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "master/metadata/listing.h"

enum {
	PAGE_PRICE = 12, /* in HEADs, at Amazon */
	ACCOUNTS_MAX = 1 << 17,
};

struct scan_account {
	uint64_t misses, since_ms; /* within one maximum age */
	uint64_t saved;            /* by the last scan */
	uint64_t price;            /* of the next one */
	bool is_running;
};

struct scan {
	struct objects *objects;
	struct storage *storage;
	struct storage_req req;
	char *prefix; /* the directory's path and a slash */
	uint64_t dir, asked_us;
	uint64_t credit, cost, confirmed; /* in HEADs */
};

void objects_clear_accounts(struct objects *o)
{
	struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&o->accounts, &at));)
		free(slot->value);
	map_close(&o->accounts);
	map_init(&o->accounts);
}

static struct scan_account *scan_account_of(struct objects *o, uint64_t dir)
{
	struct scan_account *a = map_get(&o->accounts, dir);

	if (a)
		return a;
	if (o->accounts.used == ACCOUNTS_MAX)
		objects_clear_accounts(o);
	a = mem_alloc(sizeof(*a));
	a->price = PAGE_PRICE;
	map_put(&o->accounts, dir, a);
	return a;
}

static void scan_compare(struct scan *s, const struct found *f)
{
	char *path = mem_printf("%s%.*s", s->prefix, (int)f->name.len,
				(const char *)f->name.ptr);
	struct answers *all = &s->objects->answers;
	struct kept_answer *a = answers_find(
		all, answer_hash((schema_bytes){ path, strlen(path) }));

	free(path);
	if (!a || !a->headers_len || !S_ISREG(f->mode) ||
	    a->asked_us >= s->asked_us)
		return;
	if (answer_has_version(a, f->version) && a->length == f->length &&
	    a->modified_s == f->mtime_ns / 1000000000) {
		a->asked_us = s->asked_us;
		a->listed = true;
		answer_set_server_time(a, f->server_time);
		s->confirmed++;
	} else {
		answers_drop(all, a);
	}
}

static void scan_on_page(struct storage_req *req)
{
	struct scan *s = container_of(req, struct scan, req);
	struct objects *o = s->objects;
	struct scan_account *account = scan_account_of(o, s->dir);
	bool pays;

	s->cost += PAGE_PRICE;
	for (size_t i = 0; !req->code && i < req->page.n; i++)
		scan_compare(s, &req->page.at[i]);
	storage_page_free(&req->page);
	/* The reads that have paid for it gain nothing from it. */
	pays = !req->code && s->confirmed >= 2 * s->cost;
	if (pays && req->more && s->cost + PAGE_PRICE <= s->credit &&
	    !o->loader->stopped) {
		s->asked_us = loop_clock_us(o->loader->o.loop);
		storage_list_more(req);
		return;
	}
	account->is_running = false;
	account->price = pays && !req->more ? s->cost : 2 * s->credit;
	if (req->code == -EACCES)
		account->price = UINT64_MAX;
	o->scans--;
	storage_req_close(req);
	storage_put(s->storage);
	free(s->prefix);
	free(s);
}

void objects_note_miss(struct objects *o, const struct object_place *at,
		       uint64_t max_age_ms)
{
	struct scan_account *a = scan_account_of(o, at->dir.id);
	const uint64_t now_ms = loop_now_ms(o->loader->o.loop);
	char path[LOADER_PATH];
	struct storage *storage;
	uint32_t mount;
	struct scan *s;
	struct err err;

	if (a->is_running)
		return;
	if (now_ms - a->since_ms >= max_age_ms) {
		a->since_ms = now_ms;
		a->misses = 0;
	}
	if (++a->misses + a->saved < a->price ||
	    loader_storage(o->loader, at->dir.id, path, &mount, &storage, &err))
		return;
	s = mem_alloc(sizeof(*s));
	*s = (struct scan){
		.objects = o,
		.storage = storage,
		.prefix = mem_strn(at->path.ptr, at->path.len - at->name.len),
		.dir = at->dir.id,
		.asked_us = loop_clock_us(o->loader->o.loop),
		.credit = a->misses + a->saved,
	};
	*a = (struct scan_account){ .since_ms = now_ms, .is_running = true };
	o->scans++;
	storage_get(storage);
	storage_list(storage, &s->req, path, LISTING_PAGE, scan_on_page);
}

void objects_note_saved(struct objects *o, uint64_t dir)
{
	scan_account_of(o, dir)->saved++;
}
