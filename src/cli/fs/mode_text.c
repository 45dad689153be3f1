/* Implements mode_text.h. */

#include "cli/fs/mode_text.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

bool mode_text_is_octal(const char *text)
{
	const size_t digits = strspn(text, "01234567");

	return !text[digits] && digits >= 1 && digits <= 4;
}

/* Consumes the letters of *text that are in `letters`, and returns the union of
 * their `bits`. */
static uint32_t mode_take_letters(const char **text, const char *letters,
				  const uint32_t *bits)
{
	const char *found;
	uint32_t all = 0;

	for (; **text && (found = strchr(letters, **text)); ++*text)
		all |= bits[found - letters];
	return all;
}

/* Consumes the permissions after an operator, and returns them for all three
 * classes of users. */
static uint32_t mode_take_permissions(const char **text, uint32_t mode)
{
	static const char classes[] = "ogu";
	const char *copied = **text ? strchr(classes, **text) : NULL;
	const uint32_t search = S_ISDIR(mode) || mode & 0111 ? 0111 : 0;
	const uint32_t bits[] = { 0444, 0222, 0111, search, 06000, 01000 };

	if (!copied)
		return mode_take_letters(text, "rwxXst", bits);
	++*text;
	return (mode >> 3 * (copied - classes) & 7) * 0111;
}

/* Consumes and applies one clause, such as "ug+w-x". */
static bool mode_apply_clause(const char **text, uint32_t umask, uint32_t *mode)
{
	static const uint32_t users[] = { 04700, 02070, 01007, 07777 };
	const uint32_t who = mode_take_letters(text, "ugoa", users);
	/* "=" keeps the set-user-ID and set-group-ID bits of a directory. */
	const uint32_t assigned =
		(who ? who : 07777) & (S_ISDIR(*mode) ? 01777 : 07777);
	const char *start = *text;
	uint32_t bits;
	char sign;

	while (**text && strchr("+-=", **text)) {
		sign = *(*text)++;
		bits = mode_take_permissions(text, *mode) &
		       (who ? who : ~umask);
		if (sign == '=')
			*mode &= ~assigned;
		*mode = sign == '-' ? *mode & ~bits : *mode | bits;
	}
	return *text > start;
}

bool mode_text_apply(const char *text, uint32_t umask, uint32_t *mode)
{
	if (mode_text_is_octal(text)) {
		*mode = (*mode & S_IFMT) | (uint32_t)strtoul(text, NULL, 8);
		return true;
	}
	while (mode_apply_clause(&text, umask, mode))
		if (*text++ != ',')
			return text[-1] == '\0';
	return false;
}
