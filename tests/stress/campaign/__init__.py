"""The campaign: writers, followers and whole-file readers work on the same files at once, while the cluster suffers one fault after another.

tests/stress/campaign.bats runs it. From the top down:

    __main__.py   the course of a run, and its verdict
    sharing.py    a second course, in rounds: hosts share locks, logs and names, and whole mounts die (hosts.bats)
    faults.py     the faults, and what each may cost
    cluster.py    hosts and daemons
    load.py       the process that uses the files: its threads, readers and the check of the bucket
    programs.py   a process whose programs fork and map, and which compares bucket and mount when a flush returns
    writers.py    the kinds of writers
    ways.py       the ways to a file: mounts, Python, the gateway, and the bucket itself
    history.py    what a file may contain

A seed fixes the faults, the sizes and each thread's choices. It does not fix the timing.
"""
