/* Implements storage_walk.h with a stack of the pages that remain. */

#include "cli/fs/storage_walk.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/text.h"
#include "cli/words.h"
#include "runtime/loop/loop_uv.h"

enum { WALK_PARALLEL = 16, PAGE_ENTRIES = 1000 };

struct pending_page {
	struct pending_page *next;
	char *directory, *token;
	uint32_t limit;
};

struct walk_slot {
	struct cluster_call call;
	struct walker *walker;
	struct pending_page *page; /* NULL: the slot is free */
};

struct walker {
	struct storage_walk *w;
	struct pending_page *stack;
	struct walk_slot slots[WALK_PARALLEL];
	unsigned in_flight;
	int code;
};

static char *join_relative(const char *directory, schema_bytes name)
{
	return mem_printf("%s%s%.*s", directory,
			  *directory && name.len ? "/" : "", (int)name.len,
			  name.len ? (const char *)name.ptr : "");
}

static void walker_push(struct walker *k, const char *directory,
			schema_bytes token, uint32_t limit)
{
	const struct pending_page page = { k->stack, mem_str(directory),
					   mem_strn(token.ptr, token.len),
					   limit };

	k->stack = mem_copy(&page, sizeof(page));
}

static void pending_page_free(struct pending_page *page)
{
	free(page->directory);
	free(page->token);
	free(page);
}

static int walker_take(struct walker *k, const struct pending_page *page,
		       const struct scan_reply *r)
{
	struct storage_walk *w = k->w;
	int rv = 0;

	if (!*page->directory && !*page->token) {
		w->recursive = r->recursive;
		w->versioning = r->versioning;
		snprintf(w->note, sizeof(w->note), "%s", TEXT_SHOWN(r->note));
	}
	w->skipped += r->skipped;
	if (r->unsettled)
		w->unsettled_ms = loop_now_ms(w->cli->loop);
	/* Below its subdirectories, so that the stack stays small. */
	if (r->token.len)
		walker_push(k, page->directory, r->token,
			    page->limit + (page->limit < PAGE_ENTRIES));
	for (size_t i = 0; i < r->entries.n && !rv; i++) {
		const struct scanned *e = &r->entries.at[i];
		char *path = join_relative(page->directory, e->name);

		w->files += S_ISREG(e->mode);
		rv = w->visit(w->arg, path, e);
		if (!rv && S_ISDIR(e->mode) && !r->recursive &&
		    strlen(w->root) + 1 + strlen(path) < PATH_MAX)
			walker_push(k, path, text_bytes(""), PAGE_ENTRIES);
		rv = rv == STORAGE_WALK_PRUNE ? 0 : rv;
		free(path);
	}
	progress_print(w->progress, "listing the storage: %" PRIu64 " %s",
		       w->files,
		       w->what == SCAN_READABLE ? "versions" : "files");
	return rv;
}

static int walker_failed(struct walker *k, const struct pending_page *page,
			 int code, const struct err *err)
{
	if (code == -EMSGSIZE && page->limit > 1) {
		walker_push(k, page->directory, text_bytes(page->token),
			    page->limit / 2);
		return 0;
	}
	if (*page->directory && (code == -ENOENT || code == -ENOTDIR))
		return 0; /* It was removed after its parent was listed. */
	return err_set(&k->w->cli->err, code, "cannot list the storage: %s",
		       err->msg[0] ? err->msg : err_text(code));
}

static void walker_on_page(struct cluster_call *call, int code,
			   const void *reply)
{
	struct walk_slot *slot = container_of(call, struct walk_slot, call);
	struct walker *k = slot->walker;

	if (!k->code)
		k->code = code ? walker_failed(k, slot->page, code, &call->err)
			       : walker_take(k, slot->page, reply);
	pending_page_free(slot->page);
	slot->page = NULL;
	k->in_flight--;
	loop_uv_stop(k->w->cli->loop);
}

static void walker_send(struct walker *k, struct walk_slot *slot)
{
	struct pending_page *page = k->stack;
	char *path = join_relative(k->w->root, text_bytes(page->directory));
	const struct client_scan scan = { k->w->mount, path, page->token,
					  page->limit, k->w->what };

	k->stack = page->next;
	k->in_flight++;
	*slot = (struct walk_slot){ .walker = k, .page = page };
	client_run(k->w->cli->client, &slot->call, client_scan(&scan),
		   walker_on_page);
	free(path);
}

