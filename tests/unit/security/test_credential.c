/* Tests certificates, trust and rotation, with real TLS handshakes over memory.
 */
#include "lib/test.h"

#include <errno.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "security/credential.h"

#define HOUR_MS (UINT64_C(3600) * 1000)
#define DAY_S   86400

enum { SERVER, CLIENT };

static struct fixture {
	char *dir;
	msgpack_zone zone;
	struct credential *all[16];
	unsigned n;
	struct credential *master;
	struct trust_state trust; /* what the journal would have */
	/* The outcome of the last handshake, at each end. */
	struct credential_peer *peer[2];
	struct err err[2];
	int64_t skew_s[2];
} f;

/* Replaces the C library's, so that each end can have its own time of day. */
static int64_t wall_offset_s, uptime_offset_s;

int clock_gettime(clockid_t clock, struct timespec *t)
{
	const int rv = (int)syscall(SYS_clock_gettime, clock, t);

	t->tv_sec += clock == CLOCK_REALTIME ? wall_offset_s : uptime_offset_s;
	return rv;
}

static const char *path_of(const char *name)
{
	char *path = msgpack_zone_malloc(&f.zone, 4096);

	snprintf(path, 4096, "%s/%s", f.dir, name);
	return path;
}

static const char *write_file(const char *name, const char *text)
{
	assert_int_equal(chmod(tempdir_file(f.dir, name, text), 0600), 0);
	return path_of(name);
}

/* Each digit in `keys` stands for the key that consists of that digit. */
static const char *write_keys(const char *name, const char *keys)
{
	char text[8 * 65 + 1] = "", *at = text;

	for (; *keys; keys++, at += 65) {
		memset(at, *keys, 64);
		at[64] = '\n';
	}
	return write_file(name, text);
}

static uint64_t key_id(int digit)
{
	uint8_t key[SECRET_KEY_LEN];

	memset(key, digit * 0x11, sizeof(key));
	return keyring_key_id(key);
}

static struct credential *keep(struct credential *c)
{
	assert_true(f.n < ARRAY_SIZE(f.all));
	return f.all[f.n++] = c;
}

/* `ca` is the base name of the CA's files, or NULL. */
static int try_holder(struct credential **c, const char *name, const char *keys,
		      const char *ca, struct err *err)
{
	char certificate[32], key[32];

	snprintf(certificate, sizeof(certificate), "%s.crt", ca ? ca : "");
	snprintf(key, sizeof(key), "%s.key", ca ? ca : "");
	return credential_from_key_file(c, write_keys(name, keys),
					ca ? path_of(certificate) : NULL,
					ca ? path_of(key) : "", err);
}

static struct credential *holder(const char *name, const char *keys,
				 const char *ca)
{
	struct credential *c;

	assert_int_equal(try_holder(&c, name, keys, ca, NULL), 0);
	return keep(c);
}

/* Gives `c` the master's trust state, as the journal in `f.trust` implies. */
static struct trust_state publish(struct credential *c)
{
	struct trust_state t;

	f.trust.version++;
	t = f.trust;
	credential_describe_trust(f.master, &f.zone, &t);
	credential_set_trust(f.master, &t);
	if (c)
		credential_set_trust(c, &t);
	return t;
}

static struct enroll_reply certify(struct credential *c, struct principal p)
{
	uint8_t key[CREDENTIAL_PUBLIC_KEY_LEN];
	struct enroll_reply reply = { .trust = publish(NULL) };

	p.role = p.role ? p.role : PRINCIPAL_CLIENT;
	p.name = (schema_str){ "gpu7", 4 };
	credential_public_key(c, key);
	assert_int_equal(credential_issue(f.master, &p,
					  (schema_bytes){ key, sizeof(key) },
					  HOUR_MS, &f.zone, &reply.chain, NULL),
			 0);
	reply.now_ms = (uint64_t)(time(NULL) + wall_offset_s) * 1000;
	return reply;
}

