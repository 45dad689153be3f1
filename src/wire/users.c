/*
 * Validates the fields of a gateway user account.
 *
 * The command-line tool calls this to explain what is wrong, and the namespace
 * calls it to reject invalid records.
 */

#include "wire/users.h"

#include <string.h>

#include "wire/messages.h"

#define SEALED_MAX (USER_KEY_MAX + 32)

/* Returns true if `s` has 1 to `max` characters, all of them letters, digits or
 * characters of `more`. */
static bool is_word(const schema_str *s, size_t max, const char *more)
{
	for (size_t i = 0; i < s->len; i++) {
		const char c = s->ptr[i];

		if (!(c >= 'a' && c <= 'z') && !(c >= 'A' && c <= 'Z') &&
		    !(c >= '0' && c <= '9') && !memchr(more, c, strlen(more)))
			return false;
	}
	return s->len > 0 && s->len <= max;
}

/* A numeric name would be mistaken for a uid wherever an owner is given. */
static bool begins_a_name(char c)
{
	return c != '-' && c != '.' && !(c >= '0' && c <= '9');
}

const char *user_validate(const struct user_info *u, uint32_t given)
{
	if (!is_word(&u->name, USER_NAME_MAX, "._-") ||
	    !begins_a_name(u->name.ptr[0]))
		return "a user name must have 1 to 64 letters, digits or ._- "
		       "and begin with a letter or _";
	if (((given & USER_GIVEN_UID) && u->uid == UINT32_MAX) ||
	    ((given & USER_GIVEN_GID) && u->gid == UINT32_MAX))
		return "4294967295 is not a valid uid or gid";
	if ((given & USER_GIVEN_GROUPS) && u->groups.n > USER_GROUPS_MAX)
		return "a user can have at most 32 supplementary groups";
	if ((given & USER_GIVEN_RIGHTS) && u->rights > USER_ALL_RIGHTS)
		return "the valid rights are read, write and admin";
	if (!(given & USER_GIVEN_KEYS))
		return NULL;
	if (!is_word(&u->access_key, USER_KEY_MAX, "._-"))
		return "an access key must have 1 to 128 letters, digits or "
		       "._-";
	if (u->sealed.len == 0 || u->sealed.len > SEALED_MAX)
		return "a secret must have 1 to 128 characters";
	return NULL;
}
