/* The TCP connections of meeting_room.h, which carry encrypted texts. */
#pragma once

#include "runtime/network/address.h"
#include "runtime/network/resolver.h"
#include "runtime/secrets/secret.h"

#define LINK_TEXT_MAX  4096 /* with the NUL; longer texts are truncated */
#define LINK_NONCE_LEN 32

#define LINK_PORT_ADVICE                                              \
	"give each job on a node its own ports in master.listen and " \
	"worker.listen"

/* The heartbeats of room_watch.h, which are single bytes between the frames. */
enum link_beat { LINK_SILENT, LINK_BEAT, LINK_BEAT_LOSS };

struct meeting_link {
	int fd;              /* does not block; -1 once closed */
	bool has_beats;      /* A zero byte then precedes each frame. */
	bool in_frame;       /* That byte has been read. */
	enum link_beat beat; /* the last one, unless it has been taken */
	uint8_t key[SECRET_KEY_LEN];
	uint8_t nonce[LINK_NONCE_LEN]; /* this side's */
	size_t filled;
	uint8_t frame[LINK_TEXT_MAX + SECRET_OVERHEAD];
};

/* Returns a socket that is bound to `port`, or if that is 0 to a free one, on
 * all interfaces.  As long as it does not listen, it reserves the port for a
 * role that does. */
int link_bind(int port, struct address *bound, struct err *err) MUST_CHECK;
/* Returns a socket that listens on all interfaces.  If *port is 0, it is set.
 */
int link_listen(int *port, int backlog) MUST_CHECK;
/* Starts to connect.  link_receive() reports a failure. */
void link_connect(struct meeting_link *l, const char *ip, int port);
/* Makes the link fail when the peer's kernel has been silent for so long. */
void link_set_timeout(struct meeting_link *l, uint64_t ms);
/* With a secret that outlives a meeting, each side first sends a fresh nonce.
 * The link's key then depends on both, so no recorded frame fits another link.
 */
void link_send_nonce(struct meeting_link *l);
/* Sets the key when the peer's nonce has arrived.  Fails like link_receive().
 */
int link_derive_key(struct meeting_link *l,
		    const uint8_t secret[SECRET_KEY_LEN],
		    bool is_hub) MUST_CHECK;
/* `context` must be unique for the key.  link_receive() reports a failure. */
void link_send(struct meeting_link *l, const char *context, const char *text);
/* Returns -EAGAIN if no whole text has arrived.  Other errors close it. */
int link_receive(struct meeting_link *l, const char *context,
		 char text[LINK_TEXT_MAX]) MUST_CHECK;
void link_close(struct meeting_link *l);

/* Another thread may call these three. */
void link_send_beat(struct meeting_link *l, enum link_beat beat);
enum link_beat link_take_beat(struct meeting_link *l);
/* Makes the link fail on both sides. */
void link_break(struct meeting_link *l);
/* Whether link_take_beat() has read a text, which poll() then does not show. */
bool link_has_text(const struct meeting_link *l);

/* Writes the IP addresses of this host as a list, those of its name first. */
void link_own_addresses(char *list, size_t size);
void link_list_address(char *list, size_t size, const union ip_address *at);
/* Whether any IP address in the list belongs to this host. */
bool link_has_own_address(const char *list);

#define LINK_KEY_TEXT (2 * SECRET_KEY_LEN + 1)
void link_key_format(const uint8_t key[SECRET_KEY_LEN],
		     char text[LINK_KEY_TEXT]);
bool link_key_parse(uint8_t key[SECRET_KEY_LEN], const char *text);