static struct credential *enroll(struct credential *c, struct principal p)
{
	const struct enroll_reply reply = certify(c, p);

	assert_int_equal(credential_install(c, &reply, NULL), 0);
	return c;
}

static struct credential *host(struct principal p)
{
	return enroll(keep(credential_new()), p);
}

static void forget_peers(void)
{
	for (int end = 0; end < 2; end++) {
		credential_peer_free(f.peer[end]);
		f.peer[end] = NULL;
		f.err[end] = (struct err){ 0 };
	}
}

static void finish_handshake(struct credential *c[2], SSL *ssl[2])
{
	const int64_t base_s = wall_offset_s;
	BIO *bio[2];

	assert_true(BIO_new_bio_pair(&bio[0], 1 << 17, &bio[1], 1 << 17));
	forget_peers();
	for (int end = 0; end < 2; end++)
		SSL_set_bio(ssl[end], bio[end], bio[end]);
	for (int turn = 1; turn < 8; turn++) {
		const int end = turn % 2;
		int rv;

		if (f.peer[end] || f.err[end].code)
			continue;
		wall_offset_s = base_s + f.skew_s[end];
		rv = SSL_do_handshake(ssl[end]);
		if (rv == 1)
			rv = credential_verify_peer(c[end], ssl[end],
						    &f.peer[end], &f.err[end]);
		else if (SSL_get_error(ssl[end], rv) != SSL_ERROR_WANT_READ)
			rv = credential_explain_failure(c[end], ssl[end],
							&f.err[end]);
		else
			rv = 0;
		f.err[end].code = rv;
	}
	wall_offset_s = base_s;
	for (int end = 0; end < 2; end++) {
		assert_int_equal(SSL_version(ssl[end]), TLS1_3_VERSION);
		SSL_free(ssl[end]);
	}
}

/* Returns whether both ends accept each other. */
static bool connects(struct credential *client, struct credential *server)
{
	struct credential *c[2] = { server, client };
	SSL *ssl[2];

	for (int end = 0; end < 2; end++)
		assert_int_equal(credential_start_tls(c[end], end == SERVER,
						      &ssl[end], NULL),
				 0);
	finish_handshake(c, ssl);
	return f.peer[SERVER] && f.peer[CLIENT];
}

static void assert_error(const struct err *err, int code, const char *words)
{
	if (err->code != code || !strstr(err->msg, words))
		fail_msg("expected %d \"%s\", got %d \"%s\"", code, words,
			 err->code, err->msg);
}

static void assert_refused(struct credential *client, struct credential *server,
			   int code, const char *words)
{
	assert_false(connects(client, server));
	assert_null(f.peer[SERVER]);
	assert_error(&f.err[SERVER], code, words);
}

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make(),
			      .trust.grace_ms = 3 * HOUR_MS };
	wall_offset_s = uptime_offset_s = 0;
	assert_true(msgpack_zone_init(&f.zone, 4096));
	f.master = holder("master", "1", NULL);
	return 0;
}

static int teardown(void **)
{
	forget_peers();
	while (f.n)
		credential_free(f.all[--f.n]);
	msgpack_zone_destroy(&f.zone);
	tempdir_remove(f.dir);
	return 0;
}

static void key_holders_connect_at_any_clock_difference(void **)
{
	static const int64_t skews_s[] = { 0, 3650 * DAY_S, -18000 * DAY_S };

	for (size_t i = 0; i < ARRAY_SIZE(skews_s); i++) {
		f.skew_s[CLIENT] = skews_s[i];
		assert_true(connects(holder("command", "1", NULL), f.master));
		for (int end = 0; end < 2; end++)
			assert_int_equal(
				credential_peer_principal(f.peer[end])->role,
				PRINCIPAL_ADMIN);
	}
}

