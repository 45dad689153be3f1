/*
 * Tests connections with credentials, over real sockets.  Some tests put a
 * relay between the two ends, which records the traffic or changes it.
 */

#include "lib/test.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/rpc_pair.h"
#include "lib/tempdir.h"
#include "rpc/conn.h"
#include "rpc/tls_stream.h"
#include "runtime/loop/loop_uv.h"
#include "security/credential.h"

#define CONTENT "contents of a private file"
#define NAME    "name of a private file"

enum { FILE_LEN = 100000, TOKEN_ID = 42, MANY = 6000, STORM = 100 };
/* The id in a read selects the server's behaviour. */
enum { FROM_FILE = 1, DESCRIPTOR, FAILS, HELD };

/* One direction of the relay. */
struct half {
	struct connection *from;
	uint8_t seen[4 * FILE_LEN];
	size_t n;
	/* May be NULL.  Changes the `len` bytes at seen + n; returns their new
	 * number. */
	size_t (*change)(struct half *h, size_t len);
};

static struct fixture {
	struct rpc_pair pair;
	struct credential *credentials[4];
	unsigned n_credentials;
	uint64_t trust_version;
	int file;
	char content[FILE_LEN], got[FILE_LEN];

	struct rpc_pending call;
	int done, code, lost, served;
	struct rpc_peer peer;
	enum principal_role principal;
	struct rpc_call *held[MANY];
	int n_held;

	struct listener *relay;
	struct half up, down;
} f;

/* ---- the two ends ---- */

static void serve_read(void *, struct rpc_call *call, const void *request)
{
	const struct read_request *req = request;
	const struct read_reply reply = { 0 };

	f.served++;
	f.peer = *rpc_call_peer(call);
	f.principal = rpc_call_principal(call)->role;
	if (req->id == FROM_FILE)
		rpc_pair_reply_file(call, &reply, f.file, 0, FILE_LEN, NULL);
	else if (req->id == DESCRIPTOR)
		rpc_reply_fd(call, &reply, f.file);
	else if (req->id == HELD)
		f.held[f.n_held++] = call;
	else
		rpc_fail(call, -ENOENT, NAME);
}

/* Every role may call it, whatever wire/call_access.h says. */
static struct rpc_method methods[WORKER_CALL_read + 1];
static const rpc_handler handlers[] = { [WORKER_CALL_read] = serve_read };
static const struct rpc_service service = {
	.name = "worker",
	.methods = methods,
	.handlers = handlers,
	.n_methods = ARRAY_SIZE(handlers),
};

static int setup(void **state)
{
	memset(&f, 0, sizeof(f));
	methods[WORKER_CALL_read] = *RPC_WORKER_METHOD(read);
	methods[WORKER_CALL_read].access = ~0u;
	for (size_t i = 0; i < FILE_LEN; i++)
		f.content[i] = CONTENT[i % sizeof(CONTENT)];
	f.file = memfd_create("content", MFD_CLOEXEC);
	assert_int_equal(write(f.file, f.content, FILE_LEN), FILE_LEN);
	rpc_pair_init(&f.pair, PAIR_KIND(state));
	return 0;
}

static int teardown(void **)
{
	rpc_pair_close(&f.pair);
	while (f.n_credentials)
		credential_free(f.credentials[--f.n_credentials]);
	close(f.file);
	return 0;
}

static void on_lost(void *)
{
	f.lost++;
}

static void start(void)
{
	rpc_pair_start(&f.pair, &service);
	rpc_client_on_lost(f.pair.client, on_lost, NULL);
}

static void on_done(struct rpc_pending *, int code, const void *)
{
	f.code = code;
	f.done++;
}

static void ask(struct rpc_client *c, struct rpc_pending *p, uint64_t id)
{
	rpc_call(c, RPC_WORKER_METHOD(read), p,
		 &(struct read_request){ .id = id }, on_done);
}

static int call(uint64_t id)
{
	f.done = 0;
	memset(f.got, 0, FILE_LEN);
	f.call = (struct rpc_pending){ .data = f.got, .data_len = FILE_LEN };
	ask(f.pair.client, &f.call, id);
	rpc_pair_run(&f.pair, &f.done, 1);
	return f.code;
}

static void assert_reads(void)
{
	if (call(FROM_FILE))
		fail_msg("%s", f.call.err.msg);
	assert_memory_equal(f.got, f.content, FILE_LEN);
}

