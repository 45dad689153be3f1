/*
 * The TLS records of one connection, between a non-blocking socket and OpenSSL.
 *
 * OpenSSL never touches the socket.  It reads from and writes to two buffers
 * here, which a stream has only while they hold bytes.  So one system call
 * moves many records, which saves more than the copy costs; no write raises
 * SIGPIPE; and bytes that follow a record can be taken in clear text.  No
 * close_notify alert is sent, since frames have lengths; a forked child
 * therefore has nothing to suppress.
 *
 * A stream is not thread-safe.  One thread at a time may use it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/defs.h"

/* The bytes in a full record. */
#define TLS_STREAM_RECORD (16u << 10)
/* Stop encrypting and send when this much output is waiting. */
#define TLS_STREAM_BATCH (96u << 10)
/* The most that one call of tls_stream_encrypt() should get. */
#define TLS_STREAM_CHUNK (64u << 10)

/* The most for tls_stream_receive(): four full records. */
#define TLS_STREAM_INPUT (65u << 10)

struct ssl_st;
struct tls_stream;

/* Records between two updates of the sending key.  Only tests change it. */
extern uint64_t tls_stream_rekey_records;

/* False once OpenSSL has been cleaned up, as in a program that uses libacached
 * and is exiting.  Established streams still work, but a handshake would crash.
 */
bool tls_stream_is_available(void);

/* Takes `ssl`, which is configured and in the connect or accept state. */
struct tls_stream *tls_stream_new(struct ssl_st *ssl);
void tls_stream_free(struct tls_stream *s);
struct ssl_st *tls_stream_ssl(const struct tls_stream *s);
/* OpenSSL's error code if TLS has failed, else 0. */
unsigned long tls_stream_error(const struct tls_stream *s);

/* Receives, processes and sends what it can of the handshake.  Returns 0 when
 * the handshake is complete and sent, -EAGAIN, or an error. */
int tls_stream_handshake(struct tls_stream *s, int fd) MUST_CHECK;

/* Whether bytes have been received that have not been read. */
bool tls_stream_has_input(const struct tls_stream *s);
/* Receives up to `max` bytes from the socket, when there is no input.  Returns
 * their number, or a negative code. */
ssize_t tls_stream_receive(struct tls_stream *s, int fd, size_t max);
/* Decrypts input, of one record at most.  Returns the number of bytes, 0 if the
 * record is incomplete, or a negative code. */
ssize_t tls_stream_read(struct tls_stream *s, void *to, size_t len);
/* The same for input that is not encrypted.  It is an error if the previous
 * record has not been read to its end. */
ssize_t tls_stream_read_clear(struct tls_stream *s, void *to, size_t len);

/* Appends whole records to the output. */
int tls_stream_encrypt(struct tls_stream *s, const void *bytes,
		       size_t len) MUST_CHECK;
size_t tls_stream_output_len(const struct tls_stream *s);
/* Returns 0 when all output is sent, or a negative code such as -EAGAIN.
 * `flags` are for send(). */
int tls_stream_send(struct tls_stream *s, int fd, int flags) MUST_CHECK;
