/*
 * Restores a backup into an empty state directory.
 *
 * The whole image is read and verified.  It is migrated if its format is older
 * than FORMAT_SERVED, gets the new cluster's UUID, and is written as a
 * checkpoint.  Raft's files for a log that starts at that
 * checkpoint are created in `raft_dir`.part.  Renaming that directory commits
 * the restore.  After a crash before the rename, the next attempt starts over.
 */
#include "master/journal/restore.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cluster_id.h"
#include "base/mem.h"
#include "core/namespace/format.h"
#include "core/namespace/tree/restored.h"
#include "master/journal/arena.h"
#include "master/journal/backup.h"
#include "master/journal/image_file.h"
#include "master/journal/raft_disk.h"
#include "master/journal/raft_restore.h"
#include "runtime/system/io.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

/* A file in `raft_dir` with the trailer of the backup that was restored. */
#define RESTORED_FILE "restored"

static char *unfinished_dir(const char *raft_dir)
{
	return mem_printf("%s.part", raft_dir);
}

int restore_check(const char *raft_dir, struct err *err)
{
	char *part = unfinished_dir(raft_dir);
	int rv = 0;

	if (access(part, F_OK) == 0)
		rv = err_set(err, -EBUSY,
			     "%s: a restore was interrupted: start again with "
			     "--restore, or remove that directory",
			     part);
	free(part);
	return rv;
}

/* A master already exists: checks that it was restored from this backup.  The
 * backup file is no longer needed then, so a missing file counts as a match.
 * Nor is its key, which may have been retired since. */
static int check_master(const struct restore *r, int backup,
			const struct backup *b, struct err *err)
{
	char *name = mem_printf("%s/" RESTORED_FILE, r->raft_dir);
	int fd = open(name, O_RDONLY | O_CLOEXEC);
	uint8_t end[BACKUP_TRAILER_LEN];
	bool same =
		fd >= 0 && io_read_at(fd, end, sizeof(end), 0) == sizeof(end) &&
		(backup == -ENOENT || ((backup >= 0 || backup == -EACCES) &&
				       memcmp(end, b->end, sizeof(end)) == 0));

	if (fd >= 0)
		close(fd);
	free(name);
	if (same)
		return 0;
	return err_set(err, -EEXIST,
		       "%s: a master already exists here: restore the backup "
		       "into an empty state directory",
		       r->raft_dir);
}

static int save_image(struct checkpoints *c, uint64_t index,
		      const struct namespace *ns, struct err *err)
{
	const void *image;
	size_t len = namespace_image(ns, &image);
	int rv = c->ops->begin(c, index, image, len, err);

	if (rv)
		return rv;
	rv = c->ops->wait(c);
	c->ops->end(c);
	return rv ? err_set(err, rv, "cannot write the checkpoint: %s",
			    err_text(rv))
		  : 0;
}

static int make_log(const struct backup *b, int dir, raft_id member)
{
	int rv = raft_restore_files(dir, member, b->index);

	if (!rv)
		rv = io_make_file(dir, RESTORED_FILE, b->end, sizeof(b->end));
	if (!rv && fsync(dir) < 0)
		rv = -errno;
	return rv;
}

static void migrate_image(struct namespace *ns, const struct backup *b)
{
	struct journal_record step = format_step_record(
		format_last_step(FORMAT_SERVED), (schema_str){ "", 0 });
	struct namespace_result res;

	step.stamp.time_ms = b->made_ms;
	namespace_apply(ns, &step, &res);
	assert(!res.code && namespace_format(ns) == FORMAT_SERVED);
}

/* If outdated changes remain, the cluster gets an unrelated UUID.  Its workers
 * then have none of the drafts, which would overwrite newer objects. */
static void adopt_namespace(const struct restore *r, int fd,
			    const struct backup *b, struct namespace *ns,
			    const uint8_t random[CLUSTER_ID_LEN])
{
	const uint32_t format = namespace_format(ns);
	size_t len;
	char *versions = backup_read_versions(fd, &len);
	uint8_t uuid[CLUSTER_ID_LEN];
	struct err err;

	if (format < FORMAT_SERVED)
		migrate_image(ns, b);
	memcpy(uuid, random, sizeof(uuid));
	cluster_id_derive(uuid, b->cluster);
	namespace_set_cluster(ns, uuid);
	if (r->compare &&
	    r->compare(r->owner, ns, (schema_bytes){ versions, len }, format,
		       &err)) {
		log_warn("the backup's unpersisted files are lost",
			 "error=\"%s\" fix=\"%s\"", err.msg,
			 "restart the workers, and run acached fs recover");
		namespace_set_cluster(ns, random);
	}
	free(versions);
}

/* Writes the checkpoint and Raft's files, and commits the restore. */
static int create_cluster(const struct restore *r, int fd,
			  const struct backup *b, struct namespace *ns,
			  const char *part, struct err *err)
{
	struct raft_member member = { .empty = true };
	int rv, dir;

	io_remove_folder(part);
	if (mkdir(part, 0700) < 0)
		return err_set(err, -errno, "%s: %m", part);
	rv = raft_member_get(part, &member, err);
	if (rv)
		return rv;
	adopt_namespace(r, fd, b, ns, member.uuid);
	restored_mark_all(ns);
	rv = save_image(r->checkpoints, b->index, ns, err);
	if (rv)
		return rv;
	dir = open(part, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	rv = dir < 0 ? -errno : make_log(b, dir, member.id);
	if (dir >= 0)
		close(dir);
	if (!rv)
		rv = io_rename(part, r->raft_dir, false);
	return rv ? err_set(err, rv, "%s: %s", part, err_text(rv)) : 0;
}

static int read_namespace(const struct restore *r, int fd,
			  const struct backup *b, const struct arena *a,
			  struct namespace **ns, struct err *err)
{
	ssize_t len = image_file_read(fd, b->index, a->base, a->size, err);
	int rv = len < 0 ? (int)len
			 : namespace_open(ns, a->base, a->size, (size_t)len,
					  err);

	return rv ? err_wrap(err, rv, "%s", r->file) : 0;
}

int restore(const struct restore *r, struct err *err)
{
	char *part = unfinished_dir(r->raft_dir);
	struct arena arena = { 0 };
	struct namespace *ns;
	struct backup b = { 0 };
	int fd = backup_open(&b, r->file, r->key, err), rv;

	if (access(r->raft_dir, F_OK) == 0) {
		rv = check_master(r, fd, &b, err);
		goto out;
	}
	rv = fd < 0 ? fd : arena_map(&arena, r->arena_size, err);
	if (!rv)
		rv = read_namespace(r, fd, &b, &arena, &ns, err);
	if (!rv) {
		rv = create_cluster(r, fd, &b, ns, part, err);
		if (rv)
			io_remove_folder(part);
		else
			log_info("backup restored", "file=%s index=%" PRIu64,
				 r->file, b.index);
	}
	arena_unmap(&arena);
out:
	if (fd >= 0)
		close(fd);
	free(part);
	return rv;
}
