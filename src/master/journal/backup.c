/* Builds and checks the trailer of a backup file. */

#include "master/journal/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc32c.h"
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

_Static_assert(sizeof(struct backup_trailer) == BACKUP_TRAILER_LEN,
	       "size of the trailer");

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