static void another_cluster_is_refused(void **)
{
	struct credential *other = holder("other", "2", NULL);

	assert_refused(other, f.master, -EACCES, "cluster keys do not match");
	assert_error(&f.err[CLIENT], -EACCES, "cluster keys do not match");
	assert_refused(host((struct principal){ 0 }), other, -EACCES,
		       "belongs to another cluster");
	assert_error(&f.err[CLIENT], -EACCES, "belongs to another cluster");
}

static void the_principal_travels_in_the_certificate(void **)
{
	const schema_bytes path = { "/team/a", 7 };
	struct credential *worker =
		host((struct principal){ .role = PRINCIPAL_WORKER });
	const struct principal *p;
	SSL *ssl;

	assert_true(connects(host((struct principal){ .paths = { &path, 1 },
						      .read_only = true }),
			     worker));
	p = credential_peer_principal(f.peer[SERVER]);
	assert_true(p->role == PRINCIPAL_CLIENT && p->read_only);
	assert_int_equal(p->paths.n, 1);
	assert_memory_equal(p->paths.at[0].ptr, path.ptr, path.len);
	assert_int_equal(credential_peer_principal(f.peer[CLIENT])->role,
			 PRINCIPAL_WORKER);
	assert_int_equal(credential_role(worker), PRINCIPAL_WORKER);
	assert_int_equal(
		credential_start_tls(keep(credential_new()), false, &ssl, NULL),
		-EAGAIN);
}

static void revocation_ends_old_and_new_connections(void **)
{
	static const uint64_t revoked[] = { 9, 7, 3 }, users[] = { 12, 11 };
	const struct principal principals[] = {
		{ .identity = 7, .token = 1 },
		{ .identity = 8, .token = 3 },
		{ .role = PRINCIPAL_USER, .user = 10, .users_change = 5 },
	};
	struct credential *c;
	struct err err;

	for (size_t i = 0; i < ARRAY_SIZE(principals); i++) {
		f.trust.revoked.n = f.trust.users.n = f.trust.users_change = 0;
		c = host(principals[i]);
		assert_true(connects(c, f.master));
		f.trust.revoked = (schema_u64_array){ revoked, 3 };
		f.trust.users = (schema_u64_array){ users, 2 };
		f.trust.users_change = 6;
		publish(NULL);
		assert_int_equal(
			credential_recheck_peer(f.master, f.peer[SERVER], &err),
			-EKEYREVOKED);
		assert_refused(c, f.master, -EKEYREVOKED, "gpu7 was revoked");
	}
	assert_true(connects(
		host((struct principal){ .role = PRINCIPAL_USER, .user = 12 }),
		f.master));
}

static void grace_applies_only_without_a_leader(void **)
{
	struct credential *c = host((struct principal){ 0 });
	struct credential *worker = holder("worker", "1", NULL);

	publish(worker);
	credential_set_leader_reachable(worker, true);
	assert_in_range(credential_renew_in_ms(c), HOUR_MS / 3, HOUR_MS / 2);
	assert_true(connects(c, worker));
	wall_offset_s = 2 * 3600;
	assert_int_equal(credential_renew_in_ms(c), 0);
	assert_int_equal(credential_recheck_peer(worker, f.peer[SERVER], NULL),
			 0);
	assert_refused(c, worker, -EKEYEXPIRED, "client gpu7 expired at 2");
	credential_set_leader_reachable(worker, false);
	assert_true(connects(c, worker));
	credential_set_leader_reachable(worker, true);
	assert_true(connects(c, worker)); /* it needs time to renew */
	uptime_offset_s = 31;
	assert_refused(c, worker, -EKEYEXPIRED, "expired");
	credential_set_leader_reachable(worker, false);
	wall_offset_s = 5 * 3600;
	assert_refused(c, worker, -EKEYEXPIRED, "expired");
}

