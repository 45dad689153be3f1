/* Implements pool_key.h. */

#include "store/pool/pool_key.h"

#include <endian.h>
#include <inttypes.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "store/pool/pool_objects.h"

enum { NAME_DIGITS = 30, SUBDIR_SHIFT = 56 };

/* The hash is cryptographic, because other people choose the names and versions
 * in a bucket. */
struct pool_key pool_key_make(const char *name, const void *version,
			      size_t version_len, uint64_t size)
{
	const size_t name_size = strlen(name) + 1;
	const size_t len = sizeof(size) + name_size + version_len;
	uint64_t hash[SHA256_DIGEST_LENGTH / sizeof(uint64_t)] = { 0 };
	uint8_t of_name[SHA256_DIGEST_LENGTH];
	uint8_t *text = mem_alloc(len);

	size = htobe64(size);
	memcpy(text, &size, sizeof(size));
	memcpy(text + sizeof(size), name, name_size);
	if (version_len)
		memcpy(text + sizeof(size) + name_size, version, version_len);
	if (SHA256(text, len, (uint8_t *)hash) &&
	    SHA256(text + sizeof(size), name_size, of_name))
		memcpy(hash, of_name, (64 - POOL_OBJECT_SHIFT) / 8);
	else
		memset(hash, 0, sizeof(hash));
	free(text);
	return (struct pool_key){ be64toh(hash[0]), be64toh(hash[1]) };
}

void pool_key_path(struct pool_key key, const char *suffix,
		   char path[POOL_PATH])
{
	snprintf(path, POOL_PATH, "%02x/%014" PRIx64 "%016" PRIx64 "%s",
		 (unsigned)(key.high >> SUBDIR_SHIFT),
		 key.high & ((UINT64_C(1) << SUBDIR_SHIFT) - 1), key.low,
		 suffix);
}

const char *pool_key_parse(unsigned subdir, const char *name,
			   struct pool_key *key)
{
	if (strspn(name, "0123456789abcdef") != NAME_DIGITS)
		return NULL;
	*key = (struct pool_key){ .low = subdir };
	for (const char *c = name; c < name + NAME_DIGITS; c++) {
		key->high = key->high << 4 | key->low >> 60;
		key->low = key->low << 4 |
			   (unsigned)(*c <= '9' ? *c - '0' : *c - 'a' + 10);
	}
	return name + NAME_DIGITS;
}
