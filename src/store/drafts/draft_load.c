/*
 * Recovers drafts (the bytes of files being written) from disk.  This happens
 * at startup, and when the store is attached to another cluster.
 *
 * Drafts are stored in append-only logs (draft_log.h).  The records of each log
 * are replayed into the in-memory tables, without reading their data.  Only the
 * records after the last RECORD_SYNCED, which marks a completed sync, have
 * their data verified, and the replay stops at the first one that fails.
 *
 * Irregular cases:
 * - A log ends in a partial record: the next append truncates it.
 * - No draft in a log has any content: the log was being created or dropped,
 *   and is removed.  So is a data file without a log.
 * - A corrupt record precedes a RECORD_SYNCED: the log is damaged.  The records
 *   before the corrupt one are loaded, and the files are left untouched.
 * - A record has a correct checksum but impossible contents: likewise.
 */

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/cluster_id.h"
#include "base/mem.h"
#include "base/too_new.h"
#include "runtime/memory/memory.h"
#include "runtime/system/io.h"
#include "store/drafts/draft_table.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* The number is the version of the format of all logs in the folder. */
#define FOLDER_PREFIX "drafts-"
#define FOLDER        FOLDER_PREFIX "1-"

/* A record read from the log, and the offset of the next record. */
struct loaded_record {
	struct draft_record record;
	uint64_t end;
};

/* The state of replaying one log. */
struct replay {
	struct draft_log *log;
	int fd;
	uint64_t size, at;
	struct buffer unsynced; /* array of struct loaded_record */
	struct map branches;    /* draft id -> struct branch */
	bool impossible; /* The replay has stopped at an impossible record. */
};

/* Reads the record at offset `at`.  -EBADMSG: there is no valid record. */
static int read_record(const struct replay *p, uint64_t at,
		       struct loaded_record *out)
{
	struct draft_record *r = &out->record;
	size_t runs, pieces;
	ssize_t n;

	r->pieces = NULL;
	r->link = NULL;
	n = io_read_at(p->fd, &r->head, sizeof(r->head), (off_t)at);
	if (n != sizeof(r->head) || r->head.magic != DRAFT_MAGIC ||
	    r->head.n_runs > RUNS_MAX || r->head.bytes > p->size ||
	    at + record_size(&r->head) + r->head.bytes > p->size)
		return n < 0 ? (int)n : -EBADMSG;
	runs = r->head.n_runs * sizeof(*r->runs);
	pieces = r->head.n_pieces * sizeof(*r->pieces);
	r->pieces = pieces ? mem_alloc(pieces) : NULL;
	n = io_read_at(p->fd, r->runs, runs, (off_t)(at + sizeof(r->head)));
	if (n >= 0 && pieces)
		n = io_read_at(p->fd, r->pieces, pieces,
			       (off_t)(at + sizeof(r->head) + runs));
	out->end = at + record_size(&r->head) + r->head.bytes;
	if (n >= 0 && record_sum(r, at) == r->head.crc)
		return 0;
	free(r->pieces);
	return n < 0 ? (int)n : -EBADMSG;
}

static void restore_write_position(struct log_files *f,
				   const struct draft_record *r)
{
	const struct piece *piece;
	uint32_t i;

	for (i = 0; i < r->head.n_pieces; i++) {
		piece = &r->pieces[i];
		if (piece->kind != STORE_WRITE || !piece->len)
			continue;
		if (piece->link) {
			f->end.linked += piece->len;
			f->links =
				piece->link > f->links ? piece->link : f->links;
			f->scattered = true;
			continue;
		}
		f->next = piece->offset + piece->len;
		f->sum = piece->sum;
		if (piece->flags & PIECE_IN_DATA_FILE)
			f->end.data = f->next;
		else
			f->scattered = true;
	}
}

static void apply(struct replay *p, const struct loaded_record *found)
{
	const struct draft_record *r = &found->record;
	struct branch *b = map_get(&p->branches, r->head.draft);
	struct log_files *f = &p->log->files;

	f->end.log = found->end;
	restore_write_position(f, r);
	if (r->head.flags & RECORD_SYNCED) {
		f->synced = f->end;
		return;
	}
	if (b && r->head.flags & (RECORD_BEGINS | RECORD_DROPS)) {
		branch_free(map_remove(&p->branches, r->head.draft));
		b = NULL;
	}
	if (r->head.flags & RECORD_BEGINS) {
		b = branch_new(p->log, r->head.draft, r->runs, r->head.n_runs);
		b->ino = r->head.ino;
		b->first = r->head.first;
		map_put(&p->branches, b->draft, b);
	}
	if (b)
		branch_apply(b, r);
}

