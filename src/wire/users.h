/*
 * The users of the faces over HTTP: tables of wire/messages.h.
 */

#pragma once

/* What a user may do at all.  The permissions of files hold besides. */
enum user_rights {
	USER_READ = 1,  /* files, and what the web UI shows of the cluster */
	USER_WRITE = 2, /* make, change and remove files */
	USER_ADMIN = 4, /* load, free and pin; see logs and configuration */
};
