/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Open files: joins reading and writing.
 *
 *      client_content.c   dispatch, the tick
 *      client_light_io.c  what light files do without the control loop
 *      client_light.c     the table of light files; their promotion
 *      client_file.c      open files
 */
#pragma once

#include "client/write/client_write.h"

/* ---- client_content.c ---- */

/* For a thread that waits for its READ or WRITE, and so can make the large copies itself: it calls collect when the request has ended. */
void client_io_start_waiting(struct curvine *cv, struct curvine_request *q);
void client_io_collect(struct curvine_request *q);
void client_io_start(struct curvine *cv, struct curvine_request *q); /* any thread */

enum client_light_way {
    LIGHT_DECLINED, /* nothing has happened: submit it */
    LIGHT_ENDED,    /* it has its results, and done does not run */
    LIGHT_STARTED,  /* done will run, on any thread of the library */
};

/* Any thread: a request on q->file, if that is light. */
enum client_light_way client_io_start_light(struct curvine *cv, struct curvine_request *q);
void client_io_cancel(struct client_io *io);
/* The session is over, or may be: what workers of this host gave to it they may change from now on. */
void client_workers_let_go(struct curvine *cv);
void client_content_notice(struct curvine *cv, const struct rec_notice *n);
int client_content_init(struct curvine *cv);
void client_content_fini(struct curvine *cv);

/* ---- client_light_io.c: any thread. The io has not begun, and its file was light a moment ago. ---- */

bool client_light_serve(struct client_io *io); /* true: the request has its result */
bool client_light_read(struct client_io *io);  /* true: it ends on another thread, or its job comes to the loop */

/* ---- client_light.c ---- */

/* Any thread. */
bool client_light_suits(const struct curvine_attr *attr, const struct rec_layout *l);
uint64_t client_light_stamp(const struct curvine *cv,
                            uint64_t inode); /* take it before judging that the object is current */
/* Takes *unsent_open if it succeeds. NULL: it does not suit, something has changed since the stamp, or its inode has full state. */
struct curvine_file *client_light_open(struct curvine *cv, const struct client_object *o, uint64_t stamp,
                                       struct buf *unsent_open);
bool client_light_close(struct curvine_file *f);       /* and free it. False: it was promoted */
bool client_light_holds(const struct curvine_file *f); /* it is light, and its object is still its content */
struct client_bytes *
client_light_content(const struct curvine_file *f); /* with a reference; NULL: it has none that holds */
/* Charged to the handle's memory. NULL: that is used up. keep() takes it over. */
struct client_bytes *client_light_content_new(struct curvine *cv, uint32_t n);
void client_light_content_free(struct curvine *cv, struct client_bytes *b); /* NULL is fine */
void client_light_keep(struct curvine_file *f, struct client_bytes *content);

/* On the loop. Call the two that say "changed" after the catalog or the lease has heard of it. */
int client_light_promote(struct curvine_file *f); /* any file is fine. Errors: -ENOMEM */
void client_lights_changed(struct curvine *cv, uint64_t inode);
void client_lights_all_changed(struct curvine *cv);
void client_lights_adopt(struct client_inode *in);
void client_lights_await_endings(struct curvine *cv);         /* that other threads have begun */
bool client_lights_tick(struct curvine *cv, uint64_t now_ns); /* true: some are open */
int client_lights_init(struct curvine *cv);                   /* Errors: -ENOMEM */
void client_lights_fini(struct curvine *cv);

/* ---- client_file.c ---- */

/* An ordinary open file without a handle. Takes *unsent_open if it succeeds. NULL: no memory, or a bad layout. */
struct curvine_file *client_file_of_object(struct curvine *cv, const struct client_object *o, struct buf *unsent_open);
/* For light files: what is known from the start, on any thread; and the rest. */
void client_file_describe(struct curvine_file *f, struct curvine *cv, const struct client_object *o);
void client_file_adopt(struct client_inode *in, struct curvine_file *f, const struct client_object *o);

/* The response of an OPEN or CREATE has come. Errors: -ENOMEM, -CV_BAD_MESSAGE. */
int client_file_new(struct curvine *cv, struct curvine_request *q, const struct rec_layout *layout, uint64_t sent_ns);
struct curvine_file *client_file_restore(struct curvine *cv, const struct resume_file *row); /* NULL: no memory */
/* On the loop: a response for the caller is decoded; open files have their part in it. */
int client_on_response(struct client_call *call, const void *body, uint32_t n);

/* The response of an OPEN or CREATE nobody waits for any more: the handle is given back. */
void client_on_late_response(const struct rpc_frame *f, void *cv);
