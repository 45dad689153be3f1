/*
 * The handover socket of a command, and the messages that it carries.
 *
 * A message is one packet of a SOCK_SEQPACKET socket.  It is a list of fields,
 * "KEY=VALUE" with a NUL after each.  A field that starts with "&" also has the
 * next descriptor of the packet.  The first field is "type".  Receivers ignore
 * unknown keys.  handover.h lists the types.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"

enum { MESSAGE_FIELDS = 64 };

/* Zero-initialize it.  It owns its strings and descriptors. */
struct message {
	struct message_field {
		char *key, *value;
		int fd; /* -1: none */
	} fields[MESSAGE_FIELDS];
	unsigned n;
};

void message_add(struct message *m, const char *key, const char *value);
void message_add_number(struct message *m, const char *key, unsigned value);
/* Adds a duplicate of `fd`, or no descriptor if it is -1. */
void message_add_fd(struct message *m, const char *key, const char *value,
		    int fd);
void message_close(struct message *m);

/* For a missing field these return "", 0 and -1. */
const char *message_get(const struct message *m, const char *key);
unsigned message_number(const struct message *m, const char *key);
int message_take_fd(struct message *m, const char *key);
bool message_is(const struct message *m, const char *type);

/* Never blocks.  Returns 0 or -errno. */
int message_send(int socket, const struct message *m);
/* Sends a message whose only other field is "text". */
int message_send_text(int socket, const char *type, const char *text);
/* Waits for up to `ms`, or forever if it is -1.  Returns -ETIMEDOUT, -EPIPE if
 * the peer has closed the socket, or -EBADMSG.  *m is empty after a failure. */
int message_receive(int socket, struct message *m, int ms) MUST_CHECK;

/* `dir` is the directory of the command's first role, which the listener has
 * locked.  These return a descriptor or -errno.  Connecting fails with -ENOENT
 * if no process listens. */
int message_listen(const char *dir);
int message_connect(const char *dir);
void message_unlink_socket(const char *dir);

/* The effective user of the process at the other end, or -1. */
uid_t message_peer_uid(int socket);