static void a_skewed_clock_is_named(void **)
{
	struct credential *c = host((struct principal){ 0 });
	struct credential *fresh = keep(credential_new());
	struct enroll_reply reply = certify(fresh, (struct principal){ 0 });
	struct err err;

	f.skew_s[SERVER] = -200;
	assert_true(connects(c, f.master));
	f.skew_s[SERVER] = -3600;
	assert_refused(c, f.master, -EKEYREJECTED,
		       "differ by about 60 minutes");
	f.skew_s[SERVER] = DAY_S;
	assert_refused(c, f.master, -EKEYREJECTED, "about 1440 minutes");
	wall_offset_s = 600;
	assert_int_equal(credential_install(fresh, &reply, &err), -EACCES);
	assert_error(&err, -EACCES, "clock is 10 minutes ahead");
}

static enum credential_psk_kind find_psk(void *, const char *name,
					 uint8_t psk[SECRET_KEY_LEN],
					 struct principal *p, msgpack_zone *,
					 struct err *refusal)
{
	if (strcmp(name, "old") == 0)
		err_set(refusal, -EKEYEXPIRED, "the token has expired");
	memset(psk, 5, SECRET_KEY_LEN);
	*p = (struct principal){ .role = PRINCIPAL_ENROLLING, .token = 4 };
	return strcmp(name, "unknown") != 0 ? CREDENTIAL_PSK_WEAK
					    : CREDENTIAL_PSK_UNKNOWN;
}

static struct credential *token(const char *name, int secret)
{
	uint8_t psk[SECRET_KEY_LEN];

	memset(psk, secret, sizeof(psk));
	return keep(credential_from_psk(name, psk));
}

static void a_pre_shared_key_authenticates_both_ends(void **)
{
	struct credential *c = host((struct principal){ 0 });

	assert_refused(token("new", 5), f.master, -EACCES, "does not know");
	credential_accept_psk(f.master, find_psk, NULL);
	assert_true(connects(token("new", 5), f.master));
	assert_int_equal(credential_peer_principal(f.peer[SERVER])->token, 4);
	assert_refused(token("old", 5), f.master, -EKEYEXPIRED, "expired");
	assert_refused(token("old", 6), f.master, -EACCES, "is wrong");
	assert_error(&f.err[CLIENT], -EACCES, "is wrong");
	assert_refused(token("unknown", 5), f.master, -EACCES, "does not know");
	assert_error(&f.err[CLIENT], -EACCES, "does not know");

	/* A master lets an expired credential in, to renew it. */
	credential_set_leader_reachable(f.master, true);
	wall_offset_s = 2 * 3600;
	assert_true(connects(c, f.master));
}

static void a_stored_credential_works_unless_damaged(void **)
{
	struct credential *c = keep(credential_new());
	size_t len;
	uint8_t *bytes = credential_export(host((struct principal){ 0 }), &len);

	for (size_t i = 0; i < len; i++) {
		assert_int_equal(credential_import(c, bytes, i, NULL),
				 -EBADMSG);
		bytes[i] ^= 1;
		assert_int_equal(credential_import(c, bytes, len, NULL),
				 -EBADMSG);
		bytes[i] ^= 1;
	}
	assert_int_equal(credential_import(c, bytes, len, NULL), 0);
	assert_in_range(credential_renew_in_ms(c), HOUR_MS / 3, HOUR_MS / 2);
	assert_true(connects(c, f.master));
	free(bytes);
}

static void a_changed_certificate_is_refused(void **)
{
	struct credential *c = keep(credential_new());
	const struct enroll_reply reply = certify(c, (struct principal){ 0 });
	const schema_bytes der = reply.chain.at[0];
	char *name = memmem(der.ptr, der.len, "gpu7", 4);

	assert_int_equal(
		credential_install(keep(credential_new()), &reply, NULL),
		-EBADMSG);
	name[3] = '8';
	assert_int_equal(credential_install(c, &reply, NULL), 0);
	assert_refused(c, f.master, -EACCES, "another cluster");
}

