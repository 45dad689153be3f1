/*
 * Makes one warning of the leftovers that the nodes of a job keep, but that the
 * job cannot persist.  Each node sends a report to the hub.  No I/O.
 */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "cli/run/meeting/meeting_link.h"

/* What one slot has of one run. */
struct kept_writes {
	uint64_t run; /* the ID for --discard-writes */
	uint64_t bytes, age_s;
	bool has_journal;
	enum kept_release { KEPT_BY_KNOWN, KEPT_BY_0_4, KEPT_BY_NEWER } release;
	char needs[256]; /* the hosts that have the rest, or "" */
	char uris[256];  /* of the storages that they may be for, or "" */
};

/* `root` is the directory of the node's slots. */
void kept_report_begin(char report[LINK_TEXT_MAX], const char *host,
		       const char *root);
void kept_report_add(char report[LINK_TEXT_MAX], const struct kept_writes *w);
/* Prints a text such as "3 h old". */
void kept_print_age(FILE *out, uint64_t age_s);
/* Returns an allocated line, or NULL if no node keeps anything.  Overwrites the
 * reports.  `is_elsewhere`: they describe a directory that is not the job's. */
char *kept_warning(char **reports, unsigned n, bool is_elsewhere);
