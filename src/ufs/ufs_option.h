/*
 * Looks up and parses the options of a mount.
 *
 * An option is found by its acached name even if the user gave an alias, such
 * as the name that Alluxio or Hadoop uses.  Returned strings are not copies.
 */
#pragma once

#include "ufs/ufs.h"

struct ufs_options {
	const struct ufs_option *at;
	unsigned n;
	const struct ufs_alias *aliases; /* the driver's; may be NULL */
	/*
	 * The account or bucket of the mount.  An alias with a `*` applies only
	 * if the `*` matches this name, optionally followed by a domain.  It
	 * then takes precedence over options without a `*`.  If NULL, all
	 * aliases apply.
	 */
	const char *scope;
};

/* Returns whether the driver accepts `key`.  Its own option names may contain a
 * `*` too. */
bool ufs_option_is_known(const struct ufs_ops *ops, const char *key);

/* Fails if an option is given twice with different values.  Logs options that
 * have no effect. */
int ufs_options_check(const struct ufs_options *o, struct err *err) MUST_CHECK;

/* Returns the option called `name` or one of its aliases, or NULL. */
const struct ufs_option *ufs_option_find(const struct ufs_options *o,
					 const char *name);
/* Returns the option's value.  If the option is not given, returns the
 * environment variable `variable`, which may be NULL.  An unset or empty value
 * gives NULL. */
const char *ufs_option_text(const struct ufs_options *o, const char *name,
			    const char *variable);

/*
 * These parsers leave *out unchanged if `given` is NULL.  For an invalid value
 * they return -EINVAL with a message that names the option.
 */

/* Accepts true, false, 1 or 0. */
int ufs_option_bool(const struct ufs_option *given, bool *out,
		    struct err *err) MUST_CHECK;
/* Accepts 1 to `max`, optionally followed by `unit` (such as "s"). */
int ufs_option_number(const struct ufs_option *given, unsigned max,
		      const char *unit, unsigned *out,
		      struct err *err) MUST_CHECK;
