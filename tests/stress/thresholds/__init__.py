"""Writers in a cluster whose thresholds are all small, so that seconds bring what takes hours and terabytes elsewhere.

tests/system/writeback/thresholds.bats runs it. From the top down:

    __main__.py   the commands, the course of a round, and its verdict
    scenes.py     troubles that lead the planners of write-back into their other branches
    writers.py    the kinds of writers
    twin.py       makes each call on a mount and on a local disk, and compares both with the bucket
    tables.py     draws small values for the rows of the product's tables

A seed fixes the thresholds and each writer's choices. It does not fix the timing.
"""
