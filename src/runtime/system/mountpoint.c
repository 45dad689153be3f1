#include "runtime/system/mountpoint.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>

#include "base/crc32c.h"
#include "base/map.h"
#include "base/mem.h"

int mountpoint_parse_source(const char *source, struct mountpoint *m,
			    struct err *err)
{
	const char *colon = NULL, *at;

	for (at = source; (at = strstr(at, ":/")); at++)
		colon = at;
	if (!colon || colon == source)
		return err_set(err, -EINVAL,
			       "\"%s\" is not MASTER[,MASTER...]:/PATH",
			       source);
	m->masters = mem_strn(source, (size_t)(colon - source));
	m->path = mem_str(colon + 1);
	return 0;
}

/* Undoes the \040 of proc(5), in place. */
static void unescape(char *s)
{
	char *to = s;

	for (; *s; s++, to++) {
		if (s[0] == '\\' && s[1] >= '0' && s[1] <= '3' && s[2] &&
		    s[3]) {
			*to = (char)((s[1] - '0') * 64 + (s[2] - '0') * 8 +
				     (s[3] - '0'));
			s += 3;
		} else {
			*to = *s;
		}
	}
	*to = '\0';
}

bool mountpoint_split_line(char *line, char **point, char **type, char **source)
{
	char *dash = strstr(line, " - "), *save;
	int i;

	if (!dash)
		return false;
	*dash = '\0';
	*point = strtok_r(line, " ", &save);
	for (i = 0; *point && i < 4; i++)
		*point = strtok_r(NULL, " ", &save);
	*type = strtok_r(dash + 3, " ", &save);
	*source = strtok_r(NULL, " \n", &save);
	if (!*point || !*type || !*source)
		return false;
	unescape(*point);
	unescape(*source);
	return true;
}

static bool lies_in(const char *path, const char *point)
{
	size_t n = strlen(point);

	if (n == 1)
		return true;
	return strncmp(path, point, n) == 0 &&
	       (path[n] == '/' || path[n] == '\0');
}

/* A line of the table; `ours.point` is set if it is one of acached. */
struct entry {
	char *point;
	char *layers;             /* the options of an overlay, or NULL */
	unsigned long id, parent; /* of the mount */
	bool hidden, shared;      /* set only for ours */
	struct mountpoint ours;
	const struct entry
		*same_checksum; /* the previous one; see entry_index */
};

struct mountpoints {
	struct entry *at;
	size_t n;
	FILE *file; /* what it was read from; NULL: it could not be opened */
	int error;  /* why not, as -errno */
};

/* Takes the rest of our line: "ID PARENT MAJOR:MINOR ROOT POINT OPTIONS ...".
 * ROOT is the directory that a bind mount shows. */
static void take_details(struct mountpoint *m, char *line)
{
	const char *shared = strrchr(line, ' ') + 1; /* by its bind mounts */
	const char *owner = strstr(shared, ",user_id=");
	char *field[6], *save, *minor, *path;
	unsigned major;

	m->owner = owner ? (uid_t)strtoul(strchr(owner, '=') + 1, NULL, 10) : 0;
	m->async_close = strstr(shared, "," MOUNTPOINT_MAX_READ_ASYNC_CLOSE);
	for (size_t i = 0; i < ARRAY_SIZE(field); i++)
		if (!(field[i] = strtok_r(i ? NULL : line, " ", &save)))
			return;
	major = (unsigned)strtoul(field[2], &minor, 10);
	m->device =
		makedev(major, (unsigned)strtoul(minor + !!*minor, NULL, 10));
	m->read_only = strncmp(field[5], "rw", 2) != 0 ||
		       strncmp(shared, "rw", 2) != 0;
	if (strcmp(field[3], "/") == 0)
		return;
	unescape(field[3]);
	path = mem_printf("%s%s", m->path[1] ? m->path : "", field[3]);
	free(m->path);
	m->path = path;
}

static void add_entry(struct mountpoints *t, char *line)
{
	char *copy = mem_str(line), *point, *type, *source, *rest;
	struct entry *e;

	if (mountpoint_split_line(copy, &point, &type, &source)) {
		t->at = mem_resize(t->at, t->n + 1, sizeof(*t->at));
		e = &t->at[t->n++];
		*e = (struct entry){ .point = mem_str(point) };
		e->id = strtoul(line, &rest, 10);
		e->parent = strtoul(rest, NULL, 10);
		if (strcmp(type, "overlay") == 0) {
			e->layers = mem_str(strrchr(line, ' '));
			unescape(e->layers);
		}
		if (strcmp(type, MOUNTPOINT_TYPE) == 0 &&
		    mountpoint_parse_source(source, &e->ours, NULL) == 0) {
			e->ours.point = mem_str(point);
			e->shared = strstr(line, " shared:");
			take_details(&e->ours, line);
		}
	}
	free(copy);
}

