/*
 * Implements `fs snapshot verify`.
 *
 * The storage lists in its own order, and with several versions of a name.  So
 * the manifest's files go into a table of hashes, which takes 20 bytes for
 * each.  The listing marks them, and a last pass over the manifest names those
 * whose version was not found.  It also tries to read the others, since a
 * listing shows neither permissions nor archived versions.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/hub_options.h"
#include "base/path.h"
#include "base/pinned_version.h"
#include "cli/fs/manifest_file.h"
#include "cli/fs/snapshot_source.h"
#include "cli/fs/storage_reads.h"
#include "cli/text.h"

/* As in `fs test`, so that a script cannot take an error for a result. */
enum { VERIFY_INTACT = 0, VERIFY_DAMAGED = 1, VERIFY_ERROR = 3 };

enum { PROGRESS_ENTRIES = 4096, NAMED_MAX = 20 };

enum slot_state { SLOT_EMPTY, SLOT_UNSEEN, SLOT_NAME_SEEN, SLOT_READABLE };

struct file_slot {
	uint64_t path, content : 40, owners : 13; /* hashes */
	uint64_t mode : 9, state : 2;
};

struct verification {
	struct cli *cli;
	char *path, *from;
	struct manifest_info info; /* after the first pass */
	struct progress progress;
	struct storage_walk walk;
	struct file_slot *slots; /* with linear probing; never full */
	size_t n_slots;
	struct storage_reads reads;
	bool tries_reads;
	uint64_t lost, unreadable, more_open;
};

static struct file_slot slot_of(const struct manifest_entry *e, size_t id_len)
{
	const uint32_t owners[] = { e->uid, e->gid };
	const uint64_t live =
		XXH3_64bits_withSeed(e->etag, e->etag_len, e->size);

	return (struct file_slot){
		.path = XXH3_64bits(e->path, strlen(e->path)),
		.content =
			XXH3_64bits_withSeed(e->version_id, id_len, live) >> 24,
		.owners = XXH3_64bits(owners, sizeof(owners)) >> 51,
		.mode = e->mode & 0777,
		.state = SLOT_UNSEEN,
	};
}

/* Returns the slot with the path and content of `key`, or else one with its
 * path, or else the empty one where it belongs. */
static struct file_slot *verify_find(const struct verification *v,
				     const struct file_slot *key)
{
	struct file_slot *named = NULL;
	size_t i = key->path % v->n_slots;

	for (; v->slots[i].state != SLOT_EMPTY; i = (i + 1) % v->n_slots) {
		if (v->slots[i].path != key->path)
			continue;
		named = &v->slots[i];
		if (named->content == key->content)
			break;
	}
	return named ? named : &v->slots[i];
}

static int verify_insert(struct verification *v, const struct manifest_entry *e)
{
	const struct file_slot key = slot_of(e, strlen(e->version_id));
	size_t i = key.path % v->n_slots;

	while (v->slots[i].state != SLOT_EMPTY)
		i = (i + 1) % v->n_slots;
	v->slots[i] = key;
	v->lost++;
	return 0;
}

static bool is_more_open(const struct file_slot *recorded,
			 const struct file_slot *now)
{
	return (now->mode & 0444) != 0444 &&
	       (recorded->mode & ~now->mode & 0444 ||
		recorded->owners != now->owners);
}

static int verify_visit(void *arg, const char *path, const struct scanned *e)
{
	struct verification *v = arg;
	const char *version = e->version.len ? e->version.ptr : "";
	const size_t live = version_live_len(version, e->version.len);
	const size_t id_at = live + (live < e->version.len);
	const struct manifest_entry listed = { .path = path,
					       .size = e->length,
					       .mode = e->mode,
					       .uid = e->uid,
					       .gid = e->gid,
					       .etag = version,
					       .etag_len = (uint32_t)live,
					       .version_id = version + id_at };
	const struct file_slot now = slot_of(&listed, e->version.len - id_at);
	struct file_slot *slot = verify_find(v, &now);

	if (slot->state == SLOT_EMPTY || slot->state == SLOT_READABLE)
		return 0;
	slot->state = SLOT_NAME_SEEN;
	if (!S_ISREG(e->mode) || slot->content != now.content)
		return 0;
	slot->state = SLOT_READABLE;
	v->lost--;
	if (is_more_open(slot, &now) && ++v->more_open <= NAMED_MAX) {
		progress_clear(&v->progress);
		cli_warn(v->cli,
			 "%s has a wider mode or another owner in the manifest "
			 "than on the live mount",
			 TEXT_PATH(path));
	}
	return 0;
}

static void verify_report(struct verification *v, const char *path,
			  const char *problem)
{
	progress_clear(&v->progress);
	if (v->cli->json)
		cli_print_item(v->cli, json_pack("{s:o, s:s}", "path",
						 text_json(path, strlen(path)),
						 "problem", problem));
	else
		fprintf(v->cli->out, "%s %s\n", problem, TEXT_PATH(path));
}

static void verify_on_unreadable(void *arg, const char *path, const char *cause)
{
	struct verification *v = arg;

	verify_report(v, path, "unreadable");
	if (++v->unreadable <= NAMED_MAX)
		cli_warn(v->cli, "%s", TEXT_PATH(cause));
}

