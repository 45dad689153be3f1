#include "cli/fs/manifest_file.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { CACHE_BYTES = 32 << 20 };

static int on_bytes(void *arg, const void *buf, size_t n)
{
	char **end = arg;

	*end = mempcpy(*end, buf, n);
	return 0;
}

/* Handles the result of a call to the reader.  Returns MANIFEST_NEED if that
 * call should be repeated. */
static int manifest_file_serve(struct manifest_file *f, int rv,
			       const struct manifest_range *need)
{
	struct err *err = &f->content.cli->err;

	if (rv == MANIFEST_NEED) {
		char *bytes = mem_alloc(need->len), *end = bytes;
		const int failed =
			content_read(&f->content, need->offset,
				     need->offset + need->len, on_bytes, &end);

		if (!failed)
			rv = manifest_supply(f->reader, need, bytes, need->len,
					     err);
		free(bytes);
		if (failed)
			return failed; /* its message has the path */
		if (!rv)
			return MANIFEST_NEED;
	}
	return rv ? err_wrap(err, rv, "%s", f->content.path) : 0;
}

int manifest_file_next(struct manifest_file *f,
		       const struct manifest_entry **entry)
{
	struct manifest_range need;
	int rv;

	do {
		rv = manifest_next(f->reader, entry, &need,
				   &f->content.cli->err);
		rv = manifest_file_serve(f, rv, &need);
	} while (rv == MANIFEST_NEED);
	return rv;
}

int manifest_file_open(struct manifest_file *f, struct cli *cli,
		       const char *path)
{
	const struct manifest_entry *root;
	struct manifest_range need;
	int rv;

	*f = (struct manifest_file){ 0 };
	rv = content_open(&f->content, cli, path);
	/* Another cluster may have just created it. */
	if (rv == -ENOENT &&
	    !cli_call(cli, client_stat(path, true), NULL, NULL))
		rv = content_open(&f->content, cli, path);
	if (rv)
		return strstr(cli->err.msg, path)
			       ? rv
			       : err_wrap(&cli->err, rv, "%s", path);
	f->reader = manifest_new(f->content.length, CACHE_BYTES);
	do {
		rv = manifest_find(f->reader, "", &root, &need, &cli->err);
		rv = manifest_file_serve(f, rv, &need);
	} while (rv == MANIFEST_NEED);
	return rv ? rv : manifest_open(f->reader, &f->info, &need, &cli->err);
}

void manifest_file_close(struct manifest_file *f)
{
	manifest_free(f->reader);
	f->reader = NULL;
	f->info = NULL;
}
