/*
 * The directory of one mountpoint, STATE/mountpoints/KEY:
 *
 *     mnt       the mountpoint
 *     token     for --token-file
 *     path      the namespace path, without a newline
 *     options   for -o, likewise
 *     tenant    whose share it counts towards, likewise; may be missing
 *
 * It is also the state directory of the mountpoint's command.  Nothing is
 * synced, since no mountpoint survives a reboot.  Drivers and standbys of all
 * releases share this layout.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"

struct record {
	char *dir, *point;
	char *path, *options; /* NULL until they are set or read */
	char *tenant;         /* or NULL */
};

/* Whether `name` has the form of a key. */
bool record_is_key(const char *name);

void record_init(struct record *r, const char *top, const char *key);
void record_close(struct record *r);

/* Reads the strings.  Returns false if the path or the options are missing. */
bool record_read(struct record *r);

/* Whether any process runs the mountpoint's command. */
bool record_is_served(const struct record *r);

/* The device of the acached file system at r->point, or 0 if there is none.  It
 * comes from the mount table, and needs no server. */
dev_t record_device(const struct record *r);

/* These two block.  The first replaces any remains of an earlier mountpoint. */
int record_write(const struct record *r, const char *token,
		 struct err *err) MUST_CHECK;
/* Aborts the FUSE connection, unmounts it, and removes the directory. */
int record_remove(const struct record *r, struct err *err) MUST_CHECK;