static bool piece_is_possible(const struct piece *piece)
{
	uint64_t end;

	if (piece->kind > STORE_ZERO || piece->flags & PIECE_CLIPPED ||
	    ckd_add(&end, piece->offset, piece->len))
		return false;
	return piece->kind != STORE_WRITE || !piece->len ||
	       (piece->len <= STORE_PAGE &&
		piece->at <= INT64_MAX - STORE_PAGE);
}

/* Whether the record can follow those that were applied.  The tables and the
 * readers use its numbers as indexes and lengths without further checks. */
static bool record_is_possible(const struct replay *p,
			       const struct draft_record *r)
{
	uint32_t i, end = 0;

	if (r->head.first > UINT64_MAX - UINT32_MAX)
		return false;
	for (i = 0; i < r->head.n_runs; end = r->runs[i++].to)
		if (r->runs[i].from < end || r->runs[i].from >= r->runs[i].to ||
		    r->runs[i].to > p->log->pieces.n)
			return false;
	for (i = 0; i < r->head.n_pieces; i++)
		if (!piece_is_possible(&r->pieces[i]))
			return false;
	return true;
}

static int check_bytes(struct log_reader *reader, const struct draft_record *r)
{
	uint32_t i;
	int rv = 0;

	for (i = 0; i < r->head.n_pieces && !rv; i++)
		if (r->pieces[i].kind == STORE_WRITE && r->pieces[i].len &&
		    !r->pieces[i].link)
			rv = log_reader_check(reader, &r->pieces[i]);
	return rv;
}

/* Applies the buffered records.  With `check`, verifies their data and stops at
 * the first corrupt one. */
static int apply_unsynced(struct replay *p, bool check)
{
	struct loaded_record *all =
		(struct loaded_record *)(void *)p->unsynced.at;
	struct log_reader reader;
	size_t i;
	int rv = 0;

	log_reader_open(&reader, &p->log->files);
	for (i = 0; i < p->unsynced.len / sizeof(*all); i++) {
		if (!rv && !record_is_possible(p, &all[i].record)) {
			p->impossible = true;
			rv = -EBADMSG;
		}
		if (!rv && check)
			rv = check_bytes(&reader, &all[i].record);
		if (!rv)
			apply(p, &all[i]);
		free(all[i].record.pieces);
	}
	log_reader_close(&reader);
	p->unsynced.len = 0;
	return rv == -EBADMSG ? 0 : rv;
}

/* Returns whether a RECORD_SYNCED near the end of the log shows that synced
 * records follow the point where the replay stopped. */
static bool has_later_synced_record(const struct replay *p)
{
	const uint64_t size = sizeof(struct record_head);
	struct loaded_record found;
	uint64_t at;
	unsigned i;

	for (i = 1; i <= 3 && p->size > p->at + i * size; i++) {
		at = p->size - i * size;
		if (read_record(p, at, &found))
			continue;
		free(found.record.pieces);
		if (found.record.head.flags & RECORD_SYNCED)
			return true;
	}
	return false;
}

/* Returns an error if records that may have been synced could not be read. */
static int replay(struct replay *p)
{
	struct loaded_record found;
	struct stat st;
	int rv = 0, checked;

	if (p->fd < 0 || fstat(p->fd, &st) < 0)
		return -errno;
	p->size = (uint64_t)st.st_size;
	while (!p->impossible && !(rv = read_record(p, p->at, &found))) {
		p->at = found.end;
		memcpy(buffer_add(&p->unsynced, sizeof(found)), &found,
		       sizeof(found));
		if (found.record.head.flags & RECORD_SYNCED)
			(void)apply_unsynced(p, false);
	}
	if (rv == -EBADMSG && !has_later_synced_record(p))
		rv = 0;
	checked = apply_unsynced(p, true);
	if (p->impossible)
		return -EBADMSG;
	return rv ? rv : checked;
}

/* Adds a branch to its draft, whose list is sorted by log, newest first. */
static void add_branch(struct store *s, struct branch *b)
{
	struct stored_draft *d = stored_draft_get(s, b->draft);
	struct list *l = d->branches.next;

	b->closed |= b->log->files.folder->inherited;
	while (l != &d->branches &&
	       list_entry(l, struct branch, link)->log->files.seq >
		       b->log->files.seq)
		l = l->next;
	list_push_back(l, &b->link);
}

