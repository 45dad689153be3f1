/*
 * Converts between binary POSIX ACLs and Hadoop's text syntax, and applies ACL
 * edits by the rules of HDFS.
 */
#include "show/acl_spec.h"

#include <endian.h>
#include <errno.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define NAMED (ACL_USER | ACL_GROUP)

enum {
	ENTRY_BYTES = sizeof(struct posix_acl_xattr_entry),
	ENTRIES_MAX = (ACL_BYTES_MAX - ACL_HEAD_BYTES) / ENTRY_BYTES,
};

struct acl_spec_entry {
	unsigned tag, permissions;
	uint32_t id;
};

/* An unsorted ACL that is being edited. */
struct acl_entries {
	size_t n;
	struct acl_spec_entry at[2 * ENTRIES_MAX + 4];
};

/* ---- lists ---- */

static void decode(struct acl_entries *e, const struct acl_list *list)
{
	struct posix_acl_xattr_entry x;

	e->n = 0;
	for (size_t at = ACL_HEAD_BYTES; at < list->len; at += ENTRY_BYTES) {
		memcpy(&x, list->bytes + at, sizeof(x));
		e->at[e->n++] = (struct acl_spec_entry){ le16toh(x.e_tag),
							 le16toh(x.e_perm),
							 le32toh(x.e_id) };
	}
}

static int by_tag_and_id(const void *one, const void *other)
{
	const struct acl_spec_entry *a = one, *b = other;

	if (a->tag != b->tag)
		return a->tag < b->tag ? -1 : 1;
	return a->id < b->id ? -1 : a->id > b->id;
}

static void encode(struct acl_list *list, struct acl_spec_entry *at, size_t n)
{
	qsort(at, n, sizeof(*at), by_tag_and_id);
	memcpy(list->bytes, "\2\0\0", ACL_HEAD_BYTES);
	list->len = n ? ACL_HEAD_BYTES : 0;
	for (const struct acl_spec_entry *e = at; e < at + n; e++) {
		const struct posix_acl_xattr_entry x = {
			htole16((uint16_t)e->tag),
			htole16((uint16_t)e->permissions),
			htole32(e->tag & NAMED ? e->id : UINT32_MAX),
		};

		memcpy(list->bytes + list->len, &x, sizeof(x));
		list->len += sizeof(x);
	}
}

static struct acl_spec_entry *entry_find(struct acl_entries *e, unsigned tag,
					 uint32_t id)
{
	for (struct acl_spec_entry *x = e->at; x < e->at + e->n; x++)
		if (x->tag == tag && (!(tag & NAMED) || x->id == id))
			return x;
	return NULL;
}

static void entry_put(struct acl_entries *e, struct acl_spec_entry entry)
{
	struct acl_spec_entry *existing = entry_find(e, entry.tag, entry.id);

	*(existing ? existing : &e->at[e->n++]) = entry;
}

void acl_spec_of_mode(struct acl_list *list, uint32_t mode)
{
	struct acl_spec_entry three[] = { { ACL_USER_OBJ, mode >> 6 & 7, 0 },
					  { ACL_GROUP_OBJ, mode >> 3 & 7, 0 },
					  { ACL_OTHER, mode & 7, 0 } };

	encode(list, three, ARRAY_SIZE(three));
}

/* ---- text ---- */

/* `tag` is that of an entry without a name. */
static const struct acl_entry_kind {
	const char *word;
	unsigned tag, named;
} kinds[] = {
	{ "user", ACL_USER_OBJ, ACL_USER },
	{ "group", ACL_GROUP_OBJ, ACL_GROUP },
	{ "mask", ACL_MASK, 0 },
	{ "other", ACL_OTHER, 0 },
};

bool acl_spec_permissions(const char *text, unsigned *bits)
{
	*bits = 0;
	for (unsigned i = 0; i < 3; i++)
		if (text[i] == "rwx"[i])
			*bits |= 4U >> i;
		else if (text[i] != '-')
			return false;
	return text[3] == '\0';
}

struct named_acl_entry {
	struct acl_spec_entry entry;
	char *name;
};

