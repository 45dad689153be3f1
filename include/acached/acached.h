/*
 * libacached: reads the files of an acached cluster directly, without a FUSE
 * mountpoint.
 *
 *	struct acached_item items[] = { { .path = "/images/1.png" },
 *					{ .path = "/images/2.png" } };
 *	struct acached *cluster;
 *
 *	if (acached_connect(NULL, 0, &cluster) != 0 ||
 *	    acached_read_many(cluster, items, sizeof(items[0]), 2) != 0)
 *		errx(1, "%s", acached_error());
 *	for (int i = 0; i < 2; i++) {
 *		decode(items[i].buf, items[i].length);
 *		acached_free(items[i].buf);
 *	}
 *	acached_disconnect(cluster);
 *
 * Compile and link with `pkg-config --cflags --libs acached`.  All lengths and
 * offsets are in bytes.
 *
 * Errors
 *
 * A function that can fail returns 0 or a positive value on success, and a
 * negative errno value on failure, such as -ENOENT for a missing file.
 * acached_error() returns the message.  In addition to the errors listed with
 * it, any function that contacts the cluster can return:
 *
 *	-ENOTCONN   No cluster was found.
 *	-ENOKEY     No cluster key, token or user's key was found.
 *	-ENOTSUP    OpenSSL lacks a required algorithm, as in FIPS mode.
 *	-ETIMEDOUT  A master or worker stayed unreachable (see `wait_ms`).
 *	-EACCES     The cluster or its storage denied access, or the credential
 *	            has expired or was revoked.
 *	-EIO        The storage failed, even after retries.
 *	-EINTR      A signal handler ran, and no reply arrived within a second.
 *	-EMFILE     The process has run out of file descriptors.
 *	-EAGAIN     The library could not start a thread.
 *
 * Paths
 *
 * A path such as "/images/1.png" refers to the cluster's namespace.  A path
 * below an acached mountpoint on this host refers to the file visible there; it
 * is read from that mountpoint's cluster, unless the options specify `masters`
 * or `state_dir`.  "acached:/PATH" always refers to the namespace, whatever is
 * mounted.  A relative path that is not below a mountpoint fails with -EINVAL.
 *
 * Symbolic links are followed.  A link that leads out of the namespace fails
 * with -EXDEV.  In a path that you pass, ".." removes the preceding name, even
 * if that name is a symbolic link.
 *
 * Consistency
 *
 * Reads never mix two versions of a file.  If an open file is replaced in its
 * storage, reads return the old content as far as it is cached, and fail with
 * -ESTALE for the rest.
 *
 * Threads and fork
 *
 * All functions block until they are done.  They are thread-safe, except where
 * noted: closing an object, and reading a listing.  Thread cancellation is
 * deferred until the function returns.
 *
 * After fork(), the child can use every object that the parent created.  The
 * child opens its own connections on first use; the parent's are unaffected.
 *
 * Compatibility
 *
 * Later versions may append fields to the structs, so you pass the size of your
 * struct (sizeof) with it.  Fields beyond that size are taken to be zero.  Zero
 * every field that you do not set: a call fails with -EINVAL if a field that
 * this version of the library does not know is nonzero.
 */
#ifndef ACACHED_ACACHED_H
#define ACACHED_ACACHED_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ---- connecting ---- */

/* A handle for a cluster. */
struct acached;

/* Selects a cluster.  In each field, 0 or NULL means the default. */
struct acached_options {
	/* Master addresses: "HOST:PORT[,HOST:PORT...]" or "unix:/PATH". */
	const char *masters;
	/* The state directory of a master on this host. */
	const char *state_dir;
	/* The configuration file; by default /etc/acached/acached.conf. */
	const char *config_file;
	/* How long a call waits for an unreachable master or worker, in
	 * milliseconds.  The default is 30,000; UINT64_MAX waits forever. */
	uint64_t wait_ms;
	/* A token from `acached admin token create`, or a file that has one. */
	const char *token;
	const char *token_file;
	/* The keys of a user, from `acached admin user add`. */
	const char *access_key;
	const char *secret_key;
};

/*
 * Creates a handle in *out; release it with acached_disconnect().  `size` is
 * sizeof(*options).  Pass NULL and 0 for the defaults.
 *
 * The cluster is located as by the acached command, using the first of:
 *
 *	1. options->masters
 *	2. the environment variable ACACHED_MASTER
 *	3. the addresses in the configuration file, unless state_dir is set
 *	4. the addresses in the token
 *	5. options->state_dir
 *	6. the default state directory
 *	7. a mountpoint of this host that shows the path
 *
 * The credential is the first of: the options; the variable ACACHED_TOKEN; the
 * variables ACACHED_ACCESS_KEY and ACACHED_SECRET_KEY; the cluster key;
 * cluster.token-file or cluster.user-key-file in the configuration file; a
 * certificate from the mountpoint, for the caller's uid and groups.  It is
 * renewed automatically.
 *
 * This function never blocks: the first call that needs the cluster locates it
 * and connects.  Returns 0, or -EINVAL if an option is unknown to this version.
 */
int acached_connect(const struct acached_options *options, size_t size,
		    struct acached **out);

/* Frees the handle; does nothing for NULL.  Close its files and listings first,
 * and make sure that no other thread is using it. */
void acached_disconnect(struct acached *cluster);

/* ---- attributes ---- */