static void assert_fails(int code, const char *text)
{
	const int served = f.served, rv = call(FROM_FILE);

	if (rv != code || !strstr(f.call.err.msg, text))
		fail_msg("%d \"%s\" instead of %d \"%s\"", rv, f.call.err.msg,
			 code, text);
	assert_int_equal(f.served, served);
}

/* ---- credentials ---- */

static void use(struct rpc_identity *me, struct credential *c)
{
	me->key = NULL;
	me->credential = f.credentials[f.n_credentials++] = c;
}

static void describe_trust(msgpack_zone *zone, struct trust_state *t)
{
	*t = (struct trust_state){ .version = ++f.trust_version };
	credential_describe_trust(f.pair.credential, zone, t);
}

static void install(struct credential *c, enum principal_role role)
{
	const struct principal p = { .role = role,
				     .name = { "host", 4 },
				     .token = TOKEN_ID };
	uint8_t key[CREDENTIAL_PUBLIC_KEY_LEN];
	msgpack_zone *zone = msgpack_zone_new(1024);
	struct enroll_reply reply = { .now_ms = (uint64_t)time(NULL) * 1000 };

	credential_public_key(c, key);
	describe_trust(zone, &reply.trust);
	assert_int_equal(credential_issue(f.pair.credential, &p,
					  (schema_bytes){ key, sizeof(key) },
					  3600000, zone, &reply.chain, NULL),
			 0);
	assert_int_equal(credential_install(c, &reply, NULL), 0);
	msgpack_zone_free(zone);
}

static void enroll(struct rpc_identity *me, enum principal_role role)
{
	use(me, credential_new());
	install(me->credential, role);
}

/* Changes the trust state of the end that has the cluster key. */
static void revoke_token(uint64_t revoked)
{
	msgpack_zone *zone = msgpack_zone_new(1024);
	struct trust_state t;

	describe_trust(zone, &t);
	t.revoked = (schema_u64_array){ &revoked, 1 };
	credential_set_trust(f.pair.credential, &t);
	msgpack_zone_free(zone);
}

/* ---- the relay ---- */

static struct half *other_half(const struct half *h)
{
	return h == &f.up ? &f.down : &f.up;
}

static void *half_room(void *owner, size_t *len)
{
	struct half *h = owner;

	*len = sizeof(h->seen) - h->n - 64;
	return h->seen + h->n;
}

static void half_sent(struct connection_write *w, int)
{
	free(w);
}

static void half_received(void *owner, size_t len, int)
{
	struct half *h = owner;
	struct connection_write *w;

	if (!other_half(h)->from)
		return;
	w = mem_alloc(sizeof(*w));
	*w = (struct connection_write){
		.buf = h->seen + h->n,
		.len = h->change ? h->change(h, len) : len,
		.file = -1,
		.pass_fd = -1,
		.sent = half_sent,
	};
	h->n += w->len;
	f.pair.client_loop->transport->ops->write(other_half(h)->from, w);
}

static void half_closed(void *owner, int)
{
	struct half *h = owner;

	h->from = NULL;
	if (other_half(h)->from)
		f.pair.client_loop->transport->ops->close(other_half(h)->from);
}

static void relay_accepted(void *, struct connection *c,
			   const struct peer_credentials *)
{
	static const struct connection_events events = {
		.room = half_room,
		.received = half_received,
		.closed = half_closed,
	};
	struct transport *t = f.pair.client_loop->transport;

	f.up.from = c;
	f.down.from = t->ops->connect(t, f.pair.address);
	t->ops->start(f.up.from, &events, &f.up);
	t->ops->start(f.down.from, &events, &f.down);
}

/* The relay takes one TCP connection. */
static void start_with_relay(void)
{
	struct transport *t = f.pair.client_loop->transport;
	char address[300];

	start();
	assert_int_equal(t->ops->listen(t, "127.0.0.1:0", relay_accepted, NULL,
					&f.relay, address, NULL),
			 0);
	rpc_client_close(f.pair.client);
	f.pair.client =
		rpc_client_new(f.pair.client_loop, address, &f.pair.client_me);
}

static bool relay_saw(const char *text)
{
	return memmem(f.down.seen, f.down.n, text, strlen(text)) != NULL;
}

