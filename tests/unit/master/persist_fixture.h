/*
 * The master of master_fixture.h with real workers, and its bucket mounted
 * writable at /m.  Paths are those below /m, and so those of the bucket.  What
 * a file contains follows from a number, as in lib/fake_ufs.h.
 */
#pragma once

#include "master_fixture.h"

#include "wire/messages.h"

#define N_WORKERS 2

/* Workers, as bits. */
enum { FIRST = 1, SECOND = 2, BOTH = 3 };

/* Long enough for what is due to be claimed and carried out, and for a step
 * that was never answered to be fenced. */
#define SOON_MS   3000
#define FENCED_MS (FENCING_LEASE_MS + LANDING_MS)

int setup_flat(void **state); /* The bucket has only keys. */
int setup_directories(void **state);
int teardown_workers(void **state);

void run(uint64_t ms);
struct loop *worker_loop(unsigned i);
void worker_up(unsigned i);
void worker_crash(unsigned i);
/* It cannot open the bucket, if it has not done so yet. */
void worker_blind(unsigned i);
/* Starts it again with so much memory for the tables of its drafts. */
void worker_limit_drafts(unsigned i, uint64_t memory);
void master_again(void); /* crashes, and leads again */

/* Each succeeds.  The first gives the ino. */
uint64_t create(const char *path, uint32_t mode, bool writing);
void commit(uint64_t ino, uint64_t content, size_t length, unsigned workers,
	    enum write_type type);
/* Both, of a file that may be there. */
uint64_t write_file(const char *path, uint64_t content, size_t length,
		    unsigned workers);
/* Writes a byte into a new draft on the first worker; returns the code. */
int try_write(uint64_t ino);
void hard_link(const char *from, const char *to);
void move(const char *from, const char *to);
void exchange(const char *one, const char *other);
void take_away(const char *path, enum remove_what what);
void set_mode(const char *path, uint32_t mode);

/* The code of a rename. */
int try_move(const char *from, const char *to, bool exchanges);
/* The same if `to` is the version `only`, or with 0 if it is absent. */
int try_move_if(const char *from, const char *to, uint64_t only);

/* One call `persist`; its sentence is in f.text. */
struct persist_reply persist_once(const char *path, bool all, uint64_t since);
/* As many as it takes, for a minute at most; how long that was. */
uint64_t persist(const char *path);

/* As stat tells them. */
enum persistence persistence(const char *path);
uint64_t id_of(const char *path);
/* The warnings of the report, in f.text. */
const char *warnings(void);

const struct fake_ufs_numbers *bucket(void);
bool bucket_has(const char *path);
/* Its paths, with a space after each. */
const char *bucket_paths(void);
void assert_stored(const char *path, uint64_t content, size_t length);

/* Rows of TEST_MAIN. */
#define FLAT(name) \
	cmocka_unit_test_setup_teardown(name, setup_flat, teardown_workers)
#define DIRS(name)                                               \
	cmocka_unit_test_setup_teardown(name, setup_directories, \
					teardown_workers)
