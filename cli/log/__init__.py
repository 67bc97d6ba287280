"""`minikafka log`: reads and repairs the files of a data directory.

log                  the command
dump, segment_dump   print the files of a data directory
repair               makes a damaged partition usable again
recompress           makes lz4 batches with linked blocks readable for Java clients
"""