/* Rewrites the first frame, a hello, as if its sender were a release without
 * TLS. */
static size_t strip_tls(struct half *h, size_t len)
{
	msgpack_zone *zone;
	msgpack_sbuffer out;
	msgpack_packer packer;
	uint32_t header, payload;
	struct envelope e;
	struct hello hello;

	if (h->n)
		return len;
	zone = msgpack_zone_new(1024);
	frame_get_lengths(h->seen, &header, &payload);
	assert_int_equal(envelope_get(&e, h->seen + FRAME_LENGTHS, header), 0);
	assert_int_equal(hello_decode(&hello, e.body, e.body_len, zone, NULL),
			 0);
	hello.version = 1;
	hello.tls = false;
	msgpack_sbuffer_init(&out);
	msgpack_packer_init(&packer, &out, msgpack_sbuffer_write);
	hello_encode(&hello, &packer);
	memcpy(h->seen + FRAME_LENGTHS + header - out.size, out.data, out.size);
	msgpack_sbuffer_destroy(&out);
	msgpack_zone_free(zone);
	return len;
}

static size_t append_ping(struct half *h, size_t len)
{
	static const char ping[] = "\0\0\0\6\0\0\0\0\x95\x09\0\0\0\xc0";

	if (h->n)
		return len;
	memcpy(h->seen + len, ping, sizeof(ping) - 1);
	return len + sizeof(ping) - 1;
}

static size_t flip_a_bit(struct half *h, size_t len)
{
	if (h->n <= FILE_LEN / 2 && h->n + len > FILE_LEN / 2)
		h->seen[FILE_LEN / 2] ^= 1;
	return len;
}

/* ---- encryption ---- */

static void only_clear_payloads_are_readable(void **)
{
	start_with_relay();
	assert_reads();
	assert_int_equal(call(FAILS), -ENOENT);
	assert_string_equal(f.call.err.msg, NAME);
	assert_reads();
	assert_true(f.peer.has_key);
	assert_true(f.down.n > 2 * FILE_LEN);
	assert_false(relay_saw(NAME));
	assert_int_equal(relay_saw(CONTENT), f.pair.server_me.clear_payloads);
}

static void a_changed_record_breaks_the_connection(void **)
{
	f.down.change = flip_a_bit;
	start_with_relay();
	assert_int_equal(call(FROM_FILE), -ECONNRESET);
	assert_true(f.call.data_got < FILE_LEN / 2);
}

/* The next reply must not take the place of the missing bytes. */
static void a_file_that_shrinks_breaks_the_connection(void **)
{
	struct rpc_pending next = { 0 };

	start();
	assert_reads();
	assert_int_equal(ftruncate(f.file, FILE_LEN - 10), 0);
	f.done = 0;
	ask(f.pair.client, &f.call, FROM_FILE);
	ask(f.pair.client, &next, FAILS);
	rpc_pair_run(&f.pair, &f.done, 2);
	assert_int_equal(f.call.err.code, -ECONNRESET);
	assert_true(f.call.data_got <= FILE_LEN - 10);
	assert_int_equal(next.err.code, -ECONNRESET);
}

static void cancel_read(struct rpc_pending *p, size_t)
{
	rpc_cancel(p);
}

static void a_cancelled_payload_is_skipped(void **)
{
	start();
	f.call = (struct rpc_pending){ .data = f.got,
				       .data_len = FILE_LEN,
				       .progress = cancel_read };
	ask(f.pair.client, &f.call, FROM_FILE);
	rpc_pair_run(&f.pair, &f.done, 1);
	assert_int_equal(f.code, -ECANCELED);
	assert_true(f.call.data_got < FILE_LEN);
	assert_reads();
	assert_int_equal(f.lost, 0);
}

static void keys_are_updated(void **)
{
	const uint64_t limit = tls_stream_rekey_records;
	size_t before, plain;

	start_with_relay();
	assert_reads();
	before = f.up.n;
	assert_reads();
	plain = f.up.n - before;
	tls_stream_rekey_records = 1;
	before = f.up.n;
	assert_reads();
	tls_stream_rekey_records = limit;
	assert_true(f.up.n - before > plain); /* by the KeyUpdate message */
}

/* The server stops reading at 4,096 calls.  The last calls fill more than one
 * record, but the socket is emptied at once, so only the TLS stream has them.
 */
