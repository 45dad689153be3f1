/*
 * Calls that every process of ours answers, whatever its role (rpc/process.c).
 * Their numbers are above those of all roles.
 */

#pragma once

/* The Prometheus text. */
#define METRICS_REQUEST(F) F(bool, all)
#define METRICS_REPLY(F)   F(str, text)

/* What is logged; changed first if `level` is not empty: of one module, or of
 * all if `module` is empty.  Until the process ends. */
#define LOG_LEVEL_REQUEST(F) \
	F(str, module)       \
	F(str, level)
#define LOG_LEVEL_REPLY(F) F(named_text_array, levels)

/* The last lines of its log, the oldest first: `limit` of them, or with 0 all
 * that it has kept.  -EACCES without the cluster's key. */
#define LOG_LINES_REQUEST(F) F(u32, limit)
#define LOG_LINES_REPLY(F)   F(str_array, lines)

/* A key of the configuration, its value as it was written, and where that was:
 * "default", "FILE:LINE", "--set", or the name of a variable. */
#define KEY_SETTING(F) \
	F(str, name)   \
	F(str, value)  \
	F(str, from)

/* The configuration with which it runs.  -EACCES without the cluster's key. */
#define SETTINGS_REQUEST(F) F(bool, all)
#define SETTINGS_REPLY(F)   F(key_setting_array, settings)

#define PROCESS_CALLS_FROM 200

#define PROCESS_CALLS(C)                                      \
	C(200, metrics, METRICS_REQUEST, METRICS_REPLY)       \
	C(201, log_level, LOG_LEVEL_REQUEST, LOG_LEVEL_REPLY) \
	C(202, log_lines, LOG_LINES_REQUEST, LOG_LINES_REPLY) \
	C(203, settings, SETTINGS_REQUEST, SETTINGS_REPLY)
