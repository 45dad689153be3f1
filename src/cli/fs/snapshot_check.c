/* Implements snapshot_check.h. */

#include "cli/fs/snapshot_check.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/option.h"
#include "cli/text.h"

/* Larger manifests take too long; their blocks are checked at first use. */
enum { CHECKED_ENTRIES_MAX = 500000 };

static int snapshot_check_on_stat(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct snapshot_check *c = arg;

	c->path = mem_strn(r->path.ptr, r->path.len);
	if (!S_ISDIR(r->attr.mode) && r->attr.persistence != PERSISTED)
		return err_set(&c->cli->err, -EINPROGRESS,
			       "%s is not in a storage yet: run `acached fs "
			       "persist` on it",
			       c->path);
	if ((r->attr.uid == 0 || r->attr.uid == geteuid()) &&
	    !(r->attr.mode & (S_IWGRP | S_IWOTH)))
		c->trusted_id = r->attr.id;
	c->mount = mem_strn(r->mount_path.ptr, r->mount_path.len);
	c->size = mem_printf("%" PRIu64, r->attr.length);
	c->version = mem_strn(r->attr.version.ptr, r->attr.version.len);
	return 0;
}

int snapshot_check_open(struct snapshot_check *c, struct cli *cli,
			const char *path, const char *digest, const char *flag)
{
	const struct manifest_info *info;
	const struct manifest_entry *e;
	int rv;

	*c = (struct snapshot_check){ .cli = cli };
	rv = cli_call(cli, client_stat(path, true), snapshot_check_on_stat, c);
	if (!rv)
		rv = manifest_file_open(&c->manifest, cli, path);
	if (rv)
		return rv;
	info = c->manifest.info;
	if (!digest && c->manifest.content.id != c->trusted_id)
		return err_set(&cli->err, -EPERM,
			       "another user owns it or can write it, and its "
			       "modes could expose private files: give "
			       "%s with the digest that `acached fs "
			       "snapshot create` printed",
			       flag);
	if (digest && strcasecmp(digest, info->digest) != 0)
		return err_set(&cli->err, -EBADMSG,
			       "its digest is %s, not %s: check that it is the "
			       "right manifest",
			       info->digest, digest);
	if (option_uri_has_secret(info->uri, strlen(info->uri)))
		return err_set(&cli->err, -EBADMSG,
			       "its URI contains a password or token: create "
			       "the snapshot again");
	c->is_whole = info->files + info->directories + info->links <=
		      CHECKED_ENTRIES_MAX;
	rv = manifest_file_next(&c->manifest, &e);
	if (!rv && e)
		c->root = *e;
	while (!rv && e && c->is_whole)
		rv = manifest_file_next(&c->manifest, &e);
	return rv;
}

void snapshot_check_close(struct snapshot_check *c)
{
	manifest_file_close(&c->manifest);
	free(c->path);
	free(c->mount);
	free(c->size);
	free(c->version);
	*c = (struct snapshot_check){ 0 };
}

schema_str snapshot_bucket_of(const char *uri)
{
	static const char *const schemes[] = { "s3://", "s3a://", "gs://",
					       "gcs://" };

	for (size_t i = 0; i < ARRAY_SIZE(schemes); i++) {
		size_t len = strlen(schemes[i]);

		if (strncmp(uri, schemes[i], len) != 0)
			continue;
		len += strspn(uri + len,
			      "abcdefghijklmnopqrstuvwxyz0123456789.-_");
		if (!uri[len] || uri[len] == '/')
			return (schema_str){ uri, len };
	}
	return text_str("");
}