static void buffered_calls_are_read_after_a_pause(void **)
{
	struct rpc_pending *calls = mem_array(MANY, sizeof(*calls));
	const int early = 4090, n = early + 1200;

	start();
	assert_reads();
	f.done = 0;
	for (int i = 0; i < n; i++) {
		if (i == early)
			rpc_pair_run(&f.pair, &f.n_held, early);
		calls[i].held_ms = 60000; /* a ping would wake the server */
		ask(f.pair.client, &calls[i], HELD);
	}
	rpc_pair_run(&f.pair, &f.n_held, 4096);
	for (int i = 0; i < n; i++) {
		if (i == 4096)
			rpc_pair_run(&f.pair, &f.n_held, n);
		rpc_reply(f.held[i], &(struct read_reply){ 0 });
	}
	rpc_pair_run(&f.pair, &f.done, n);
	assert_int_equal(f.code, 0);
	free(calls);
}

static void a_forked_child_leaves_the_connection_alone(void **)
{
	size_t before;
	pid_t child;

	start_with_relay();
	assert_reads();
	before = f.up.n + f.down.n;
	child = fork();
	if (child == 0) {
		transport_real_abandon(f.pair.client_loop);
		loop_uv_abandon(f.pair.client_loop);
		_exit(0);
	}
	assert_int_equal(waitpid(child, NULL, 0), child);
	rpc_pair_settle(&f.pair);
	assert_int_equal(f.up.n + f.down.n, before);
	assert_reads();
}

/* libacached's thread goes on while a program's exit handlers run. */
static void connections_outlive_the_cleanup_of_openssl(void **state)
{
	const pid_t child = fork();
	int status;

	if (child == 0) {
		signal(SIGSEGV, SIG_DFL);
		*state = (void *)PAIR_TCP;
		setup(state);
		tempdir_remove(f.pair.dir);
		start();
		status = call(FROM_FILE);
		OPENSSL_cleanup();
		status |= call(FROM_FILE);
		f.pair.client = rpc_client_new(
			f.pair.client_loop, f.pair.address, &f.pair.client_me);
		_exit(status || call(FROM_FILE) != -EAGAIN);
	}
	assert_int_equal(waitpid(child, &status, 0), child);
	assert_int_equal(status, 0);
}

/* ---- negotiation ---- */

static void a_client_without_tls_is_refused(void **)
{
	f.up.change = strip_tls;
	start_with_relay();
	assert_fails(-EPROTO, "refused this client: the client runs release "
			      "0.9.0 or older: upgrade it");
}

static void a_server_without_tls_is_refused(void **)
{
	f.down.change = strip_tls;
	start_with_relay();
	assert_fails(-EPROTO,
		     "the worker runs release 0.9.0 or older: upgrade it");
}

static void a_server_refuses_clear_text_before_tls(void **)
{
	f.up.change = append_ping;
	start_with_relay();
	assert_fails(-EPROTO, "refused this client: clear text follows");
}

static void a_client_refuses_clear_text_before_tls(void **)
{
	f.down.change = append_ping;
	start_with_relay();
	assert_fails(-EPROTO, "clear text follows");
}

static void tcp_cannot_be_relayed_to_a_unix_socket(void **)
{
	enroll(&f.pair.client_me, PRINCIPAL_CLIENT);
	start_with_relay();
	assert_fails(-EPROTO, "relayed between TCP and a unix socket");
}

static size_t replace_by_refusal(struct half *h, size_t)
{
	static const uint8_t refusal[] = {
		0, 0,    0,           9, 0,    0,    0,  0, 0x95, FRAME_REFUSED,
		0, 0xcc, EKEYREVOKED, 0, 0x91, 0xa1, 'x'
	};

	memcpy(h->seen + h->n, refusal, sizeof(refusal));
	return sizeof(refusal);
}

static void a_revocation_in_clear_text_is_not_believed(void **)
{
	f.down.change = replace_by_refusal;
	start_with_relay();
	assert_fails(-EPROTO, "refused this client: x");
}

static size_t cut_to_one_byte(struct half *h, size_t len)
{
	return h->n ? 1 : len;
}

static void on_drained(void *owner)
{
	++*(int *)owner;
}