static int verify_file(struct verification *v, const struct manifest_entry *e)
{
	const struct file_slot key = slot_of(e, strlen(e->version_id));
	const enum slot_state state = verify_find(v, &key)->state;

	if (state == SLOT_READABLE)
		return v->tries_reads && e->size
			       ? storage_reads_add(&v->reads, e)
			       : 0;
	verify_report(v, e->path,
		      *e->version_id            ? "expired"
		      : state == SLOT_NAME_SEEN ? "changed"
						: "missing");
	return 0;
}

/* Checks the whole manifest, and calls `fn` for each file unless it is NULL. */
static int verify_pass(struct verification *v,
		       int (*fn)(struct verification *v,
				 const struct manifest_entry *e))
{
	const struct manifest_entry *e = NULL;
	struct manifest_file f;
	int rv = manifest_file_open(&f, v->cli, v->path);

	if (!rv && !v->info.checksum[0])
		v->info = *f.info;
	if (!rv && strcmp(v->info.checksum, f.info->checksum) != 0)
		rv = err_set(&v->cli->err, -ESTALE,
			     "%s was replaced meanwhile: run the command again",
			     v->path);
	for (uint64_t n = 1; !rv; n++) {
		rv = manifest_file_next(&f, &e);
		if (rv || !e)
			break;
		if (fn && S_ISREG(e->mode))
			rv = fn(v, e);
		if (n % PROGRESS_ENTRIES == 0)
			progress_print(
				&v->progress,
				"reading the manifest: %" PRIu64 " entries", n);
	}
	progress_clear(&v->progress);
	manifest_file_close(&f);
	return rv;
}

static int verify_on_mounts(void *arg, const void *reply)
{
	struct verification *v = arg;
	const struct mount_info *m;
	const int rv = snapshot_source_choose(reply, v->info.uri, v->from, &m,
					      &v->cli->err);

	if (rv)
		return rv;
	v->walk.mount = m->id;
	v->walk.root = path_inside(m->uri.ptr, m->uri.len, v->info.uri);
	v->walk.what = v->info.versioned ? SCAN_READABLE : SCAN_LIVE;
	/* Its live versions need not name the commit (ufs/hub/hub.h). */
	if (hub_has_uri(m->uri.ptr, m->uri.len))
		v->walk.what = SCAN_PINNED;
	return 0;
}

static int verify_compare(struct verification *v)
{
	int rv;

	v->n_slots = v->info.files + v->info.files / 4 + 1;
	v->slots = calloc(v->n_slots, sizeof(*v->slots));
	if (!v->slots)
		return err_set(&v->cli->err, -ENOMEM,
			       "%s: not enough memory for %" PRIu64
			       " files: use a larger host",
			       v->path, v->info.files);
	rv = verify_pass(v, verify_insert);
	if (rv)
		return rv;
	rv = storage_walk(&v->walk);
	if (rv && rv != -ENOENT && rv != -ENOTDIR)
		return rv;
	if (rv)
		cli_warn(v->cli, "%s", TEXT_PATH(v->cli->err.msg));
	v->tries_reads = !cli_flag(v->cli, 'n');
	rv = v->lost || v->tries_reads ? verify_pass(v, verify_file) : 0;
	return storage_reads_flush(&v->reads) ? v->cli->err.code : rv;
}

static int verify_run(struct verification *v)
{
	struct cli *cli = v->cli;
	int rv = storage_walk_check_right(cli);

	if (!rv) {
		progress_init(&v->progress, cli);
		rv = verify_pass(v, NULL); /* Now its totals can be trusted. */
	}
	if (!rv)
		rv = cli_call(cli, client_mounts(), verify_on_mounts, v);
	if (!rv)
		rv = verify_compare(v);
	if (rv) {
		cli_failed(cli);
		return cli->n_items ? cli_end_items(cli, VERIFY_ERROR)
				    : VERIFY_ERROR;
	}
	if (v->more_open > NAMED_MAX)
		cli_warn(cli,
			 "modes or owners differ for %" PRIu64 " files in all",
			 v->more_open);
	if (v->unreadable)
		cli_warn(cli,
			 "%" PRIu64
			 " of the files that the storage has cannot be read",
			 v->unreadable);
	if (!cli->json)
		fprintf(cli->out,
			"Files that the storage still has: %" PRIu64
			" of %" PRIu64 "\nDigest: %s\n",
			v->info.files - v->lost, v->info.files, v->info.digest);
	return cli_end_items(cli, v->lost || v->unreadable ? VERIFY_DAMAGED
							   : VERIFY_INTACT);
}

int cmd_snapshot_verify(struct cli *cli, int, char **argv)
{
	const char *from = cli_flag_value(cli, 'm');
	struct verification v = {
		.cli = cli,
		.walk = { .cli = cli,
			  .progress = &v.progress,
			  .visit = verify_visit,
			  .arg = &v },
		.reads = { .walk = &v.walk, .failed = verify_on_unreadable },
	};
	int rv = cli_path(cli, argv[0], &v.path);

	if (!rv && from)
		rv = cli_path(cli, from, &v.from);
	if (!rv)
		rv = verify_run(&v);
	else if (rv == CLI_FAILED)
		rv = VERIFY_ERROR;
	free(v.slots);
	free(v.path);
	free(v.from);
	return rv;
}
