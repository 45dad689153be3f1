/*
 * The kinds of configuration values: each from text to a field of struct
 * config, and back to nothing.  For config.c, and for options of mounts.
 *
 * A parser answers 0, or -EINVAL with the field untouched; *why is then a
 * phrase of what is wrong, or stays NULL where "what is accepted" says it all.
 */
#pragma once

#include "runtime/config/config.h"

struct config_kind {
	int (*parse)(const char *text, const char *accepts, void *field,
		     const char **why);
	void (*clear)(void *field); /* NULL: owns nothing */
};

extern const struct config_kind config_kind_count, config_kind_price,
	config_kind_choices, config_kind_name, config_kind_scale;
extern const struct config_kind config_kind_domain, config_kind_advertised,
	config_kind_worker_endpoints, config_kind_text, config_kind_proxy;
extern const struct config_kind config_kind_path, config_kind_endpoint,
	config_kind_door, config_kind_endpoints, config_kind_addresses,
	config_kind_duration, config_kind_size, config_kind_block,
	config_kind_rate, config_kind_dirs, config_kind_choice,
	config_kind_size_or_zero, config_kind_memory,
	config_kind_namespace_memory, config_kind_least;