static void processes_connect_throughout_a_rotation(void **)
{
	struct credential *old = holder("old", "1", NULL);
	struct credential *both = holder("both", "12", NULL);
	struct credential *fresh = holder("fresh", "2", NULL);
	struct credential *c = host((struct principal){ 0 });
	uint8_t tickets[2][CREDENTIAL_TICKET_KEYS][SECRET_KEY_LEN];
	const uint64_t retired = key_id(1);
	uint64_t ids[CREDENTIAL_IDS_MAX];

	write_keys("master", "12");
	credential_reload(f.master);
	publish(c);
	assert_true(connects(old, f.master) && connects(f.master, old));
	assert_true(connects(fresh, f.master) && connects(f.master, fresh));
	assert_true(credential_renew_in_ms(c) > 0);

	f.trust.keys.key = key_id(2);
	f.trust.keys.authority = credential_report(fresh, ids).authority;
	publish(c);
	assert_int_equal(credential_renew_in_ms(c), 0);
	assert_true(connects(c, f.master));
	enroll(c, (struct principal){ 0 });
	assert_true(credential_renew_in_ms(c) > 0);
	assert_int_equal(credential_ticket_keys(c, tickets[0]), 2);
	assert_int_equal(credential_ticket_keys(fresh, tickets[1]), 1);
	assert_memory_equal(tickets[0][0], tickets[1][0], SECRET_KEY_LEN);

	assert_true(connects(old, f.master));
	f.trust.keys.retired = (schema_u64_array){ &retired, 1 };
	publish(c);
	assert_int_equal(
		credential_recheck_peer(f.master, f.peer[SERVER], NULL),
		-ECONNRESET);
	assert_refused(old, f.master, -EACCES, "cluster keys do not match");
	assert_false(connects(c, old));
	assert_null(f.peer[CLIENT]);
	assert_true(connects(c, f.master) && connects(both, f.master) &&
		    connects(fresh, f.master));
	assert_false(credential_has_key(f.master, retired));
}

static void a_reload_never_loses_the_active_key(void **)
{
	struct credential *old = holder("old", "1", NULL);
	const uint64_t generation = credential_generation(f.master);

	credential_reload(f.master);
	write_file("master", "1111");
	credential_reload(f.master);
	assert_int_equal(credential_generation(f.master), generation);
	write_keys("master", "2");
	credential_reload(f.master);
	assert_true(connects(old, f.master));
	assert_true(connects(holder("fresh", "2", NULL), f.master));
}

static void stored_values_move_to_the_active_key(void **)
{
	uint8_t old[6 + SECRET_OVERHEAD], fresh[sizeof(old)], plain[6];
	struct keyring ring;

	assert_int_equal(keyring_load(&ring, write_keys("k", "1212"), NULL), 0);
	assert_int_equal(ring.n, 2);
	keyring_seal(&ring, "p", "c", "secret", 6, old);
	assert_int_equal(
		keyring_reseal(&ring, "p", "c", old, sizeof(old), fresh),
		-EALREADY);
	ring.active = 1;
	assert_int_equal(
		keyring_reseal(&ring, "p", "c", old, sizeof(old), fresh), 0);
	assert_int_equal(secret_keys_store(ring.keys[1], 1, path_of("k"), NULL),
			 0);
	assert_int_equal(keyring_load(&ring, path_of("k"), NULL), 0);
	assert_int_equal(keyring_open(&ring, "p", "c", old, sizeof(old), plain),
			 -EBADMSG);
	assert_int_equal(
		keyring_open(&ring, "p", "c", fresh, sizeof(old), plain), 0);
	assert_memory_equal(plain, "secret", 6);
	assert_int_equal(keyring_load(&ring, write_keys("k", "12345"), NULL),
			 -EINVAL);
}

static FILE *append_to(const char *name, const char *suffix)
{
	char *path = mem_printf("%s.%s", path_of(name), suffix);
	FILE *file = fopen(path, "ae");

	assert_int_equal(chmod(path, 0600), 0);
	free(path);
	return file;
}

/* Appends a self-signed certificate and its key to NAME.crt and NAME.key.  Its
 * subject is NAME. */
