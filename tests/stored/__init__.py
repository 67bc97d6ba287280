"""What users have from released versions: data directories and programs. Both must keep working.

Each release has a folder, named after its commit, with

    *.tar.gz       data directories that this version wrote
    tasks-*        those with queues; test_queues, test_schedules, test_pauses and
                   test_copies_and_loss say what they hold
    manifest.json  what is in the others: topics, records, options, committed offsets
    surface.json   its public names, commands and options

These files never change. In the archives, zeros replace the random bytes of the file
`reserved-space`, of which a node reads only the size.
"""
