"""What users have from released versions: data directories and programs. Both must keep working.

`make record-release` writes a folder for each release, which is named after its version:

    commit             the commit from which tests take the release's code
    lone-*, cluster-*  archives of data directories that this version wrote
    manifest.json      what is in them: topics, records, options, committed offsets
    queues.tar.gz      a queue and its incomplete copy, see record/queues.py (since 0.8.0)
    tasks-*            the queues of 0.4.0 to 0.7.0; test_queues, test_schedules, test_pauses and
                       test_copies_and_loss say what they hold

These files never change. In the archives, zeros replace the random bytes of the file
`reserved-space`, of which a node reads only the size.

surface.txt has the documented names, commands and options of the latest release.
intended_breaks.txt lists how this version differs from it on purpose, in the words of surface.py's
`breaks`.
"""
