/* Sorts a page of a listing in the order of its keys. */
#pragma once

#include "master/metadata/storage.h"

/* An object store puts a page's files before its subdirectories, but the time
 * of a directory depends on which keys come first. */
void page_order_sort(struct storage_page *p);
