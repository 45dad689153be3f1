#include "master/journal/raft_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <raft/uv.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "master/journal/raft_files.h"
#include "master/journal/raft_meta.h"
#include "master/journal/raft_truncate.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/io.h"

#define LOG_MODULE "raft"
#include "runtime/report/log.h"

#define SEGMENT_BYTES ((size_t)16 << 20)
#define START_BYTES   ((size_t)1 << 20)
#define LEVEL_ERROR   1
#define LEVEL_WARN    2

struct raft_disk {
	struct raft_io io;
	struct raft_uv_transport transport;
	struct raft_tracer tracer;
	struct raft_member member;
	struct err room; /* what there is none for; or 0 */
	char *dir;
	void (*failed)(void *owner, const struct err *err);
	void *failed_owner;
	unsigned cuts;   /* of the log's end, under way */
	atomic_bool cut; /* the last one went well */
	int (*set_term)(struct raft_io *io, raft_term term);
	int (*set_vote)(struct raft_io *io, raft_id id);
};

/* A transport to nobody. */

static int none_init(struct raft_uv_transport *, raft_id, const char *)
{
	return 0;
}

static int none_listen(struct raft_uv_transport *, raft_uv_accept_cb)
{
	return 0;
}

static int none_connect(struct raft_uv_transport *, struct raft_uv_connect *,
			raft_id, const char *, raft_uv_connect_cb)
{
	return RAFT_NOCONNECTION;
}

static void none_close(struct raft_uv_transport *t,
		       raft_uv_transport_close_cb cb)
{
	cb(t);
}

/* What raft has to say. */

/* What libraft says before it would try a write again. */
#define WRITE_FAILED "retry failed write"

static void disk_failed(struct raft_disk *d, const char *what, int code)
{
	void (*failed)(void *owner, const struct err *err) = d->failed;
	struct err err;

	err_set(&err, code, "%s: the log cannot be %s: %s", d->dir, what,
		err_text(code));
	d->failed = NULL;
	if (failed)
		failed(d->failed_owner, &err);
}

static void write_failed(struct raft_disk *d, const char *message)
{
	const char *number = strstr(message, "failed: -");

	disk_failed(d, "written",
		    number ? -atoi(number + 9) : -ENOSPC /* a short one */);
}

/*
 * What it says when the end of the log is cut off.  If that fails it goes on as
 * if it had not: a restart would find another log than was acknowledged.  The
 * second is said by a thread.
 */
#define CUT_BEGINS "uv truncate "
#define CUT_WORKED "uv truncate work cb ok"
#define CUT_ENDED  "uv truncate after work cb"

static bool begins(const char *message, const char *with)
{
	return strncmp(message, with, strlen(with)) == 0;
}

/* Whether the message was about that. */
static bool watch_cut(struct raft_disk *d, const char *message)
{
	int rv = 0;

	if (begins(message, CUT_WORKED)) {
		d->cut = true;
	} else if (begins(message, CUT_ENDED)) {
		if (!atomic_exchange(&d->cut, false))
			rv = -EIO;
		else if (--d->cuts == 0)
			rv = raft_truncate_end(d->dir);
	} else if (begins(message, CUT_BEGINS) &&
		   strspn(message + strlen(CUT_BEGINS), "0123456789")) {
		d->cuts++;
		rv = raft_truncate_begin(
			d->dir,
			strtoull(message + strlen(CUT_BEGINS), NULL, 10));
	} else {
		return false;
	}
	if (rv)
		disk_failed(d, "truncated", rv);
	return true;
}

/* What it says before it makes a segment again.  If the directory could not be
 * synced the last time, the file is there and libraft would never get past it;
 * it was not used. */
#define SEGMENT_FAILED "retry creating segment "

static void segment_failed(struct raft_disk *d, const char *name)
{
	char *path = mem_printf("%s/%s", d->dir, name);

	if (unlink(path) == 0)
		log_warn("recreating a log segment", "file=%s", path);
	free(path);
}

static void trace(struct raft_tracer *t, int type, const void *info)
{
	struct raft_disk *d = container_of(t, struct raft_disk, tracer);
	const struct raft_tracer_info *i = info;
	const char *message;

	if (type != RAFT_TRACER_DIAGNOSTIC)
		return;
	message = i->diagnostic.message;
	if (watch_cut(d, message))
		return;
	if (begins(message, WRITE_FAILED))
		write_failed(d, message);
	else if (begins(message, SEGMENT_FAILED))
		segment_failed(d, message + strlen(SEGMENT_FAILED));
	else if (i->diagnostic.level == LEVEL_ERROR)
		log_error("raft", "message=\"%s\"", message);
	else if (i->diagnostic.level == LEVEL_WARN)
		log_warn("raft", "message=\"%s\"", message);
}

