/* How things look to a person, and to JSON. */

#pragma once

#include <jansson.h>
#include <stdint.h>
#include <stdio.h>

#include "base/size.h"
#include "client/client.h"
#include "show/entry.h"

/* "17", "4K", "1KB", "1.5" is none: 0, or -EINVAL. */
int text_parse_size(const char *s, uint64_t *out);
/* "5000" and "5000ms", "90s", "30m", "12h", "7d": 0, -EINVAL, or -ERANGE beyond
 * 100 years. */
int text_parse_time(const char *s, uint64_t *ms);
/* "1 file of 7B", "3 files of 1.50GB". */
void text_files(char *out, size_t size, uint64_t files, uint64_t bytes);
/* "11-23-2026 03:00:17:069", local time. */
void text_time(char *out, size_t size, uint64_t time_ns);
/* The name of a user or group, or its number; looked up once. */
const char *text_user(uint32_t uid);
const char *text_group(uint32_t gid);

/*
 * A name, or a sentence with names in it, as utf8_for_terminal() writes it: all
 * that comes from outside and is printed goes through one of these.
 * text_shown() is for a printf: valid until the eighth next call.
 */
void text_name(FILE *out, const void *name, size_t len);
const char *text_shown(const void *name, size_t len);
#define TEXT_SHOWN(s) text_shown((s).ptr, (s).len)
#define TEXT_PATH(s)  text_shown(s, strlen(s))

schema_bytes text_bytes(const char *s);
schema_str text_str(const char *s);

/* Prints what is valid JSON and does nothing to a terminal; `flags` are those
 * of json_dumps(), and `margin` begins each line but the first. */
void text_print_json(FILE *out, const json_t *value, size_t flags,
		     const char *margin);
