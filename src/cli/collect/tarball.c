/* Implements tarball.h, with the deflate of ISA-L. */

#include "cli/collect/tarball.h"

#include <assert.h>
#include <isa-l/igzip_lib.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define RECORD 512

struct tar_header {
	char name[100], mode[8], uid[8], gid[8], size[12], mtime[12];
	char checksum[8], type, link[100], magic[6], version[2];
	char user[32], group[32], major[8], minor[8], prefix[155], unused[12];
};

struct tarball {
	struct tar_header blank; /* the fields that all members share */
	struct isal_zstream stream;
	uint8_t *tables;
	FILE *out;
	char *bytes;
	size_t len;
};

static const char zeros[2 * RECORD];

struct tarball *tarball_new(const char *top, time_t mtime)
{
	struct tarball *t = mem_alloc(sizeof(*t));

	static_assert(sizeof(t->blank) == RECORD, "a header is one record");
	t->blank = (struct tar_header){ .mode = "0000600",
					.uid = "0000000",
					.gid = "0000000",
					.type = '0',
					.magic = "ustar",
					.version = { '0', '0' } };
	snprintf(t->blank.prefix, sizeof(t->blank.prefix), "%s", top);
	snprintf(t->blank.mtime, sizeof(t->blank.mtime), "%011o",
		 (unsigned)mtime);
	memset(t->blank.checksum, ' ', sizeof(t->blank.checksum));
	isal_deflate_init(&t->stream);
	t->stream.gzip_flag = IGZIP_GZIP;
	t->stream.level = 1;
	t->stream.level_buf = t->tables = mem_alloc(ISAL_DEF_LVL1_DEFAULT);
	t->stream.level_buf_size = ISAL_DEF_LVL1_DEFAULT;
	t->out = open_memstream(&t->bytes, &t->len);
	if (!t->out)
		abort();
	return t;
}

static void tarball_compress(struct tarball *t, const void *data, size_t len)
{
	struct isal_zstream *s = &t->stream;
	uint8_t piece[1 << 16];

	s->next_in = (uint8_t *)(uintptr_t)data;
	s->avail_in = (uint32_t)len;
	while (s->avail_in ||
	       (s->end_of_stream && s->internal_state.state != ZSTATE_END)) {
		s->next_out = piece;
		s->avail_out = sizeof(piece);
		if (isal_deflate(s) != COMP_OK)
			abort();
		fwrite(piece, 1, sizeof(piece) - s->avail_out, t->out);
	}
	s->next_out = NULL;
}

void tarball_add(struct tarball *t, const char *name, const void *data,
		 size_t len)
{
	struct tar_header h = t->blank;
	unsigned sum = 0;

	assert(strlen(name) <= TARBALL_NAME_MAX && len <= UINT32_MAX);
	snprintf(h.name, sizeof(h.name), "%s", name);
	snprintf(h.size, sizeof(h.size), "%011o", (unsigned)len);
	for (size_t i = 0; i < sizeof(h); i++)
		sum += ((const uint8_t *)&h)[i];
	snprintf(h.checksum, sizeof(h.checksum), "%06o", sum & 0777777);
	tarball_compress(t, &h, sizeof(h));
	tarball_compress(t, data, len);
	tarball_compress(t, zeros, (RECORD - len % RECORD) % RECORD);
}

char *tarball_finish(struct tarball *t, size_t *len)
{
	char *bytes;

	t->stream.end_of_stream = 1;
	tarball_compress(t, zeros, sizeof(zeros));
	if (ferror(t->out) || fclose(t->out))
		abort(); /* out of memory */
	bytes = t->bytes;
	*len = t->len;
	free(t->tables);
	free(t);
	return bytes;
}
