/*
 * The diagnostic calls that every acached process serves, whatever its role:
 * metrics, log levels, recent log lines and configuration.
 *
 * rpc/process.c implements them.  Their call numbers are above those of all
 * roles.
 */

#pragma once

/* Returns the metrics in the Prometheus text format, and the addresses of up to
 * UNREACHABLE_LISTED workers that the process cannot reach. */
#define UNREACHABLE_LISTED 16
#define METRICS_REQUEST(F) F(bool, all)
#define METRICS_REPLY(F) \
	F(str, text)     \
	F(str_array, unreachable)

/* Returns the log levels.  If `level` is not empty, first sets the level of
 * `module`, or of all modules if that is empty.  The setting lasts until the
 * process exits. */
#define LOG_LEVEL_REQUEST(F) \
	F(str, module)       \
	F(str, level)
#define LOG_LEVEL_REPLY(F) F(named_text_array, levels)

/* Returns the last `limit` log lines, oldest first, or all buffered lines if
 * `limit` is 0. */
#define LOG_LINES_REQUEST(F) F(u32, limit)
#define LOG_LINES_REPLY(F)   F(str_array, lines)

/* A configuration key, its value as written, and its origin: "default",
 * "FILE:LINE", "--set", or the name of an environment variable. */
#define KEY_SETTING(F) \
	F(str, name)   \
	F(str, value)  \
	F(str, from)

/* Returns the running configuration.  Fails with -EACCES without the cluster
 * key. */
#define SETTINGS_REQUEST(F) F(bool, all)
#define SETTINGS_REPLY(F)   F(key_setting_array, settings)

#define PROCESS_CALLS_FROM 200

#define PROCESS_CALLS(C)                                      \
	C(200, metrics, METRICS_REQUEST, METRICS_REPLY)       \
	C(201, log_level, LOG_LEVEL_REQUEST, LOG_LEVEL_REPLY) \
	C(202, log_lines, LOG_LINES_REQUEST, LOG_LINES_REPLY) \
	C(203, settings, SETTINGS_REQUEST, SETTINGS_REPLY)
