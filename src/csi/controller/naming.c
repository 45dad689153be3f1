/* Implements naming.h. */
#include "csi/controller/naming.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "core/temp_name.h"
#include "runtime/secrets/secret.h"

#define NAME_CHARACTERS                                        \
	"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ" \
	"0123456789-_."

#define MARKER_START "id=%s\ndeleteData=%s\n"

static void volume_hash(char out[VOLUME_HASH_DIGITS + 1], const char *text)
{
	static const uint8_t no_key[SECRET_KEY_LEN];
	uint8_t mac[32];

	secret_mac(no_key, text, strlen(text), mac);
	for (size_t i = 0; i < VOLUME_HASH_DIGITS / 2; i++)
		snprintf(out + 2 * i, 3, "%02x", mac[i]);
}

/* The length of the name's beginning that a directory's name can have. */
static size_t volume_usable_length(const char *name)
{
	return name[0] == '.' ? 0 : strspn(name, NAME_CHARACTERS);
}

int volume_id_make(char id[VOLUME_PATH_SIZE], const char *parent,
		   const char *name, struct err *err)
{
	const size_t parent_len = path_trimmed(parent, strlen(parent));
	size_t keep = volume_usable_length(name), room;
	char hash[VOLUME_HASH_DIGITS + 1] = "";

	if (parent_len > VOLUME_PARENT_MAX)
		return err_set(
			err, -EINVAL,
			"the path has %zu bytes, which leaves no room in "
			"a volume's ID: use one with at most %d",
			parent_len, VOLUME_PARENT_MAX);
	room = VOLUME_ID_MAX - 1 - parent_len;
	if (!keep || name[keep] || keep > room) {
		volume_hash(hash, name);
		if (keep > room - VOLUME_HASH_DIGITS)
			keep = room - VOLUME_HASH_DIGITS;
	}
	snprintf(id, VOLUME_PATH_SIZE, "%.*s/%.*s%s", (int)parent_len, parent,
		 (int)keep, name, hash);
	return 0;
}

bool volume_id_is_valid(const char *id)
{
	const size_t len = strlen(id);
	const char *name;

	if (len > VOLUME_ID_MAX || !path_ok(id, len) || strstr(id, "//"))
		return false;
	name = strrchr(id, '/') + 1;
	return *name && !name[volume_usable_length(name)];
}

void volume_marker_make(char marker[VOLUME_MARKER_SIZE], const char *id,
			bool delete_data, const char *request)
{
	char hash[VOLUME_HASH_DIGITS + 1];

	volume_hash(hash, request);
	snprintf(marker, VOLUME_MARKER_SIZE, MARKER_START "request=%s\n", id,
		 delete_data ? "true" : "false", hash);
}

static bool volume_marker_has(const char *marker, const char *id,
			      const char *delete_data)
{
	char start[VOLUME_MARKER_SIZE];

	snprintf(start, sizeof(start), MARKER_START, id, delete_data);
	return strncmp(marker, start, strlen(start)) == 0;
}

bool volume_marker_read(const char *marker, const char *id, bool *delete_data)
{
	*delete_data = volume_marker_has(marker, id, "true");
	return *delete_data || volume_marker_has(marker, id, "false");
}

void volume_temporary_path(char path[VOLUME_PATH_SIZE], const char *id,
			   const char *marker, uint64_t quota)
{
	char text[VOLUME_MARKER_SIZE + 32], hash[VOLUME_HASH_DIGITS + 1];

	snprintf(text, sizeof(text), "%s%" PRIu64, marker, quota);
	volume_hash(hash, text);
	snprintf(path, VOLUME_PATH_SIZE,
		 "%.*s/" TEMP_NAME_RESERVED_PREFIX "volume-%s",
		 (int)(strrchr(id, '/') - id), id, hash);
}
