"""The client library: producer, consumer, admin client, cluster view and worker.

producer, consumer, admin, cluster, worker   the public classes
share_consumer                               the public class for share groups
client                                       what all but the worker share: connections, life cycle
sync                                         the same classes with blocking methods
background_loop                              the event loop in which these run
threads, process_end                         its threads, also with gevent; how a process ends
dead_letters                                 reads dead letters, and resends them
resend_log                                   remembers which of them were resent
delay_steps                                  where a delayed job waits, and for how long
node_events                                  merges the recent events of all nodes by time
config, errors, record, serializers          their options, exceptions and data
security_options, security                   the options for TLS and SASL, and their connector
lifetime                                     from the start of a client to the end of its loop
shared_start                                 lets several tasks start a client at the same time

produce/, consume/, administration/, work/   the parts of each class; consume/ has auto-commit
share/                                       the parts of the share consumer
group/                                       membership in a consumer group, and its coordinator
network/                                     connections, cluster metadata, requests and retries
"""
