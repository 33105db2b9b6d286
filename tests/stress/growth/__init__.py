"""The test of growth: no cost may grow faster than the job that causes it.

It builds a small site, and one that is ten times as large in each dimension. Each site runs the same activities, with the cluster
key and with a team's key. The test compares their counts, and never their times.

    python3 -m growth [--quick | --simulation]      tests/system/growth.bash sets its environment

    --quick       one site that is large in several dimensions, and a few activities
    --simulation  only check that simulated workers and mounts send all that real ones send
    SAMPLES       of an epoch (1000)
    DIMENSIONS    only these dimensions
    ONLY          only the activities whose names match this pattern
    V=1           print all counts, and the leader's requests by operation

    cluster      a site: its size, its daemons and its bucket
    meter        what an activity costs the leader, the workers, the bucket and the clients
    readers      mounts, the gateway, the library and curvine.torch
    activities   the table. A new command that takes a tree gets a row there
    judge        the rules
    simulation   the check of cv-crowd
    sampler      the ranks of a PyTorch job, in a Python of their own
"""
