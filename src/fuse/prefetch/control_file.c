/* Serves the hidden directory `.acached`, and opens the named pipes through
 * which programs send prefetch lists. */
#include "fuse/prefetch/control_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "fuse/prefetch/bind_root.h"
#include "fuse/session/memory_file.h"
#include "runtime/loop/watch.h"
#include "runtime/system/syscalls.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

#define DIR_NAME  ".acached"
#define FILE_NAME "prefetch"

/* The directory's node id; the pipes have the following ones, and then come the
 * directories in bind mounts.  The master never assigns ids this high. */
#define DIR_NODE UINT64_C(0xffffffffffff0000)

enum {
	BIND_DIRS = 1024,
	DIR_TTL_S = 1,
};

#define BIND_DIR_NODE (DIR_NODE + 1 + CONTROL_PIPES)

struct control {
	struct loop *loop;
	const char *mountpoint;
	control_fn opened;
	void *owner;
	bool used[CONTROL_PIPES];
	unsigned last;
	/* The `dir` of control_fn for each pipe.  It is in the memory file, so
	 * that a list goes on after a restart.  NULL if that has failed. */
	char (*pipe_dirs)[PATH_MAX];

	/* The namespace paths that contain the nodes from BIND_DIR_NODE on. The
	 * kernel looks `.acached` up anew in each path walk, so a node is
	 * needed only briefly, and the oldest is reused. */
	struct bind_roots bind_roots;
	char *bind_dirs[BIND_DIRS];
	unsigned next_bind_dir;
};

/* A child process that opens pipes. */
struct pipe_opener {
	struct control *control;
	struct watch *watch;
	int sock;
	pid_t pid;
	unsigned next, end; /* the pipes whose descriptors are awaited */
	bool new;           /* they were just looked up */
	/* "MOUNTPOINT/.acached/NN"; NN are the last two bytes. */
	char *path;
};

static void reply_bind_dir(struct bind_roots *b, fuse_req_t req,
			   const char *path);

struct control *control_new(struct loop *loop, const struct control_options *o)
{
	struct control *c = mem_alloc(sizeof(*c));

	c->loop = loop;
	c->mountpoint = o->mountpoint;
	c->opened = o->opened;
	c->owner = o->owner;
	c->pipe_dirs = memory_file_map(o->memory, MEMORY_PREFETCH,
				       CONTROL_PIPES * sizeof(*c->pipe_dirs));
	c->bind_roots = (struct bind_roots){
		.loop = loop,
		.client = o->client,
		.mountpoint = o->mountpoint,
		.found = reply_bind_dir,
	};
	return c;
}

void control_closed(struct control *c, unsigned pipe)
{
	c->used[pipe] = false;
}

unsigned control_pipe_of(uint64_t ino)
{
	return ino > DIR_NODE && ino < BIND_DIR_NODE
		       ? (unsigned)(ino - DIR_NODE - 1)
		       : CONTROL_PIPES;
}

/* ---- opening the other end ---- */

/* One byte, and the descriptor if there is one. */
static bool send_fd(int sock, int fd)
{
	char byte = 0, control[CMSG_SPACE(sizeof(int))] = { 0 };
	struct iovec iov = { &byte, 1 };
	struct msghdr msg = { .msg_iov = &iov, .msg_iovlen = 1 };
	struct cmsghdr *c;

	if (fd >= 0) {
		msg.msg_control = control;
		msg.msg_controllen = sizeof(control);
		c = CMSG_FIRSTHDR(&msg);
		c->cmsg_level = SOL_SOCKET;
		c->cmsg_type = SCM_RIGHTS;
		c->cmsg_len = CMSG_LEN(sizeof(int));
		memcpy(CMSG_DATA(c), &fd, sizeof(fd));
	}
	return sendmsg(sock, &msg, MSG_NOSIGNAL) == 1;
}

/* Runs after fork() in a threaded process, so it may use only system calls.  It
 * must not keep /dev/fuse open. */
