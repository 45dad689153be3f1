/*
 * gated_fs MOUNTPOINT: a read-only file system that counts its calls, and holds
 * them on demand.  Standard input is a file with a struct gate for each kind.
 *
 * The directories 0 to 15 each have the files 0 to 199.  File F of directory D
 * contains the two bytes D and F.  The kernel caches names, and nothing else.
 */
#define FUSE_USE_VERSION 31

#include <errno.h>
#include <fuse_lowlevel.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/defs.h"
#include "base/mem.h"
#include "runtime/threads/lock.h"

enum { DIRS = 16, FILES = 200, DELAY_US = 500, POLL_US = 20000 };
enum kind { STAT, READ, KINDS };

static struct gate {
	_Atomic uint32_t calls, running, most;
	_Atomic uint32_t passes; /* Calls beyond this number are held. */
} *gates;

struct call {
	fuse_req_t req;
	fuse_ino_t ino;
	enum kind kind;
	uint32_t number;
};

/* An inode's number is its parent's, followed by its name as one byte. */
static unsigned children_of(fuse_ino_t ino)
{
	return ino >> 16 ? 0 : ino >> 8 ? FILES : DIRS;
}

static struct stat stat_of(fuse_ino_t ino)
{
	return (struct stat){
		.st_ino = ino,
		.st_mode = children_of(ino) ? S_IFDIR | 0755 : S_IFREG | 0644,
		.st_nlink = 1,
		.st_size = 2,
		.st_mtim = { 1, 1 },
		.st_ctim = { 1, 1 },
	};
}

static void *call_run(void *arg)
{
	struct call *c = arg;
	const char bytes[] = { (char)(c->ino >> 8), (char)c->ino };
	const struct stat sb = stat_of(c->ino);

	usleep(DELAY_US);
	while (c->number > gates[c->kind].passes)
		usleep(POLL_US);
	gates[c->kind].running--;
	if (c->kind == STAT)
		fuse_reply_attr(c->req, &sb, 0);
	else
		fuse_reply_buf(c->req, bytes, sizeof(bytes));
	free(c);
	return NULL;
}

static void call_start(fuse_req_t req, fuse_ino_t ino, enum kind kind)
{
	struct call *c = mem_alloc(sizeof(*c));
	const uint32_t running = ++gates[kind].running;
	pthread_t thread;

	if (running > gates[kind].most)
		gates[kind].most = running;
	*c = (struct call){ req, ino, kind, ++gates[kind].calls };
	lock_must(pthread_create(&thread, NULL, call_run, c));
	lock_must(pthread_detach(thread));
}

static void on_lookup(fuse_req_t req, fuse_ino_t dir, const char *name)
{
	char *end;
	const unsigned long i = strtoul(name, &end, 10);
	const struct fuse_entry_param e = { .ino = dir << 8 | i,
					    .attr = stat_of(dir << 8 | i),
					    .entry_timeout = 600 };

	if (*end || i >= children_of(dir))
		fuse_reply_err(req, ENOENT);
	else
		fuse_reply_entry(req, &e);
}

static void on_getattr(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *)
{
	const struct stat sb = stat_of(ino);

	if (children_of(ino))
		fuse_reply_attr(req, &sb, 0);
	else
		call_start(req, ino, STAT);
}

static void on_readdir(fuse_req_t req, fuse_ino_t dir, size_t size, off_t at,
		       struct fuse_file_info *)
{
	char buf[1024], name[24];
	size_t len = 0;

	assert(size >= sizeof(buf));
	for (; at < children_of(dir) && len + 64 < sizeof(buf); at++) {
		const struct stat sb = stat_of(dir << 8 | (fuse_ino_t)at);

		snprintf(name, sizeof(name), "%d", (int)at);
		len += fuse_add_direntry(req, buf + len, sizeof(buf) - len,
					 name, &sb, at + 1);
	}
	fuse_reply_buf(req, buf, len);
}

static void on_open(fuse_req_t req, fuse_ino_t, struct fuse_file_info *fi)
{
	fi->direct_io = 1;
	fuse_reply_open(req, fi);
}

static void on_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t at,
		    struct fuse_file_info *)
{
	if (at || size < 2)
		fuse_reply_err(req, EINVAL);
	else
		call_start(req, ino, READ);
}

int main(int argc, char **argv)
{
	static const struct fuse_lowlevel_ops ops = {
		.lookup = on_lookup,
		.getattr = on_getattr,
		.readdir = on_readdir,
		.open = on_open,
		.read = on_read,
	};
	struct fuse_args args = FUSE_ARGS_INIT(1, argv);
	struct fuse_session *s =
		fuse_session_new(&args, &ops, sizeof(ops), NULL);

	gates = mmap(NULL, KINDS * sizeof(*gates), PROT_READ | PROT_WRITE,
		     MAP_SHARED, STDIN_FILENO, 0);
	if (argc != 2 || gates == MAP_FAILED || !s ||
	    fuse_session_mount(s, argv[1]))
		_exit(EXIT_FAILURE);
	_exit(fuse_session_loop(s) != 0);
}