static void a_stalled_handshake_does_not_delay_a_stop(void **)
{
	int drained = 0;

	f.up.change = cut_to_one_byte;
	start_with_relay();
	ask(f.pair.client, &f.call, FAILS);
	for (int i = 0; i < 1000 && !f.down.n; i++)
		rpc_pair_settle(&f.pair);
	rpc_server_drain(f.pair.server, on_drained, &drained);
	rpc_pair_run(&f.pair, &drained, 1);
	assert_int_equal(f.done, 0);
}

/* ---- principals ---- */

static void another_cluster_key_is_refused(void **)
{
	static const uint8_t key[SECRET_KEY_LEN] = { 1 };
	struct credential *c;

	assert_int_equal(credential_from_key(&c, key, NULL, NULL, NULL), 0);
	use(&f.pair.client_me, c);
	f.pair.client_me.key = key;
	start();
	assert_fails(-EACCES, "the cluster keys do not match");
}

/* On a unix socket too, although the test's own uid is trusted. */
static void a_client_has_the_rights_of_its_certificate(void **state)
{
	enroll(&f.pair.client_me, PRINCIPAL_CLIENT);
	f.pair.client_me.role = RPC_MASTER;
	start();
	assert_reads();
	assert_int_equal(f.principal, PRINCIPAL_CLIENT);
	assert_int_equal(f.peer.role, RPC_CLIENT);
	assert_false(f.peer.has_key);
	if (PAIR_KIND(state) != PAIR_UNIX)
		return;
	assert_int_equal(call(DESCRIPTOR), 0);
	assert_int_equal(lseek(f.call.fd, 0, SEEK_END), FILE_LEN);
	close(f.call.fd);
}

static void a_worker_cannot_act_as_a_master(void **)
{
	enroll(&f.pair.server_me, PRINCIPAL_WORKER);
	f.pair.server_me.role = RPC_MASTER;
	start();
	rpc_client_expect(f.pair.client, RPC_MASTER, 0);
	assert_fails(-ENXIO, "has the role worker, so it may not act as a");
}

static void a_client_cannot_act_as_a_server(void **)
{
	enroll(&f.pair.server_me, PRINCIPAL_CLIENT);
	start();
	assert_fails(-ENXIO, "has the role client");
	rpc_client_expect(f.pair.client, RPC_WORKER, 0);
	assert_fails(-ENXIO, "has the role client");
}

static void a_server_drops_a_revoked_client(void **)
{
	enroll(&f.pair.client_me, PRINCIPAL_CLIENT);
	start();
	ask(f.pair.client, &f.call, HELD);
	rpc_pair_run(&f.pair, &f.n_held, 1);
	revoke_token(TOKEN_ID);
	rpc_pair_run(&f.pair, &f.done, 1);
	assert_int_equal(f.code, -ECONNRESET);
	assert_int_equal(rpc_call_principal(f.held[0])->token, TOKEN_ID);
	rpc_fail(f.held[0], -EIO, "too late");
	assert_fails(-EKEYREVOKED, "refused this client: the credential of");
	assert_true(rpc_is_refusal(f.code));
}

/* The code lets a read move on to another worker. */
static void a_client_drops_a_revoked_worker(void **)
{
	enroll(&f.pair.server_me, PRINCIPAL_WORKER);
	start();
	rpc_client_expect(f.pair.client, RPC_WORKER, 0);
	assert_reads();
	revoke_token(TOKEN_ID);
	rpc_pair_run(&f.pair, &f.lost, 1);
	assert_fails(-ENXIO, "was revoked");
}

static void a_missing_certificate_is_no_refusal(void **)
{
	use(&f.pair.server_me, credential_new());
	use(&f.pair.client_me, credential_new());
	start();
	assert_fails(-EAGAIN, "has not received its certificate");
	install(f.pair.server_me.credential, PRINCIPAL_WORKER);
	assert_fails(-EAGAIN, "has not received its certificate");
	assert_false(rpc_is_refusal(f.code));
	install(f.pair.client_me.credential, PRINCIPAL_CLIENT);
	assert_reads();
}

/* ---- pre-shared keys ---- */

