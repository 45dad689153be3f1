/* Implements identity.h, with the files `uuid` and `place`. */

#include "worker/identity.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "runtime/network/this_host.h"
#include "runtime/secrets/secret.h"
#include "runtime/system/io.h"
#include "runtime/system/proc.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

struct saved_place {
	uint64_t place, run;
};

static bool identity_read(const char *dir, const char *name, void *out,
			  size_t len)
{
	char *path = mem_printf("%s/%s", dir, name);
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	const bool whole = fd >= 0 && read(fd, out, len) == (ssize_t)len;

	if (fd >= 0)
		close(fd);
	free(path);
	return whole;
}

static uint64_t identity_place(const char *dir, const char *host)
{
	struct {
		char kernel[THIS_HOST_SIZE];
		uint64_t device, inode;
	} of = { 0 };
	struct stat st;

	if (!proc_boot_id(of.kernel))
		snprintf(of.kernel, sizeof(of.kernel), "%s", host);
	if (stat(dir, &st) == 0) {
		of.device = st.st_dev;
		of.inode = st.st_ino;
	}
	return XXH3_64bits(&of, sizeof(of)) | 1;
}

static void identity_save_place(const struct worker_identity *id, uint64_t run)
{
	const struct saved_place saved = { id->lineage.place, run };
	const int rv = io_replace_file(id->dir, "place", &saved, sizeof(saved));

	if (rv)
		log_warn("cannot save the worker's identity",
			 "dir=%s error=\"%s\" effect=\"%s\"", id->dir,
			 err_text(rv), "it may get a new ID after a reboot");
}

int identity_renew(struct worker_identity *id, struct err *err)
{
	uint8_t uuid[sizeof(id->uuid)];
	int rv;

	secret_random(uuid, sizeof(uuid));
	rv = io_replace_file(id->dir, "uuid", uuid, sizeof(uuid));
	if (rv)
		return err_set(err, rv, "%s/uuid: %s", id->dir, err_text(rv));
	memcpy(id->uuid, uuid, sizeof(uuid));
	return 0;
}

int identity_load(struct worker_identity *id, const char *dir, const char *host,
		  struct err *err)
{
	struct saved_place saved;

	if (!identity_read(dir, "place", &saved, sizeof(saved)))
		saved = (struct saved_place){ 0 };
	id->dir = dir;
	id->lineage = (struct worker_lineage){
		.place = identity_place(dir, host),
		.former_place = saved.place,
		.run = saved.run,
	};
	if (saved.place == id->lineage.place)
		identity_save_place(id, ++id->lineage.run);
	if (identity_read(dir, "uuid", id->uuid, sizeof(id->uuid)))
		return 0;
	return identity_renew(id, err);
}

void identity_note_registered(struct worker_identity *id)
{
	if (id->lineage.former_place != id->lineage.place)
		identity_save_place(id, id->lineage.run);
	id->lineage.former_place = id->lineage.place;
}

void identity_note_stop(const struct worker_identity *id)
{
	if (id->lineage.former_place == id->lineage.place)
		identity_save_place(id, id->lineage.run + 1);
}
