/*
 * Saves the pages of listings on disk, for the next `acached run`.
 *
 * A page is the file COMMIT/HASH below hf.listing-dir, where HASH is that of
 * its URL.  The file ends with a checksum.  Nothing is synced, since a page
 * that is missing or damaged is fetched again.  An empty file with the hash of
 * an hf:// URI records that its revision has had this commit.
 */
#include "ufs/hub/hub_saved.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "runtime/system/io.h"
#include "ufs/hub/hub.h"

/* Seeds the checksum.  Change it together with the form of a page. */
enum { PAGE_FORMAT = 1 };

static int saved_open(const char *listing_dir, const char *commit,
		      const char *url, int flags)
{
	char hash[HUB_HASH_SIZE];
	struct text path = { 0 };
	int fd;

	hub_hash(hash, url);
	text_addf(&path, "%s/%s", listing_dir, commit);
	if (flags & O_CREAT)
		mkdir(path.at, 0700);
	text_addf(&path, "/%s", hash);
	fd = open(path.at, flags | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0600);
	text_close(&path);
	return fd;
}

static void saved_read_page(int fd, size_t len, struct text *page)
{
	char *bytes = mem_alloc(len);
	uint64_t sum;

	if (io_read_at(fd, bytes, len, 0) == (ssize_t)len &&
	    io_read_at(fd, &sum, sizeof(sum), (off_t)len) == sizeof(sum) &&
	    sum == crc64nvme(PAGE_FORMAT, bytes, len))
		text_addn(page, bytes, len);
	free(bytes);
}

ssize_t hub_saved_read(struct task *t)
{
	struct hub_op *op = container_of(t, struct hub_op, user.task);
	const int fd = saved_open(op->hub->listing_dir, op->revision.commit,
				  op->http.url.at, O_RDONLY);
	struct stat st;

	if (fd < 0)
		return -errno;
	if (!fstat(fd, &st) && st.st_size > (off_t)sizeof(uint64_t) &&
	    st.st_size < HUB_CACHE_BYTES)
		saved_read_page(fd, (size_t)st.st_size - sizeof(uint64_t),
				&op->cached);
	close(fd);
	return 0;
}

ssize_t hub_saved_write(struct task *t)
{
	const struct hub_op *op = container_of(t, struct hub_op, user.task);
	const struct text *page = &op->cached;
	const uint64_t sum = crc64nvme(PAGE_FORMAT, page->at, page->len);
	const int fd =
		saved_open(op->hub->listing_dir, op->revision.commit,
			   op->http.url.at, O_WRONLY | O_CREAT | O_TRUNC);
	int rv;

	if (fd < 0)
		return -errno;
	rv = io_write(fd, page->at, page->len);
	if (!rv)
		rv = io_write(fd, &sum, sizeof(sum));
	close(fd);
	return rv;
}

void hub_saved_note_resolved(const char *listing_dir, const char *commit,
			     const char *uri)
{
	const int fd = saved_open(listing_dir, commit, uri, O_WRONLY | O_CREAT);

	if (fd >= 0)
		close(fd);
}

bool hub_saved_was_resolved(const char *listing_dir, const char *commit,
			    const char *uri)
{
	const int fd = saved_open(listing_dir, commit, uri, O_RDONLY);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

void hub_saved_prune(const char *listing_dir,
		     bool (*stays)(void *arg, const char *commit), void *arg)
{
	DIR *dir = opendir(listing_dir);
	const struct dirent *e;

	if (!dir)
		return;
	while ((e = readdir(dir))) {
		char *path = mem_printf("%s/%s", listing_dir, e->d_name);

		if (hub_is_commit(e->d_name) && !stays(arg, e->d_name))
			io_remove_folder(path);
		free(path);
	}
	closedir(dir);
}
