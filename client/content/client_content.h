/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Declares the layer of open files, which creates them and dispatches their operations to the read path and the write
 * path.
 *
 *      client_content.c   the life of this layer
 *      client_upkeep.c    notices, the tick
 *      client_dispatch.c  where each operation goes
 *      client_light_io.c  what light files do without the control loop
 *      client_light.c     the table of light files; making them ordinary
 *      client_file.c      open files
 */
#pragma once

#include "client/write/client_write.h"

/* ---- client_content.c ---- */

/* Closes the local workers' descriptors and shared memory, which they may reuse once the session has ended. */
void client_workers_let_go(struct curvine *cv);
int client_content_init(struct curvine *cv);
void client_content_fini(struct curvine *cv);
/* Tells the workers of this host which of their files we have closed, without waiting for their responses. */
void client_content_report_closed(struct curvine *cv);

/* ---- client_upkeep.c ---- */

void client_content_notice(struct curvine *cv, const struct rec_notice *n);
void client_content_tick(struct loop_timer *timer);

/* ---- client_dispatch.c ---- */

/* Starts a READ or WRITE for a thread that waits for it, and so can make the large copies itself. That thread calls
 * client_io_collect() when the request has ended. */
void client_io_start_waiting(struct curvine *cv, struct curvine_request *q);
void client_io_collect(struct curvine_request *q);
void client_io_start(struct curvine *cv, struct curvine_request *q); /* any thread */

enum client_light_way {
    LIGHT_DECLINED, /* the request was not served or changed, so the caller submits it the normal way */
    LIGHT_ENDED,    /* the request has its results, and done() does not run */
    LIGHT_STARTED,  /* done() will run, on any thread of the library */
};

/* Starts a request on q->file without the control loop, if that file is light. Any thread. */
enum client_light_way client_io_start_light(struct curvine *cv, struct curvine_request *q);
void client_io_cancel(struct client_io *io);

/* ---- client_light_io.c: any thread. Call these for an io that has not begun, on a file just seen to be light ---- */

bool client_light_serve(struct client_io *io); /* true: the request has its result */
/* True: the read was started, and ends on another thread or on the loop. */
bool client_light_read(struct client_io *io);

/* ---- client_light.c ---- */

/* Returns whether an object can be opened as a light file. Any thread. */
bool client_light_suits(const struct curvine_attr *attr, const struct rec_layout *l);
/* Returns a counter that shows client_light_open() whether the inode may have changed in between. Read it before
 * checking that the object's catalog entry is current. */
uint64_t client_light_stamp(const struct curvine *cv, uint64_t inode);
/* Opens a light file. Takes *unsent_open if it succeeds. NULL: the object does not suit, something has changed since
 * client_light_stamp() returned `stamp`, or the inode has a client_inode. */
struct curvine_file *client_light_open(struct curvine *cv, const struct client_object *o, uint64_t stamp,
                                       struct buf *unsent_open);
bool client_light_close(struct curvine_file *f);       /* also frees f. False: f has become an ordinary open file */
bool client_light_holds(const struct curvine_file *f); /* f is light, and its object is still current */
struct client_bytes *
client_light_content(const struct curvine_file *f); /* returns a reference; NULL: f has no current content */
/* Allocates memory for a light file's content, within the handle's limit. NULL: the limit is reached. Pass it to
 * client_light_keep() or free it. */
struct client_bytes *client_light_content_new(struct curvine *cv, uint32_t n);
void client_light_content_free(struct curvine *cv, struct client_bytes *b); /* NULL is fine */
void client_light_keep(struct curvine_file *f, struct client_bytes *content);

/* The functions below run on the loop. Call the two "changed" functions after updating the catalog or the lease. */
/* Makes a light file an ordinary one; f may be either. Errors: -ENOMEM. */
int client_light_promote(struct curvine_file *f);
void client_lights_changed(struct curvine *cv, uint64_t inode);
void client_lights_all_changed(struct curvine *cv);
void client_lights_adopt(struct client_inode *in);
void client_lights_await_endings(struct curvine *cv);         /* waits for reads that other threads are ending */
bool client_lights_tick(struct curvine *cv, uint64_t now_ns); /* true: light files are open */
int client_lights_init(struct curvine *cv);                   /* Errors: -ENOMEM */
void client_lights_fini(struct curvine *cv);

/* ---- client_file.c ---- */

/* Creates an ordinary open file without a handle. Takes *unsent_open if it succeeds. NULL: no memory, or a bad
 * layout. */
struct curvine_file *client_file_of_object(struct curvine *cv, const struct client_object *o, struct buf *unsent_open);
/* Initialize a file that is opened without the leader. describe() sets the fields that are known at the open, on any
 * thread. adopt() sets the rest when a light file becomes an ordinary one. */
void client_file_describe(struct curvine_file *f, struct curvine *cv, const struct client_object *o);
void client_file_adopt(struct client_inode *in, struct curvine_file *f, const struct client_object *o);

/* Makes the open file for the response of an OPEN or CREATE. Errors: -ENOMEM, -CV_BAD_MESSAGE. */
int client_file_new(struct curvine *cv, struct curvine_request *q, const struct rec_layout *layout, uint64_t sent_ns);
struct curvine_file *client_file_restore(struct curvine *cv, const struct resume_file *row); /* NULL: no memory */
/* Applies a decoded response to the open files, and corrects its attributes for our uncommitted writes. On the loop. */
int client_on_response(struct client_call *call, const void *body, uint32_t n);

/* Closes the handle in the response of an OPEN or CREATE that nobody waits for any more. */
void client_on_late_response(const struct rpc_frame *f, void *cv);
