/*
 * Reads an XML document that is in memory, and tells of each element where it
 * ends.  It suits documents whose facts are the texts of elements; attributes
 * are looked at only by who asks for them.
 *
 * A document that declares entities is refused, and nothing that a document
 * points to is fetched.
 */
#pragma once

#include <stddef.h>

#include "base/err.h"

/* All of it is valid in the callback only. */
struct xml_element {
	/* The names from the root down to it, without the prefixes of their
	 * namespaces: "multistatus/response/href". */
	const char *path;
	/* Its text, with all white space, and with a NUL behind it.  It is ""
	 * for an element that has others inside. */
	const char *text;
	size_t len;

	/* private */
	const char *attributes;
};

/* Inner elements come before the one that they are in. */
typedef void (*xml_element_fn)(void *owner, const struct xml_element *e);

/* 0, or -EBADMSG with the line and what is wrong there; the elements before
 * that place have been told by then. */
int xml_read(const void *document, size_t len, xml_element_fn on_element,
	     void *owner, struct err *err) MUST_CHECK;

/* The value of one of its attributes, or NULL. */
const char *xml_attribute(const struct xml_element *e, const char *name);