static void add_ca(const char *name, EVP_PKEY *key, const char *constraints)
{
	FILE *certificates = append_to(name, "crt");
	FILE *keys = append_to(name, "key");
	X509_EXTENSION *e = X509V3_EXT_nconf_nid(
		NULL, NULL, NID_basic_constraints, constraints);
	X509 *x = X509_new();

	assert_true(
		X509_set_version(x, X509_VERSION_3) &&
		X509_NAME_add_entry_by_txt(X509_get_subject_name(x), "CN",
					   MBSTRING_ASC, (const uint8_t *)name,
					   -1, -1, 0) &&
		X509_set_issuer_name(x, X509_get_subject_name(x)) &&
		X509_gmtime_adj(X509_getm_notBefore(x), 0) &&
		X509_gmtime_adj(X509_getm_notAfter(x), 30 * DAY_S) &&
		X509_set_pubkey(x, key) && X509_add_ext(x, e, -1) &&
		X509_sign(x, key, NULL) && PEM_write_X509(certificates, x) &&
		PEM_write_PrivateKey(keys, key, NULL, NULL, 0, NULL, NULL));
	fclose(certificates);
	fclose(keys);
	X509_EXTENSION_free(e);
	X509_free(x);
	EVP_PKEY_free(key);
}

static void an_own_ca_replaces_the_derived_one(void **)
{
	static const char *const names[] = { "rsa", "ec", "ed" };
	struct credential *derived = f.master, *c = NULL;

	add_ca("rsa", EVP_RSA_gen(2048), "CA:TRUE");
	add_ca("ec", EVP_EC_gen("P-384"), "CA:TRUE");
	add_ca("ed", EVP_PKEY_Q_keygen(NULL, NULL, "ED25519"), "CA:TRUE");
	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		f.master = holder("master", "1", names[i]);
		c = host((struct principal){ 0 });
		assert_true(connects(c, holder("worker", "1", names[i])));
		assert_refused(derived, f.master, -EACCES, "CAs do not match");
	}
	/* A second cluster with the same CA. */
	assert_refused(c, holder("other", "2", "ed"), -EACCES,
		       "another cluster");
	wall_offset_s = 31 * DAY_S;
	assert_refused(f.master, f.master, -EKEYEXPIRED,
		       "CA's certificate expired");
}

static void an_own_ca_is_replaced_without_a_restart(void **)
{
	uint64_t ids[CREDENTIAL_IDS_MAX], retired;
	struct credential *old, *c;
	struct key_report report;

	add_ca("ca", EVP_EC_gen("P-256"), "CA:TRUE");
	f.master = holder("master", "1", "ca");
	old = holder("old", "1", "ca");
	c = host((struct principal){ 0 });
	add_ca("ca", EVP_EC_gen("P-256"), "CA:TRUE");
	credential_reload(f.master);
	report = credential_report(f.master, ids);
	assert_int_equal(report.accepted.n, 3);
	retired = report.authority;
	f.trust.keys.authority = ids[2];
	publish(c);
	assert_true(connects(old, f.master) && connects(c, f.master));
	assert_int_equal(credential_renew_in_ms(c), 0);
	enroll(c, (struct principal){ 0 });
	f.trust.keys.retired = (schema_u64_array){ &retired, 1 };
	publish(c);
	assert_true(connects(c, f.master));
	assert_refused(old, f.master, -EACCES, "CAs do not match");
}

static void a_renewed_ca_may_have_another_subject(void **)
{
	EVP_PKEY *key = EVP_EC_gen("P-256");
	struct credential *behind, *c;

	assert_true(EVP_PKEY_up_ref(key));
	add_ca("ca", key, "CA:TRUE");
	add_ca("renewed", key, "CA:TRUE");
	f.master = holder("master", "1", "ca");
	behind = holder("behind", "1", "ca");
	c = host((struct principal){ 0 });
	assert_int_equal(rename(path_of("renewed.crt"), path_of("ca.crt")), 0);
	credential_reload(f.master);
	assert_true(connects(c, f.master));
	assert_true(connects(behind, f.master));
}