static enum credential_psk_kind find_psk(void *, const char *name,
					 uint8_t psk[SECRET_KEY_LEN],
					 struct principal *p, msgpack_zone *,
					 struct err *refusal)
{
	memset(psk, 5, SECRET_KEY_LEN);
	*p = (struct principal){ .role = PRINCIPAL_ENROLLING };
	if (strcmp(name, "expired") == 0)
		err_set(refusal, -EACCES, "the token has expired");
	return strcmp(name, "unknown") != 0 ? CREDENTIAL_PSK_WEAK
					    : CREDENTIAL_PSK_UNKNOWN;
}

static void start_with_psk(const char *name, uint8_t byte)
{
	uint8_t psk[SECRET_KEY_LEN];

	memset(psk, byte, sizeof(psk));
	credential_accept_psk(f.pair.credential, find_psk, NULL);
	use(&f.pair.client_me, credential_from_psk(name, psk));
	start();
}

static void a_pre_shared_key_lets_a_client_enroll(void **)
{
	start_with_psk("token", 5);
	assert_reads();
	assert_int_equal(f.principal, PRINCIPAL_ENROLLING);
}

static void a_wrong_pre_shared_key_is_refused(void **)
{
	start_with_psk("token", 6);
	assert_fails(-EACCES, "is wrong");
}

static void an_unknown_pre_shared_key_is_refused(void **)
{
	start_with_psk("unknown", 5);
	assert_fails(-EACCES, "");
}

static void an_expired_pre_shared_key_is_explained(void **)
{
	start_with_psk("expired", 5);
	assert_fails(-EACCES, "refused this client: the token has expired");
}

/* ---- many handshakes ---- */

static void connect_many(struct rpc_client **clients, struct rpc_pending *calls)
{
	f.done = 0;
	for (int i = 0; i < STORM; i++) {
		clients[i] = rpc_client_new(f.pair.client_loop, f.pair.address,
					    &f.pair.client_me);
		ask(clients[i], &calls[i], FAILS);
	}
}

static void many_clients_connect_at_once(void **)
{
	static struct rpc_pending calls[STORM];
	struct rpc_client *clients[STORM];

	start();
	connect_many(clients, calls);
	rpc_pair_run(&f.pair, &f.done, STORM);
	assert_int_equal(f.served, STORM);
	for (int i = 0; i < STORM; i++)
		rpc_client_close(clients[i]);

	/* The fixture closes these in the middle of their handshakes. */
	connect_many(clients, calls);
	rpc_pair_settle(&f.pair);
	for (int i = 0; i < STORM; i++)
		rpc_client_close(clients[i]);
}

#define TCP(fn)  PAIR_TEST(fn, PAIR_TCP, "(tcp)")
#define UNIX(fn) PAIR_TEST(fn, PAIR_UNIX, "(unix)")
#define BOTH(fn) TCP(fn), UNIX(fn)

TEST_MAIN(TEST(connections_outlive_the_cleanup_of_openssl),
	  ON_TLS(only_clear_payloads_are_readable),
	  TCP(a_changed_record_breaks_the_connection), ON_TLS(keys_are_updated),
	  ON_TLS(a_file_that_shrinks_breaks_the_connection),
	  ON_TLS(a_cancelled_payload_is_skipped),
	  TCP(buffered_calls_are_read_after_a_pause),
	  TCP(a_forked_child_leaves_the_connection_alone),
	  TCP(a_client_without_tls_is_refused),
	  TCP(a_server_without_tls_is_refused),
	  TCP(a_server_refuses_clear_text_before_tls),
	  TCP(a_client_refuses_clear_text_before_tls),
	  TCP(a_revocation_in_clear_text_is_not_believed),
	  TCP(a_stalled_handshake_does_not_delay_a_stop),
	  UNIX(tcp_cannot_be_relayed_to_a_unix_socket),
	  TCP(another_cluster_key_is_refused),
	  BOTH(a_client_has_the_rights_of_its_certificate),
	  TCP(a_worker_cannot_act_as_a_master),
	  TCP(a_client_cannot_act_as_a_server),
	  BOTH(a_server_drops_a_revoked_client),
	  TCP(a_client_drops_a_revoked_worker),
	  TCP(a_missing_certificate_is_no_refusal),
	  BOTH(a_pre_shared_key_lets_a_client_enroll),
	  BOTH(a_wrong_pre_shared_key_is_refused),
	  TCP(an_unknown_pre_shared_key_is_refused),
	  TCP(an_expired_pre_shared_key_is_explained),
	  TCP(many_clients_connect_at_once))
