/*
 * Completes an open(2) with O_CREAT and without O_EXCL after another host has
 * created the name first.
 *
 * ESTALE would make the kernel look the name up and open that file, but the
 * name may be removed and created once more before that retry.  So the existing
 * file is opened here, in the answer to CREATE.  The kernel checks no
 * permissions then, so we do (open_access.h).  The open is left to the kernel
 * only if the file is not regular, or if too little is known of the caller.
 */
#pragma once

#include "fuse/write/change.h"

/* Takes over a CREATE that has failed with -EEXIST, and answers it.  If the
 * name is missing by now, `create_again` is called instead. */
void create_race_open(struct request *r,
		      void (*create_again)(struct request *r));