static void assert_bad_ca(const char *name, int code, const char *words)
{
	struct credential *c;
	struct err err;

	assert_int_equal(try_holder(&c, "k", "1", name, &err), code);
	assert_error(&err, code, words);
}

static void unusable_ca_files_are_explained(void **)
{
	assert_bad_ca("none", -ENOENT, "cluster.ca-cert-file");
	add_ca("leaf", EVP_EC_gen("P-256"), "CA:FALSE");
	assert_bad_ca("leaf", -EINVAL, "is not a CA");
	add_ca("weak", EVP_RSA_gen(1024), "CA:TRUE");
	assert_bad_ca("weak", -EINVAL, "too short");
	assert_int_equal(rename(path_of("leaf.key"), path_of("weak.key")), 0);
	assert_bad_ca("weak", -EINVAL, "belongs to no certificate");
	write_file("weak.crt", "-----BEGIN CERTIFICATE-----\nAAAA");
	assert_bad_ca("weak", -EINVAL, "damaged certificate");
	write_file("weak.key", "-----BEGIN ENCRYPTED PRIVATE KEY-----\n");
	assert_bad_ca("weak", -EINVAL, "passphrase");
	assert_int_equal(chmod(path_of("weak.key"), 0644), 0);
	assert_bad_ca("weak", -EACCES, "chmod 600");
}

struct credential_user {
	pthread_barrier_t started;
	bool stop;
};

static void *use_credential(void *arg)
{
	struct credential_user *user = arg;

	pthread_barrier_wait(&user->started);
	while (!__atomic_load_n(&user->stop, __ATOMIC_RELAXED))
		credential_trust_version(f.master);
	return NULL;
}

static void a_forked_child_can_connect(void **)
{
	struct credential *c = holder("command", "1", NULL);
	struct credential_user user = { .stop = false };
	pthread_t thread;
	int status;

	assert_true(connects(c, f.master));
	assert_int_equal(pthread_barrier_init(&user.started, NULL, 2), 0);
	assert_int_equal(pthread_create(&thread, NULL, use_credential, &user),
			 0);
	/* A starting thread holds locks of ASan's allocator, which has no fork
	 * handlers.  A child that inherits them hangs in malloc(). */
	pthread_barrier_wait(&user.started);
	for (int i = 0; i < 10; i++) {
		const pid_t child = fork();

		if (child == 0) {
			alarm(60);
			_exit(!connects(c, f.master));
		}
		assert_int_equal(waitpid(child, &status, 0), child);
		assert_int_equal(status, 0);
	}
	__atomic_store_n(&user.stop, true, __ATOMIC_RELAXED);
	assert_int_equal(pthread_join(thread, NULL), 0);
	pthread_barrier_destroy(&user.started);
}

TEST_MAIN(TEST_WITH(key_holders_connect_at_any_clock_difference),
	  TEST_WITH(another_cluster_is_refused),
	  TEST_WITH(the_principal_travels_in_the_certificate),
	  TEST_WITH(revocation_ends_old_and_new_connections),
	  TEST_WITH(grace_applies_only_without_a_leader),
	  TEST_WITH(a_skewed_clock_is_named),
	  TEST_WITH(a_pre_shared_key_authenticates_both_ends),
	  TEST_WITH(a_stored_credential_works_unless_damaged),
	  TEST_WITH(a_changed_certificate_is_refused),
	  TEST_WITH(processes_connect_throughout_a_rotation),
	  TEST_WITH(a_reload_never_loses_the_active_key),
	  TEST_WITH(stored_values_move_to_the_active_key),
	  TEST_WITH(an_own_ca_replaces_the_derived_one),
	  TEST_WITH(an_own_ca_is_replaced_without_a_restart),
	  TEST_WITH(a_renewed_ca_may_have_another_subject),
	  TEST_WITH(unusable_ca_files_are_explained),
	  TEST_WITH(a_forked_child_can_connect))