static int by_tag_and_name(const void *one, const void *other)
{
	const struct named_acl_entry *a = one, *b = other;

	if (a->entry.tag != b->entry.tag)
		return a->entry.tag < b->entry.tag ? -1 : 1;
	return strcmp(a->name, b->name);
}

static void show_list(const struct acl_list *list, const char *prefix,
		      unsigned tags, const struct acl_names *names,
		      struct text *out)
{
	struct acl_entries *e = mem_alloc(sizeof(*e));
	struct named_acl_entry *shown;
	const struct acl_entry_kind *k;

	decode(e, list);
	shown = mem_array(e->n + 1, sizeof(*shown));
	for (size_t i = 0; i < e->n; i++) {
		const struct acl_spec_entry *x = &e->at[i];

		shown[i].entry = *x;
		shown[i].name = mem_str(
			x->tag & NAMED
				? names->name_of(names->arg,
						 x->tag == ACL_GROUP, x->id)
				: "");
	}
	qsort(shown, e->n, sizeof(*shown), by_tag_and_name);
	for (const struct named_acl_entry *s = shown; s < shown + e->n; s++) {
		const unsigned p = s->entry.permissions;

		for (k = kinds; !((k->tag | k->named) & s->entry.tag); k++)
			;
		if (s->entry.tag & tags) {
			text_addf(out, "%s%s:%s:%c%c%c", prefix, k->word,
				  s->name, p & 4 ? 'r' : '-', p & 2 ? 'w' : '-',
				  p & 1 ? 'x' : '-');
			text_addn(out, "", 1);
		}
		free(s->name);
	}
	free(shown);
	free(e);
}

void acl_spec_show(const struct acl_list lists[SCOPES],
		   const struct acl_names *names, struct text *out)
{
	if (acl_is_extended(lists[SCOPE_ACCESS].len))
		show_list(&lists[SCOPE_ACCESS], "", NAMED | ACL_GROUP_OBJ,
			  names, out);
	show_list(&lists[SCOPE_DEFAULT], "default:", ~0U, names, out);
}

/* ---- editing ---- */

struct acl_editor {
	enum acl_edit edit;
	const struct acl_names *names;
	struct err *err;
	struct acl_entries spec[SCOPES], now[SCOPES];
};

static int parse_entry(struct acl_editor *e, char *text)
{
	const char *word = strsep(&text, ":"), *name;
	const bool is_default = text && strcmp(word, "default") == 0;
	struct acl_entries *spec = &e->spec[is_default];
	const struct acl_entry_kind *k = kinds;
	struct acl_spec_entry x = { 0 };

	if (is_default)
		word = strsep(&text, ":");
	name = text ? strsep(&text, ":") : "";
	while (k < kinds + ARRAY_SIZE(kinds) && strcmp(k->word, word) != 0)
		k++;
	if (k == kinds + ARRAY_SIZE(kinds) ||
	    (text && text[0] ? !acl_spec_permissions(text, &x.permissions)
			     : e->edit != EDIT_REMOVE))
		return err_set(e->err, -EINVAL,
			       "Invalid <aclSpec> : an entry is "
			       "[default:]user|group|mask|other:[NAME]:rwx");
	x.tag = name[0] ? k->named : k->tag;
	if (!x.tag)
		return err_set(e->err, -EDOM,
			       "Invalid ACL: this entry type must not have a "
			       "name: %s%s:%s:%s.",
			       is_default ? "default:" : "", word, name,
			       text ? text : "");
	if (name[0] &&
	    !e->names->id_of(e->names->arg, x.tag == ACL_GROUP, name, &x.id))
		return err_set(e->err, -EDOM,
			       "Invalid ACL: there is no %s %s; use a numeric "
			       "ID instead.",
			       word, name);
	if (e->edit != EDIT_REMOVE && entry_find(spec, x.tag, x.id))
		return err_set(e->err, -EDOM,
			       "Invalid ACL: multiple entries with same scope, "
			       "type and name.");
	if (spec->n == ENTRIES_MAX)
		return err_set(e->err, -EDOM,
			       "Invalid ACL: ACL has more than %d entries.",
			       ENTRIES_MAX);
	spec->at[spec->n++] = x;
	return 0;
}

