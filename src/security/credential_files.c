/*
 * Loads the files of a holder of the cluster key, and reloads them.
 *
 * A reload never takes away the key or the CA that is in use.  So a file that
 * is half written, or is replaced too early, cannot cut a process off.
 */

#include "security/credential_state.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "runtime/config/textfile.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

#define PEM_FILE_MAX (1 << 20)

struct key_files {
	struct keyring ring;
	struct textfile certificates, ca_keys;
	uint8_t digest[SECRET_KEY_LEN]; /* of all three */
};

static int key_files_read_ca(struct key_files *f, const struct credential *c,
			     struct err *err)
{
	struct stat st;
	int rv = textfile_open(&f->certificates, c->ca_cert_file, PEM_FILE_MAX,
			       err);

	if (rv)
		return err_wrap(err, rv, "cluster.ca-cert-file");
	rv = textfile_open(&f->ca_keys, c->ca_key_file, PEM_FILE_MAX, err);
	if (rv)
		return err_wrap(err, rv, "cluster.ca-key-file");
	if (stat(c->ca_key_file, &st) == 0 && st.st_mode & (S_IRWXO | S_IWGRP))
		return err_set(err, -EACCES,
			       "cluster.ca-key-file: %s: mode %03o gives other "
			       "users access; run chmod 600 on it",
			       c->ca_key_file, (unsigned)(st.st_mode & 0777));
	return 0;
}

/* Without a key file, `f->ring` must be set already. */
static int key_files_read(struct key_files *f, const struct credential *c,
			  struct err *err)
{
	int rv = c->key_file ? keyring_load(&f->ring, c->key_file, err) : 0;

	return rv || !c->ca_cert_file ? rv : key_files_read_ca(f, c, err);
}

static void key_files_digest(struct key_files *f)
{
	const schema_bytes parts[] = {
		{ f->ring.keys, (size_t)f->ring.n * SECRET_KEY_LEN },
		{ f->certificates.text, f->certificates.len },
		{ f->ca_keys.text, f->ca_keys.len },
	};
	uint8_t before[SECRET_KEY_LEN];

	for (size_t i = 0; i < ARRAY_SIZE(parts) && parts[i].len; i++) {
		memcpy(before, f->digest, sizeof(before));
		secret_mac(before, parts[i].ptr, parts[i].len, f->digest);
	}
}

static int key_files_authorities(const struct key_files *f,
				 const struct credential *c,
				 struct authorities *out, struct err *err)
{
	out->n = 0;
	return c->ca_cert_file
		       ? authorities_parse_pem(out, f->certificates.text,
					       f->ca_keys.text, &f->ring, err)
		       : 0;
}

static void key_files_close(struct key_files *f)
{
	keyring_wipe(&f->ring);
	textfile_close(&f->certificates);
	textfile_close(&f->ca_keys);
}

static char *credential_file_name(const char *file)
{
	return file && *file ? mem_str(file) : NULL;
}

static int credential_open(struct credential **out, const uint8_t *key,
			   const char *key_file, const char *ca_cert_file,
			   const char *ca_key_file, struct err *err)
{
	struct credential *c = credential_new_holder();
	struct key_files f = { 0 };
	struct stat st;
	int rv = 0;

	c->key_file = key ? NULL : mem_str(key_file);
	c->ca_cert_file = credential_file_name(ca_cert_file);
	c->ca_key_file = credential_file_name(ca_key_file);
	keyring_init(&f.ring, key);
	if (!c->ca_cert_file != !c->ca_key_file)
		rv = err_set(err, -EINVAL,
			     "set both cluster.ca-cert-file and "
			     "cluster.ca-key-file, or neither");
	if (!rv)
		rv = key_files_read(&f, c, err);
	if (!rv)
		rv = key_files_authorities(&f, c, &c->authorities, err);
	if (!rv && c->ca_cert_file) {
		key_files_digest(&f);
		memcpy(c->files_digest, f.digest, sizeof(f.digest));
	}
	/* Reloading a pipe would block, or take the program's input. */
	if (c->key_file && stat(c->key_file, &st) == 0 &&
	    !S_ISREG(st.st_mode)) {
		free(c->key_file);
		c->key_file = NULL;
	}
	c->secrets->ring = f.ring;
	key_files_close(&f);
	if (rv)
		credential_free(c);
	*out = rv ? NULL : c;
	return rv;
}

