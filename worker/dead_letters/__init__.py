"""Dead letters: the records that a worker has given up.

letter          a dead letter and its headers
writing         writes them, for a worker
topic           `DeadLetterTopic`, the public class that lists and resends them
blocking        the same class with blocking methods, for `minikafka.sync`
session         the clients of one of its calls
selection       the conditions by which it selects letters
listing         reads the selected letters
originals       fills in a letter that only points to its record
resending       resends each letter once
resend_log      the format and the rules of the log that remembers this
resent_letters  reads that log, and those of other topics with letters for the same records
"""
