/*
 * The files that a client reads from the worker on its own host, because that
 * has a local replica or is making one.
 *
 * The table has a fixed size, and its entries are hints: if one is lost, reads
 * go to the file's home.  A client shares it with its twins, so all functions
 * may be called on any thread.
 */
#pragma once

#include <stdint.h>

/* Larger files are kept apart, because they stay open for longer. */
#define LOCAL_FILES_SMALL (UINT64_C(1) << 20)

struct local_files;

struct local_files *local_files_new(void);
struct local_files *local_files_get(struct local_files *t);
void local_files_put(struct local_files *t);

void local_files_add(struct local_files *t, uint64_t file, uint64_t length);
void local_files_remove(struct local_files *t, uint64_t file);
bool local_files_has(const struct local_files *t, uint64_t file);

/* Counts bytes that are read from another host.  Returns true each time they
 * add up to more than the file's length. */
bool local_files_count_read(struct local_files *t, uint64_t file,
			    uint64_t length, uint64_t bytes);
/* The file has been opened: its count starts again. */
void local_files_reset_count(struct local_files *t, uint64_t file);
