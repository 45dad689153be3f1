/*
 * nfs_fs URL MOUNTPOINT: mounts an NFS export read-only using libnfs and FUSE,
 * for test machines whose kernel has no NFS client.  Like the kernel's client,
 * it caches attributes for a minute, and pages until the next open.
 */

#define FUSE_USE_VERSION 31

#include <fcntl.h>
#include <fuse.h>
#include <stdio.h>
#include <sys/time.h>

#include <nfsc/libnfs.h>

#include "base/defs.h"

static struct nfs_context *nfs;

static struct nfsfh *handle_of(const struct fuse_file_info *fi)
{
	return (struct nfsfh *)(uintptr_t)fi->fh;
}

static void *on_init(struct fuse_conn_info *, struct fuse_config *config)
{
	config->use_ino = 1;
	config->attr_timeout = config->entry_timeout = 60;
	return NULL;
}

static int on_getattr(const char *path, struct stat *sb,
		      struct fuse_file_info *)
{
	struct nfs_stat_64 st;
	int rv = nfs_lstat64(nfs, path, &st);

	if (rv)
		return rv;
	*sb = (struct stat){
		.st_ino = st.nfs_ino,
		.st_mode = (mode_t)st.nfs_mode,
		.st_nlink = (nlink_t)st.nfs_nlink,
		.st_size = (off_t)st.nfs_size,
		.st_mtim = { (time_t)st.nfs_mtime, (long)st.nfs_mtime_nsec },
		.st_ctim = { (time_t)st.nfs_ctime, (long)st.nfs_ctime_nsec },
	};
	return 0;
}

static int on_readdir(const char *path, void *buf, fuse_fill_dir_t fill, off_t,
		      struct fuse_file_info *, enum fuse_readdir_flags)
{
	struct nfsdirent *entry;
	struct nfsdir *dir;
	int rv = nfs_opendir(nfs, path, &dir);

	if (rv)
		return rv;
	while ((entry = nfs_readdir(nfs, dir)))
		fill(buf, entry->name, &(struct stat){ .st_ino = entry->inode },
		     0, 0);
	nfs_closedir(nfs, dir);
	return 0;
}

static int on_open(const char *path, struct fuse_file_info *fi)
{
	struct nfsfh *handle = NULL;
	int rv = nfs_open(nfs, path, O_RDONLY, &handle);

	fi->fh = (uintptr_t)handle;
	return rv;
}

static int on_read(const char *, char *buf, size_t len, off_t offset,
		   struct fuse_file_info *fi)
{
	return nfs_pread(nfs, handle_of(fi), (uint64_t)offset, len, buf);
}

static int on_release(const char *, struct fuse_file_info *fi)
{
	return nfs_close(nfs, handle_of(fi));
}

int main(int argc, char **argv)
{
	static const struct fuse_operations ops = {
		.init = on_init,
		.getattr = on_getattr,
		.readdir = on_readdir,
		.open = on_open,
		.read = on_read,
		.release = on_release,
	};
	char foreground[] = "-f", one_thread[] = "-s", read_only[] = "-oro";
	char *words[] = { argv[0],   foreground,     one_thread,
			  read_only, argv[argc - 1], NULL };
	struct nfs_url *url;

	if (argc != 3) {
		fputs("usage: nfs_fs URL MOUNTPOINT\n", stderr);
		return 2;
	}
	nfs = nfs_init_context();
	nfs_set_dircache(nfs, 0);
	url = nfs_parse_url_dir(nfs, argv[1]);
	if (!url || nfs_mount(nfs, url->server, url->path)) {
		fprintf(stderr, "nfs_fs: %s\n", nfs_get_error(nfs));
		return 1;
	}
	nfs_destroy_url(url);
	return fuse_main(5, words, &ops, NULL);
}