struct acached_stat {
	uint64_t length;
	int64_t mtime_ns; /* modification time: nanoseconds since 1970, UTC */
	/* Identifies the content: each content of a file has a new number. */
	uint64_t version;
	uint32_t mode; /* file type and permissions, as st_mode in stat(2) */
	uint32_t uid, gid;
	uint32_t reserved; /* always 0 */
};

/* Gets the attributes of `path`.  `size` is sizeof(*out).  Returns 0, or fails
 * like stat(2) with -ENOENT, -ENOTDIR, -ELOOP or -ENAMETOOLONG. */
int acached_stat(struct acached *cluster, const char *path,
		 struct acached_stat *out, size_t size);

/* ---- reading many files at once ---- */

/* One file for acached_read_many(). */
struct acached_item {
	/* Input: the file to read. */
	const char *path;
	/*
	 * Input: your buffer and its capacity.  After an error, the contents of
	 * the buffer are undefined.
	 *
	 * If `buf` is NULL, the library allocates a buffer and stores it here;
	 * release it with acached_free().  `buf` stays NULL for an empty file
	 * and after an error.  Reset `buf` before you reuse the item.
	 */
	void *buf;
	uint64_t room;

	/* Output: the length of the file.  If it exceeds `room` of your buffer,
	 * nothing is read and `error` is -ENOBUFS. */
	uint64_t length;
	/* Output: 0, or a negative errno value. */
	int32_t error;
	int32_t reserved; /* must be 0 */
};

/*
 * Reads `n` whole files in parallel, and returns when all are done.  `size` is
 * sizeof(items[0]).
 *
 * Returns the number of files that could not be read, so 0 means success.  The
 * `error` of each failed item is as for acached_open() and acached_read(), and
 * acached_error() describes the first failure.  A file that is replaced during
 * the call is read again; -ESTALE means that it was replaced repeatedly.
 *
 * Returns -EINVAL, without modifying any item, if `size` is too small or an
 * unknown field is nonzero.
 */
int64_t acached_read_many(struct acached *cluster, struct acached_item *items,
			  size_t size, size_t n);

/* The bytes from `start` up to, but not including, `end`.  A negative value
 * counts from the end of the file.  Both are clipped to the file. */
struct acached_range {
	int64_t start, end;
};

/* Like acached_read_many(), but reads only ranges[i] of items[i], whose
 * `length` is then that of the clipped range.  Two items with the same path may
 * see different versions.  Available since 0.4.0. */
int64_t acached_read_ranges(struct acached *cluster, struct acached_item *items,
			    size_t size, const struct acached_range *ranges,
			    size_t n);

/* Releases a buffer that acached_read_many() allocated; does nothing for NULL.
 * The library keeps up to 64 MiB of released buffers for reuse. */
void acached_free(void *buf);

/* ---- reading parts of a file ---- */

/* An open file.  It refers to the version that was current at the open. */
struct acached_file;

/* Opens a file for reading; close *out with acached_close().  Returns 0, or
 * fails like open(2) with -ENOENT, -ENOTDIR, -EISDIR, -ELOOP or
 * -ENAMETOOLONG. */
int acached_open(struct acached *cluster, const char *path,
		 struct acached_file **out);

/*
 * Reads up to `len` bytes at `offset`, like pread(2).  Returns the number of
 * bytes read, which is less than `len` only at the end of the file.
 *
 * -ESTALE: the file was replaced or deleted, and this range is not cached.
 */
int64_t acached_read(struct acached_file *file, void *buf, size_t len,
		     uint64_t offset);

/* Gets the attributes of the opened version, without contacting the cluster.
 * `size` is sizeof(*out).  Returns 0. */
int acached_fstat(const struct acached_file *file, struct acached_stat *out,
		  size_t size);

/* Closes the file; does nothing for NULL.  No read may be in progress. */
void acached_close(struct acached_file *file);

/* ---- listing directories ---- */

/* A listing in progress.  Only one thread at a time may use it. */
struct acached_list;

/* Starts listing a directory; close *out with acached_list_close().  Returns 0,
 * or fails like opendir(3) with -ENOENT or -ENOTDIR. */
int acached_list(struct acached *cluster, const char *path,
		 struct acached_list **out);

/* Like acached_list(), but the master first looks the path up in its storage,
 * and lists it again.  Available since 0.4.0. */
int acached_list_refreshed(struct acached *cluster, const char *path,
			   struct acached_list **out);

/*
 * Gets the next entry.  Returns 1 for an entry, 0 at the end of the directory,
 * or a negative errno value.  The order is unspecified, and "." and ".." are
 * omitted.
 *
 * *name is valid until the next call on this listing.  *out receives the
 * entry's attributes; for a symbolic link, those of the link itself.  `size` is
 * sizeof(*out).  Pass NULL and 0 if you need only the name.
 */
int acached_list_next(struct acached_list *list, const char **name,
		      struct acached_stat *out, size_t size);

/* Closes the listing; does nothing for NULL. */
void acached_list_close(struct acached_list *list);

/* ---- leases ---- */

/* A process that looks up many paths caches names under leases.  This gives
 * them back, as exit() and acached_disconnect() do.  Call it before _exit() or
 * exec, or else a change of those names may wait for 5 s.  All objects stay
 * usable.  Not for signal handlers.  Available since 0.4.0. */
void acached_release_leases(void);

/* ---- errors ---- */

/* Returns the message for the last failure in the calling thread, never NULL.
 * It is valid until this thread calls the library again. */
const char *acached_error(void);

#ifdef __cplusplus
}
#endif

#endif