void raft_disk_on_failure(struct raft_disk *d,
			  void (*failed)(void *owner, const struct err *err),
			  void *owner)
{
	d->failed = failed;
	d->failed_owner = owner;
}

/* The file `member`: the id, the UUID and the CRC32C of both in hexadecimal,
 * one a line. */

#define CHECKED_LEN (16 + 1 + 32 + 1)
#define MEMBER_LEN  (CHECKED_LEN + 8 + 1)

static int parse_member(const char *text, struct raft_member *m)
{
	unsigned byte;
	char crc[16];
	int i, end = 0;

	snprintf(crc, sizeof(crc), "%08" PRIx32 "\n",
		 crc32c(0, text, CHECKED_LEN));
	if (sscanf(text, "%16llx\n%n", &m->id, &end) != 1 || end != 17 ||
	    m->id == 0 || strcmp(text + CHECKED_LEN, crc) != 0)
		return -EBADMSG;
	for (i = 0; i < 16; i++) {
		if (sscanf(text + end + 2 * i, "%2x", &byte) != 1)
			return -EBADMSG;
		m->uuid[i] = (uint8_t)byte;
	}
	return 0;
}

static void print_member(char text[MEMBER_LEN + 1], const struct raft_member *m)
{
	int i, n = snprintf(text, MEMBER_LEN + 1, "%016llx\n", m->id);

	for (i = 0; i < 16; i++)
		n += snprintf(text + n, MEMBER_LEN + 1 - (size_t)n, "%02x",
			      m->uuid[i]);
	n += snprintf(text + n, MEMBER_LEN + 1 - (size_t)n, "\n");
	snprintf(text + n, MEMBER_LEN + 1 - (size_t)n, "%08" PRIx32 "\n",
		 crc32c(0, text, CHECKED_LEN));
}

static int write_member(int dir, const struct raft_member *m)
{
	char text[MEMBER_LEN + 1];
	int rv;

	print_member(text, m);
	rv = io_make_file(dir, "member.part", text, MEMBER_LEN);
	if (!rv && renameat(dir, "member.part", dir, "member") < 0)
		rv = -errno;
	if (!rv && fsync(dir) < 0)
		rv = -errno;
	return rv;
}

static int read_member(int dir, struct raft_member *m)
{
	char text[MEMBER_LEN + 1] = { 0 };
	int fd = openat(dir, "member", O_RDONLY | O_CLOEXEC);
	ssize_t n;

	if (fd < 0)
		return -errno;
	n = read(fd, text, MEMBER_LEN);
	close(fd);
	return n == MEMBER_LEN ? parse_member(text, m) : -EBADMSG;
}

static int fail_member(const char *dir, int rv, struct err *err)
{
	return err_set(err, rv, "%s/member: %s", dir,
		       rv == -EBADMSG ? "byte 0: damaged" : err_text(rv));
}

int raft_member_get(const char *dir, struct raft_member *m, struct err *err)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), rv;

	if (fd < 0)
		return err_set(err, -errno, "%s: %m", dir);
	rv = read_member(fd, m);
	if (rv == -ENOENT && m->empty) {
		while (m->id == 0)
			secret_random(&m->id, sizeof(m->id));
		secret_random(m->uuid, sizeof(m->uuid));
		rv = write_member(fd, m);
	}
	close(fd);
	return rv ? fail_member(dir, rv, err) : 0;
}

/* Joining. */

static char *joins_path(const char *dir)
{
	return mem_printf("%s/%s", dir, RAFT_JOINS);
}

int raft_disk_join(struct raft_disk *d, struct err *err)
{
	char *path = joins_path(d->dir);
	int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600), rv = 0;

	if (fd < 0)
		rv = -errno;
	else
		close(fd);
	if (!rv)
		rv = io_sync_directory_of(path);
	if (rv)
		err_set(err, rv, "%s: %s", path, err_text(rv));
	d->member.joins = !rv;
	free(path);
	return rv;
}

void raft_disk_joined(struct raft_disk *d)
{
	char *path = joins_path(d->dir);

	if (d->member.joins && unlink(path) < 0)
		log_warn("file not removed", "file=%s why=\"%m\"", path);
	d->member.joins = false;
	free(path);
}

/* raft's io, with checksums for what it writes without. */

static int set_term(struct raft_io *io, raft_term term)
{
	struct raft_disk *d = container_of(io, struct raft_disk, io);

	return raft_meta_expect(d->dir, term, 0) ? RAFT_IOERR
						 : d->set_term(io, term);
}

