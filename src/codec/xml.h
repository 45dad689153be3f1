/*
 * Parses an in-memory XML document and calls back at the end of each element.
 * It is designed for documents that keep their data in element text; attributes
 * can be looked up with xml_attribute().
 *
 * Documents that declare entities are rejected, and external references are
 * never fetched.
 */
#pragma once

#include <stddef.h>

#include "base/err.h"

/* An element and its strings are valid only during the callback. */
struct xml_element {
	/* The element names from the root down to this element, without
	 * namespace prefixes: "multistatus/response/href". */
	const char *path;
	/* The NUL-terminated text, with all white space preserved.  It is ""
	 * for an element that has child elements. */
	const char *text;
	size_t len;

	/* private */
	const char *attributes;
};

/* Children are reported before their parent. */
typedef void (*xml_element_fn)(void *owner, const struct xml_element *e);

/* Returns 0, or -EBADMSG with the line number and the cause in `err`.  Elements
 * before the error have already been reported. */
int xml_read(const void *document, size_t len, xml_element_fn on_element,
	     void *owner, struct err *err) MUST_CHECK;

/* Returns the value of the attribute `name`, or NULL. */
const char *xml_attribute(const struct xml_element *e, const char *name);
