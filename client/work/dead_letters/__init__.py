"""Dead letters: the records that a worker has given up.

letters        reads them, and resends them
resend_log     remembers which of them were resent
topic          creates their topic
share_letters  writes those of a share group
"""
