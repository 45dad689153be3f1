/*
 * Fuzzes what a restore reads, behind the checksums (no_checksum.c): the
 * trailer of a backup, its checkpoint file, its versions, and the header of the
 * namespace image.  The rest of an image is the master's memory, and is not
 * parsed.
 *
 * The smallest image has 400 KB, so each input is used as a file, as a list of
 * changes to a valid image, and as the events of an appendix.
 */

#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/mem.h"
#include "core/namespace/tree/tree.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "master/journal/backup.h"
#include "master/journal/image_file.h"
#include "master/leftovers/version_log.h"

#define ARENA_SIZE ((size_t)16 << 20)

struct image_change {
	uint32_t word, value; /* `word` is an offset in units of 4 bytes */
};

static const uint8_t key[SECRET_KEY_LEN] = "of the cluster";

/* Returns the length of the image, or a negative code. */
static ssize_t try_file(const uint8_t *data, size_t size)
{
	static char image[1 << 20];
	struct backup b;
	struct err err;
	const int fd =
		backup_open(&b, scratch_write("backup", data, size), key, &err);
	ssize_t len;

	if (fd < 0)
		return fd;
	len = image_file_read(fd, b.index, image, sizeof(image), &err);
	free(backup_read_versions(fd, &(size_t){ 0 }));
	assert(len < 0 || image_file_verify(fd, b.index, &err) == len);
	close(fd);
	return len;
}

/* Returns an arena that holds an empty namespace, and sets the image's length.
 * Any access up to 32 GiB behind the arena faults. */
static uint32_t *valid_image(size_t *len)
{
	static void *arena, *copy;
	static size_t length;
	const void *image;

	if (!arena) {
		arena = mmap(NULL, ARENA_ZONE_BYTES + ARENA_SIZE, PROT_NONE,
			     MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1,
			     0);
		if (mprotect(arena, ARENA_SIZE, PROT_READ | PROT_WRITE))
			abort();
		length = namespace_image(namespace_create(arena, ARENA_SIZE),
					 &image);
		copy = mem_copy(image, length);
	}
	*len = length;
	return memcpy(arena, copy, length);
}

static int try_image(const uint8_t *data, size_t size)
{
	struct image_change change;
	struct namespace *ns;
	struct err err;
	size_t len;
	uint32_t *words = valid_image(&len);

	for (size_t at = 0; at + sizeof(change) <= size; at += sizeof(change)) {
		memcpy(&change, data + at, sizeof(change));
		words[change.word % (len / 4)] = change.value;
	}
	return namespace_open(&ns, words, ARENA_SIZE, len, &err);
}

/* Returns the number of known objects. */
static size_t try_versions(const uint8_t *data, size_t size)
{
	struct version_log log;
	struct known known = { 0 };
	struct namespace *ns;
	struct err err;
	size_t len, objects;
	uint32_t *words = valid_image(&len);

	if (namespace_open(&ns, words, ARENA_SIZE, len, &err) ||
	    version_log_restore(&log, scratch_dir(), ns,
				(schema_bytes){ (const void *)data, size }))
		abort();
	version_log_load(&log, &known);
	objects = known.objects.used;
	known_clear(&known);
	version_log_close(&log);
	return objects;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	try_file(data, size);
	try_image(data, size);
	try_versions(data, size);
	return 0;
}

static void give_file(fuzz_seed_fn give)
{
	static const char image[200] = "compressible";
	char *path = mem_str(scratch_write("seed", "", 0));
	const int fd = open(path, O_RDWR | O_CLOEXEC);
	struct backup b = { .index = 7 };
	uint8_t file[512];
	ssize_t n;

	backup_make_trailer(&b, key);
	if (!image_file_write(fd, b.index, image, sizeof(image)) ||
	    (n = pread(fd, file, sizeof(file) - sizeof(b.end), 0)) < 0)
		abort();
	close(fd);
	free(path);
	memcpy(file + n, b.end, sizeof(b.end));
	assert(try_file(file, (size_t)n + sizeof(b.end)) == sizeof(image));
	give("file", file, (size_t)n + sizeof(b.end));
}

/* Gives a change that sets each nonzero word to the value that it has. */
static void give_image(fuzz_seed_fn give)
{
	struct image_change changes[64];
	size_t len, n = 0;
	const uint32_t *words = valid_image(&len);

	for (uint32_t i = 0; i < len / 4 && n < ARRAY_SIZE(changes); i++)
		if (words[i])
			changes[n++] = (struct image_change){ i, words[i] };
	assert(try_image((uint8_t *)changes, n * sizeof(*changes)) == 0);
	give("image", (uint8_t *)changes, n * sizeof(*changes));
}

/* The second event moves an object below itself. */
static void give_versions(fuzz_seed_fn give)
{
	static const struct {
		uint32_t event, mount, path_len, value_len;
		char bytes[4];
	} events[] = { { KNOWN_SEEN, 1, 1, 3, { 'a', '1', '2', '3' } },
		       { KNOWN_MOVED, 1, 1, 3, { 'a', 'a', '/', 'b' } } };

	assert(try_versions((const uint8_t *)events, sizeof(events)) >= 2);
	give("versions", (const uint8_t *)events, sizeof(events));
}

void fuzz_seeds(fuzz_seed_fn give)
{
	give_file(give);
	give_image(give);
	give_versions(give);
}
