"""Tutorials: chapters as notebooks, and the programs that they use.

small_broker   the broker that readers build
small_voter    the Raft voter of chapter 9
small_in_sync  the in-sync rules of chapter 10

demos/         small programs to read and run
labs/          experiments that `minikafka lab` runs
checks/        tests a reader's broker
checker/       searches for mistakes in a reader's voter and in-sync rules
exercises/     tests the solutions of exercises
support/       what the notebooks and the demos import
"""
