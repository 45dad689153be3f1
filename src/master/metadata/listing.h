/*
 * Listings under way: pages of a directory become records of the journal.
 *
 * Of a directory that is not known in full, everything is journalled between
 * `first`, which goes before the first request, and `last`.  Of one that is,
 * only what differs: what is seen is remembered here, and what was not seen is
 * forgotten at the end.  A record has few entries, and few are on their way, so
 * that no turn of the loop is long.
 *
 * A name that was asked for by itself after the page was is newer than the
 * page, which says nothing of it then.  One whose answer is on its way when the
 * page comes, or when the listing begins, may be older, and is asked for again,
 * unless nobody knew it and the listing answers it; a listing waits for a name
 * that it has overtaken again and again.  For loader.c; master's loop.
 */
#pragma once

#include "master/metadata/loader.h"

/* What one name is, as it was found by itself, is about to be journalled; or
 * it is what is known.  Whether it has to be journalled even then.  `asked` is
 * the place of its request among all. */
bool listing_note(struct loader *l, uint64_t dir, uint64_t hash, uint64_t asked,
		  bool there);

/* Whether the listing that has just begun, or its new page, may contradict an
 * earlier request for an unknown name. */
bool listing_overtakes(const struct loader *l, uint64_t dir, schema_bytes name,
		       uint64_t asked);

/* Lists a directory of which nobody waits, at most `pages` of it.  A listing
 * under way may take that many more. */
void listing_begin(struct loader *l, uint64_t dir, unsigned pages);

/* Lists a directory of at most `names` entries, which then is known but not
 * complete.  Requires known_dirs_begin(), and that no listing is under way. */
void listing_begin_names(struct loader *l, uint64_t dir, size_t names);

/* Like listing_begin() with a waiter, which gets -ECANCELED if the directory
 * has more pages.  The caller has set w->done. */
void listing_await_pages(struct loader *l, uint64_t dir, unsigned pages,
			 struct loader_wait *w);

/* Lists a directory until it has lost ATTR_TIME_UNLISTED.  The listing then
 * pauses briefly, so that a program that goes on to read the directory repeats
 * no request.  The caller has set w->done. */
void listing_await_time(struct loader *l, uint64_t dir, struct loader_wait *w);

/* Whether the namespace has room for names that nobody has asked for yet. */
bool listing_has_spare_memory(const struct loader *l);

/* Journals `page`, which it takes, as the whole listing of `dir`.  Requires
 * spare memory, that no listing of the directory is under way, and that nothing
 * newer has been journalled for it.  The caller has set w->done. */
void listing_deliver(struct loader *l, uint64_t dir,
		     const struct storage_page *page, uint64_t asked_ms,
		     struct loader_wait *w);

/* How many pages have come of the listing of this directory that is under way;
 * 0: there is none. */
unsigned listing_pages(const struct loader *l, uint64_t dir);

/* As loader_oldest(), of the listings. */
uint64_t listing_oldest(const struct loader *l);

/* If the directory is being listed, its waiters get a new listing. */
void listing_restart(struct loader *l, uint64_t dir);

/* All listings under way fail, as soon as what they wait for has come. */
void listing_stop_all(struct loader *l);

/* Call before entries of the directory are loaded.  Returns false if some of
 * its known entries are about to be forgotten. */
bool loader_note_loading(struct loader *l, uint64_t dir);

/* The record that makes the directory complete is about to be journalled, and
 * the first page was requested `age_ms` ago. */
void loader_note_complete(struct loader *l, uint64_t dir, uint64_t age_ms);
/* Whether lookups of unknown names should lead to a listing of `dir`. */
bool loader_needs_listing(const struct loader *l, const struct inode_view *dir);

/* Where a directory lies; its path has room for LOADER_PATH. */
#define LOADER_PATH 8192
int loader_storage(struct loader *l, uint64_t dir, char *path, uint32_t *mount,
		   struct storage **out, struct err *err) MUST_CHECK;
/* Whether the directory is another mount's by now: the root keeps its id when
 * something else is mounted there, and the answer is about what was. */
bool loader_remounted(const struct loader *l, uint64_t dir, uint32_t mount);
/* A listing of this directory begins, or a page of it has come: names of it
 * that are being asked for are asked for once more if it overtakes them, those
 * on their way into the journal are noted. */
void loader_doubt(struct loader *l, uint64_t dir);
/* Names of it have become known: who waits for one of them is told. */
void loader_learned(struct loader *l, uint64_t dir);
/* All its names are known, as of less than the negative TTL ago.  A lookup that
 * waits for another name fails as soon as its own key is found missing. */
void loader_learned_all(struct loader *l, uint64_t dir);
/* Whether a name of it has been asked for so often that no page may come before
 * its answer.  Then listing_go_on() is called after it. */
bool loader_is_late(struct loader *l, uint64_t dir);
void listing_go_on(struct loader *l, uint64_t dir);
void loader_tell(struct list *waiters, int code, const struct err *err,
		 const struct loader_found *found);
/* The directory was moved meanwhile, so who waits is to ask again. */
void loader_ask_later(struct list *waiters, struct list *late);

/* Whether a listing that no program waits for may begin in this mount. */
bool listing_may_begin_ahead(struct loader *l, uint32_t mount);
