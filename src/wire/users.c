/* What a user may be.  The command asks, so that it can say what is wrong, and
 * the tree does, which takes nothing else. */

#include "wire/users.h"

#include <string.h>

#include "wire/messages.h"

#define SEALED_MAX (USER_KEY_MAX + 32)

/* Whether it has from 1 to `max` letters, digits and bytes of `more`. */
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

/* A name of digits would be taken for a uid where owners are named. */
static bool begins_a_name(char c)
{
	return c != '-' && c != '.' && !(c >= '0' && c <= '9');
}

const char *user_fault(const struct user_info *u, uint32_t given)
{
	if (!is_word(&u->name, USER_NAME_MAX, "._-") ||
	    !begins_a_name(u->name.ptr[0]))
		return "a name has up to 64 letters, digits and ._- and "
		       "begins with a letter or _";
	if (((given & USER_GIVEN_UID) && u->uid == UINT32_MAX) ||
	    ((given & USER_GIVEN_GID) && u->gid == UINT32_MAX))
		return "4294967295 is the number of no user or group";
	if ((given & USER_GIVEN_GROUPS) && u->groups.n > USER_GROUPS_MAX)
		return "a user has 32 further groups at most";
	if ((given & USER_GIVEN_RIGHTS) && u->rights > USER_ALL_RIGHTS)
		return "the rights are read, write and admin";
	if (!(given & USER_GIVEN_KEYS))
		return NULL;
	if (!is_word(&u->access_key, USER_KEY_MAX, "._-"))
		return "an access key has up to 128 letters, digits and ._-";
	if (u->sealed.len == 0 || u->sealed.len > SEALED_MAX)
		return "a secret has up to 128 characters";
	return NULL;
}