/* Finds the entries of a table, which has thousands on a Kubernetes node. */
struct entry_index {
	struct map by_id;
	struct map by_point; /* checksum of a path -> its last entry */
};

/* The entries at the first `len` bytes of `path`, from the top one down.
 * Returns the one after `above`, or the first if that is NULL. */
static const struct entry *index_next_at(const struct entry_index *index,
					 const char *path, size_t len,
					 const struct entry *above)
{
	const struct entry *e =
		above ? above->same_checksum
		      : map_get(&index->by_point, crc32c(0, path, len));

	while (e && (strncmp(e->point, path, len) != 0 || e->point[len]))
		e = e->same_checksum;
	return e;
}

/* Whether another child of the entry's parent is on an ancestor directory. */
static bool is_below_sibling(const struct entry_index *index,
			     const struct entry *e)
{
	for (size_t len = 1; e->point[len]; len++) {
		const struct entry *o = NULL;

		if (len > 1 && e->point[len] != '/')
			continue;
		while ((o = index_next_at(index, e->point, len, o)))
			if (o->parent == e->parent && o->id != e->parent)
				return true;
	}
	return false;
}

/* Whether a later mount on the same or an ancestor directory covers it. */
static bool is_covered(const struct entry_index *index, const struct entry *e)
{
	if (index_next_at(index, e->point, strlen(e->point), NULL) != e)
		return true;
	for (size_t depth = 0; e && depth < index->by_id.used; depth++) {
		if (is_below_sibling(index, e))
			return true;
		e = e->parent == e->id ? NULL
				       : map_get(&index->by_id, e->parent);
	}
	return false;
}

static void mountpoints_mark_hidden(struct mountpoints *t)
{
	struct entry_index index = { 0 };
	struct entry *e;

	for (e = t->at; t->n && e < t->at + t->n; e++) {
		map_put(&index.by_id, e->id, e);
		e->same_checksum =
			map_put(&index.by_point,
				crc32c(0, e->point, strlen(e->point)), e);
	}
	for (e = t->at; t->n && e < t->at + t->n; e++)
		e->hidden = e->ours.point && is_covered(&index, e);
	map_close(&index.by_id);
	map_close(&index.by_point);
}

struct mountpoints *mountpoints_read(const char *mountinfo)
{
	FILE *f = fopen(mountinfo ? mountinfo : "/proc/self/mountinfo", "re");
	const int error = f ? 0 : -errno;
	struct mountpoints *t = mem_alloc(sizeof(*t));
	char *line = NULL;
	size_t size = 0;

	while (f && getline(&line, &size, f) > 0)
		add_entry(t, line);
	mountpoints_mark_hidden(t);
	free(line);
	t->file = f;
	t->error = error;
	return t;
}

bool mountpoints_changed(const struct mountpoints *t)
{
	struct pollfd p = { .events = POLLPRI };

	if (!t->file)
		return true;
	p.fd = fileno(t->file);
	return poll(&p, 1, 0) > 0 && (p.revents & (POLLPRI | POLLERR));
}

const struct mountpoint *mountpoints_find(const struct mountpoints *t,
					  const char *path)
{
	const struct entry *found = NULL;
	size_t i, longest = 0, len;

	for (i = 0; i < t->n; i++) {
		len = strlen(t->at[i].point);
		/* The longest mount point; of equal ones the last, on top. */
		if (len < longest || !lies_in(path, t->at[i].point))
			continue;
		longest = len;
		found = &t->at[i];
	}
	return found && found->ours.point ? &found->ours : NULL;
}

const struct mountpoint *mountpoints_next(const struct mountpoints *t,
					  size_t *at)
{
	while (*at < t->n) {
		const struct entry *e = &t->at[(*at)++];

		if (e->ours.point && !e->hidden)
			return &e->ours;
	}
	return NULL;
}

bool mountpoint_shows(const struct mountpoint *m, const char *path)
{
	return lies_in(path, m->path);
}

/* Whether the read-only mount `ro` seems meant to keep programs from writing
 * below `path` through the writable mount `rw`, which shows that path. */
static bool mountpoint_restricts(const struct mountpoint *ro,
				 const struct mountpoint *rw, const char *path)
{
	if (mountpoint_shows(ro, path))
		return mountpoint_shows(rw, ro->path);
	return lies_in(ro->path, path) && lies_in(ro->point, rw->point);
}

