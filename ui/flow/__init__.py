"""The load behind the page Flow: a producer, a topic with three partitions, and two groups.

    sender ──> topic ──> member, member, ...      real clients, in the process of the UI
       └────> ledger <─────┘

control     starts and ends a run, and takes the requests of the page
run         one run: its clients, the buttons that change them, and its state as JSON
sender      the producer, with a rate and bursts
member      a consumer that takes some time for each record, and can stop or crash
ledger      counts the records that were sent, done, done twice and lost

Nothing here imports a web server, so the documentation site runs the same code in a browser.
"""
