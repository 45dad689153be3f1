/* Tells workers which bytes of a file a program will probably read. */
#pragma once

#include <stdint.h>

struct client;

/* The homes of the bytes fetch them as far as they have room to spare
 * (worker/readahead/sweep.h).  Failures are ignored. */
void client_expect_reads(struct client *c, uint64_t id, uint64_t from,
			 uint64_t to);
