/* Implements slot.h. */

#include "cli/run/slots/slot.h"

#include <assert.h>
#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "cli/run/settings.h"
#include "cli/run/slots/trash.h"
#include "launch/node.h"
#include "runtime/system/io.h"
#include "wire/drafts.h"
#include "wire/format.h"

#define INDEX  SLOT_CACHE "/index"
#define RECORD "slot"
#define RECORD_FORMAT \
	"%u %" PRIx64 " %" PRIu64 " %u %d %" PRIx64 " %" PRIx64 " %" PRIu64 "\n"
/* From version 2 on, the record continues with struct slot_use. */
#define USE_FORMAT     "%" PRIx64 " %" PRIx64 "\n"
#define STORAGE_FORMAT "%" PRIx64 " %" PRIx64 " %" PRIx64 " %d\n"
#define DRAFTS "drafts-" /* begins the names of the worker's draft folders */

enum { RECORD_MAX = 256 + 64 * RUN_STORAGES_MAX };

static_assert(FORMAT_NEWEST == FORMAT_0_10 && SLOT_VERSION == 5,
	      "a new format needs a new SLOT_VERSION");
static_assert(FORMAT_SERVED == FORMAT_NEWEST,
	      "meeting_record_run() closes leftovers to the last release");

uint64_t slot_mtime_ms(const struct stat *st)
{
	return (uint64_t)st->st_mtim.tv_sec * 1000 +
	       (uint64_t)st->st_mtim.tv_nsec / 1000000;
}

bool slot_has(const struct slot *slot, const char *name)
{
	return fstatat(slot->fd, name, &(struct stat){ 0 }, 0) == 0;
}

void slot_read_text(const char *dir, const char *name, char *text, size_t size)
{
	char *path = mem_printf("%s/%s", dir, name);
	const int fd = open(path, O_RDONLY | O_CLOEXEC);

	memset(text, 0, size);
	if (fd >= 0) {
		io_read_at(fd, text, size - 1, 0);
		close(fd);
	}
	free(path);
}

void slot_write_text(const struct slot *slot, const char *name,
		     const char *text)
{
	if (*text)
		io_replace_file(slot->dir, name, text, strlen(text));
	else
		unlinkat(slot->fd, name, 0);
}

uint64_t slot_run_id(const struct slot *slot)
{
	return slot->offer.run ? slot->offer.cluster + slot->offer.run
			       : settings_hash(slot->dir);
}

FTS *slot_walk(const char *dir, const char *below)
{
	char *top[] = { mem_printf("%s%s", dir, below), NULL };
	FTS *tree = fts_open(top, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);

	if (!tree) /* out of memory */
		abort();
	free(top[0]);
	return tree;
}

uint64_t slot_digest(const struct slot *slot, uint64_t *changed_ms)
{
	FTS *tree = slot_walk(slot->dir, "/master");
	uint64_t sum = 0;
	const FTSENT *e;

	*changed_ms = 0;
	while ((e = fts_read(tree))) {
		if (e->fts_info != FTS_F)
			continue;
		sum += XXH3_64bits_withSeed(e->fts_name, e->fts_namelen,
					    (uint64_t)e->fts_statp->st_size);
		*changed_ms = MAX(*changed_ms, slot_mtime_ms(e->fts_statp));
	}
	fts_close(tree);
	return sum | 1;
}

static bool slot_parse_use(struct slot_use *use, const char *text)
{
	int len, writable;

	if (sscanf(text, USE_FORMAT "%n", &use->key, &use->environment, &len) !=
	    2)
		return false;
	for (use->n = 0; use->n < RUN_STORAGES_MAX; use->n++) {
		struct slot_storage *s = &use->storages[use->n];

		text += len;
		if (sscanf(text, STORAGE_FORMAT "%n", &s->identity, &s->uri,
			   &s->path, &writable, &len) != 4)
			break;
		s->writable = writable;
	}
	return true;
}

/* Finds the storages of a slot whose record is old or damaged from its name.
 * Unpersisted writes for an unknown server get an identity that no job has. */
