/* Implements worker_names.h.  The file has one line per worker: the id, the
 * host and, if there is one, the address. */

#include "master/health/worker_names.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"
#include "runtime/system/io.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

/* A write of the file on the pool.  It may outlive the names. */
struct names_save {
	struct task task;
	struct worker_names *names; /* NULL once they are freed */
	char *file, *text;
	size_t len;
	int code;
};

struct worker_names {
	struct loop *loop;
	struct workpool *pool;
	const char *file;
	struct map by_id;          /* struct worker_name */
	struct names_save *saving; /* or NULL */
	bool unsaved;              /* there are changes that `saving` lacks */
};

static void names_save_start(struct worker_names *names);

static struct worker_name *names_entry(struct worker_names *names, uint32_t id)
{
	struct worker_name *name = map_get(&names->by_id, id);

	if (!name) {
		name = mem_alloc(sizeof(*name));
		map_put(&names->by_id, id, name);
	}
	return name;
}

static void names_load(struct worker_names *names)
{
	FILE *f = fopen(names->file, "re");
	char line[512], *rest;

	if (!f)
		return;
	while (fgets(line, sizeof(line), f)) {
		const unsigned long id = strtoul(line, &rest, 10);
		struct worker_name name = { "", "" };

		if (id && id <= UINT32_MAX &&
		    sscanf(rest, "%255s %127s", name.host, name.address) >= 1)
			*names_entry(names, (uint32_t)id) = name;
	}
	fclose(f);
}

/* On a pool thread. */
static ssize_t names_save_write(struct task *t)
{
	struct names_save *s = container_of(t, struct names_save, task);
	char *fresh = mem_printf("%s.new", s->file);

	s->code = io_make_file(AT_FDCWD, fresh, s->text, s->len);
	if (!s->code)
		s->code = io_rename(fresh, s->file, true);
	free(fresh);
	return 0;
}

static void names_save_done(struct task *t)
{
	struct names_save *s = container_of(t, struct names_save, task);
	struct worker_names *names = s->names;

	if (s->code)
		log_warn("cannot save the workers' names",
			 "file=%s error=\"%s\"", s->file, err_text(s->code));
	free(s->file);
	free(s->text);
	free(s);
	if (!names)
		return;
	names->saving = NULL;
	if (names->unsaved)
		names_save_start(names);
}

static void names_save_start(struct worker_names *names)
{
	struct names_save *s = mem_alloc(sizeof(*s));
	FILE *out = open_memstream(&s->text, &s->len);
	const struct map_slot *slot;
	size_t at = 0;

	if (!out)
		abort();
	while ((slot = map_next(&names->by_id, &at))) {
		const struct worker_name *name = slot->value;

		fprintf(out, "%" PRIu64 " %s %s\n", slot->key, name->host,
			name->address);
	}
	if (fclose(out))
		abort();
	s->names = names;
	s->file = mem_str(names->file);
	names->saving = s;
	names->unsaved = false;
	workpool_submit(names->pool, names->loop, &s->task, names_save_write,
			names_save_done);
}

struct worker_names *worker_names_new(struct loop *loop, struct workpool *pool,
				      const char *file)
{
	struct worker_names *names = mem_alloc(sizeof(*names));

	names->loop = loop;
	names->pool = pool;
	names->file = file;
	map_init(&names->by_id);
	if (file)
		names_load(names);
	return names;
}

void worker_names_free(struct worker_names *names)
{
	struct map_slot *slot;
	size_t at = 0;

	if (names->saving)
		names->saving->names = NULL;
	while ((slot = map_next(&names->by_id, &at)))
		free(slot->value);
	map_close(&names->by_id);
	free(names);
}

/* Makes one word of `from`.  `to` is zeroed. */
static void names_copy_word(char *to, size_t size, schema_str from)
{
	for (size_t i = 0; i < from.len && i + 1 < size; i++) {
		to[i] = from.ptr[i];
		if ((unsigned char)to[i] <= ' ')
			to[i] = '?';
	}
}

void worker_names_set(struct worker_names *names, uint32_t id, schema_str host,
		      schema_str address)
{
	struct worker_name name = { "", "" };

	if (!id || !host.len)
		return;
	names_copy_word(name.host, sizeof(name.host), host);
	names_copy_word(name.address, sizeof(name.address), address);
	if (memcmp(worker_names_get(names, id), &name, sizeof(name)) == 0)
		return;
	*names_entry(names, id) = name;
	names->unsaved = true;
	if (names->file && !names->saving)
		names_save_start(names);
}

const struct worker_name *worker_names_get(const struct worker_names *names,
					   uint32_t id)
{
	static const struct worker_name unknown;
	const struct worker_name *name = map_get(&names->by_id, id);

	return name ? name : &unknown;
}
