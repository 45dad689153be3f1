/*
 * The raft_io of a real master: raft_uv on a directory, which listens nowhere
 * and connects to nobody: messages go by master/peers/.
 *
 * The member's random id and a UUID for a cluster that begins here are in the
 * file `member`, made before anything else.  Sources: raft.h, raft/uv.h of
 * libraft 0.22.1.
 */
#pragma once

#include <raft.h>
#include <stdint.h>

#include "base/err.h"

struct loop;
struct raft_disk;

struct raft_member {
	raft_id id;
	uint8_t uuid[16]; /* for a new cluster */
	bool empty;       /* there is no log in the directory */
	bool joins;       /* and none begins: other masters send theirs */
};

/* Reads the file `member`, or makes one if m->empty says that there is no log.
 */
int raft_member_get(const char *dir, struct raft_member *m,
		    struct err *err) MUST_CHECK;

/* `l` is a loop of libuv. */
int raft_disk_open(struct raft_disk **out, struct loop *l, const char *dir,
		   struct err *err) MUST_CHECK;
/* Whether a master that is not a member yet is to join a cluster, and not to
 * begin one.  Stays so over restarts, until raft_disk_joined(). */
int raft_disk_join(struct raft_disk *d, struct err *err) MUST_CHECK;
/* It has got their log. */
void raft_disk_joined(struct raft_disk *d);
/*
 * `failed` is called, at most once and inside raft, when an entry could not be
 * written.  libraft 0.22.1 would try again, by a timer that has another struct
 * in hand than it expects: the process must end before the loop turns.
 */
void raft_disk_on_failure(struct raft_disk *d,
			  void (*failed)(void *owner, const struct err *err),
			  void *owner);
struct raft_io *raft_disk_io(struct raft_disk *d);
/* Its code is 0, or there was a log and is no room for more: libraft looks for
 * that every ten seconds and says nothing. */
const struct err *raft_disk_room(const struct raft_disk *d);
/* Whether the disk now has space for libraft's small files, such as those with
 * the term and the vote.  libraft cannot start without. */
bool raft_disk_can_start(const struct raft_disk *d);
const struct raft_member *raft_disk_member(const struct raft_disk *d);
/* After raft has closed the io, or if it never had it. */
void raft_disk_close(struct raft_disk *d);
