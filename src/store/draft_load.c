/*
 * Finds the drafts of the store's cluster, at the start and when that becomes
 * another one.
 *
 * When all goes well: each log is read, without the bytes in it, and its
 * records are applied as they were when it was written.  Those behind the last
 * SYNCED count only as far as their bytes are right.
 *
 * What can be found:
 *	a log that ends in the middle    it is cut when it is next written
 *	no draft that has a mark in it   it was being made or dropped: removed
 *	a data file without a log        the same
 *	a wrong record before a SYNCED   damage: what is before it is read,
 *					 and the files stay as they are
 */

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/io.h"
#include "runtime/memory.h"
#include "store/draft_table.h"

#define LOG_MODULE "store"
#include "runtime/log.h"

#define FOLDER "drafts-1-"

/* A record that was read, and where the log goes on behind it. */
struct found {
	struct draft_record record;
	uint64_t end;
};

/* One log that is being read. */
struct replay {
	struct draft_log *log;
	int fd;
	uint64_t size, at;
	struct buffer unsynced; /* of struct found */
	struct map branches;    /* by draft */
};

/* The record at `at`.  -EBADMSG: there is none. */
static int read_record(const struct replay *p, uint64_t at, struct found *out)
{
	struct draft_record *r = &out->record;
	size_t runs, pieces;
	ssize_t n;

	r->pieces = NULL;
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

static void note_pieces(struct log_files *f, const struct draft_record *r)
{
	const struct piece *piece;
	uint32_t i;

	for (i = 0; i < r->head.n_pieces; i++) {
		piece = &r->pieces[i];
		if (piece->kind != STORE_WRITE || !piece->len)
			continue;
		f->next = piece->offset + piece->len;
		f->sum = piece->sum;
		if (piece->flags & PIECE_APART)
			f->end.data = f->next;
		else
			f->scattered = true;
	}
}

static void apply(struct replay *p, const struct found *found)
{
	const struct draft_record *r = &found->record;
	struct branch *b = map_get(&p->branches, r->head.draft);
	struct log_files *f = &p->log->files;

	f->end.log = found->end;
	note_pieces(f, r);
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

static int check_bytes(struct log_reader *reader, const struct draft_record *r)
{
	uint32_t i;
	int rv = 0;

	for (i = 0; i < r->head.n_pieces && !rv; i++)
		if (r->pieces[i].kind == STORE_WRITE && r->pieces[i].len)
			rv = log_reader_check(reader, &r->pieces[i]);
	return rv;
}

/* Applies those that were read, with `check` up to the first that is wrong. */
static int apply_unsynced(struct replay *p, bool check)
{
	struct found *all = (struct found *)(void *)p->unsynced.at;
	struct log_reader reader;
	size_t i;
	int rv = 0;

	log_reader_open(&reader, &p->log->files);
	for (i = 0; i < p->unsynced.len / sizeof(*all); i++) {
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

/* Whether one of the last records says that more was synced than was read. */
static bool was_longer(const struct replay *p)
{
	const uint64_t size = sizeof(struct record_head);
	struct found found;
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

/* A code: not all that may have been sealed could be read. */
static int replay(struct replay *p)
{
	struct found found;
	struct stat st;
	int rv, checked;

	if (p->fd < 0 || fstat(p->fd, &st) < 0)
		return -errno;
	p->size = (uint64_t)st.st_size;
	while (!(rv = read_record(p, p->at, &found))) {
		p->at = found.end;
		memcpy(buffer_add(&p->unsynced, sizeof(found)), &found,
		       sizeof(found));
		if (found.record.head.flags & RECORD_SYNCED)
			(void)apply_unsynced(p, false);
	}
	if (rv == -EBADMSG && !was_longer(p))
		rv = 0;
	checked = apply_unsynced(p, true);
	return rv ? rv : checked;
}

/* Among the branches of its draft, the one of the latest log is the first. */
static void add_branch(struct store *s, struct branch *b)
{
	struct stored_draft *d = stored_get(s, b->draft);
	struct list *l = d->branches.next;

	while (l != &d->branches &&
	       list_entry(l, struct branch, link)->log->files.seq >
		       b->log->files.seq)
		l = l->next;
	list_push_back(l, &b->link);
}

/* Whether its files stay. */
static bool load_log(struct draft_log *log)
{
	struct log_files *f = &log->files;
	struct dir *d = f->shelf->dir;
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
	f->kept = f->flushed = f->end;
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

/* How many of DRAFT.SEQ.HEAD a name has; 0: it is none of ours. */
static int parse_name(const char *name, struct log_files *f)
{
	return sscanf(name, "%16" SCNx64 ".%" SCNx64 ".%" SCNx64, &f->draft,
		      &f->seq, &f->head);
}

static void load_folder(struct shelf *shelf, DIR *folder)
{
	struct draft_table *all = shelf->dir->store->drafts;
	struct map logs = { 0 }; /* those that stay, by seq */
	struct draft_log *log;
	struct log_files name;
	struct dirent *de;

	while ((de = readdir(folder))) {
		if (parse_name(de->d_name, &name) != 3)
			continue;
		if (name.seq >= all->next_seq)
			all->next_seq = name.seq + 1;
		log = draft_log_new(shelf, name.draft, name.seq);
		log->files.head = log->named.head = name.head;
		log->loaded = true;
		if (load_log(log))
			map_put(&logs, name.seq, shelf);
	}
	rewinddir(folder);
	while ((de = readdir(folder)))
		if (parse_name(de->d_name, &name) == 2 &&
		    !map_get(&logs, name.seq))
			(void)unlinkat(dirfd(folder), de->d_name, 0);
	map_close(&logs);
}

static DIR *open_folder(int dir, const char *name)
{
	const int fd = openat(dir, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *folder = fd < 0 ? NULL : fdopendir(fd);

	if (!folder && fd >= 0)
		close(fd);
	return folder;
}

/* Those that are empty are removed. */
static void tell_of_others(const struct dir *d)
{
	DIR *folder = open_folder(d->fd, ".");
	struct dirent *de;

	if (!folder)
		return;
	while ((de = readdir(folder)))
		if (strncmp(de->d_name, FOLDER, strlen(FOLDER)) == 0 &&
		    strcmp(de->d_name, d->shelf->name) != 0 &&
		    unlinkat(d->fd, de->d_name, AT_REMOVEDIR) < 0)
			log_warn("what another cluster has not persisted is "
				 "set aside, until it is back or that is "
				 "removed",
				 "path=%s/%s", d->path, de->d_name);
	closedir(folder);
}

/* These commit the making of a file with its first sync. */
static bool syncs_names(int dir)
{
	struct statfs st;

	return fstatfs(dir, &st) == 0 &&
	       (st.f_type == EXT4_SUPER_MAGIC || st.f_type == XFS_SUPER_MAGIC);
}

static void load_dir(struct dir *d)
{
	struct shelf *shelf = mem_alloc(sizeof(*shelf));
	struct store *s = d->store;
	DIR *folder;
	size_t i;

	shelf->dir = d;
	strcpy(shelf->name, FOLDER);
	for (i = 0; i < sizeof(s->cluster); i++)
		snprintf(shelf->name + strlen(FOLDER) + 2 * i, 3, "%02x",
			 s->cluster[i]);
	mutex_init(&shelf->syncing);
	list_push_back(&s->drafts->shelves, &shelf->link);
	mutex_lock(&s->mutex);
	if (d->shelf)
		d->shelf->aside = true;
	d->shelf = shelf;
	d->draft_bytes = 0;
	mutex_unlock(&s->mutex);
	if (d->fd < 0)
		return;
	shelf->syncs_names = syncs_names(d->fd);
	folder = open_folder(d->fd, shelf->name);
	if (folder) {
		load_folder(shelf, folder);
		closedir(folder);
	} else if (errno != ENOENT) {
		log_error("drafts cannot be read", "path=%s/%s error=\"%s\"",
			  d->path, shelf->name, err_text(-errno));
	}
	if (store_is_bound(s))
		tell_of_others(d);
}

static void set_aside(struct draft_table *all)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&all->by_id, &at)))
		list_push_back(&all->aside,
			       &((struct stored_draft *)slot->value)->link);
	map_close(&all->by_id);
	map_init(&all->by_id);
}

void draft_load_all(struct store *s)
{
	unsigned i;

	set_aside(s->drafts);
	for (i = 0; i < s->n_dirs; i++)
		load_dir(&s->dirs[i]);
}

void draft_tables_open(struct store *s, uint64_t memory)
{
	s->drafts = mem_alloc(sizeof(*s->drafts));
	s->drafts->max_memory = memory ? memory : memory_limit("") / 8;
	list_init(&s->drafts->shelves);
	list_init(&s->drafts->aside);
}

void draft_tables_close(struct store *s)
{
	struct draft_table *all = s->drafts;
	struct shelf *shelf;
	struct list *l;

	set_aside(all);
	while ((l = list_pop_front(&all->aside)))
		stored_free(s, list_entry(l, struct stored_draft, link));
	while ((l = list_pop_front(&all->shelves))) {
		shelf = list_entry(l, struct shelf, link);
		mutex_close(&shelf->syncing);
		free(shelf);
	}
	free(all);
}