static void slot_infer_use(struct slot *slot, const struct meeting_options *o)
{
	const uint64_t name = strtoull(strrchr(slot->dir, '/') + 1, NULL, 16);
	struct slot_use *use = &slot->use;

	if (name == o->use->key)
		*use = *o->use;
	for (unsigned i = 0; i < o->use->n && !use->n; i++) {
		struct slot_storage s = o->use->storages[i];

		if (name != s.old_key)
			continue;
		if (slot->offer.unpersisted && !s.owns_old_key && !o->adopts)
			s.identity = 0;
		s.path = settings_hash("/");
		s.writable = true;
		*use = (struct slot_use){
			.key = s.identity,
			.environment = o->adopts ? o->use->environment : 0,
			.n = 1,
			.storages = { s },
		};
	}
}

bool slot_load(struct slot *slot, const struct meeting_options *job)
{
	struct election_offer *o = &slot->offer;
	uint64_t digest, changed_ms;
	char text[RECORD_MAX];
	int has_journal, len;

	o->unpersisted = slot_has(slot, SLOT_MARKER);
	slot_infer_use(slot, job);
	slot_read_text(slot->dir, RECORD, text, sizeof(text));
	if (sscanf(text, RECORD_FORMAT "%n", &slot->version, &o->cluster,
		   &o->run, &slot->nodes, &has_journal, &slot->host,
		   &slot->digest, &o->ended_ms, &len) != 8)
		return false;
	if (!slot->version || (slot->version != SLOT_VERSION_0_4 &&
			       !slot_parse_use(&slot->use, text + len)))
		return false;
	o->has_journal = has_journal;
	if (slot->version > SLOT_VERSION)
		return true;
	if (!has_journal) /* A new node only attends a pass for leftovers. */
		return o->run != 0;
	digest = slot_digest(slot, &changed_ms);
	if (!o->ended_ms)
		o->ended_ms = changed_ms;
	return (!slot->digest || slot->digest == digest) &&
	       slot_has(slot, "cluster.key") &&
	       slot_has(slot, "master/raft/member");
}

int slot_store(const struct slot *slot, uint64_t digest)
{
	const struct election_offer *o = &slot->offer;
	const struct slot_use *use = &slot->use;
	char text[RECORD_MAX], *end = text;
	const bool has_use = slot->version != SLOT_VERSION_0_4;
	int rv = 0;

	assert(slot->version && slot->version <= SLOT_VERSION);
	if (!o->unpersisted) {
		unlinkat(slot->fd, SLOT_EXAMINED, 0);
		unlinkat(slot->fd, SLOT_MARKER, 0);
	} else if (!slot_has(slot, SLOT_MARKER)) {
		rv = io_make_file(slot->fd, SLOT_MARKER, "", 0);
	}
	end += sprintf(end, RECORD_FORMAT, slot->version, o->cluster, o->run,
		       slot->nodes, o->has_journal, slot->host, digest,
		       o->ended_ms);
	if (has_use)
		end += sprintf(end, USE_FORMAT, use->key, use->environment);
	for (unsigned i = 0; has_use && i < use->n; i++) {
		const struct slot_storage *s = &use->storages[i];

		end += sprintf(end, STORAGE_FORMAT, s->identity, s->uri,
			       s->path, s->writable);
	}
	return rv ? rv
		  : io_replace_file(slot->dir, RECORD, text,
				    (size_t)(end - text));
}

void slot_unlock(struct slot *slot)
{
	if (slot->dir && slot->fd >= 0)
		close(slot->fd);
	free(slot->dir);
	slot->dir = NULL;
}

bool slot_lock(struct slot *slot, const char *dir)
{
	struct local_node node;
	bool idle;

	*slot = (struct slot){
		.dir = mem_str(dir),
		.fd = open(dir,
			   O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC),
	};
	/* The last holder of the lock may have put it into the trash. */
	idle = slot->fd >= 0 && flock(slot->fd, LOCK_EX | LOCK_NB) == 0 &&
	       access(dir, F_OK) == 0;
	if (idle) {
		if (node_read(&node, dir, NULL) == 0)
			for (size_t i = 0; i < node.n; i++)
				idle &= !node.roles[i].runs;
		idle &= !node.other_host[0];
		node_close(&node);
	}
	if (!idle)
		slot_unlock(slot);
	return idle;
}

