/*
 * The storage accounts that the environment describes for Azure's own tools: in
 * a connection string, or in separate variables.
 */
#pragma once

#include "base/err.h"

#define AZURE_CONNECTION_STRING "AZURE_STORAGE_CONNECTION_STRING"

/* Owns its strings, each of which may be NULL. */
struct azure_account {
	char *name;
	char *endpoint;     /* NULL for the usual one in the public cloud */
	char *key, *sas;    /* only from a connection string */
	const char *origin; /* the variable that has the endpoint; static */
};

/* `text` may be NULL.  A failure leaves `a` empty, and never quotes the text.
 */
int azure_account_parse(struct azure_account *a, const char *text,
			struct err *err) MUST_CHECK;
void azure_account_from_variables(struct azure_account *a);
void azure_account_close(struct azure_account *a);

/* Returns NULL if `name` is NULL, or the variable is unset or empty. */
const char *azure_variable(const char *name);
/* Wipes and frees a string, which may be NULL. */
void azure_secret_free(char *secret);
