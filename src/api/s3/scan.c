/*
 * Lists S3 multipart uploads and their parts by querying the master; scan.h
 * describes where they are stored.
 */
#include "api/s3/scan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

static void scan_add_directory(struct s3_scan *scan, char *path)
{
	scan->directories = mem_resize(scan->directories,
				       scan->n_directories + 1, sizeof(path));
	scan->directories[scan->n_directories++] = path;
}

static const char *scan_directory(const struct s3_scan *scan)
{
	return scan->directories[scan->n_directories - 1];
}

static void scan_add(struct s3_scan *scan, const struct dirent *e)
{
	const char *directory = scan_directory(scan);
	struct s3_scanned *s = &scan->found[scan->n_found++];

	s->path = mem_printf("%s/%.*s", directory[1] ? directory : "",
			     (int)e->name.len, (const char *)e->name.ptr);
	s->name = strrchr(s->path, '/') + 1;
	s->attr = e->attr;
	s->attr.version = s->attr.target = (schema_bytes){ 0 };
}

static void on_page(struct cluster_call *call, int code, const void *reply);

static void scan_list(struct s3_scan *scan, const char *after)
{
	scan->call = (struct cluster_call){ 0 };
	client_run(scan->api->client, &scan->call,
		   client_list(&(struct client_list){
			   .path = scan_directory(scan),
			   /* Any nonzero value; after_name is used. */
			   .after = 1,
			   .after_name = after,
			   .entries = CLIENT_ENTRIES_KNOWN,
		   }),
		   on_page);
}

/* Returns whether the next page may have more matching entries. */
static bool scan_take_page(struct s3_scan *scan, const struct list_reply *r)
{
	const size_t len = strlen(scan->prefix);
	const struct dirent *e;
	size_t i;

	scan->found = mem_resize(scan->found, scan->n_found + r->entries.n + 1,
				 sizeof(*scan->found));
	for (i = 0; i < r->entries.n; i++) {
		e = &r->entries.at[i];
		if (e->name.len < len ||
		    memcmp(e->name.ptr, scan->prefix, len) != 0)
			return false;
		scan_add(scan, e);
	}
	return r->more && r->entries.n > 0;
}

static void on_page(struct cluster_call *call, int code, const void *reply)
{
	struct s3_scan *scan = container_of(call, struct s3_scan, call);

	if (!code && scan_take_page(scan, reply)) {
		scan_list(scan, scan->found[scan->n_found - 1].name);
		return;
	}
	if (code == -ENOENT || code == -ESTALE)
		code = 0;
	free(scan->directories[--scan->n_directories]);
	if (code || scan->n_directories == 0)
		scan->done(scan->owner, code);
	else
		scan_list(scan, scan->prefix);
}

static void on_mounts(struct cluster_call *call, int code, const void *reply)
{
	struct s3_scan *scan = container_of(call, struct s3_scan, call);
	const struct mounts_reply *r = reply;
	const struct mount_info *m;
	size_t i;

	if (code) {
		scan->done(scan->owner, code);
		return;
	}
	scan_add_directory(scan, mem_str("/"));
	for (i = 0; i < r->mounts.n; i++) {
		m = &r->mounts.at[i];
		if (m->path.len > 1)
			scan_add_directory(scan,
					   mem_strn(m->path.ptr, m->path.len));
	}
	scan_list(scan, scan->prefix);
}

void s3_scan_uploads(struct s3_scan *scan)
{
	scan->prefix = S3_UPLOAD_PREFIX;
	scan->call = (struct cluster_call){ 0 };
	client_run(scan->api->client, &scan->call, client_mounts(), on_mounts);
}

void s3_scan_parts(struct s3_scan *scan, const char *directory)
{
	scan->prefix = "";
	scan_add_directory(scan, mem_str(directory));
	scan_list(scan, "0"); /* "0" sorts after the temporary names */
}

void s3_scan_close(struct s3_scan *scan)
{
	while (scan->n_found > 0)
		free(scan->found[--scan->n_found].path);
	while (scan->n_directories > 0)
		free(scan->directories[--scan->n_directories]);
	free(scan->found);
	free(scan->directories);
	scan->found = NULL;
	scan->directories = NULL;
}
