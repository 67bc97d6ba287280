"""Dead letters: the records that a worker has given up.

resending      reads them, and resends them
resend_log     remembers which of them were resent
creation       creates their topic
writing        writes those of a share group
"""
