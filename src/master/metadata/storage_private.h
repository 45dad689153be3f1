/* What storage.c shares with storage_targets.c. */
#pragma once

#include "master/metadata/storage.h"
#include "ufs/ufs_links.h"

enum { PAGE_NAMES = 1000 };

struct storage {
	struct storage_env env;
	struct storage_look look;
	struct mount_modes modes;
	unsigned refs; /* master's loop */
	struct storage_bulk bulk;
	char *uri;
	struct ufs_option *options;
	unsigned n_options;
	bool has_link_objects, is_writable;
	bool has_keys; /* see storage_has_keys() */
	bool can_check_paths, has_acls;
	char *root_record; /* or NULL */
	bool root_is_fixed;
	struct ufs_throttling throttling;
	struct ufs_expiry expiry;
	struct billing billing;
	unsigned in_flight;
	uint64_t heard_ms; /* the last answer, or the end of an idle period */

	/* the other loop's */
	struct ufs *driver; /* NULL until the first request */
	struct ufs *ufs;    /* `driver`, or `links` around it */
	struct ufs_links links;
	struct task task;
};

/* Initializes a request, which the caller then posts to the other loop. */
void storage_begin(struct storage *s, struct storage_req *r, const char *path,
		   void (*done)(struct storage_req *r));

/* These run on the other loop. */

/* If it returns false, it has answered the request. */
bool storage_open_driver(struct storage_req *r);
void storage_answer(struct storage_req *r, int code);
void storage_go_stat(struct task *t);
void storage_go_list(struct task *t);
