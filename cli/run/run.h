/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cv run gives a job a cache that lives as long as the job. Each cv run is a *task*, which runs the user's command. The
 * first task of a host forks that host's *agent*, which owns a local cluster (cli/daemons/local.h) and its mounts. The
 * agent outlives a killed task. No task ends before its agent, since launchers kill what a task leaves behind.
 *
 *      cmd_run.c     the flags, and what the tasks derive from them
 *      run_task.c    a task
 *      run_agent.c   the agent
 *      run_peers.c   how the agents wait for each other
 *      launcher.c    ranks and hosts
 */
#pragma once

#include "cli/daemons/local.h"
#include "cli/run/launcher.h"
#include "client/curvine.h"

#define RUN_MOUNTS_MAX 64
#define RUN_POLL_US    20000

struct run_mount {
    char *uri, *point;
    char *mode;   /* the flag of cv mount that makes it writable, or NULL */
    bool is_made; /* the agent has made the mount point */
};

struct run {
    struct cli *cli;
    struct launcher launcher;
    struct local_job job;
    struct run_mount mounts[RUN_MOUNTS_MAX];
    unsigned mount_count;
    char dir[LOCAL_DIR_MAX + 1], config[LOCAL_DIR_MAX + 32];
    char socket[LOCAL_DIR_MAX + 32]; /* the agent's address, whose name is different for each job */
    const char *secret;              /* the file of the user's secret */
    bool keeps;
    uint64_t start_by_ms; /* the deadline for all hosts to arrive */
};

/* One datagram between a task and its agent. */
struct run_message {
    enum run_message_kind {
        RUN_ARRIVED, /* from a task; value: its rank */
        RUN_STARTED, /* from its child, before that becomes the command; value: the pid */
        RUN_ENDED,   /* from a task; value: the command's exit status */
        RUN_READY,   /* to a task: start the command */
        RUN_CANCEL,  /* to a task: end the command, since another task has failed */
        RUN_DONE,    /* to a task: the agent has ended; value: its exit status */
    } kind;
    uint32_t value;
};

/* Both return an exit status. The agent accepts tasks on `listener`. */
int run_task(struct run *run, char **command);
int run_agent(struct run *run, int listener);

/* ---- run_peers.c ---- */

/* Agents signal each other by locks on the bytes of one file. A dead host's locks end with its session. */
enum run_sign {
    SIGN_PRESENT, /* this agent needs the master */
    SIGN_BUSY,    /* this host needs the others' workers. The first agent's exclusive lock ends the job */
    SIGN_READY,   /* all tasks have arrived */
    SIGN_FAILED,  /* a command has failed */
    SIGN_RANKS,   /* this and the next bytes: the task of that rank has arrived */
};

struct run_peers {
    struct curvine *cv;
    struct curvine_file *file;
    bool has_joined;
};

/* Opens a session, and sets SIGN_PRESENT and SIGN_BUSY. Errors: -EAGAIN the master is not ready, or belongs to a job
 * that is ending; those of curvine_open(). */
int run_peers_join(const struct run *run, struct run_peers *ret);
void run_peers_leave(struct run_peers *p);

int run_peers_set(struct run_peers *p, uint32_t sign);
int run_peers_clear(struct run_peers *p, uint32_t sign);
/* Returns 1 if another agent has set the sign, 0 if none has, or an error. */
int run_peers_test(struct run_peers *p, uint32_t sign);

/* Returns 1 if no host is busy, 0 if some are, or an error. The caller has cleared SIGN_BUSY. */
int run_peers_have_ended(struct run_peers *p, bool is_first);
