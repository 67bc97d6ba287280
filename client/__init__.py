"""The client library: producer, consumer, admin client and cluster view.

producer, consumer, admin, cluster           the public classes
share_consumer                               the public class for share groups
client                                       what they share: connections, life cycle
foreign_methods                              errors for methods that only aiokafka has
public_path                                  their reprs
feed                                         the private interface from a worker to its consumer
copies                                       writes delayed records and dead letters
errors, record, serializers                  their exceptions and data
reading                                      reads a known range of offsets
finite_consumer                              reads to the end for the commands and the test kit
node_events                                  merges the recent events of all nodes by time

blocking/                                    the same classes with blocking methods
delay/                                       delayed records
produce/, consume/, share/, administration/  the parts of the other classes
group/                                       membership in a consumer group, and its coordinator
network/                                     connections, cluster metadata, requests and retries
options/                                     the options of all clients, with TLS and SASL
lifecycle/                                   the start of a client, and the end of its process
"""