int credential_from_key(struct credential **out,
			const uint8_t key[SECRET_KEY_LEN],
			const char *ca_cert_file, const char *ca_key_file,
			struct err *err)
{
	return credential_open(out, key, NULL, ca_cert_file, ca_key_file, err);
}

int credential_from_key_file(struct credential **out, const char *key_file,
			     const char *ca_cert_file, const char *ca_key_file,
			     struct err *err)
{
	return credential_open(out, NULL, key_file, ca_cert_file, ca_key_file,
			       err);
}

/* ---- reloading ---- */

/* Puts the key and the CA in use in front of the new ones, if those lack them.
 * Returns whether it has done so. */
static bool credential_keep_in_use(struct credential *c, struct keyring *ring,
				   struct authorities *list)
{
	struct credential_view view;
	struct authority *issuer;
	bool kept = false;

	credential_view(c, &c->trust->state.keys, &view);
	if (view.key && keyring_find(ring, view.key) < 0) {
		if (ring->n < SECRET_KEYS_MAX)
			memmove(ring->keys[1], ring->keys[0],
				(size_t)ring->n++ * SECRET_KEY_LEN);
		memcpy(ring->keys[0],
		       c->secrets->ring
			       .keys[keyring_find(&c->secrets->ring, view.key)],
		       SECRET_KEY_LEN);
		kept = true;
	}
	issuer = authorities_find(&view.authorities, view.authority);
	if (c->ca_cert_file && issuer && !authorities_find(list, issuer->id)) {
		for (unsigned i = list->n++; i > 0; i--)
			list->at[i] = list->at[i - 1];
		list->at[0] = authority_get(issuer);
		kept = true;
	}
	return kept;
}

static bool credential_files_have_changed(struct credential *c,
					  struct key_files *f)
{
	bool changed;

	key_files_digest(f);
	credential_lock();
	changed = memcmp(c->files_digest, f->digest, sizeof(f->digest)) != 0;
	/* The digest of a key file alone is not computed at the start. */
	if (changed && !c->ca_cert_file && f->ring.n == c->secrets->ring.n &&
	    secret_equal(f->ring.keys, c->secrets->ring.keys,
			 (size_t)f->ring.n * SECRET_KEY_LEN)) {
		memcpy(c->files_digest, f->digest, sizeof(f->digest));
		changed = false;
	}
	credential_unlock();
	return changed;
}

static int credential_take_files(struct credential *c, struct key_files *f,
				 struct err *err)
{
	struct authorities list;
	const int rv = key_files_authorities(f, c, &list, err);
	const unsigned n_keys = f->ring.n, n_authorities = list.n;
	bool kept;

	if (rv)
		return rv;
	credential_lock();
	kept = credential_keep_in_use(c, &f->ring, &list);
	credential_replace_keys(c, &f->ring, &list);
	memcpy(c->files_digest, f->digest, sizeof(f->digest));
	credential_unlock();
	log_info("key files reloaded", "keys=%u own_cas=%u", n_keys,
		 n_authorities);
	if (kept)
		log_warn("the files lack the active key or CA, which is kept "
			 "only until this process restarts",
			 "fix=\"%s\"",
			 "put it back, or run acached admin key activate");
	return 0;
}

void credential_reload(struct credential *c)
{
	struct key_files f = { 0 };
	struct err err = { 0 };
	bool is_news;
	int rv;

	if (!c->key_file && !c->ca_cert_file)
		return;
	credential_lock();
	f.ring = c->secrets->ring;
	credential_unlock();
	rv = key_files_read(&f, c, &err);
	if (!rv && credential_files_have_changed(c, &f))
		rv = credential_take_files(c, &f, &err);
	key_files_close(&f);
	credential_lock();
	is_news = rv && strcmp(c->reload_error.msg, err.msg) != 0;
	c->reload_error = err;
	credential_unlock();
	if (is_news)
		log_warn("cannot reload the key files; the loaded keys stay in "
			 "use",
			 "error=\"%s\"", err.msg);
}