/* The caller calls globfree(). */
static glob_t slot_find_drafts(const struct slot *slot)
{
	glob_t found = { 0 };
	char pattern[64];

	snprintf(pattern, sizeof(pattern),
		 "/proc/self/fd/%d/worker/cache/" DRAFTS "*/*", slot->fd);
	glob(pattern, GLOB_NOSORT, NULL, &found);
	return found;
}

void slot_remove_drafts(const struct slot *slot)
{
	glob_t drafts = slot_find_drafts(slot);

	for (size_t i = 0; i < drafts.gl_pathc; i++)
		unlink(drafts.gl_pathv[i]);
	globfree(&drafts);
}

/* The names of a draft's files begin with its id. */
static bool slot_draft_is_scratch(const char *path)
{
	return draft_id_is_scratch(strtoull(strrchr(path, '/') + 1, NULL, 16));
}

void slot_free_scratch(const struct slot *slot)
{
	glob_t drafts;

	if (!slot_has(slot, SLOT_SCRATCH))
		return;
	drafts = slot_find_drafts(slot);
	for (size_t i = 0; i < drafts.gl_pathc; i++)
		if (slot_draft_is_scratch(drafts.gl_pathv[i]))
			unlink(drafts.gl_pathv[i]);
	globfree(&drafts);
	unlinkat(slot->fd, SLOT_SCRATCH, 0);
}

struct kept_writes slot_measure_writes(const struct slot *slot)
{
	struct kept_writes w = {
		.run = slot_run_id(slot),
		.has_journal = slot->offer.has_journal,
		.release = slot->version == SLOT_VERSION_0_4 ? KEPT_BY_0_4
			   : slot->version > SLOT_VERSION    ? KEPT_BY_NEWER
							     : KEPT_BY_KNOWN,
	};
	glob_t drafts = slot_find_drafts(slot);
	time_t last = (time_t)(slot->offer.ended_ms / 1000);
	const bool has_scratch = slot_has(slot, SLOT_SCRATCH);
	const time_t now = time(NULL);
	struct stat st;

	for (size_t i = 0; i < drafts.gl_pathc; i++) {
		if ((has_scratch &&
		     slot_draft_is_scratch(drafts.gl_pathv[i])) ||
		    stat(drafts.gl_pathv[i], &st) < 0)
			continue;
		w.bytes += (uint64_t)st.st_size;
		last = MAX(last, st.st_mtime);
	}
	globfree(&drafts);
	w.age_s = (uint64_t)MAX(now - last, 0);
	slot_read_text(slot->dir, SLOT_NEEDS, w.needs, sizeof(w.needs));
	slot_read_text(slot->dir, SLOT_EXAMINED, w.uris, sizeof(w.uris));
	return w;
}

/* A worker without that cache directory has its drafts in worker.dirs. */
bool slot_may_have_writes(const struct slot *slot)
{
	return slot->offer.unpersisted &&
	       (slot_has(slot, "master") || !slot_has(slot, "worker/cache") ||
		slot_measure_writes(slot).bytes);
}

static uint64_t slot_used_ms(const struct slot *slot)
{
	struct stat st;

	return fstat(slot->fd, &st) == 0 ? slot_mtime_ms(&st) : 0;
}

bool slot_trim(const struct slot *slot, const uint8_t *subdirs, unsigned n)
{
	const uint64_t used_ms = slot_used_ms(slot);
	bool has_shrunk = false;
	char below[32];

	for (unsigned i = 0; i < n; i++) {
		snprintf(below, sizeof(below), "/" SLOT_CACHE "/%02x",
			 subdirs[i]);
		trash_put(slot->dir, below, used_ms);
		has_shrunk |= !slot_has(slot, below + 1);
	}
	return has_shrunk;
}

void slot_remove(const struct slot *slot)
{
	const uint64_t used_ms = slot_used_ms(slot);
	uint8_t subdirs[SLOT_SUBDIRS];

	if (slot_may_have_writes(slot)) {
		unlinkat(slot->fd, INDEX, 0);
		slot_trim(slot, subdirs,
			  slot_list_subdirs(slot->fd, SLOT_CACHE, subdirs));
	} else {
		unlinkat(slot->fd, RECORD, 0);
		trash_put(slot->dir, "", used_ms);
	}
}