int storage_walk(struct storage_walk *w)
{
	struct walker k = { .w = w };
	struct pending_page *page;

	walker_push(&k, "", text_bytes(""), PAGE_ENTRIES);
	while (k.in_flight || (k.stack && !k.code)) {
		for (size_t i = 0; i < WALK_PARALLEL && k.stack && !k.code; i++)
			if (!k.slots[i].page)
				walker_send(&k, &k.slots[i]);
		loop_uv_run(w->cli->loop);
	}
	while ((page = k.stack)) {
		k.stack = page->next;
		pending_page_free(page);
	}
	progress_clear(w->progress);
	return k.code;
}

struct self_call {
	struct storage_walk *w;
	const char *path;
};

static int walker_on_self(void *arg, const void *reply)
{
	const struct scan_reply *r = reply;
	const struct self_call *c = arg;
	const int rv = r->entries.n
			       ? c->w->visit(c->w->arg, c->path, r->entries.at)
			       : 0;

	return rv < 0 ? rv : 0;
}

int storage_walk_self(struct storage_walk *w, const char *path)
{
	char *full = join_relative(w->root, text_bytes(path));
	const struct client_scan scan = { w->mount, full, "", 1, SCAN_SELF };
	const int rv = cli_call(w->cli, client_scan(&scan), walker_on_self,
				&(struct self_call){ w, path });

	free(full);
	return rv;
}

struct known_page {
	const char *directory;
	struct words subdirectories, unpersisted;
	char *last; /* the name after which the next page begins, or NULL */
};

static int known_on_page(void *arg, const void *reply)
{
	const struct list_reply *r = reply;
	const struct dirent *e = NULL;
	struct known_page *p = arg;

	for (size_t i = 0; i < r->entries.n; i++) {
		e = &r->entries.at[i];
		if (S_ISDIR(e->attr.mode))
			words_add(&p->subdirectories,
				  join_relative(p->directory, e->name));
		if (e->attr.persistence != PERSISTED)
			words_add(&p->unpersisted,
				  join_relative(p->directory, e->name));
	}
	free(p->last);
	p->last = r->more && e ? mem_strn(e->name.ptr, e->name.len) : NULL;
	return 0;
}

/* An entry is missing if it has just been removed, or is in another mount. */
static int known_visit(struct storage_walk *w, const char *path, size_t *count)
{
	const int rv = storage_walk_self(w, path);

	*count += !rv;
	return rv == -ENOENT ? 0 : rv;
}

static int known_walk(struct storage_walk *w, const char *top,
		      const char *directory, size_t *count)
{
	char *path = mem_printf("%s/%s", top, directory);
	struct client_list list = { .path = path,
				    .entries = CLIENT_ENTRIES_KNOWN };
	struct known_page p = { .directory = directory };
	const size_t before = *count;
	int rv;

	do {
		progress_print(w->progress, "looking for symbolic links");
		list.after_name = p.last;
		rv = cli_call(w->cli, client_list(&list), known_on_page, &p);
		for (size_t i = 0; i < p.unpersisted.n && !rv; i++)
			rv = known_visit(w, p.unpersisted.at[i], count);
		for (size_t i = 0; i < p.subdirectories.n && !rv; i++)
			rv = known_walk(w, top, p.subdirectories.at[i], count);
		words_close(&p.unpersisted);
		words_close(&p.subdirectories);
	} while (!rv && p.last);
	free(p.last);
	free(path);
	if (rv == -ENOENT || rv == -ENOTDIR)
		rv = 0;
	return rv || *count == before ? rv : known_visit(w, directory, count);
}

int storage_walk_unpersisted(struct storage_walk *w, const char *top)
{
	size_t count = 0;

	return known_walk(w, top, "", &count);
}

int storage_walk_check_right(struct cli *cli)
{
	const struct client_scan no_mount = { 0, "", "", 1, SCAN_SELF };
	int rv = cli_connect(cli);

	if (rv)
		return rv;
	rv = cli_call(cli, client_scan(&no_mount), NULL, NULL);
	if (rv == -EACCES)
		return err_wrap(&cli->err, rv,
				"this command lists the storage regardless of "
				"permissions, so it needs the right to mount");
	return rv == -ENODEV ? 0 : rv;
}
