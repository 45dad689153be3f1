/*
 * What one master has not heard yet of what is cached here.
 *
 * It is told in reports, by the last state of each file.  What was reported is
 * forgotten when that was answered, else it is reported again by the same
 * number: so a master that was away is told the difference.  All is told when
 * we are new to it, or it asks.
 */
#pragma once

#include "base/map.h"
#include "store/store.h"
#include "wire/messages.h"

struct held_file {
	uint64_t file;
	bool complete;
};

struct news {
	uint64_t last; /* the number of the last report that was answered */
	bool all_due;  /* all that is there is to be reported */
	bool full;     /* the next report says that it begins with that */

	/* All that there was, until it is told; changes are told behind it. */
	struct held_file *list;
	size_t n_list, room;
	size_t n_told, n_telling; /* the first of them, and those behind */

	struct map changes; /* file -> what to report of it: see news.c */
	uint64_t *reported; /* files whose changes are on their way */
	size_t n_reported;
};

/* All is due. */
void news_init(struct news *n);
void news_close(struct news *n);

void news_add(struct news *n, uint64_t file, enum store_change what);
/* Replaces the news by all that there is, if that is due. */
void news_list_all(struct news *n, struct store *s);
/* Not all of that is told yet: it takes memory. */
bool news_lists(const struct news *n);
/* How many files there are to report. */
size_t news_count(const struct news *n);

/* The next report; its arrays lie in what is returned, to be freed when it is
 * encoded.  news_answered() comes before another one. */
uint64_t *news_report(struct news *n, struct holds_request *req);
/* The master has taken the report, or it is to be told again. */
void news_answered(struct news *n, bool taken);
/* The master has heard all up to that report; 0: nothing. */
void news_go_on(struct news *n, uint64_t heard);