/* Covered mounts count too: in a user namespace, anyone can cover a mount. */
static bool mountpoints_restrict(const struct mountpoints *t,
				 const struct mountpoint *rw, const char *path)
{
	for (size_t i = 0; i < t->n; i++) {
		const struct mountpoint *m = &t->at[i].ours;

		if (m->point && m->device == rw->device && m->read_only &&
		    mountpoint_restricts(m, rw, path))
			return true;
	}
	return false;
}

bool mountpoints_allow_writes(const struct mountpoints *t, dev_t device,
			      const char *path)
{
	const struct mountpoint *m;

	for (size_t at = 0; (m = mountpoints_next(t, &at));)
		if (m->device == device && !m->read_only &&
		    mountpoint_shows(m, path) &&
		    !mountpoints_restrict(t, m, path))
			return true;
	return false;
}

void mountpoints_free(struct mountpoints *t)
{
	size_t i;

	for (i = 0; t && i < t->n; i++) {
		free(t->at[i].point);
		free(t->at[i].layers);
		mountpoint_close(&t->at[i].ours);
	}
	if (t && t->file)
		fclose(t->file);
	if (t)
		free(t->at);
	free(t);
}

int mountpoint_of(const char *path, const char *mountinfo,
		  struct mountpoint *out)
{
	struct mountpoints *t = mountpoints_read(mountinfo);
	const struct mountpoint *m = mountpoints_find(t, path);

	*out = (struct mountpoint){ 0 };
	if (m) {
		*out = *m;
		out->point = mem_str(m->point);
		out->masters = mem_str(m->masters);
		out->path = mem_str(m->path);
	}
	mountpoints_free(t);
	return m ? 0 : -ENOENT;
}

void mountpoint_close(struct mountpoint *m)
{
	free(m->point);
	free(m->masters);
	free(m->path);
	*m = (struct mountpoint){ 0 };
}

static bool is_below_ours(const struct mountpoints *t, const struct entry *e)
{
	for (size_t i = 0; i < t->n; i++)
		if (t->at[i].ours.point && lies_in(e->point, t->at[i].point) &&
		    strcmp(e->point, t->at[i].point) != 0)
			return true;
	return false;
}

/* Whether the options of an overlay name a path in the mount at `point`. */
static bool has_overlay_layer(const struct mountpoints *t, const char *point)
{
	for (size_t i = 0; i < t->n; i++)
		for (const char *at = t->at[i].layers;
		     at && (at = strstr(at + 1, point));)
			if (strchr("=:", at[-1]) &&
			    strchr("/:,\n", at[strlen(point)]))
				return true;
	return false;
}

static bool has_layer_in(const struct mountpoints *t,
			 const struct mountpoints *mounts)
{
	for (size_t i = 0; i < mounts->n; i++)
		if (mounts->at[i].ours.point &&
		    has_overlay_layer(t, mounts->at[i].point))
			return true;
	return false;
}

/* After pivot_root(2), a table lacks the mounts that its layers are in. */
static int check_overlays(const struct mountpoints *t)
{
	struct mountpoints *own;
	size_t i = 0;
	int rv;

	while (i < t->n && !t->at[i].layers)
		i++;
	if (i == t->n)
		return 0;
	own = mountpoints_read(NULL);
	rv = has_layer_in(t, t) || has_layer_in(t, own) ? -EBUSY : own->error;
	mountpoints_free(own);
	return rv;
}

int mountpoints_each_hold(const char *mountinfo,
			  void (*fn)(void *owner,
				     const struct mount_hold *hold),
			  void *owner)
{
	struct mountpoints *t = mountpoints_read(mountinfo);
	int n = t->error ? t->error : check_overlays(t);

	for (size_t i = 0; n >= 0 && i < t->n; i++) {
		const struct entry *e = &t->at[i];
		struct mount_hold hold = { e->ours.path, NULL, e->ours.device,
					   e->shared };

		if (!e->ours.point)
			continue;
		if (!e->hidden && !is_below_ours(t, e))
			hold.point = e->point;
		fn(owner, &hold);
		n++;
		hold.point = NULL;
		for (const struct entry *on = t->at; on < t->at + t->n; on++) {
			char *path;

			if (on->parent != e->id ||
			    !lies_in(on->point, e->point))
				continue;
			hold.path = path = mem_printf(
				"%s%s", e->ours.path[1] ? e->ours.path : "",
				on->point +
					(e->point[1] ? strlen(e->point) : 0));
			fn(owner, &hold);
			n++;
			free(path);
		}
	}
	mountpoints_free(t);
	return n;
}
