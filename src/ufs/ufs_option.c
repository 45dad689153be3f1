/*
 * Looks up mount options by name or alias, and parses their values.
 */
#include "ufs/ufs_option.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#define LOG_MODULE "ufs"
#include "runtime/report/log.h"

/* Returns whether `key` matches `pattern`.  A `*` in the pattern matches
 * `scope`, or any text if `scope` is NULL. */
static bool matches(const char *pattern, const char *key, const char *scope)
{
	const size_t head = strcspn(pattern, "*"), len = strlen(key);
	size_t tail, n;

	if (!pattern[head])
		return strcmp(pattern, key) == 0;
	tail = strlen(pattern + head + 1);
	if (len <= head + tail || strncmp(pattern, key, head) != 0 ||
	    strcmp(pattern + head + 1, key + len - tail) != 0)
		return false;
	if (!scope)
		return true;
	n = strlen(scope);
	return strncmp(key + head, scope, n) == 0 &&
	       (head + n + tail == len || (!tail && key[head + n] == '.'));
}

static const struct ufs_alias *alias_of(const struct ufs_alias *aliases,
					const char *key, const char *scope)
{
	for (; aliases && aliases->name; aliases++)
		if (matches(aliases->name, key, scope))
			return aliases;
	return NULL;
}

bool ufs_option_is_known(const struct ufs_ops *ops, const char *key)
{
	const char *const *name;

	for (name = ops->options; *name; name++)
		if (matches(*name, key, NULL))
			return true;
	return alias_of(ops->aliases, key, NULL) != NULL;
}

/* Returns the acached name of `key`, or NULL if it does not affect this
 * mount. */
static const char *canonical_name(const struct ufs_options *o, const char *key)
{
	const struct ufs_alias *a = alias_of(o->aliases, key, o->scope);

	if (a)
		return a->ours;
	return alias_of(o->aliases, key, NULL) ? NULL : key;
}

static bool is_scoped(const struct ufs_options *o, const char *key)
{
	const struct ufs_alias *a = alias_of(o->aliases, key, o->scope);

	return a && strchr(a->name, '*');
}

const struct ufs_option *ufs_option_find(const struct ufs_options *o,
					 const char *name)
{
	const struct ufs_option *found = NULL;
	const char *canonical;
	unsigned i;

	for (i = 0; i < o->n; i++) {
		canonical = canonical_name(o, o->at[i].key);
		if (!canonical || strcmp(canonical, name) != 0)
			continue;
		if (is_scoped(o, o->at[i].key))
			return &o->at[i];
		if (!found)
			found = &o->at[i];
	}
	return found;
}

int ufs_options_check(const struct ufs_options *o, struct err *err)
{
	const struct ufs_option *given, *used;
	const char *canonical;
	unsigned i;

	for (i = 0; i < o->n; i++) {
		given = &o->at[i];
		canonical = canonical_name(o, given->key);
		used = canonical ? ufs_option_find(o, canonical) : NULL;
		if (!used)
			log_info("mount option has no effect", "option=%s",
				 given->key);
		else if (is_scoped(o, used->key) == is_scoped(o, given->key) &&
			 strcmp(used->value, given->value) != 0)
			return err_set(err, -EINVAL,
				       "%s and %s are the same option but have "
				       "different values; remove one",
				       used->key, given->key);
	}
	return 0;
}

const char *ufs_option_text(const struct ufs_options *o, const char *name,
			    const char *variable)
{
	const struct ufs_option *given = ufs_option_find(o, name);
	const char *value = given ? given->value : NULL;

	if (!given && variable)
		value = getenv(variable);
	return value && value[0] ? value : NULL;
}

int ufs_option_bool(const struct ufs_option *given, bool *out, struct err *err)
{
	if (!given)
		return 0;
	if (strcasecmp(given->value, "true") == 0 ||
	    strcmp(given->value, "1") == 0) {
		*out = true;
	} else if (strcasecmp(given->value, "false") == 0 ||
		   strcmp(given->value, "0") == 0) {
		*out = false;
	} else {
		return err_set(err, -EINVAL, "%s=%s: expected true or false",
			       given->key, given->value);
	}
	return 0;
}

int ufs_option_number(const struct ufs_option *given, unsigned max,
		      const char *unit, unsigned *out, struct err *err)
{
	const char *v = given ? given->value : "";
	unsigned long n;
	char *end;

	if (!given)
		return 0;
	n = v[0] >= '0' && v[0] <= '9' ? strtoul(v, &end, 10) : 0;
	if (n < 1 || n > max || (end[0] && strcmp(end, unit) != 0))
		return err_set(err, -EINVAL,
			       "%s=%s: expected a number from 1%s to %u%s",
			       given->key, v, unit, max, unit);
	*out = (unsigned)n;
	return 0;
}
