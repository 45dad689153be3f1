/*
 * The client's side of a conversation in HTTP, by hand, for tests of the
 * server: on a thread of its own, and with calls that block.
 *
 * Every byte of a body says where it belongs: see talk_byte().
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define TALK_PERIOD 65521 /* of the bytes; a prime: no buffer fits it */

struct talk_reply {
	int status;
	char head[1024];
	bool whole; /* the body ended as it should */
	bool right; /* its bytes, as far as they came */
	uint64_t len;
	char start[64]; /* of the body */
};

/* Before all others: where the server listens, as http_address() has it. */
void talk_begin(const char *address);

/* The byte at `at` of every body, with TALK_PERIOD - 1 that follow it. */
const char *talk_byte(uint64_t at);

/* Whether bytes of a body are those that belong at `at`. */
bool talk_is_right(uint64_t at, const char *data, size_t len);

/* A connection on which `request` was sent. */
FILE *talk_ask(const char *request);
/* What cannot be sent is missed in the answer. */
void talk_say(FILE *c, const char *data, size_t len);
void talk_say_text(FILE *c, const char *text);
/* An answer, whose body begins with the byte at `from`. */
struct talk_reply talk_hear(FILE *c, uint64_t from, bool has_body);
/* Up to `len` bytes of a body; whether all of them came. */
bool talk_hear_some(FILE *c, struct talk_reply *r, uint64_t from, uint64_t len);
/* A request, and its whole answer. */
struct talk_reply talk_get(const char *request, uint64_t from);
