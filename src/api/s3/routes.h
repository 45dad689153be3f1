/*
 * The operations of S3, each of which has a row in routes.c.
 */
#pragma once

#include "api/s3/s3.h"

/* NULL: there is none for this request. */
const struct s3_operation *s3_route(const struct s3_request *s);

/* For a sentence: the names of its arguments, whose values may be secrets. */
const char *s3_route_arguments(struct s3_request *s);

/* buckets.c */
void s3_list_buckets(struct s3_request *s);
void s3_head_bucket(struct s3_request *s);
void s3_create_bucket(struct s3_request *s);
void s3_delete_bucket(struct s3_request *s);
void s3_get_bucket_setting(struct s3_request *s);

/* get.c */
void s3_get_object(struct s3_request *s);
void s3_get_object_attributes(struct s3_request *s);

/* list.c */
void s3_list_objects(struct s3_request *s);

/* put.c */
void s3_put_object(struct s3_request *s);
void s3_copy_object(struct s3_request *s);

/* delete.c */
void s3_delete_object(struct s3_request *s);
void s3_delete_objects(struct s3_request *s);

/* multipart.c, complete.c and list_uploads.c */
void s3_create_multipart(struct s3_request *s);
void s3_upload_part(struct s3_request *s);
void s3_abort_multipart(struct s3_request *s);
void s3_complete_multipart(struct s3_request *s);
void s3_list_parts(struct s3_request *s);
void s3_list_uploads(struct s3_request *s);

/* tags.c and acl.c, of objects and of buckets */
void s3_get_tagging(struct s3_request *s);
void s3_put_tagging(struct s3_request *s);
void s3_delete_tagging(struct s3_request *s);
void s3_get_acl(struct s3_request *s);
void s3_put_acl(struct s3_request *s);
