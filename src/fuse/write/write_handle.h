/*
 * Pens: the writers (client/writer.h) of the nodes that are open for writing,
 * one a node for all its descriptors.
 *
 * While a node has one, all its reads go through it.  It ends by itself when
 * the last descriptor that writes is closed and all is committed; that of a
 * removed file with the last descriptor of any kind.  Its memory outlives the
 * process, and the next one goes on there.
 *
 * Each `done` may come at once.
 */
#pragma once

#include "client/writer.h"
#include "fuse/fs.h"

/* Takes over those of a process before; 0, or -errno. */
int pens_init(struct fs *fs) MUST_CHECK;
/* Before the process ends: commits what is dirty. */
void pens_finish(struct fs *fs, bool unmounted, void (*done)(void *fs));
bool pens_exist(const struct fs *fs);

enum pen_start {
	PEN_GOES_ON, /* with the content of the version */
	PEN_CREATED, /* the same, and a first commit is owed */
	PEN_ANEW,    /* empty, and replaces whatever there is then */
};

/* Gives the node a pen for the version `a`, in place of one without edits that
 * it may have; pen_settle() follows.  -ENFILE: there are too many. */
int pen_open(struct fs *fs, struct node *n, const struct attr *a,
	     const struct write_plan *plan, enum pen_start start) MUST_CHECK;
/* Descriptors of the node may have been closed, or the one that it was given a
 * pen for was never opened. */
void pen_settle(struct node *n);

/* Whether it has, or is about to have, what the master does not know. */
bool pen_is_dirty(const struct pen *p);
/* The same, but a pen that only has to see to the storage does not count. */
bool pen_has_edits(const struct pen *p);
/* The master may have a later version than the node, and no lease tells of it.
 */
bool pen_is_committing(const struct pen *p);

struct pen_work {
	/* Not WRITER_COMMIT.  An append goes to the end, whatever `offset` the
	 * kernel takes for that. */
	enum writer_verb verb;
	uint64_t offset, len;
	void *buf;
	uint64_t unique;   /* of an append's request, which is made once */
	bool mapped;       /* the bytes were written to a mapping */
	bool may_continue; /* as in writeback.h */
};

/* `done` gets the result of the writer; -EIO if the node has no pen. */
void pen_run(struct fs *fs, fuse_ino_t node, const struct pen_work *work,
	     fs_done_fn done, void *arg);

/* The node by which the file of `node` is being written: another one if readers
 * have kept `node` as it was.  `node` itself if there is none. */
fuse_ino_t pen_node(const struct fs *fs, fuse_ino_t node);

/* Commits what the pen of the node's file has, if it has one. */
void fs_commit(struct fs *fs, fuse_ino_t node, fs_done_fn done, void *arg);
/* The same for a caller that must not wait in pages_wait(). */
void pen_commit_briefly(struct fs *fs, fuse_ino_t node, fs_done_fn done,
			void *arg);

/* For writeback.h.  `upgraded`: as in struct write_plan. */
void pen_commit_in_background(struct fs *fs, fuse_ino_t node, bool upgraded);
/* If a background commit is under way, returns true and calls `done` after it.
 */
bool pen_await_background(struct pen *p, fs_done_fn done, void *arg);
/* The next background commit is due now, if it has only appends. */
void pen_hurry(struct pen *p);

/* Whether the next commit will carry this time, unless the file is written
 * before; if not, the master has to be told. */
bool pen_set_time(struct fs *fs, struct node *n, uint64_t mtime_ns);
