/* Renders the verdict on the cluster's health.  Thread-safe. */

#pragma once

#include "api/web/page.h"

/* Writes the document's "health" with its reasons, if it has one. */
void page_health(struct web_page *p);
/* The same, but nothing for a healthy cluster. */
void page_faults(struct web_page *p);
