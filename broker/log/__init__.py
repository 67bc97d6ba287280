"""The log of one partition: segment files with their indexes, and the small files beside them.

log                 appends, reads, flushes (see `--flush`), truncates and deletes records
topic_partition     the name of a partition, and so of its log
segment             one .log file with its indexes
warm_segments       which closed segments stay open
index               from an offset or a timestamp to a position, in Kafka's formats
blocks              checksums with which a read verifies many small batches at once
aborted             the aborted transactions, with Kafka's transaction index
transaction_indexes rebuilds that index after a loss
scan                reads a .log file batch by batch, with or without checks
holes               finds the offsets that a damaged file has lost
damage              describes the holes of an open log, and holds back its truncation
time_lookup         finds a record by its timestamp
verification        checks the segments of an open log, step by step

recovery            opens a log at start, and repairs incomplete writes after a crash
savepoints          the places in a segment from which recovery can continue
steps               divides long work, so that a running node can serve requests meanwhile
erasing             removes deleted records whose damage would make recovery fail
unloaded            opens a log whose holes must be filled before it can be replayed
checkpoints         the formats of the files beside the segments
offset_checkpoints  the recovery points, high watermarks and start offsets of all logs
manifest            their checksummed copy, with what else each log must contain
last_run            whether a crash of the previous run can have lost readable records
unflushed           rewrites unconfirmed data after a failed flush

retention           decides which old segments `replica/housekeeping` deletes
deletion            deletes files without blocking the event loop
compaction          decides which logs need compaction, up to which segment, and which records stay
cleaner             compacts a log, and replaces its segments safely

repair              removes damage from a log: `minikafka log repair`
salvage             replaces damaged batches by empty ones: `minikafka log repair --skip`
recompression       rewrites lz4 batches that Java cannot read: `minikafka log recompress`

reserve             keeps space for the node's own files on a full volume
spares              keeps file descriptors for changes that must not stop halfway
system_calls        the calls through which `files` reaches the disk
trash               deletes open files and renames their directories on a Windows drive
ownership           gives the files that root creates to the node's user
files               the only access to the file system
"""
