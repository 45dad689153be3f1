/*
 * Logging: one line, one event, in logfmt or JSON.
 *
 *	#define LOG_MODULE "store"
 *	#include "runtime/report/log.h"
 *
 *	log_warn("block lost", "block=%" PRIu64 " dir=%s", id, dir);
 *
 * The event is a constant phrase, so that grep finds the line in the source and
 * an operator can count it; everything that varies goes in key=value pairs.
 * Keys are snake_case and carry their unit: bytes, took_ms, age_s.  A value may
 * be any text: where pairs begin is seen in the format, and it is quoted when
 * written.
 *
 * Any thread.  Lines go to standard error, each with one write.
 */

#pragma once

#include <stddef.h>

#include "base/defs.h"

enum log_level {
	LOG_LEVEL_NONE = -1, /* nothing is said: for libacached */
	LOG_LEVEL_ERROR,     /* an operator must act */
	LOG_LEVEL_WARN,      /* degraded, handled by itself */
	LOG_LEVEL_INFO,      /* state changes of the process: a few an hour */
	LOG_LEVEL_DEBUG,     /* one line an operation */
};

#define log_error(event, ...) LOG_AT(LOG_LEVEL_ERROR, event, __VA_ARGS__)
#define log_warn(event, ...)  LOG_AT(LOG_LEVEL_WARN, event, __VA_ARGS__)
#define log_info(event, ...)  LOG_AT(LOG_LEVEL_INFO, event, __VA_ARGS__)
#define log_debug(event, ...) LOG_AT(LOG_LEVEL_DEBUG, event, __VA_ARGS__)

/* Arguments are not evaluated when the level is off. */
#define LOG_AT(level, event, ...)                                         \
	do {                                                              \
		if (log_enabled(level))                                   \
			log_write(level, LOG_MODULE, event, __VA_ARGS__); \
	} while (0)

bool log_enabled(enum log_level level);
void log_set_level(enum log_level level);
void log_write(enum log_level level, const char *module, const char *event,
	       const char *fmt, ...) ATTR_PRINTF(4, 5);

/*
 * While it runs: "error", ... "debug" for one module, or with "" for all, which
 * forgets what modules had of their own.  -EINVAL: no such level; -ENOENT: no
 * module of that name logs.
 */
#define LOG_MODULES_MAX 24
int log_set_module(const char *module, const char *level);
/* The level of those without one of their own (i is 0 and *module ""), then
 * those that have one; NULL at the end. */
const char *log_get_module(unsigned i, const char **module);

/* Once, before there are threads: "error", ... "debug"; "logfmt" or "json"; a
 * name for role= in each line, or NULL. */
void log_configure(const char *level, const char *format, const char *role);
/* Likewise.  Adds volume=PATH to each line; the string must stay valid. */
void log_set_volume(const char *its_path);

/* Standard error becomes this file, which others cannot read (it names files),
 * which is begun anew, and the old one kept
 * as FILE.1, whenever it exceeds 16 MiB.  0 or -errno. */
int log_to_file(const char *path);
/* Opens that file again if it was renamed or removed.  Each line does so too.
 */
void log_reopen(void);

/* What the last error was ("event: key=value ..."), for who must say why the
 * process failed; empty if there was none. */
void log_last_error(char *out, size_t size);

/* The last `limit` lines that were logged, or with 0 all that are whole in the
 * last 128 KiB: the oldest first, each with its newline.  To be freed. */
char *log_last_lines(unsigned limit);

/* From now on each error is also sent there, as "E" and that text: to the
 * supervisor, in a packet. */
void log_copy_errors(int fd);