static int set_vote(struct raft_io *io, raft_id id)
{
	struct raft_disk *d = container_of(io, struct raft_disk, io);

	return raft_meta_expect(d->dir, 0, id) ? RAFT_IOERR
					       : d->set_vote(io, id);
}

/* Allocates a temporary file, which unlike statvfs() also respects quotas. */
static int raft_disk_try_allocate(const char *dir, size_t bytes, bool *opened)
{
	int fd = open(dir, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600), code = 0;

	if (fd < 0 || fallocate(fd, 0, 0, (off_t)bytes) < 0)
		code = -errno;
	*opened = fd >= 0;
	if (fd >= 0)
		close(fd);
	return code;
}

bool raft_disk_can_start(const struct raft_disk *d)
{
	bool opened;
	const int code = raft_disk_try_allocate(d->dir, START_BYTES, &opened);

	return code != -ENOSPC && code != -EDQUOT;
}

enum { ROOM_WAITS = 40, ROOM_WAIT_US = 50000 };

/* What libraft would try for ever and say nothing: a segment is made before the
 * first entry, and snapshots by O_TMPFILE. */
static int check_room(const char *dir, struct err *err)
{
	bool opened;
	int code;

	/* The probe of another start holds the free space for a moment. */
	for (unsigned waits = 0;; waits++) {
		code = raft_disk_try_allocate(dir, SEGMENT_BYTES, &opened);
		if ((code != -ENOSPC && code != -EDQUOT) || waits == ROOM_WAITS)
			break;
		usleep(ROOM_WAIT_US);
	}
	if (!opened && (code == -EOPNOTSUPP || code == -EISDIR))
		log_warn("file system does not support O_TMPFILE",
			 "dir=%s effect=\"%s\"", dir,
			 "no checkpoints can be taken, so the journal keeps "
			 "growing");
	if (code == -EFBIG)
		return err_set(err, code,
			       "%s: the journal needs files of %zu MiB: raise "
			       "`ulimit -f`",
			       dir, SEGMENT_BYTES >> 20);
	if (code != -ENOSPC && code != -EDQUOT)
		return 0;
	return err_set(err, code,
		       "%s: the journal needs %zu MiB of free space: %s", dir,
		       SEGMENT_BYTES >> 20, err_text(code));
}

int raft_disk_open(struct raft_disk **out, struct loop *l, const char *dir,
		   struct err *err)
{
	struct raft_disk *d = mem_alloc(sizeof(*d));
	bool begun = false;
	int rv = raft_truncate_recover(dir, err);
	char *joins = joins_path(dir);

	if (!rv)
		rv = raft_files_check(dir, &begun, err);
	if (!rv)
		raft_files_release_space(dir, SEGMENT_BYTES / 2);
	d->member.empty = !begun;
	d->member.joins = access(joins, F_OK) == 0;
	free(joins);
	if (!rv && check_room(dir, &d->room) &&
	    (!begun || d->room.code == -EFBIG))
		rv = err_set(err, d->room.code, "%s", d->room.msg);
	if (!rv)
		rv = raft_member_get(dir, &d->member, err);
	if (rv) {
		free(d);
		return rv;
	}
	d->transport.version = 1;
	d->transport.init = none_init;
	d->transport.listen = none_listen;
	d->transport.connect = none_connect;
	d->transport.close = none_close;
	d->tracer.version = 2;
	d->tracer.emit = trace;
	rv = raft_uv_init(&d->io, loop_uv(l), dir, &d->transport);
	if (rv) {
		err_set(err, -EIO, "%s: raft: %s", dir, raft_strerror(rv));
		free(d);
		return -EIO;
	}
	d->dir = mem_str(dir);
	d->set_term = d->io.set_term;
	d->set_vote = d->io.set_vote;
	d->io.set_term = set_term;
	d->io.set_vote = set_vote;
	raft_uv_set_segment_size(&d->io, SEGMENT_BYTES);
	raft_uv_set_connect_retry_delay(&d->io, 100);
	raft_uv_set_auto_recovery(&d->io, false);
	raft_uv_set_tracer(&d->io, &d->tracer);
	*out = d;
	return 0;
}

struct raft_io *raft_disk_io(struct raft_disk *d)
{
	return &d->io;
}

const struct err *raft_disk_room(const struct raft_disk *d)
{
	return &d->room;
}

const struct raft_member *raft_disk_member(const struct raft_disk *d)
{
	return &d->member;
}

void raft_disk_close(struct raft_disk *d)
{
	raft_uv_close(&d->io);
	raft_files_release_space(d->dir, SEGMENT_BYTES / 2);
	free(d->dir);
	free(d);
}
