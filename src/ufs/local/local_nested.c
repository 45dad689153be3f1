/* Implements local_nested.h.  In a record, each mount is a comma and its
 * fields, with dots between them. */
#include "ufs/local/local_nested.h"

#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/crc64nvme.h"
#include "base/mem.h"
#include "base/path.h"
#include "ufs/local/mount_volume.h"

enum { NESTED_TEXT_BYTES = 4 * 17 }; /* at most, of one mount */

/* ---- the set ---- */

static bool nested_find(struct local_nested *s, uint64_t path,
			struct nested_mount *out)
{
	bool is_found = false;

	mutex_lock(&s->mutex);
	for (size_t i = 0; i < s->n && !is_found; i++) {
		*out = s->at[i];
		is_found = out->path == path;
	}
	mutex_unlock(&s->mutex);
	return is_found;
}

/* The first mount at a path stays. */
static void nested_add(struct local_nested *s, const struct nested_mount *m)
{
	size_t i = 0;

	mutex_lock(&s->mutex);
	while (i < s->n && s->at[i].path != m->path)
		i++;
	if (i == s->n) {
		s->at = mem_resize(s->at, ++s->n, sizeof(*s->at));
		s->at[i] = *m;
	}
	mutex_unlock(&s->mutex);
}

static bool nested_parse(const char *text, struct nested_mount *m)
{
	uint64_t *const fields[] = { &m->path, &m->host, &m->stack,
				     &m->volume };
	char *end;

	for (size_t i = 0; i < ARRAY_SIZE(fields); i++, text = end) {
		if (*text++ != (i ? '.' : ','))
			return false;
		*fields[i] = strtoull(text, &end, 16);
	}
	return true;
}

void local_nested_init(struct local_nested *s, const char *record)
{
	struct nested_mount m;

	*s = (struct local_nested){ .at = NULL };
	mutex_init(&s->mutex);
	for (; record && (record = strchr(record, ',')); record++)
		if (nested_parse(record, &m))
			nested_add(s, &m);
}

void local_nested_close(struct local_nested *s)
{
	mutex_close(&s->mutex);
	free(s->at);
}

void local_nested_record(struct local_nested *s, char *out, size_t size)
{
	size_t len = 0;

	out[0] = '\0';
	mutex_lock(&s->mutex);
	for (size_t i = 0; i < s->n && len + NESTED_TEXT_BYTES < size; i++)
		len += (size_t)snprintf(out + len, size - len,
					",%" PRIx64 ".%" PRIx64 ".%" PRIx64
					".%" PRIx64,
					s->at[i].path, s->at[i].host,
					s->at[i].stack, s->at[i].volume);
	mutex_unlock(&s->mutex);
}

/* ---- the table of mounts ---- */

static struct nested_mount nested_describe(const struct mountinfo *t,
					   const struct mountinfo_entry *m,
					   uint64_t path)
{
	struct nested_mount d = { .path = path,
				  .volume = mount_volume(-1, m, NULL) };
	char host[HOST_NAME_MAX + 1] = "";

	gethostname(host, sizeof(host) - 1);
	d.host = crc32c(0, host, strlen(host));
	mountinfo_each (other, t)
		d.stack += strcmp(other->point, m->point) == 0;
	return d;
}

/* Whether another mount on the mount `on` is at or above `path`. */
static bool nested_is_covered(const struct mountinfo *t, uint64_t on,
			      const struct mountinfo_entry *except,
			      const char *path)
{
	mountinfo_each (m, t)
		if (m->parent == on && m->id != on && m != except &&
		    path_inside(m->point, strlen(m->point), path))
			return true;
	return false;
}

/* The table also has the mounts that others hide. */
static bool nested_is_visible(const struct mountinfo *t,
			      const struct mountinfo_entry *m, uint64_t root)
{
	if (nested_is_covered(t, m->id, m, m->point))
		return false;
	for (size_t depth = 0; m && depth < t->n; depth++) {
		if (nested_is_covered(t, m->parent, m, m->point))
			return false;
		if (m->parent == root)
			return true;
		m = mountinfo_find(t, m->parent);
	}
	return false;
}

/* An autofs mount only waits for the real one. */
void local_nested_learn(struct local_nested *s, const struct mountinfo *t,
			uint64_t root_mount, const char *root)
{
	mountinfo_each (m, t) {
		const char *below = path_inside(root, strlen(root), m->point);
		struct nested_mount d;
		uint64_t path;

		if (!below || !*below || m->read_only || m->fs_read_only ||
		    strcmp(m->type, "autofs") == 0)
			continue;
		path = crc64nvme(0, below, strlen(below));
		if (nested_find(s, path, &d) ||
		    !nested_is_visible(t, m, root_mount))
			continue;
		d = nested_describe(t, m, path);
		nested_add(s, &d);
	}
}

/* Returns a description with a `stack` of 0 if `fd` is no mount point. */
static struct nested_mount nested_observe(int parent, int fd, uint64_t path)
{
	const int id = fd < 0 ? fd : mountinfo_id_of_fd(fd);
	struct nested_mount now = { .path = path };
	const struct mountinfo_entry *m;
	struct mountinfo t;

	if (id < 0 || id == mountinfo_id_of_fd(parent))
		return now;
	mountinfo_read(&t, MOUNTINFO_OWN);
	m = mountinfo_find(&t, (uint64_t)id);
	if (m)
		now = nested_describe(&t, m, path);
	mountinfo_close(&t);
	return now;
}

int local_nested_check(struct local_nested *s, const char *path, size_t len,
		       int parent, int fd, struct err *err)
{
	struct nested_mount was, now;
	bool is_here;

	if (!nested_find(s, crc64nvme(0, path, len), &was))
		return 0;
	now = nested_observe(parent, fd, was.path);
	is_here = now.host == was.host;
	if (!now.stack || (is_here && now.stack < was.stack))
		return err_set(err, -ENODEV,
			       "the file system at %.*s is not mounted: mount "
			       "it again, or, if this is meant to be a plain "
			       "directory now, give " ROOT_FIX,
			       (int)len, path);
	if (is_here && now.volume != was.volume)
		return err_set(err, -ENODEV,
			       "another file system has replaced that at %.*s: "
			       "mount that again, or accept the change "
			       "with " ROOT_FIX,
			       (int)len, path);
	return 0;
}
