/*
 * A minimal HTTP client for testing the server.  It sends raw request text and
 * blocks, so tests run it on a separate thread.
 *
 * All bodies follow one pseudo-random pattern, so a misplaced byte is detected.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#define RAW_PERIOD 65521 /* pattern length; prime, to match no buffer size */

struct raw_reply {
	int status;
	char head[1024];
	bool whole; /* The body ended properly. */
	bool right; /* All bytes received match the pattern. */
	uint64_t len;
	char start[64]; /* of the body */
};

/* Call this first, with the server's http_address(). */
void raw_init(const char *address);

/* The pattern at offset `at`; RAW_PERIOD bytes can be read from there. */
const char *raw_pattern(uint64_t at);

/* Whether `data` matches the pattern at offset `at`. */
bool raw_matches_pattern(uint64_t at, const char *data, size_t len);

/* Opens a connection and sends `request` on it. */
FILE *raw_request(const char *request);
/* Send errors are ignored; they show up as a wrong or missing response. */
void raw_send(FILE *c, const char *data, size_t len);
void raw_send_text(FILE *c, const char *text);
/* Reads a response whose body should match the pattern from offset `from`. */
struct raw_reply raw_read_reply(FILE *c, uint64_t from, bool has_body);
/* Reads `len` bytes of a body.  Returns false if it ends early. */
bool raw_read_body(FILE *c, struct raw_reply *r, uint64_t from, uint64_t len);
/* Sends a request on a new connection and reads the whole response. */
struct raw_reply raw_get(const char *request, uint64_t from);
