/*
 * Configuration: one table of keys (config_keys.h) gives the struct, the
 * parser of file, environment and --set, `acached admin config --explain`, the
 * sample file and acached.conf(5).
 *
 * The strings are the config's, until config_close().
 */
#pragma once

#include <stdint.h>
#include <stdio.h>

#include "base/err.h"
#include "runtime/config/config_keys.h"

#define CONFIG_FILE "/etc/acached/acached.conf"

/* $ACACHED_CONFIG, or else CONFIG_FILE. */
const char *config_default_file(void);

/* Bytes, or a share of the disk if percent is not 0. */
struct config_size {
	uint64_t bytes;
	unsigned percent;
};

struct config_dir {
	char *path;
	struct config_size capacity;
	char *tier; /* NULL: as its disk is */
};

/* NULL-terminated; never NULL itself. */
typedef char **config_list;

struct config_dirs {
	struct config_dir *at;
	unsigned n;
};

#define CONFIG_TYPE_path     char *
#define CONFIG_TYPE_endpoint char *
/* A door is HOST:PORT, or "". */
#define CONFIG_TYPE_door             char *
#define CONFIG_TYPE_domain           char *
#define CONFIG_TYPE_name             char *
#define CONFIG_TYPE_text             char *
#define CONFIG_TYPE_proxy            char *
#define CONFIG_TYPE_endpoints        config_list
#define CONFIG_TYPE_worker_endpoints config_list
#define CONFIG_TYPE_advertised       config_list /* HOST, or HOST:PORT */
#define CONFIG_TYPE_addresses        config_list
#define CONFIG_TYPE_duration         uint64_t /* milliseconds */
#define CONFIG_TYPE_size             struct config_size
#define CONFIG_TYPE_block            struct config_size /* never a share */
#define CONFIG_TYPE_size_or_zero     struct config_size
#define CONFIG_TYPE_namespace_memory uint64_t /* bytes; 0: auto */
#define CONFIG_TYPE_memory           uint64_t /* bytes; 0: auto */
#define CONFIG_TYPE_rate             uint64_t /* bytes a second; 0: any */
#define CONFIG_TYPE_least            uint64_t /* bytes; 0: off */
#define CONFIG_TYPE_dirs             struct config_dirs
#define CONFIG_TYPE_choice           char *
#define CONFIG_TYPE_choices          config_list
#define CONFIG_TYPE_price            double   /* dollars */
#define CONFIG_TYPE_count            unsigned /* 0: auto */
#define CONFIG_TYPE_scale            unsigned

enum config_key_index {
#define CONFIG_INDEX(name, kind, field, dflt, accepts, help) CONFIG_AT_##field,
	CONFIG_KEYS(CONFIG_INDEX)
#undef CONFIG_INDEX
		CONFIG_N_KEYS
};

/* As it was written, and where: "FILE:LINE", "--set", "ACACHED_..." or
 * "default". */
struct config_source {
	char *text;
	char *where;
};

struct config {
#define CONFIG_MEMBER(name, kind, field, dflt, accepts, help) \
	CONFIG_TYPE_##kind field;
	CONFIG_KEYS(CONFIG_MEMBER)
#undef CONFIG_MEMBER
	struct config_source sources[CONFIG_N_KEYS];
};

/*
 * Defaults, then `file` (NULL: the default if it exists), then the environment
 * (ACACHED_WORKER_CAPACITY=...), then `sets` ("key=value", NULL-terminated, or
 * NULL).  An unknown key, a bad value or an impossible combination is refused
 * with file, line, key and what would be accepted; then `c` is empty, and needs
 * no close.
 */
int config_load(struct config *c, const char *file, const char *const *sets,
		struct err *err) MUST_CHECK;
void config_close(struct config *c);

/* Sets the timeout scale (timeout.h) of a command or of the library.  If `file`
 * cannot be loaded, only the environment counts. */
void config_load_timeout_scale(const char *file);

/* The configuration with which this process runs, for who asks it over the
 * wire; NULL if it has none.  It is set once, before there are threads. */
const struct config *config_in_use(void);
void config_set_in_use(const struct config *c);

/* Whether the listener with that key, such as "api.s3", uses HTTPS. */
bool config_uses_https(const struct config *c, const char *listener);
/* Whether its clients send secret keys.  Those of S3 send only signatures. */
bool config_takes_secrets(const char *listener);
/* Whether it must listen only on loopback, whatever its address is. */
bool config_keeps_to_loopback(const struct config *c, const char *listener);

/* Sets the key CONFIG_AT_... to `text`, which comes from `where`. */
int config_set(struct config *c, int key, const char *text, const char *where,
	       struct err *err) MUST_CHECK;

/* Frees a list and its strings. */
void config_list_free(config_list list);

/* What a key is, for those who list them. */
struct config_doc {
	const char *name, *dflt, *accepts, *help;
};
extern const struct config_doc config_docs[CONFIG_N_KEYS];

/* "ACACHED_WORKER_CAPACITY"; the caller frees it. */
char *config_env_name(const char *key);

/* Every key with its value and where that comes from; with `explain` also what
 * it is for, what is accepted and the default. */
void config_explain(const struct config *c, FILE *out, bool explain);
void config_help(FILE *out);   /* for --help */
void config_sample(FILE *out); /* examples/acached.conf */
void config_man(FILE *out);    /* the KEYS section of acached.conf(5) */