static void open_all(struct pipe_opener *o, int sock)
{
	char *number = o->path + strlen(o->path) - 2;
	unsigned i;
	int fd;

	if (sock > 0)
		sys_close_range(0, (unsigned)sock - 1);
	sys_close_range((unsigned)sock + 1, ~0u);
	for (i = o->next; i < o->end; i++) {
		number[0] = (char)('0' + i / 10);
		number[1] = (char)('0' + i % 10);
		fd = open(o->path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
		/* Another file system may cover the mountpoint. */
		if (fd >= 0 && fcntl(fd, F_GETPIPE_SZ) < 0) {
			close(fd);
			fd = -1;
		}
		if (!send_fd(sock, fd))
			break;
		if (fd >= 0)
			close(fd);
	}
	_exit(0);
}

/* Sets *fd to the next descriptor, or -1.  False: the child has finished. */
static bool receive_fd(int sock, int *fd)
{
	char byte, control[CMSG_SPACE(sizeof(int))];
	struct iovec iov = { &byte, 1 };
	struct msghdr msg = { .msg_iov = &iov,
			      .msg_iovlen = 1,
			      .msg_control = control,
			      .msg_controllen = sizeof(control) };
	struct cmsghdr *c;

	*fd = -1;
	if (recvmsg(sock, &msg, MSG_CMSG_CLOEXEC) <= 0)
		return false;
	c = CMSG_FIRSTHDR(&msg);
	if (c && c->cmsg_type == SCM_RIGHTS)
		memcpy(fd, CMSG_DATA(c), sizeof(*fd));
	return true;
}

static void opener_end(struct pipe_opener *o)
{
	for (; o->next < o->end; o->next++)
		control_closed(o->control, o->next);
	watch_free(o->watch);
	close(o->sock);
	waitpid(o->pid, NULL, 0);
	free(o->path);
	free(o);
}

static void on_opened(void *owner, int sock, unsigned)
{
	struct pipe_opener *o = owner;
	struct control *c = o->control;
	int fd;

	if (!receive_fd(sock, &fd)) {
		opener_end(o);
		return;
	}
	if (fd >= 0)
		c->opened(c->owner, o->next, fd,
			  c->pipe_dirs ? c->pipe_dirs[o->next] : "", o->new);
	else
		control_closed(c, o->next);
	o->next++;
}

/* Starts a child that opens the pipes [from, to).  Returns false on failure. */
static bool open_pipes(struct control *c, unsigned from, unsigned to, bool new)
{
	struct pipe_opener *o;
	unsigned i;
	int sp[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sp) < 0)
		return false;
	o = mem_alloc(sizeof(*o));
	o->control = c;
	o->path = mem_printf("%s/" DIR_NAME "/00", c->mountpoint);
	o->next = from;
	o->end = to;
	o->new = new;
	o->sock = sp[0];
	o->pid = fork();
	if (o->pid == 0)
		open_all(o, sp[1]);
	close(sp[1]);
	if (o->pid < 0) {
		log_warn("cannot fork to open the prefetch control file",
			 "error=\"%m\"");
		close(sp[0]);
		free(o->path);
		free(o);
		return false;
	}
	for (i = from; i < to; i++)
		c->used[i] = true;
	o->watch = watch_new(c->loop, o->sock, on_opened, o);
	watch_set(o->watch, WATCH_READ);
	return true;
}

void control_take_over(struct control *c)
{
	(void)open_pipes(c, 0, CONTROL_PIPES, false);
}

/* ---- FUSE requests ---- */

static bool is_directory(fuse_ino_t node)
{
	return node == DIR_NODE ||
	       (node >= BIND_DIR_NODE && node < BIND_DIR_NODE + BIND_DIRS);
}

static void fill_stat(struct stat *st, fuse_ino_t node)
{
	*st = (struct stat){
		.st_ino = node,
		.st_mode = is_directory(node) ? S_IFDIR | 0555 : S_IFIFO | 0666,
		.st_nlink = 1,
	};
}

