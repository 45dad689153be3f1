/* Implements mount_roots.h. */
#include "master/state/mount_roots.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "master/metadata/own_options.h"
#include "master/state/mount_turns.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum { PATH_BYTES = 4096 };

struct root_renewal {
	struct mount_turn turn;
	struct term *term;
	uint32_t mount;
	struct journal_req journal;
};

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

/* The last field, with its colon, is a record of the first image alone.  The
 * mounts below the root follow it, after a comma. */
static schema_str mount_root_image_only(schema_str record)
{
	const char *last = memrchr(record.ptr, ':', record.len);
	const char *nested = memchr(record.ptr, ',', record.len);

	if (nested)
		record.len = (size_t)(nested - record.ptr);
	if (last) {
		record.len -= (size_t)(last - record.ptr);
		record.ptr = last;
	}
	return record;
}

schema_str mount_root_kept(const struct term *t, schema_str path,
			   schema_str uri, schema_mount_option_array options)
{
	const schema_str none = { "", 0 };
	struct mount_view v;
	schema_str record;

	if (!mounts_find(tree(t), path, &v))
		return none;
	uri.len = path_trimmed(uri.ptr, uri.len);
	v.uri.len = path_trimmed(v.uri.ptr, v.uri.len);
	if (!schema_str_same(&uri, &v.uri))
		return none;
	record = own_options_root(tree(t), v.id);
	for (size_t i = 0; i < options.n; i++)
		if (own_option_is_root(&options.at[i]))
			return mount_root_image_only(record);
	return record;
}

void *mount_root_attach(const struct term *t, const struct storage *checked,
			struct mount_record *r)
{
	char *found = checked ? storage_root_record(checked) : mem_str("");
	const schema_str record =
		*found ? (schema_str){ found, strlen(found) }
		       : mount_root_kept(t, r->path, r->uri, r->options);
	const size_t array_bytes = (r->options.n + 1) * sizeof(*r->options.at);
	struct mount_option *options =
		mem_alloc(array_bytes + ROOT_PREFIX_BYTES + record.len);
	char *text = (char *)options + array_bytes;
	size_t n = 0;

	if (record.len)
		options[n++] = own_option_for_root(record, text);
	for (size_t i = 0; i < r->options.n; i++)
		if (!own_option_is_root(&r->options.at[i]))
			options[n++] = r->options.at[i];
	r->options = (schema_mount_option_array){ options, n };
	free(found);
	return options;
}

static bool mount_root_is_outdated(const struct term *t, uint32_t mount)
{
	const struct storage *s = map_get(&t->mounts.by_id, mount);
	char *found = s ? storage_root_record(s) : NULL;
	bool is_outdated = false;

	if (found && *found) {
		const schema_str kept = own_options_root(tree(t), mount);

		is_outdated = !schema_str_same(
			&kept, &(schema_str){ found, strlen(found) });
	}
	free(found);
	return is_outdated;
}

static void root_renewal_end(struct root_renewal *x)
{
	mount_turn_over(x->term);
	free(x);
}

static void root_renewal_on_applied(struct journal_req *req,
				    const struct namespace_result *res)
{
	struct root_renewal *x =
		container_of(req, struct root_renewal, journal);

	if (!res->code)
		log_info("storage's root is recorded", "mount=%u", x->mount);
	root_renewal_end(x);
}

static void root_renewal_on_turn(struct mount_turn *turn)
{
	struct root_renewal *x = container_of(turn, struct root_renewal, turn);
	struct journal_record r = { .type = JOURNAL_mount };
	struct term *t = x->term;
	struct mount_option *old;
	char path[PATH_BYTES + 1];
	struct mount_view v;
	void *options;
	size_t n = 0;

	if (namespace_mount(tree(t), x->mount, &v) ||
	    namespace_path(tree(t), v.root, path, sizeof(path)) < 0) {
		root_renewal_end(x);
		return;
	}
	old = mem_array(v.n_options + 1, sizeof(*old));
	for (uint32_t i = 0; i < v.n_options; i++) {
		namespace_mount_option(tree(t), v.id, i, &old[n]);
		n += !own_option_is_root(&old[n]);
	}
	r.mount = (struct mount_record){ .path = { path, strlen(path) },
					 .uri = v.uri,
					 .uid = v.uid,
					 .gid = v.gid,
					 .umask = v.umask,
					 .options = { old, n },
					 .update = true };
	options =
		mount_root_attach(t, map_get(&t->mounts.by_id, v.id), &r.mount);
	journal_submit(t->o.journal, &r, &x->journal, root_renewal_on_applied);
	free(options);
	free(old);
}

void mount_roots_renew(struct term *t)
{
	const struct map_slot *slot;

	if (t->state != TERM_SERVES || !list_empty(&t->mount_turns))
		return;
	for (size_t at = 0; (slot = map_next(&t->mounts.by_id, &at));) {
		struct root_renewal *x;

		if (!mount_root_is_outdated(t, (uint32_t)slot->key))
			continue;
		x = mem_alloc(sizeof(*x));
		x->term = t;
		x->mount = (uint32_t)slot->key;
		mount_turn_wait(t, &x->turn, root_renewal_on_turn);
		return;
	}
}
