/* Builds and checks the trailer of a backup file. */

#include "master/journal/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/system/io.h"

#define TRAILER_VERSION 1
#define TRAILER_MAGIC   UINT64_C(0x314b434142434100) /* "\0ACBACK1" */

/* The trailer, in host byte order like the image.  Another version may have a
 * longer trailer, but it always ends with `version` and `magic`. */
struct backup_trailer {
	uint8_t cluster[16];
	uint64_t index, made_ms;
	uint8_t mac[32]; /* HMAC-SHA-256 of the preceding fields */
	uint32_t crc;    /* CRC32C of the preceding fields */
	uint32_t version;
	uint64_t magic;
};

static_assert(sizeof(struct backup_trailer) == BACKUP_TRAILER_LEN,
	      "size of the trailer");

#define APPENDIX_MAGIC UINT64_C(0x3152455642434100) /* "\0ACBVER1" */
#define VERSIONS_MAX   (16 << 20)

/* The end of the appendix, after the versions. */
struct appendix_end {
	uint32_t len, crc; /* of the versions */
	uint64_t magic;
};

char *backup_make_appendix(const char *versions, size_t len, size_t *total)
{
	struct appendix_end e = { .len = (uint32_t)len,
				  .magic = APPENDIX_MAGIC };
	char *bytes;

	*total = len ? len + sizeof(e) : 0;
	if (!len)
		return NULL;
	e.crc = crc32c(0, versions, len);
	bytes = memcpy(mem_alloc(*total), versions, len);
	memcpy(bytes + len, &e, sizeof(e));
	return bytes;
}

char *backup_read_versions(int fd, size_t *len)
{
	struct appendix_end e;
	const off_t at =
		lseek(fd, -(off_t)(BACKUP_TRAILER_LEN + sizeof(e)), SEEK_END);
	char *versions;

	*len = 0;
	if (at < 0 || io_read_at(fd, &e, sizeof(e), at) != sizeof(e) ||
	    e.magic != APPENDIX_MAGIC || !e.len || e.len > VERSIONS_MAX ||
	    e.len > at)
		return NULL;
	versions = mem_alloc(e.len);
	if (io_read_at(fd, versions, e.len, at - e.len) != e.len ||
	    crc32c(0, versions, e.len) != e.crc) {
		free(versions);
		return NULL;
	}
	*len = e.len;
	return versions;
}

static void make_mac(const struct backup_trailer *e,
		     const uint8_t key[SECRET_KEY_LEN], uint8_t out[32])
{
	uint8_t derived[SECRET_KEY_LEN];

	secret_derive(key, "backup", derived);
	secret_mac(derived, e, offsetof(struct backup_trailer, mac), out);
	secret_wipe(derived, sizeof(derived));
}

static uint32_t make_crc(const struct backup_trailer *e)
{
	return crc32c(0, e, offsetof(struct backup_trailer, crc));
}

void backup_make_trailer(struct backup *b, const uint8_t key[SECRET_KEY_LEN])
{
	struct backup_trailer e = { .index = b->index,
				    .made_ms = b->made_ms,
				    .version = TRAILER_VERSION,
				    .magic = TRAILER_MAGIC };

	memcpy(e.cluster, b->cluster, sizeof(e.cluster));
	make_mac(&e, key, e.mac);
	e.crc = make_crc(&e);
	memcpy(b->end, &e, sizeof(e));
}

static int read_trailer(int fd, struct backup_trailer *e, struct err *err)
{
	struct stat st;
	ssize_t n;

	if (fstat(fd, &st) < 0)
		return err_set(err, -errno, "%m");
	if (st.st_size < (off_t)sizeof(*e))
		return err_set(err, -EBADMSG, "not an acached backup");
	n = io_read_at(fd, e, sizeof(*e), st.st_size - (off_t)sizeof(*e));
	if (n < 0)
		return err_set(err, (int)n, "%s", err_text((int)n));
	if (n != (ssize_t)sizeof(*e) || e->magic != TRAILER_MAGIC)
		return err_set(err, -EBADMSG,
			       "not an acached backup, or it is truncated");
	return 0;
}

static int check_trailer(const struct backup_trailer *e,
			 const uint8_t key[SECRET_KEY_LEN], struct err *err)
{
	uint8_t mac[32];

	if (e->version != TRAILER_VERSION)
		return err_set(err, -EPROTONOSUPPORT,
			       "the backup has format version %u, but this "
			       "release supports only %d: restore it with a "
			       "later release of acached",
			       e->version, TRAILER_VERSION);
	if (e->crc != make_crc(e))
		return err_set(err, -EBADMSG,
			       "the backup's trailer is damaged");
	make_mac(e, key, mac);
	if (!secret_equal(mac, e->mac, sizeof(mac)))
		return err_set(err, -EACCES,
			       "the backup was made with another key: use the "
			       "cluster.key of the cluster that made it");
	return 0;
}

int backup_open(struct backup *b, const char *file,
		const uint8_t key[SECRET_KEY_LEN], struct err *err)
{
	int fd = open(file, O_RDONLY | O_CLOEXEC), rv;
	struct backup_trailer e;

	if (fd < 0)
		return err_set(err, -errno, "%s: %m", file);
	rv = read_trailer(fd, &e, err);
	if (!rv) {
		memcpy(b->end, &e, sizeof(e));
		rv = check_trailer(&e, key, err);
	}
	if (rv) {
		close(fd);
		return err_wrap(err, rv, "%s", file);
	}
	memcpy(b->cluster, e.cluster, sizeof(b->cluster));
	b->index = e.index;
	b->made_ms = e.made_ms;
	return fd;
}