static bool reply_entry(fuse_req_t req, fuse_ino_t node, double ttl_s)
{
	struct fuse_entry_param e = {
		.ino = node,
		.attr_timeout = DIR_TTL_S,
		.entry_timeout = ttl_s,
	};

	fill_stat(&e.attr, node);
	fuse_reply_entry(req, &e);
	return true;
}

static void reply_bind_dir(struct bind_roots *b, fuse_req_t req,
			   const char *path)
{
	struct control *c = container_of(b, struct control, bind_roots);
	unsigned i = 0;

	if (!path || strlen(path) >= PATH_MAX || !c->pipe_dirs) {
		fuse_reply_err(req, ENOENT);
		return;
	}
	while (i < BIND_DIRS &&
	       !(c->bind_dirs[i] && strcmp(c->bind_dirs[i], path) == 0))
		i++;
	if (i == BIND_DIRS) {
		i = c->next_bind_dir++ % BIND_DIRS;
		free(c->bind_dirs[i]);
		c->bind_dirs[i] = mem_str(path);
	}
	/* Other threads may not have that bind mount. */
	reply_entry(req, BIND_DIR_NODE + i, 0);
}

static bool reply_pipe(struct control *c, fuse_req_t req, const char *dir)
{
	unsigned i, pipe;

	for (i = 0; i < CONTROL_PIPES; i++) {
		pipe = ++c->last % CONTROL_PIPES;
		if (c->used[pipe])
			continue;
		if (!open_pipes(c, pipe, pipe + 1, true))
			break;
		if (c->pipe_dirs)
			snprintf(c->pipe_dirs[pipe], PATH_MAX, "%s", dir);
		return reply_entry(req, DIR_NODE + 1 + pipe, 0);
	}
	fuse_reply_err(req, EAGAIN);
	return true;
}

/* After a restart the node is unknown, and ESTALE repeats the path walk. */
static bool reply_in_bind_dir(struct control *c, fuse_req_t req,
			      fuse_ino_t parent, const char *name)
{
	const char *dir = c ? c->bind_dirs[parent - BIND_DIR_NODE] : NULL;

	if (dir && strcmp(name, FILE_NAME) == 0)
		return reply_pipe(c, req, dir);
	fuse_reply_err(req, dir ? ENOENT : ESTALE);
	return true;
}

bool control_lookup(struct control *c, fuse_req_t req, fuse_ino_t parent,
		    const char *name)
{
	char *end;
	unsigned long pipe;

	if (!is_directory(parent))
		return false;
	if (parent != DIR_NODE)
		return reply_in_bind_dir(c, req, parent, name);
	if (c && strcmp(name, FILE_NAME) == 0)
		return reply_pipe(c, req, "");
	pipe = strtoul(name, &end, 10);
	if (strlen(name) == 2 && !*end && pipe < CONTROL_PIPES)
		return reply_entry(req, DIR_NODE + 1 + pipe, 0);
	fuse_reply_err(req, ENOENT);
	return true;
}

bool control_lookup_missing(struct control *c, fuse_req_t req,
			    fuse_ino_t parent, const char *name)
{
	if (!c || strcmp(name, DIR_NAME) != 0)
		return false;
	if (parent == FUSE_ROOT_ID)
		return reply_entry(req, DIR_NODE, DIR_TTL_S);
	bind_root_find(&c->bind_roots, req, parent);
	return true;
}

static bool is_ours(fuse_ino_t ino)
{
	return ino >= DIR_NODE && ino < BIND_DIR_NODE + BIND_DIRS;
}

bool control_is_own_node(fuse_ino_t node, const char *name)
{
	return is_ours(node) ||
	       (node == FUSE_ROOT_ID && name && strcmp(name, DIR_NAME) == 0);
}

bool control_getattr(fuse_req_t req, fuse_ino_t ino)
{
	struct stat st;

	if (!is_ours(ino))
		return false;
	fill_stat(&st, ino);
	fuse_reply_attr(req, &st, DIR_TTL_S);
	return true;
}

bool control_readdir(fuse_req_t req, fuse_ino_t ino)
{
	if (!is_ours(ino))
		return false;
	fuse_reply_buf(req, NULL, 0);
	return true;
}
