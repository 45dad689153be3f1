/* Implements mount_modes.h. */

#include "wire/mount_modes.h"

#include <assert.h>
#include <string.h>

static bool key_is(const schema_str *key, const char *name)
{
	return schema_str_same(key, &(schema_str){ name, strlen(name) });
}

bool mount_modes_has_key(const schema_str *key)
{
	return key_is(key, FILE_MODE_OPTION) || key_is(key, DIR_MODE_OPTION);
}

static bool read_octal(schema_str text, uint32_t most, uint32_t *out)
{
	uint32_t n = 0;

	for (size_t i = 0; i < text.len; i++) {
		if (text.ptr[i] < '0' || text.ptr[i] > '7')
			return false;
		n = 8 * n + (uint32_t)(text.ptr[i] - '0');
		if (n > most)
			return false;
	}
	if (text.len)
		*out = n;
	return text.len > 0;
}

/* Whoever can upload an object must not get a set-ID program by that. */
const char *mount_modes_read(struct mount_modes *m,
			     const struct mount_option *o)
{
	assert(mount_modes_has_key(&o->key));
	if (key_is(&o->key, FILE_MODE_OPTION))
		return read_octal(o->value, 0777, &m->file)
			       ? NULL
			       : "an octal mode up to 777, such as 660";
	return read_octal(o->value, 03777, &m->dir)
		       ? NULL
		       : "an octal mode up to 3777, such as 2770";
}

struct mount_modes mount_modes_of(const schema_mount_option_array *options)
{
	struct mount_modes m = MOUNT_MODES_DEFAULT;

	for (size_t i = 0; i < options->n; i++)
		if (mount_modes_has_key(&options->at[i].key))
			mount_modes_read(&m, &options->at[i]);
	return m;
}
