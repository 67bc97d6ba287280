"""The options of brokers, topics and groups.

broker       the options of brokers
topic        those of topics
group        those of groups
options      how options are declared and read
unsupported  why some of Kafka's are refused
addresses    the listeners and addresses that the options name
"""
