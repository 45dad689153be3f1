/* Implements place.h. */
#include "ufs/place.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "ufs/driver.h"

/* The options that choose a server, and the variables that stand in. */
static const struct {
	const struct ufs_ops *driver;
	const char *option, *variable;
} choices[] = {
	{ &ufs_gcs, "gs.endpoint", "STORAGE_EMULATOR_HOST" },
	{ &ufs_hdfs, "hdfs.endpoint", NULL },
	{ &ufs_hdfs, "hdfs.conf-dir", "HADOOP_CONF_DIR" },
	{ &ufs_hub, "hf.endpoint", "HF_ENDPOINT" },
};

void ufs_place_add(char **place, const char *text)
{
	char *old = *place;

	if (!text)
		return;
	*place = mem_printf("%s %.*s", old,
			    (int)path_trimmed(text, strlen(text)), text);
	free(old);
}

char *ufs_place(const char *uri, const struct ufs_option *options, unsigned n)
{
	const struct ufs_ops *driver = ufs_driver_for(uri);
	const struct ufs_options o = { options, n,
				       driver ? driver->aliases : NULL, NULL };
	char *place;

	if (driver == &ufs_s3)
		return s3_place(uri, &o);
	place = mem_str("");
	if (driver == &ufs_azure)
		azure_place(&place, uri, &o);
	for (size_t i = 0; i < ARRAY_SIZE(choices); i++)
		if (choices[i].driver == driver)
			ufs_place_add(&place,
				      ufs_option_text(&o, choices[i].option,
						      choices[i].variable));
	for (unsigned i = 0; i < n; i++)
		if (fnmatch("@(dfs.namenode.*-address*|fs.defaultFS)",
			    options[i].key, FNM_EXTMATCH) == 0)
			ufs_place_add(&place, options[i].value);
	return place;
}

char *ufs_canonical_uri(const char *uri, const struct ufs_option *options,
			unsigned n)
{
	char *other, *place, *other_place;
	bool same;

	if (fnmatch("gcs://*", uri, 0) == 0)
		return mem_printf("gs%s", uri + strlen("gcs"));
	if (fnmatch("az://*", uri, 0) != 0)
		return mem_str(uri);
	other = mem_printf("abfs%s", uri + strlen("az"));
	place = ufs_place(uri, options, n);
	other_place = ufs_place(other, options, n);
	same = strcmp(place, other_place) == 0;
	free(other_place);
	free(place);
	if (same)
		return other;
	free(other);
	return mem_str(uri);
}

bool ufs_place_is_implied(const char *uri, const struct ufs_option *options,
			  unsigned n)
{
	char *place = ufs_place(uri, options, n);
	const bool is_implied = ufs_driver_for(uri) == &ufs_s3
					? s3_place_is_implied(uri, place)
					: !*place;

	free(place);
	return is_implied;
}
