/* Implements s3_place() of ufs/place.h. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/place.h"
#include "ufs/s3/s3_config.h"

/* At Amazon, a bucket's name is unique within a partition, and any region's
 * host leads to it. */
static const char *s3_partition(const char *region)
{
	static const char *const others[] = { "cn-",     "us-gov-", "us-isob-",
					      "us-iso-", "eu-iso",  "eusc-" };

	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		if (strncmp(region, others[i], strlen(others[i])) == 0)
			return others[i];
	return "";
}

char *s3_place(const char *uri, const struct ufs_options *o)
{
	const char *root = strstr(uri, "://") + strlen("://");
	char *scheme = mem_strn(uri, strcspn(uri, ":"));
	char *bucket = mem_strn(root, strcspn(root, "/"));
	const struct ufs_options scoped = { o->at, o->n, o->aliases, bucket };
	struct s3_config c;
	struct err err;
	char *place;

	if (s3_config_load(&c, scheme, root, &scoped, &err)) {
		place = mem_str("invalid"); /* Mounting will report it. */
	} else {
		place = c.amazon ? mem_printf("aws %s", s3_partition(c.region))
				 : mem_str(c.host);
		s3_config_close(&c);
	}
	free(bucket);
	free(scheme);
	return place;
}
