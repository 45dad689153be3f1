/* Gives workers bytes of a file that the caller has read from the storage. */
#pragma once

#include "client/client.h"

/* The caller's memory, and so are the bytes, until `done`. */
struct client_fill {
	uint64_t id, offset;
	/* Whole pages of FILL_PAGE, apart from the last one of the file. */
	const char *bytes;
	size_t len;
	bool continues;   /* An earlier fill has counted this read. */
	bool is_guess;    /* No program has asked for the bytes yet. */
	bool is_declined; /* Set if some bytes have not been cached. */
	/* The bytes may not have been cached, for example in a full cache. */
	void (*done)(struct client_fill *fill);

	/* private */
	struct client *client;
	size_t sent;
	struct cluster_call call;
};

void client_fill(struct client *c, struct client_fill *fill);
