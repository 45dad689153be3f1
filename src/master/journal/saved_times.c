/*
 * Implements saved_times.h.
 *
 * The file has the position, and then pairs of an id and a time, in the
 * machine's byte order.  The last pair is 0 and the CRC32C of all before it.
 */

#include "master/journal/saved_times.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"

/* Visits each slot of a map once.  In their own order, the keys would collide
 * in the reader's map while that is small. */
#define STRIDE UINT64_C(0x9e3779b97f4a7c15)

static struct times_position saved_times_position(const struct namespace *ns)
{
	struct namespace_totals totals;
	struct times_position p;

	namespace_totals(ns, &totals);
	memcpy(p.cluster, totals.uuid, sizeof(p.cluster));
	p.applied = totals.applied;
	return p;
}

void saved_times_close(struct saved_times *s)
{
	map_close(&s->by_id);
	*s = (struct saved_times){ 0 };
}

static bool saved_times_parse(struct saved_times *s, FILE *in)
{
	uint64_t pair[2];
	uint32_t crc;

	if (fread(&s->position, sizeof(s->position), 1, in) != 1)
		return false;
	crc = crc32c(0, &s->position, sizeof(s->position));
	while (fread(pair, sizeof(pair), 1, in) == 1) {
		if (!pair[0] || !pair[1])
			return !pair[0] && pair[1] == crc;
		crc = crc32c(crc, pair, sizeof(pair));
		map_put(&s->by_id, pair[0], (void *)(uintptr_t)pair[1]);
	}
	return false;
}

void saved_times_read(struct saved_times *s, const char *path)
{
	FILE *in = path ? fopen(path, "re") : NULL;

	if (!in)
		return;
	if (!saved_times_parse(s, in))
		saved_times_close(s);
	fclose(in);
}

static void saved_times_print(FILE *out, struct times_position position,
			      const struct map *by_id)
{
	uint64_t end[2] = { 0, crc32c(0, &position, sizeof(position)) };

	fwrite(&position, sizeof(position), 1, out);
	for (size_t i = 0; i < by_id->size; i++) {
		const struct map_slot *slot =
			&by_id->slots[i * STRIDE % by_id->size];
		const uint64_t pair[2] = { slot->key, (uintptr_t)slot->value };

		if (!slot->value)
			continue;
		end[1] = crc32c((uint32_t)end[1], pair, sizeof(pair));
		fwrite(pair, sizeof(pair), 1, out);
	}
	fwrite(end, sizeof(end), 1, out);
}

void saved_times_write(const char *path, const struct namespace *ns,
		       const struct server_times *t)
{
	FILE *out;
	int fd;

	if (!path)
		return;
	unlink(path);
	if (!t->by_id.used)
		return;
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	out = fd < 0 ? NULL : fdopen(fd, "w");
	if (out) {
		saved_times_print(out, saved_times_position(ns), &t->by_id);
		if (fclose(out)) /* The journal needs the space. */
			unlink(path);
	} else if (fd >= 0) {
		close(fd);
	}
}

void saved_times_offer(struct saved_times *s, const struct namespace *ns,
		       struct server_times *t)
{
	struct times_position now;

	if (!s->by_id.used)
		return;
	now = saved_times_position(ns);
	if (memcmp(&now, &s->position, sizeof(now)) == 0) {
		map_close(&t->by_id);
		t->by_id = s->by_id;
		map_init(&s->by_id);
	} else if (now.applied >= s->position.applied) {
		saved_times_close(s);
	}
}
