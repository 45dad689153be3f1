/*
 * What must be known of a file to fetch it: its info, which the master tells,
 * and who of the workers has some of it.
 *
 * On the worker's loop.
 */
#pragma once

#include "cluster/cluster.h"
#include "store/store.h"
#include "ufs/ufs.h"
#include "worker/fetch/weights.h"

struct fetcher;

#define FILE_HOLDERS 4
#define FILE_STAGED  (2 * DURABLE_MAX)

struct file {
	struct fetcher *fetcher;
	struct list link; /* in files.idle, when nobody uses it */
	uint64_t id;
	unsigned users;
	unsigned ahead; /* calls of fetch_ahead that keep what has come */
	bool asking;    /* the master, for what follows */
	bool dropped;   /* what is under way for it is not cached */
	/* Its info.  The id is that of one version, so the bytes stay the same;
	 * where they lie changes when they are persisted or renamed. */
	bool has_info;
	uint32_t mount;
	uint64_t length;
	unsigned max_copies; /* as its rules say; 0: any number */
	bool must_cache;     /* They say that it is not persisted. */
	char *path;
	struct ufs_version version;
	struct {
		uint64_t draft, mark; /* the draft 0: the storage has them */
		uint32_t workers[FILE_STAGED];
		unsigned n_workers;
	} staged;
	bool changing;   /* as file_info has it */
	bool replaced;   /* The master does not follow it to other places. */
	char *next_path; /* NULL: it stays at `path` */
	unsigned moves;  /* times that any of these was found to be another */
	unsigned asks;   /* questions that the master has been put */
	/* Those that hold now: the master says when they become others. */
	struct store_rules rules;
	uint64_t rule_changes; /* that of `files` when they were asked for */
	/* Who the master says has some of it, in the set of that epoch. */
	struct file_holder {
		uint32_t worker;
		uint32_t lacks; /* not this block, counted from 1; 0: none */
	} holders[FILE_HOLDERS];
	unsigned n_holders;
	uint64_t epoch;
	uint32_t copy_from; /* who is asked first, while a copy is made; or 0 */
	struct list waiting; /* struct file_wait */
	struct list fetches;
	/* For reading ahead: see streams.h and weights.h. */
	struct list streams;
	uint64_t quickest_ms, quickest_until_ms;
	struct weights weights;
	/* What under-storage answered last, in words, and when: see
	 * file_failed().  0: it did not fail. */
	int failed;
	char *why;
	uint64_t failed_ms;
};

struct file_wait {
	struct list link; /* list_remove() ends the wait at any time */
	unsigned fresh;   /* of file_ask_again(): the question that it is for */
	void (*done)(struct file_wait *wait, int code, const struct err *err);
};

struct files {
	struct map by_id;
	struct list idle; /* longest first */
	size_t n_idle;
	uint64_t rule_changes; /* times that the master has told of some */
};

/* What the store has to know of what people say. */
struct store_rules file_rules(const struct rules *said);
/* Stays until file_put(). */
struct file *file_get(struct fetcher *fetcher, uint64_t id);
void file_put(struct file *f);
/* Returns the file without taking a reference, or NULL if it is unknown. */
struct file *file_find(const struct fetcher *fetcher, uint64_t id);
/* Some policy has changed: each file's is looked up again before its next
 * fetch. */
void files_note_policy_change(struct fetcher *fetcher);
/* The master has sent this info unasked, and knew of no holders in the set of
 * `epoch`.  It is passed over unless that is our set, and this file. */
void file_take_info(struct file *f, const struct file_info *info,
		    uint64_t epoch);
/* Whether its info is here; else `wait` is told when it is, or why not. */
bool file_ask_info(struct file *f, struct file_wait *wait);
/* Whether its holders are those of the worker set that we know, and no rule has
 * changed since it was asked for; else `wait` is told when the master has
 * answered, or does not. */
bool file_ask_holders(struct file *f, struct file_wait *wait);
/* Its bytes were not where its info says: `wait` is told when the master has
 * answered a question that is put from now on, or has not. */
void file_ask_again(struct file *f, struct file_wait *wait);
/* How many copies rules let there be; 0: any number. */
unsigned file_max_copies(const struct rules *rules);
/* Under-storage could not be read, after all attempts: who asks again at once,
 * as kernels do for the page that read-ahead did not bring, is told the same.
 * Not of what nobody has waited for: it was fetched ahead. */
void file_failed(struct file *f, int code, const struct err *err);
/* 0: it has not failed just now. */
int file_failure(const struct file *f, struct err *err);
/* Whether anybody has asked for it, lately at least. */
bool file_is_known(const struct fetcher *fetcher, uint64_t id);
/* Its info is here, and says that it has no bytes. */
bool file_is_empty(const struct fetcher *fetcher, uint64_t id);
/* Its version is no more, or it was dropped. */
void file_drop(struct fetcher *fetcher, uint64_t id);
/* All ids mean other files from now on. */
void files_forget(struct fetcher *fetcher);
void files_close(struct fetcher *fetcher);
