/*
 * Reads all files of a directory with libacached, in batches of 64.
 *
 *	cc -o read_files read_files.c $(pkg-config --cflags --libs acached)
 *	./read_files /images
 */
#include <acached/acached.h>
#include <stdio.h>

static struct acached *cluster;
static struct acached_item items[64];
static char paths[64][4096];
static unsigned long files, bytes;

static void read_batch(int n)
{
	if (acached_read_many(cluster, items, sizeof(items[0]), n))
		fprintf(stderr, "%s\n", acached_error());
	for (; n > 0; n--) {
		files += !items[n - 1].error;
		bytes += items[n - 1].error ? 0 : items[n - 1].length;
		acached_free(items[n - 1].buf); /* the file's contents */
	}
}

int main(int argc, char **argv)
{
	struct acached_list *list;
	const char *name;
	int n = 0;

	acached_connect(NULL, 0, &cluster);
	if (argc != 2 || acached_list(cluster, argv[1], &list))
		return fprintf(stderr, "%s\n", acached_error()), 1;
	while (acached_list_next(list, &name, NULL, 0) > 0) {
		snprintf(paths[n], sizeof(paths[n]), "%s/%s", argv[1], name);
		items[n] = (struct acached_item){ .path = paths[n] };
		if (++n == 64) {
			read_batch(n);
			n = 0;
		}
	}
	read_batch(n);
	printf("%lu files, %lu bytes\n", files, bytes);
	return 0;
}
