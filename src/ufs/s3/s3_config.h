/*
 * Where a bucket is and how to ask for it: what the options of a mount say,
 * else the environment of this process, else its profile in ~/.aws, else its
 * dialect.  The keys are s3_credentials.h's.
 *
 * Reads two small files at most; meant for the opening of a storage.
 */
#pragma once

#include "ufs/http/http_client.h"
#include "ufs/s3/s3_dialect.h"
#include "ufs/s3/s3_endpoint.h"
#include "ufs/s3/s3_options.h"
#include "ufs/s3/s3_verify.h"

/* Whose way of keeping owner, mode and time in an object's metadata is used. */
enum s3_metadata { S3_METADATA_NONE, S3_METADATA_S3FS, S3_METADATA_RCLONE };

/* A boolean option whose default depends on the server. */
enum s3_choice { S3_BY_SERVER, S3_NO, S3_YES };

struct s3_config {
	const char *scheme;
	const struct s3_dialect *dialect;
	/* Where the mount names a vendor with keys of its own; else NULL. */
	const struct s3_key_variables *variables;
	bool tls;
	bool anonymous;      /* no signature is wanted */
	bool no_keys;        /* the calls': none are there, for advice */
	bool requester_pays; /* who asks is willing to pay for it */
	char *bucket;
	char *prefix; /* of all keys: "" or ends in a slash */
	char *host; /* as in the Host header, with the bucket if it is there */
	char *endpoint_path; /* "/PATH", or NULL */
	char *base;   /* "[/PATH][/BUCKET]/", encoded: in front of each key */
	char *origin; /* "https://HOST" */
	char *region;
	bool amazon;             /* the host is Amazon's, of that region */
	struct s3_amazon wanted; /* which of its hosts */
	bool path_style;
	bool virtual_by_profile; /* Only addressing_style has turned that off.
				  */
	bool custom_domain;      /* the endpoint is the bucket's own host */
	bool list_v1;
	struct http_config http; /* as http_config_read() leaves it */
	unsigned attempts;
	enum s3_verify verify;
	enum s3_choice trust_etags;
	/* For advice: settings that are present, but are not followed. */
	bool wants_other_signature, wants_no_checksums;
	const char *unread_keys; /* a source of credentials, or NULL */
	char *ca_file;           /* NULL: the system's */

	/* of writing */
	enum s3_metadata metadata;
	bool directory_markers;
	bool signs_payload; /* File data gets a SHA-256 too. */
	const char *acl;    /* the canned ACL of new objects, or NULL */
	const char
		*encryption;  /* "AES256", "aws:kms"; NULL: the bucket's own */
	char *kms_key;        /* or NULL */
	uint64_t copy_cutoff; /* Longer objects are copied in parts. */
	bool default_copies;  /* No cutoff or dialect is given. */
	enum s3_choice parallel_copy;
	/* Bytes in each part of an upload of unknown size; 0: parts grow. */
	uint64_t spill_part_size;
};

/* `root` is "BUCKET/PREFIX", as behind `scheme`://, which stays the caller's.
 */
int s3_config_load(struct s3_config *c, const char *scheme, const char *root,
		   const struct ufs_options *options,
		   struct err *err) MUST_CHECK;
/* Sets only the bucket, the host and the region, and ignores other options.
 * It also ignores how the profile addresses that server, because job caches
 * have recorded the host without that. */
int s3_config_load_place(struct s3_config *c, const char *scheme,
			 const char *root, const struct ufs_options *options,
			 struct err *err) MUST_CHECK;
void s3_config_close(struct s3_config *c);

/* Takes the bucket out of the host's name. */
void s3_config_use_path_style(struct s3_config *c);

/* Whether it is Amazon who answers. */
bool s3_config_is_amazon(const struct s3_config *c);

/* Whether the storage could be in a region of that name. */
bool s3_config_is_region(const char *region);
/* The bucket is in this region: the signatures say so, and Amazon's host is
 * another. */
void s3_config_move(struct s3_config *c, const char *region);