/* Replays a log.  Returns true if its files are kept, false if removed. */
static bool load_log(struct draft_log *log)
{
	struct log_files *f = &log->files;
	struct dir *d = f->folder->dir;
	struct replay p = { .log = log, .at = f->head };
	const struct map_slot *slot;
	char path[LOG_PATH];
	size_t at = 0;
	bool stays;
	int rv;

	log->users++;
	draft_log_path(f, false, path);
	p.fd = openat(d->fd, path, O_RDONLY | O_CLOEXEC);
	rv = replay(&p);
	if (p.fd >= 0)
		close(p.fd);
	if (rv)
		log_error("draft damaged",
			  "path=%s/%s offset=%" PRIu64 " error=\"%s\"", d->path,
			  path, p.at, err_text(rv));
	while ((slot = map_next(&p.branches, &at)))
		if (((struct branch *)slot->value)->ends.n)
			add_branch(d->store, slot->value);
		else
			branch_free(slot->value);
	f->acked = f->flushed = f->end;
	f->torn = true;
	f->failed = log->failed = log->damaged = rv != 0;
	stays = rv || !list_empty(&log->branches);
	if (stays)
		draft_log_charge(f);
	else
		draft_log_remove(f);
	log->bytes = f->charged;
	map_close(&p.branches);
	buffer_close(&p.unsynced);
	draft_log_put(log);
	return stays;
}

/* Parses DRAFT.SEQ.HEAD, and returns the number of parts found: 3 for a log, 2
 * for a data file or a linked file, and fewer for an unrelated file. */
static int parse_name(const char *name, struct log_files *f)
{
	return sscanf(name, "%16" SCNx64 ".%" SCNx64 ".%" SCNx64, &f->draft,
		      &f->seq, &f->head);
}

static void load_logs(struct draft_folder *folder, DIR *stream)
{
	struct draft_table *all = folder->dir->store->drafts;
	struct map logs = { 0 }; /* the logs that are kept, by seq */
	struct draft_log *log;
	struct log_files name;
	struct dirent *de;

	while ((de = readdir(stream))) {
		if (parse_name(de->d_name, &name) != 3)
			continue;
		if (name.seq >= all->next_seq)
			all->next_seq = name.seq + 1;
		log = draft_log_new(folder, name.draft, name.seq);
		log->files.head = log->named.head = name.head;
		log->loaded = true;
		if (load_log(log))
			map_put(&logs, name.seq, folder);
	}
	rewinddir(stream);
	while ((de = readdir(stream)))
		if (parse_name(de->d_name, &name) == 2 &&
		    !map_get(&logs, name.seq))
			(void)unlinkat(dirfd(stream), de->d_name, 0);
	map_close(&logs);
}

static DIR *open_folder(int dir, const char *name)
{
	const int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *stream = fd < 0 ? NULL : fdopendir(fd);

	if (!stream && fd >= 0)
		close(fd);
	return stream;
}

static bool folder_has_files(int dir, const char *name)
{
	DIR *stream = open_folder(dir, name);
	const struct dirent *de;
	bool found = false;

	if (!stream)
		return false;
	while (!found && (de = readdir(stream)))
		found = de->d_name[0] != '.';
	closedir(stream);
	return found;
}

bool store_path_has_drafts(const char *path)
{
	DIR *stream = open_folder(AT_FDCWD, path);
	const struct dirent *de;
	bool found = false;

	if (!stream)
		return false;
	while (!found && (de = readdir(stream)))
		found = strncmp(de->d_name, FOLDER, strlen(FOLDER)) == 0 &&
			folder_has_files(dirfd(stream), de->d_name);
	closedir(stream);
	return found;
}

static bool folder_is_too_new(const char *name)
{
	const size_t len = strlen(FOLDER_PREFIX);
	char *end;

	return strncmp(name, FOLDER_PREFIX, len) == 0 &&
	       strtoul(name + len, &end, 10) > 1 && *end == '-';
}

int draft_check_format(const char *path, struct err *err)
{
	DIR *stream = open_folder(AT_FDCWD, path);
	const struct dirent *de;
	int rv = 0;

	if (!stream)
		return 0;
	while (!rv && (de = readdir(stream)))
		if (folder_is_too_new(de->d_name) &&
		    folder_has_files(dirfd(stream), de->d_name))
			rv = err_set(err, -EPROTONOSUPPORT,
				     "%s/%s has unpersisted data in an unknown "
				     "format: " FORMAT_TOO_NEW,
				     path, de->d_name);
	closedir(stream);
	return rv;
}

/* On ext4 and XFS, syncing a new file also syncs its directory entry. */
static bool syncs_names(int dir)
{
	struct statfs st;

	return fstatfs(dir, &st) == 0 &&
	       (st.f_type == EXT4_SUPER_MAGIC || st.f_type == XFS_SUPER_MAGIC);
}

