"""The three exercises at the end of docs/small-to-full.md.

The tests of an exercise fail until a reader has changed the broker. The names of their files do not
start with `test_`, so pytest runs them only if the command line names the file.

required_keys       a topic config that refuses records without a key
duplicate_metric    a metric that counts the batches that producers have sent twice
early_rebalance     a group's first rebalance ends when the expected members have joined
test_solutions      a solution for each exercise, and the test that it passes
"""
