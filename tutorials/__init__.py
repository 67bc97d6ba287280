"""Tutorials: chapters as notebooks, and the programs that they use.

small_broker  the broker that readers build; `stages` cuts it into chapters
small_voter   the Raft voter of chapter 9
small_in_sync the in-sync rules of chapter 10
checks        tests a reader's broker
checker       searches for mistakes in a reader's voter and in-sync rules
language      translates their stories and hints, and the labels of figures
workshop      what readers do in a chapter: continue their broker, check it, solve exercises
kernel        lets readers interrupt a cell and run it again
directories   temporary directories, which are removed even after a kernel's crash
course_copy   copies the notebooks, the demos and the manual into a reader's folder
exercises     tests of their solutions
time_limit    ends a solution that does not finish, or fills the memory
classroom     brokers, workers and colours for the notebooks
group_members consumers in processes of their own, for chapter 7
joining       measures the pauses when a member joins, for chapter 7
quorum        three simulated voters, for chapter 9
operating     commands, a steady load and metrics, for chapter 14
pictures      the system with "you are here", sequence diagrams and timelines
labs          experiments that `minikafka lab` runs
demos         small programs to read and run
demo_command  gives them --help, and one line for an error
demo_orders   prepares their topic
"""
