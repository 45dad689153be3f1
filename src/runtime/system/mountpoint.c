#include "runtime/system/mountpoint.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/map.h"
#include "base/mem.h"
#include "runtime/system/mountinfo.h"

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
	bool hidden;              /* set only for ours */
	bool shared;
	struct mountpoint ours;
	const struct entry
		*same_checksum; /* the previous one; see entry_index */
};

struct mountpoints {
	struct entry *at;
	size_t n;
	FILE *file; /* what it was read from; NULL: it could not be opened */
	int error;  /* of opening or reading it, as -errno */
};

/* The root is the directory that a bind mount shows. */
static void take_details(struct mountpoint *m,
			 const struct mountinfo_entry *from)
{
	const char *owner = strstr(from->fs_options, ",user_id=");
	char *path;

	m->point = mem_str(from->point);
	m->owner = owner ? (uid_t)strtoul(strchr(owner, '=') + 1, NULL, 10) : 0;
	m->async_close = mountinfo_has_option(from->fs_options,
					      MOUNTPOINT_MAX_READ_ASYNC_CLOSE);
	m->device = from->device;
	m->read_only = from->read_only || from->fs_read_only;
	if (strcmp(from->root, "/") == 0)
		return;
	path = mem_printf("%s%s", m->path[1] ? m->path : "", from->root);
	free(m->path);
	m->path = path;
}

static void add_entry(struct mountpoints *t, const struct mountinfo_entry *m)
{
	struct entry *e = &t->at[t->n++];

	*e = (struct entry){ .point = mem_str(m->point),
			     .id = m->id,
			     .parent = m->parent,
			     .shared = m->shared };
	if (strcmp(m->type, "overlay") == 0)
		e->layers = mem_str(m->fs_options);
	if (strcmp(m->type, MOUNTPOINT_TYPE) == 0 &&
	    mountpoint_parse_source(m->source, &e->ours, NULL) == 0)
		take_details(&e->ours, m);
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

	for (e = t->at; e < t->at + t->n; e++) {
		map_put(&index.by_id, e->id, e);
		e->same_checksum =
			map_put(&index.by_point,
				crc32c(0, e->point, strlen(e->point)), e);
	}
	for (e = t->at; e < t->at + t->n; e++)
		e->hidden = e->ours.point && is_covered(&index, e);
	map_close(&index.by_id);
	map_close(&index.by_point);
}

struct mountpoints *mountpoints_read(const char *mountinfo)
{
	struct mountpoints *t = mem_alloc(sizeof(*t));
	struct mountinfo all = { 0 };

	t->file = fopen(mountinfo ? mountinfo : MOUNTINFO_OWN, "re");
	t->error = t->file ? mountinfo_read_stream(&all, t->file) : -errno;
	t->at = mem_array(all.n + 1, sizeof(*t->at));
	mountinfo_each (m, &all)
		add_entry(t, m);
	mountinfo_close(&all);
	mountpoints_mark_hidden(t);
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
			    strchr("/:,", at[strlen(point)]))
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
