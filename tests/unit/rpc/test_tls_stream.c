/*
 * Tests the memory that TLS streams use.  test_tls.c tests whole connections.
 */

#include "lib/test.h"

#include <errno.h>
#include <malloc.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "rpc/tls_stream.h"
#include "security/credential.h"

enum { PAIRS = 20 };

static struct credential *credential;
static struct pair {
	struct tls_stream *end[2]; /* the sender and the receiver */
	int fd[2];
} pairs[PAIRS];
static uint8_t data[TLS_STREAM_CHUNK + PAIRS];
static unsigned record_buffers; /* allocated by OpenSSL */

static void *counting_malloc(size_t len, const char *, int)
{
	record_buffers += len >= TLS_STREAM_RECORD;
	return malloc(len);
}

static void pair_open(struct pair *p)
{
	struct ssl_st *ssl;
	int rv = 0;

	assert_int_equal(
		socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, p->fd), 0);
	for (int i = 0; i < 2; i++) {
		assert_int_equal(
			credential_start_tls(credential, i, &ssl, NULL), 0);
		p->end[i] = tls_stream_new(ssl);
	}
	for (int i = 0; i < 4; i++)
		rv = tls_stream_handshake(p->end[i % 2], p->fd[i % 2]);
	assert_int_equal(rv, 0);
}

static int setup(void **)
{
	static const uint8_t key[SECRET_KEY_LEN] = { 1 };

	CRYPTO_set_mem_functions(counting_malloc, NULL, NULL);
	for (size_t i = 0; i < sizeof(data); i++)
		data[i] = (uint8_t)(i % 251);
	assert_int_equal(
		credential_from_key(&credential, key, NULL, NULL, NULL), 0);
	for (int i = 0; i < PAIRS; i++)
		pair_open(&pairs[i]);
	return 0;
}

static int teardown(void **)
{
	for (int i = 0; i < 2 * PAIRS; i++) {
		tls_stream_free(pairs[i / 2].end[i % 2]);
		close(pairs[i / 2].fd[i % 2]);
	}
	credential_free(credential);
	return 0;
}

/* Each pair sends different bytes. */
static int pair_send(int i, size_t len)
{
	assert_int_equal(tls_stream_encrypt(pairs[i].end[0], data + i, len), 0);
	return tls_stream_send(pairs[i].end[0], pairs[i].fd[0], 0);
}

static void pair_expect(int i, size_t from, size_t to)
{
	struct tls_stream *s = pairs[i].end[1];
	uint8_t got[TLS_STREAM_CHUNK];
	ssize_t n;

	for (; from < to; from += (size_t)n) {
		if (!tls_stream_has_input(s))
			assert_true(tls_stream_receive(s, pairs[i].fd[1],
						       TLS_STREAM_INPUT) > 0);
		n = tls_stream_read(s, got, to - from);
		assert_true(n >= 0);
		assert_memory_equal(got, data + i + from, (size_t)n);
	}
}

static size_t heap_bytes(void)
{
	const struct mallinfo2 m = mallinfo2();

	return m.uordblks + m.hblkhd;
}

static void a_burst_of_records_shares_a_buffer(void **)
{
	assert_int_equal(pair_send(0, TLS_STREAM_CHUNK), 0);
	record_buffers = 0;
	pair_expect(0, 0, TLS_STREAM_CHUNK);
	assert_in_range(record_buffers, 0, 1);
}

static void streams_hold_buffers_only_while_busy(void **)
{
	size_t before;

	for (int i = 0; i < PAIRS; i++) {
		assert_int_equal(pair_send(i, 1), 0);
		pair_expect(i, 0, 1);
	}
	before = heap_bytes();
	for (int i = 0; i < PAIRS; i++) {
		assert_int_equal(pair_send(i, TLS_STREAM_CHUNK), 0);
		pair_expect(i, 0, 100);
	}
	for (int i = 0; i < PAIRS; i++)
		pair_expect(i, 100, TLS_STREAM_CHUNK);
	assert_in_range(heap_bytes(), 0, before + PAIRS * 2000);
}

static void a_stalled_peer_holds_only_its_bytes(void **)
{
	const size_t before = heap_bytes();
	int sent[PAIRS] = { 0 };

	for (int i = 0; i < PAIRS; i++)
		while (pair_send(i, 1000) != -EAGAIN)
			sent[i]++;
	assert_in_range(heap_bytes(), 0, before + PAIRS * 2000);
	for (int i = 0; i < PAIRS; i++) {
		while (sent[i]--)
			pair_expect(i, 0, 1000);
		assert_int_equal(pair_send(i, TLS_STREAM_CHUNK), 0);
		pair_expect(i, 0, 1000);
		pair_expect(i, 0, TLS_STREAM_CHUNK);
	}
}

TEST_MAIN(TEST_WITH(a_burst_of_records_shares_a_buffer),
	  TEST_WITH(streams_hold_buffers_only_while_busy),
	  TEST_WITH(a_stalled_peer_holds_only_its_bytes))
