/* The state of the prefetch lists, shared by prefetch.c and files.c. */
#pragma once

#include "base/map.h"
#include "fuse/prefetch/prefetch.h"
#include "fuse/prefetch/resolve.h"
#include "wire/prefetch_list.h"

enum {
	PREFETCH_OPENED_BITS = 14,
	PREFETCH_OPENED = 1 << PREFETCH_OPENED_BITS, /* remembered opens */
	PREFETCH_LINE = 4096,
};

struct prefetch {
	const struct fs_env *env;
	struct fs_view *view;
	struct loop *loop;
	struct prefetch_options o;
	struct control *control;
	struct list lists;
	unsigned n_lists;
	struct map by_id;    /* struct prefetch_file */
	struct list reading; /* opened files, oldest first */
	unsigned calls;      /* fetch calls in flight */
	struct timer tick;
	bool ticking;
	/* Of the latest list of each pipe, if that is counted. */
	struct prefetch_status statuses[CONTROL_PIPES];

	struct list pulled; /* unopened files with a pull, oldest first */
	uint64_t pulled_bytes, max_pulled; /* the memory of all pulls */
	unsigned pulls;                    /* in flight */
	uint64_t pulling_bytes;            /* the same */
	struct timer pull_timer;

	/* Recently opened files, hashed by id. */
	struct opened {
		uint64_t id, ms;
	} *opened;
};

/* One list. */
struct prefetch_list {
	struct prefetch *p;
	struct list link;
	unsigned pipe;
	int fd;
	char *dir; /* the namespace path that its paths are relative to */
	struct watch *watch;
	uint64_t begun_ms, read_ms; /* its start, and its latest open */
	bool connected;             /* A program has opened the pipe. */
	bool complete;
	bool over;

	char buf[PREFETCH_LINE]; /* read from the pipe, not yet parsed */
	size_t len;
	bool too_long; /* The current line is too long, and is skipped. */

	struct list files; /* not opened yet, in order */
	unsigned n, resolving;
	uint64_t bytes;
	unsigned warm;        /* consecutive files that were already cached */
	unsigned near;        /* consecutive files that needed no pull */
	struct list unpulled; /* files whose pull has not been decided on */
	uint64_t pulled_bytes;
	unsigned strays;            /* other files opened while it was full */
	unsigned named, read, lost; /* lines; files opened; no such file */
	unsigned line;              /* the last one that was taken */
	struct prefetch_status *status; /* NULL without PREFETCH_COUNT */
};

/* A file of a list. */
struct prefetch_file {
	struct prefetch *p;
	struct prefetch_list *list; /* NULL: opened, or the list has ended */
	struct list link;           /* in list->files, or reading */
	unsigned line;
	uint64_t opened_ms;
	uint64_t len;
	enum {
		FILE_RESOLVING, /* the master is being asked */
		FILE_FETCHING,  /* the worker fetches or keeps it */
		FILE_DONE,      /* it is cached, or cannot be fetched */
	} state;
	bool gone; /* dropped; freed when its call completes */
	bool warm; /* its worker had cached it already, or probably has */
	struct path_lookup name;
	struct client_ahead fetch;

	struct list pull_link; /* in list->unpulled, or pulled, or neither */
	struct pull *pull;
	uint64_t pulled_ms; /* when that began */
	bool pulling;       /* its result has not come */
	bool pull_hit;
	bool is_unchecked; /* see prefetch_take_unchecked() */
};

/* ---- prefetch.c ---- */

void prefetch_list_advance(struct prefetch_list *o);
void prefetch_list_note_missing(struct prefetch_list *o, unsigned line);

/* ---- files.c ---- */

/* `warm`: its worker has probably cached it, and need not be asked to. */
void prefetch_file_add(struct prefetch_list *o, const char *name, bool warm);
/* Moves the file from its list to `reading`. */
void prefetch_file_opened(struct prefetch_file *a);
/* Drops the file and its pull, and lets the worker release it. */
void prefetch_file_drop(struct prefetch_file *a);
struct opened *prefetch_opened_slot(const struct prefetch *p, uint64_t id);