static struct draft_folder *folder_new(struct dir *d,
				       const uint8_t cluster[CLUSTER_ID_LEN])
{
	struct draft_folder *folder = mem_alloc(sizeof(*folder));

	folder->dir = d;
	strcpy(folder->name, FOLDER);
	for (size_t i = 0; i < CLUSTER_ID_LEN; i++)
		snprintf(folder->name + strlen(FOLDER) + 2 * i, 3, "%02x",
			 cluster[i]);
	mutex_init(&folder->sync_mutex);
	mutex_init(&folder->pages.mutex);
	list_push_back(&d->store->drafts->folders, &folder->link);
	return folder;
}

static void folder_load(struct draft_folder *folder)
{
	const struct dir *d = folder->dir;
	DIR *stream = open_folder(d->fd, folder->name);

	if (stream) {
		load_logs(folder, stream);
		closedir(stream);
	} else if (errno != ENOENT) {
		log_error("cannot read drafts", "path=%s/%s error=\"%s\"",
			  d->path, folder->name, err_text(-errno));
	}
}

static bool parse_cluster(const char *hex, uint8_t out[CLUSTER_ID_LEN])
{
	if (strlen(hex) != (size_t)2 * CLUSTER_ID_LEN)
		return false;
	for (size_t i = 0; i < CLUSTER_ID_LEN; i++) {
		const char digits[] = { hex[2 * i], hex[2 * i + 1], '\0' };
		char *end;

		out[i] = (uint8_t)strtoul(digits, &end, 16);
		if (*end)
			return false;
	}
	return true;
}

static void load_other_folder(struct dir *d, const char *name)
{
	uint8_t cluster[CLUSTER_ID_LEN];
	struct draft_folder *folder;

	if (!parse_cluster(name + strlen(FOLDER), cluster) ||
	    !cluster_id_same_family(cluster, d->store->cluster)) {
		log_warn("ignoring unpersisted data of another cluster until "
			 "this worker rejoins it; remove the path if the data "
			 "is not needed",
			 "path=%s/%s", d->path, name);
		return;
	}
	log_warn("found unpersisted data from before a restore; what the "
		 "backup lacks stays there; once the rest is persisted, remove "
		 "the path if it is not needed",
		 "path=%s/%s", d->path, name);
	folder = folder_new(d, cluster);
	folder->inherited = true;
	folder_load(folder);
}

/* Removes those that are empty. */
static void load_other_folders(struct dir *d)
{
	DIR *stream = open_folder(d->fd, ".");
	struct dirent *de;

	if (!stream)
		return;
	while ((de = readdir(stream)))
		if (strncmp(de->d_name, FOLDER, strlen(FOLDER)) == 0 &&
		    strcmp(de->d_name, d->folder->name) != 0 &&
		    unlinkat(d->fd, de->d_name, AT_REMOVEDIR) < 0)
			load_other_folder(d, de->d_name);
	closedir(stream);
}

static void load_dir(struct dir *d)
{
	struct store *s = d->store;
	const struct list *all = &s->drafts->folders;
	struct draft_folder *own = folder_new(d, s->cluster);

	mutex_lock(&s->mutex);
	for (struct list *l = all->next; l != &own->link; l = l->next) {
		struct draft_folder *old =
			list_entry(l, struct draft_folder, link);

		old->inactive |= old->dir == d;
	}
	d->folder = own;
	d->draft_bytes = 0;
	mutex_unlock(&s->mutex);
	if (d->fd < 0)
		return;
	own->syncs_names = syncs_names(d->fd);
	folder_load(own);
	if (store_is_bound(s))
		load_other_folders(d);
}

static void deactivate_drafts(struct draft_table *all)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&all->by_id, &at)))
		list_push_back(&all->inactive,
			       &((struct stored_draft *)slot->value)->link);
	map_close(&all->by_id);
	map_init(&all->by_id);
}

void draft_load_all(struct store *s)
{
	unsigned i;

	deactivate_drafts(s->drafts);
	for (i = 0; i < s->n_dirs; i++)
		load_dir(&s->dirs[i]);
}

void draft_tables_open(struct store *s, uint64_t memory)
{
	s->drafts = mem_alloc(sizeof(*s->drafts));
	s->drafts->max_memory = memory ? memory : memory_limit("") / 8;
	list_init(&s->drafts->folders);
	list_init(&s->drafts->inactive);
}

void draft_tables_close(struct store *s)
{
	struct draft_table *all = s->drafts;
	struct draft_folder *folder;
	struct list *l;

	deactivate_drafts(all);
	while ((l = list_pop_front(&all->inactive)))
		stored_draft_free(s, list_entry(l, struct stored_draft, link));
	while ((l = list_pop_front(&all->folders))) {
		folder = list_entry(l, struct draft_folder, link);
		mutex_close(&folder->sync_mutex);
		mutex_close(&folder->pages.mutex);
		free(folder);
	}
	free(all);
}