static int parse_spec(struct acl_editor *e, const char *spec)
{
	char *copy = mem_str(spec), *rest = copy, *text;
	int code = 0;

	while (!code && (text = strsep(&rest, ",")))
		if (text[0])
			code = parse_entry(e, text);
	free(copy);
	return code;
}

/* Returns whether the ACL of this scope changed. */
static bool apply_spec(struct acl_editor *e, enum acl_scope scope)
{
	const struct acl_entries *spec = &e->spec[scope];
	struct acl_entries *now = &e->now[scope];
	struct acl_spec_entry *existing;
	bool changed = false;

	if (e->edit == EDIT_SET && spec->n > 0)
		now->n = 0;
	for (const struct acl_spec_entry *x = spec->at; x < spec->at + spec->n;
	     x++) {
		existing = entry_find(now, x->tag, x->id);
		if (e->edit != EDIT_REMOVE)
			entry_put(now, *x);
		else if (existing)
			*existing = now->at[--now->n];
		changed |= e->edit != EDIT_REMOVE || existing;
	}
	return changed;
}

/* Adds the missing required entries and the mask after an edit.  Fails if the
 * ACL cannot be made valid. */
static int complete_list(struct acl_editor *e, enum acl_scope scope)
{
	static const unsigned needed[] = { ACL_USER_OBJ, ACL_GROUP_OBJ,
					   ACL_OTHER };
	const bool spec_has_mask = entry_find(&e->spec[scope], ACL_MASK, 0);
	struct acl_entries *now = &e->now[scope];
	struct acl_spec_entry mask = { .tag = ACL_MASK };
	const struct acl_spec_entry *x;
	bool named = false;

	if (scope == SCOPE_DEFAULT && now->n == 0)
		return 0;
	for (size_t i = 0; i < ARRAY_SIZE(needed); i++) {
		if (entry_find(now, needed[i], 0))
			continue;
		x = entry_find(&e->now[SCOPE_ACCESS], needed[i], 0);
		if (!x)
			return err_set(e->err, -EDOM,
				       "Invalid ACL: the user, group and other "
				       "entries are required.");
		entry_put(now, *x);
	}
	for (x = now->at; x < now->at + now->n; x++) {
		named |= (x->tag & NAMED) != 0;
		if (x->tag & (NAMED | ACL_GROUP_OBJ))
			mask.permissions |= x->permissions;
	}
	if (spec_has_mask && e->edit == EDIT_REMOVE && named)
		return err_set(e->err, -EDOM,
			       "Invalid ACL: mask is required and cannot be "
			       "deleted.");
	if (!spec_has_mask && (named || entry_find(now, ACL_MASK, 0)))
		entry_put(now, mask);
	if (now->n > ENTRIES_MAX)
		return err_set(e->err, -EDOM,
			       "Invalid ACL: ACL has more than %d entries.",
			       ENTRIES_MAX);
	return 0;
}

static void keep_only_the_mode(struct acl_entries *e)
{
	for (size_t i = e->n; i-- > 0;)
		if (e->at[i].tag & (NAMED | ACL_MASK))
			e->at[i] = e->at[--e->n];
}

int acl_spec_edit(struct acl_list lists[SCOPES], enum acl_edit edit,
		  const char *spec, const struct acl_names *names,
		  struct err *err)
{
	struct acl_editor *e = mem_alloc(sizeof(*e));
	enum acl_scope s;
	int code;

	e->edit = edit;
	e->names = names;
	e->err = err;
	code = spec ? parse_spec(e, spec) : 0;
	for (s = 0; s < SCOPES && !code; s++) {
		decode(&e->now[s], &lists[s]);
		if (apply_spec(e, s))
			code = complete_list(e, s);
	}
	if (edit == EDIT_REMOVE_ALL)
		keep_only_the_mode(&e->now[SCOPE_ACCESS]);
	if (edit == EDIT_REMOVE_ALL || edit == EDIT_REMOVE_DEFAULT)
		e->now[SCOPE_DEFAULT].n = 0;
	for (s = 0; s < SCOPES && !code; s++)
		encode(&lists[s], e->now[s].at, e->now[s].n);
	free(e);
	return code;
}
